//! The sums over the runs of a sweep, or of several sweeps.

use super::work::WorkTotals;
use super::{PlanOptions, coverage, format_counters};
use crate::each::{CrashedRun, failed_check};
use crate::run::Report;
use crate::workload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// In fewer seeds, a workload may do nothing by chance.
const IDLE_SEEDS_MIN: u64 = 10;

#[derive(Default, Serialize, Deserialize)]
pub struct SweepTotals {
    pub done: u64,
    pub simulated_ns: u64,
    pub acked: u64,
    pub fired: BTreeMap<String, u64>,
    pub workloads: WorkTotals,
    /// The failed seeds, by the check that failed first.
    pub failed: BTreeMap<String, Vec<u64>>,
    /// The files with the failed plans.
    pub kept: Vec<PathBuf>,
    /// The time of all processes together.
    pub core_s: f64,
}

impl SweepTotals {
    pub fn add(&mut self, seed: u64, result: &Result<Report, CrashedRun>) {
        self.done += 1;
        if let Some(check) = failed_check(result) {
            self.failed.entry(check).or_default().push(seed);
        }
        let Ok(report) = result else { return };
        self.simulated_ns += report.simulated_ns;
        self.acked += report.acked_records;
        add_all(&mut self.fired, &report.fired);
        self.workloads.add_run(&report.workloads, &report.fired);
    }

    pub fn add_sweep(&mut self, other: SweepTotals) {
        self.done += other.done;
        self.simulated_ns += other.simulated_ns;
        self.acked += other.acked;
        add_all(&mut self.fired, &other.fired);
        self.workloads.add_sweep(other.workloads);
        for (check, seeds) in other.failed {
            self.failed.entry(check).or_default().extend(seeds);
        }
        self.kept.extend(other.kept);
        self.core_s += other.core_s;
    }

    pub fn failure_count(&self) -> usize {
        self.failed.values().flatten().collect::<BTreeSet<_>>().len()
    }

    /// Why the sweep proves too little, even if no seed has failed.
    pub fn coverage_failure(&self, options: PlanOptions) -> Option<String> {
        let mut requested = workload::custom().iter().map(|workload| workload.name).chain(options.workload);
        if self.done >= IDLE_SEEDS_MIN
            && let Some(idle) = requested.find(|name| self.workloads.is_idle(name))
        {
            return Some(format!("the workload {idle} did no work in {} seeds", self.done));
        }
        coverage::failure(&self.fired, options, self.done)
    }

    /// The states that occurred, the failed seeds, and the declared states that should have occurred and did not.
    pub fn details(&self, options: PlanOptions) -> String {
        let failed =
            self.failed.iter().map(|(check, seeds)| format!("{check}: {} seeds failed: {seeds:?}", seeds.len()));
        let uncovered = self.coverage_failure(options);
        [format_counters(&self.fired), self.workloads.to_string()]
            .into_iter()
            .chain(failed)
            .chain(uncovered)
            .collect::<Vec<_>>()
            .join("\n")
    }
}

pub fn add_all(totals: &mut BTreeMap<String, u64>, more: &BTreeMap<String, u64>) {
    for (what, times) in more {
        *totals.entry(what.clone()).or_default() += times;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_fails_until_the_requested_workload_has_done_some_work() {
        let options = PlanOptions { workload: Some("search"), ..PlanOptions::default() };
        let mut totals = SweepTotals { done: IDLE_SEEDS_MIN, ..SweepTotals::default() };
        for searches in [0, 1] {
            assert_eq!(totals.coverage_failure(options).unwrap(), "the workload search did no work in 10 seeds");
            totals.workloads.add_run(&["search".to_owned()], &[("search_finished".to_owned(), searches)].into());
        }
        assert_eq!(totals.coverage_failure(options), None);
    }
}
