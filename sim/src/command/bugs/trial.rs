//! Searches for a run that catches a planted bug. A catch counts only if the same run passes without the bug.

use crate::checks::SITUATION;
use crate::command::{to_toml, write};
use crate::each::{failed_check, run_plan, run_plans};
use crate::plan::Plan;
use std::path::{Path, PathBuf};

/// Most bugs are caught within this many plans, so no more are written in advance.
const PLANS_AT_ONCE: usize = 64;

pub struct BugTrial<'a> {
    pub with_bug: &'a Path,
    pub control: &'a Path,
    pub jobs: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub enum TrialOutcome {
    /// The plan with this seed fails with the bug, and passes without it.
    Caught {
        seed: u64,
        check: String,
    },
    Missed,
    /// The plan with this seed fails without any planted bug.
    RealFailure {
        seed: u64,
        check: String,
    },
}

impl BugTrial<'_> {
    /// Runs the plans in order, until one of them fails. A scenario that misses its situation proves nothing.
    pub fn first_catch(&self, plans: impl Iterator<Item = Plan>) -> Result<TrialOutcome, String> {
        let directory = tempfile::tempdir().map_err(|error| format!("a temporary directory: {error}"))?;
        let save = |plan: Plan| {
            let file = directory.path().join(format!("{}.toml", plan.seed));
            write(&file, &to_toml(&plan)).map(|()| (plan.seed, file))
        };

        let mut plans = plans.map(save).peekable();
        let mut outcome = Ok(TrialOutcome::Missed);
        while outcome == Ok(TrialOutcome::Missed) && plans.peek().is_some() {
            let (seeds, files): (Vec<u64>, Vec<PathBuf>) =
                plans.by_ref().take(PLANS_AT_ONCE).collect::<Result<_, _>>()?;
            let mut runs = seeds.into_iter().zip(&files);
            run_plans(self.with_bug, &files, self.jobs, |result| {
                let (seed, file) = runs.next().expect("each plan has one result");
                if let Some(check) = failed_check(&result).filter(|check| check != SITUATION) {
                    outcome = self.confirm(seed, file, check);
                }
                outcome == Ok(TrialOutcome::Missed)
            })
            .map_err(|error| error.to_string())?;
        }
        outcome
    }

    fn confirm(&self, seed: u64, plan: &Path, check: String) -> Result<TrialOutcome, String> {
        let control = run_plan(self.control, plan).map_err(|error| error.to_string())?;
        Ok(match failed_check(&control) {
            None => TrialOutcome::Caught { seed, check },
            Some(check) if check == SITUATION => TrialOutcome::Missed,
            Some(check) => TrialOutcome::RealFailure { seed, check },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    /// A program that fails these checks with these seeds, and passes with all others.
    fn program(file: PathBuf, failures: &[(u64, &str)]) -> PathBuf {
        let report = |violations: serde_json::Value| {
            serde_json::json!({
                "seed": 0, "nodes": 1, "workloads": [], "trace_hash": "", "events": 0, "simulated_ns": 0, "fired": {},
                "acked_records": 0, "unknown_produces": 0, "read_records": 0, "story": [], "violations": violations,
            })
        };
        let mut script = "#!/bin/sh\n".to_owned();
        for (seed, check) in failures {
            let failed = report(serde_json::json!([{ "check": check, "what": "" }]));
            script += &format!("grep -qx 'seed = {seed}' \"$5\" && exec echo '{failed}'\n");
        }
        script += &format!("echo '{}'\n", report(serde_json::json!([])));
        std::fs::write(&file, script).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        file
    }

    fn outcome(with_bug: &[(u64, &str)], control: &[(u64, &str)]) -> TrialOutcome {
        let directory = tempfile::tempdir().unwrap();
        let with_bug = program(directory.path().join("bug"), with_bug);
        let control = program(directory.path().join("control"), control);
        let plans = (20..30).map(|seed| Plan { seed, ..Plan::default() });
        BugTrial { with_bug: &with_bug, control: &control, jobs: 2 }.first_catch(plans).unwrap()
    }

    #[test]
    fn a_catch_counts_only_if_the_control_passes_and_a_failing_control_is_reported() {
        let failures = [(28, "search"), (29, "raft")];
        assert_eq!(outcome(&failures, &[]), TrialOutcome::Caught { seed: 28, check: "search".to_owned() });
        assert_eq!(outcome(&failures, &failures), TrialOutcome::RealFailure { seed: 28, check: "search".to_owned() });
        assert_eq!(outcome(&[], &[]), TrialOutcome::Missed);

        let outcome = outcome(&[(21, SITUATION), (22, "raft"), (23, "raft")], &[(22, SITUATION)]);
        assert_eq!(outcome, TrialOutcome::Caught { seed: 23, check: "raft".to_owned() });
    }
}
