//! The work that each workload has done in a sweep, and which workloads have run together.

use super::sums::add_all;
use crate::workload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The totals of each workload, keyed by its name.
#[derive(Default, Serialize, Deserialize)]
pub struct WorkTotals(BTreeMap<String, WorkloadTotal>);

#[derive(Default, Serialize, Deserialize)]
struct WorkloadTotal {
    seeds: u64,
    /// The counters of `Workload::WORK`, in these seeds.
    work: BTreeMap<String, u64>,
    /// The workloads that ran together with this one, including itself.
    met: BTreeSet<String>,
}

impl WorkTotals {
    pub fn add_run(&mut self, names: &[String], counters: &BTreeMap<String, u64>) {
        for workload in names.iter().filter_map(|name| workload::find(name).ok()) {
            let total = self.0.entry(workload.name.to_owned()).or_default();
            total.seeds += 1;
            total.met.extend(names.iter().cloned());
            for &counter in workload.work {
                *total.work.entry(counter.to_owned()).or_default() += counters.get(counter).unwrap_or(&0);
            }
        }
    }

    pub fn add_sweep(&mut self, other: WorkTotals) {
        for (name, more) in other.0 {
            let total = self.0.entry(name).or_default();
            total.seeds += more.seeds;
            total.met.extend(more.met);
            add_all(&mut total.work, &more.work);
        }
    }

    /// Whether the workload never ran, or all its counters of work are zero.
    pub fn is_idle(&self, name: &str) -> bool {
        self.0.get(name).is_none_or(|total| total.work.values().max() == Some(&0))
    }

    /// The pairs of workloads that have both run, but never in the same seed, in alphabetical order.
    pub fn pairs_that_never_met(&self) -> Vec<[&str; 2]> {
        let mut pairs = Vec::new();
        for (name, total) in &self.0 {
            let strangers = self.0.keys().filter(|other| *other > name && !total.met.contains(*other));
            pairs.extend(strangers.map(|other| [name.as_str(), other.as_str()]));
        }
        pairs
    }
}

impl fmt::Display for WorkTotals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n  {:<16} {:>6}  work", "workload", "seeds")?;
        for workload in workload::registered() {
            match self.0.get(workload.name) {
                Some(total) => {
                    let work: Vec<String> = total.work.iter().map(|(name, count)| format!("{count} {name}")).collect();
                    writeln!(f, "  {:<16} {:>6}  {}", workload.name, total.seeds, work.join(", "))?;
                }
                None if workload::custom().is_empty() => writeln!(f, "  {:<16} {:>6}", workload.name, 0)?,
                None => {}
            }
        }

        let pairs = self.pairs_that_never_met();
        writeln!(f, "\n  pairs of workloads that never met: {}", pairs.len())?;
        for row in pairs.chunk_by(|one, other| one[0] == other[0]) {
            let strangers: Vec<&str> = row.iter().map(|pair| pair[1]).collect();
            writeln!(f, "    {} with {}", row[0][0], strangers.join(", "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_totals_of_two_sweeps_have_all_work_and_only_the_pairs_that_met_in_neither() {
        let sweep = |names: [&str; 2]| {
            let mut totals = WorkTotals::default();
            totals.add_run(&names.map(str::to_owned), &[("search_finished".to_owned(), 3)].into());
            totals
        };
        let mut totals = sweep(["kafka", "search"]);
        totals.add_sweep(sweep(["native", "search"]));
        assert_eq!(totals.pairs_that_never_met(), [["kafka", "native"]]);
        assert!(totals.to_string().contains(" 2  6 search_finished\n"), "{totals}");
    }
}
