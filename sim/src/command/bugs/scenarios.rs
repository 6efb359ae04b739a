//! `cargo sim scenarios`: shows that each scenario fails with the planted bug that it names, and passes without it.

use super::patch::{Bug, files_with_extension};
use super::programs::{BugPrograms, BuildArgs};
use super::tree;
use super::trial::{BugTrial, TrialOutcome};
use crate::command::{jobs, read_plan, say, write};
use crate::plan::Plan;
use clap::Args;
use std::path::{Path, PathBuf};

#[derive(Args)]
pub struct ScenariosArgs {
    /// Check only this scenario; can be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// If a scenario no longer catches its bug, try this many further seeds, and write the first that does to its file
    #[arg(long, value_name = "SEEDS", default_value_t = 0, num_args = 0..=1, default_missing_value = "200")]
    reseed: u64,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    #[command(flatten)]
    build: BuildArgs,
}

/// A scenario that names a planted bug.
struct RegressionScenario<'a> {
    name: String,
    file: PathBuf,
    plan: Plan,
    bug: &'a Bug,
}

pub fn check_scenarios(args: &ScenariosArgs) -> Result<bool, String> {
    let root = tree::root()?;
    let bugs = Bug::all(&root.join("sim/bugs"))?;
    let mut scenarios = RegressionScenario::all(&root.join("sim/scenarios"), &bugs)?;
    if let Some(unknown) = args.only.iter().find(|name| !scenarios.iter().any(|it| it.name == **name)) {
        return Err(format!("no scenario {unknown:?} names a bug: see sim/scenarios"));
    }
    scenarios.retain(|scenario| args.only.is_empty() || args.only.contains(&scenario.name));

    let programs = BugPrograms::prepare(&root, &bugs, scenarios.len(), &args.build)?;
    let mut caught_count = 0;
    for RegressionScenario { name, file, plan, bug } in &scenarios {
        let trial = BugTrial { with_bug: &programs.with_bug(bug)?, control: &programs.control, jobs: jobs(args.jobs) };
        let plans = (0..=args.reseed).map(|more| Plan { seed: plan.seed + more, ..plan.clone() });
        match trial.first_catch(plans)? {
            TrialOutcome::Caught { seed, check } => {
                caught_count += 1;
                say!("{name} catches {}, by {check}", bug.name);
                if seed != plan.seed {
                    write(file, &with_seed(&tree::read(file)?, seed))?;
                    say!("  its seed is now {seed}, and was {}", plan.seed);
                }
            }
            TrialOutcome::Missed => say!("{name} MISSES {}", bug.name),
            TrialOutcome::RealFailure { seed, check } => {
                say!("{name} FAILS without any planted bug, with the seed {seed}: {check}");
            }
        }
    }
    say!("{caught_count} of {} scenarios fail with their bug, and pass without it", scenarios.len());
    Ok(caught_count == scenarios.len())
}

impl<'a> RegressionScenario<'a> {
    fn all(directory: &Path, bugs: &'a [Bug]) -> Result<Vec<RegressionScenario<'a>>, String> {
        let mut scenarios = Vec::new();
        for file in files_with_extension(directory, "toml")? {
            let plan = read_plan(&file)?;
            let Some(bug) = &plan.bug else { continue };
            let bug = Bug::find(bugs, bug).map_err(|error| format!("{}: {error}", file.display()))?;
            let name = file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            scenarios.push(RegressionScenario { name, file, plan, bug });
        }
        Ok(scenarios)
    }
}

/// Replaces the plan's own seed, which is the first, and keeps the comments.
fn with_seed(text: &str, seed: u64) -> String {
    let own = text.lines().position(|line| line.starts_with("seed = "));
    let line = |(nth, line)| if Some(nth) == own { format!("seed = {seed}\n") } else { format!("{line}\n") };
    text.lines().enumerate().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_named_bug_exists_and_each_rare_bug_has_a_scenario() {
        let sim = Path::new(env!("CARGO_MANIFEST_DIR"));
        let bugs = Bug::all(&sim.join("bugs")).unwrap();
        let scenarios = RegressionScenario::all(&sim.join("scenarios"), &bugs).unwrap();
        for bug in bugs.iter().filter(|bug| bug.is_rare) {
            assert!(scenarios.iter().any(|scenario| scenario.bug.name == bug.name), "{}", bug.name);
        }
    }

    #[test]
    fn a_new_seed_changes_nothing_else() {
        let text = "# Found by seed = 1.\nseed = 1\n\n[[fault]]\nseed = 1\n";
        assert_eq!(with_seed(text, 12), "# Found by seed = 1.\nseed = 12\n\n[[fault]]\nseed = 1\n");
    }
}
