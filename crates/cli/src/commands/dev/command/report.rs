//! The result of a sweep, as text or JSON.

use super::run::Ending;
use super::shrink::{Finding, Tally};
use crate::args::moment::Age;
use crate::commands::agent::Settings;
use crate::commands::dev::chaos::{FaultHistory, FaultKind, InjectedFault};
use crate::commands::dev::repeat;
use crate::failure::Exit;
use crate::logs::print_message;
use crate::output::{self, Output, counted};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::process::ExitCode;

pub struct PassedSweep {
    seed_count: u64,
    /// Has all selected kinds, also those that never happened.
    counts: BTreeMap<FaultKind, u64>,
    /// The seeds whose faults ended before the command did, because of the time limit.
    pub seeds_cut_short: Vec<u64>,
}

impl PassedSweep {
    pub fn new(selected: Vec<FaultKind>) -> PassedSweep {
        let counts = selected.into_iter().map(|kind| (kind, 0)).collect();
        PassedSweep { seed_count: 0, counts, seeds_cut_short: Vec::new() }
    }

    pub fn add_seed(&mut self, history: &FaultHistory) {
        self.seed_count += 1;
        for (kind, count) in &history.counts {
            *self.counts.entry(*kind).or_default() += count;
        }
    }

    pub fn fault_count(&self) -> u64 {
        self.counts.values().sum()
    }

    pub fn print(&self, format: Output) -> Exit {
        let seeds = counted(self.seed_count, "seed");
        let mut text = format!("The command passed {seeds}, with {}:\n", counted(self.fault_count(), "fault"));
        text.extend(self.counts.iter().map(|(kind, count)| format!("{count:>7}  {kind}\n")));
        let injected: Map<String, Value> = self.counts.iter().map(|(kind, n)| (kind.to_string(), json!(n))).collect();
        let as_json = json!({ "result": "passed", "seeds": self.seed_count, "injected": injected });
        let exit_code = output::result(format, &as_json, &text)?;

        for (kind, _) in self.counts.iter().filter(|(_, count)| **count == 0) {
            print_message("WARN", format_args!("warning: {kind} never happened; it applies to {}", kind.target_text()));
        }
        if !self.seeds_cut_short.is_empty() {
            let what = "the command ended without faults, because they stop after half of the time limit";
            let seeds = &self.seeds_cut_short;
            print_message("WARN", format_args!("warning: with the seeds {seeds:?}, {what}; raise --timeout"));
        }
        Ok(exit_code)
    }
}

pub struct FailedSeed<'a> {
    pub seed: u64,
    pub ending: Ending,
    pub settings: &'a Settings,
}

impl FailedSeed<'_> {
    /// The command line for one run with exactly these faults, or with all that the seed draws.
    pub fn command_line(&self, faults: Option<&[InjectedFault]>) -> String {
        let mut removed = vec!["--seeds", "--shrink-time", "--output"];
        let mut added = vec!["--seed".to_owned(), self.seed.to_string()];
        if let Some(faults) = faults {
            removed.extend(["--faults", "--fault-rate"]);
            added.extend(faults.iter().flat_map(|fault| ["--only-fault".to_owned(), fault.placed.flag_value()]));
        }
        if let Ending::TimedOut { after } = self.ending {
            removed.push("--timeout");
            added.extend(["--timeout".to_owned(), Age(after.as_millis() as u64).to_string()]);
        }
        repeat::command_line(self.settings, &removed, &added)
    }

    pub fn print(&self, finding: &Finding, format: Output) -> Exit {
        let (result, tally, faults) = match finding {
            Finding::Shrunk { faults, tally, .. } => ("shrunk", Some(tally), Some(&faults[..])),
            Finding::Flaky => ("flaky", None, None),
            Finding::Unreliable(tally) | Finding::NotRepeatedByList(tally) | Finding::OutOfTime(tally) => {
                ("not-shrunk", Some(tally), None)
            }
        };
        let command = self.command_line(faults);
        let as_json = json!({
            "result": result,
            "seed": self.seed,
            "faults": faults.map(|faults| Vec::from_iter(faults.iter().map(|fault| fault.placed.flag_value()))),
            "failures": tally.map(|tally| tally.failures),
            "runs": tally.map(|tally| tally.runs),
            "command": command,
        });
        let text = format!("{}\nTo repeat the run:\n  {command}\n", self.explanation(finding));
        output::in_format(format, &as_json, &text)?;
        Ok(ExitCode::from(self.ending.exit_code()))
    }

    fn explanation(&self, finding: &Finding) -> String {
        let FailedSeed { seed, ending, .. } = self;
        let share = |tally: &Tally| format!("{} of {}", tally.failures, counted(tally.runs.into(), "run"));
        let repeated = |tally| format!("With seed {seed}, the command {ending}, and again in {}.", share(tally));
        let more_time = "raise --shrink-time";
        match finding {
            Finding::Shrunk { faults, tally, is_minimal } => {
                let count = counted(faults.len() as u64, "fault");
                let mut text = format!("With {count}, the command {ending} in {}:", share(tally));
                text.extend(faults.iter().map(|InjectedFault { placed, what }| format!("\n  {placed}: {what}")));
                if !is_minimal {
                    text += &format!("\nFewer faults may be enough; to go on, {more_time}.");
                }
                text
            }
            Finding::Flaky => format!(
                "With seed {seed}, the command {ending}, and later also without faults.\nIt is flaky, or depends on \
                 something that an earlier run has left behind."
            ),
            Finding::Unreliable(tally) => format!(
                "{}\nThat is too unreliable to shrink. A later seed may fail more reliably, and fixed client ids help.",
                repeated(tally)
            ),
            Finding::NotRepeatedByList(tally) => format!(
                "{}\nThe list of its faults does not repeat that, so it cannot be shrunk. Fixed client ids help.",
                repeated(tally)
            ),
            Finding::OutOfTime(tally) => format!("{}\nThere was no time to shrink it; {more_time}.", repeated(tally)),
        }
    }
}
