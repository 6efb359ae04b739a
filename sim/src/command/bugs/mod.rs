//! `cargo sim bugs`: measures how many seeds it takes to catch each planted bug, and which check catches it.

mod matrix;
mod patch;
mod programs;
pub mod scenarios;
pub mod switch;
pub mod tree;
mod trial;

use super::shrink::shrink_with;
use super::{PlanOptions, commit, jobs, say, write};
use clap::Args;
use matrix::{BugMatrix, BugMeasurement};
use patch::Bug;
use programs::{BugPrograms, BuildArgs};
use std::collections::BTreeSet;
use trial::{BugTrial, TrialOutcome};

#[derive(Args)]
pub struct BugsArgs {
    /// Measure only this bug (the name of its patch); can be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Seeds to try in each range
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=RANGE_STRIDE))]
    seeds: u64,
    /// Ranges of seeds to sweep; the median counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=99))]
    ranges: u64,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Also shrink the first failing seed; more than five remaining faults count as a failure
    #[arg(long)]
    shrink: bool,
    #[command(flatten)]
    build: BuildArgs,
    /// Do not write sim/bugs/MATRIX.md
    #[arg(long)]
    no_matrix: bool,
}

/// The distance between the first seeds of two ranges.
const RANGE_STRIDE: u64 = 10_000;
/// The most faults that a shrunk plan may have.
const FAULTS_MAX: usize = 5;
const SHRINK_BUDGET: u64 = 1_000;

enum MeasurementOutcome {
    Measured(BugMeasurement),
    /// A seed fails without any planted bug, so it would catch every bug.
    RealFailure {
        check: String,
        repeat_command: String,
    },
}

pub fn bugs(args: &BugsArgs) -> Result<bool, String> {
    let root = tree::root()?;
    let bugs = Bug::all(&root.join("sim/bugs"))?;
    let wanted: Vec<&Bug> = if args.only.is_empty() {
        bugs.iter().filter(|bug| !bug.is_rare).collect()
    } else {
        args.only.iter().map(|name| Bug::find(&bugs, name)).collect::<Result<_, _>>()?
    };
    let programs = BugPrograms::prepare(&root, &bugs, wanted.len(), &args.build)?;

    let file = root.join("sim/bugs/MATRIX.md");
    // Writing the matrix makes the work tree dirty.
    let commit = commit();
    let mut all_caught = true;
    for bug in wanted {
        let trial = BugTrial { with_bug: &programs.with_bug(bug)?, control: &programs.control, jobs: jobs(args.jobs) };
        let measured = match measure(bug, &trial, &commit, args)? {
            MeasurementOutcome::Measured(measured) => measured,
            MeasurementOutcome::RealFailure { check, repeat_command } => {
                say!("STOPPED: the check {check} fails without any planted bug: {repeat_command}");
                return Ok(false);
            }
        };
        say!("{}", measured.summary());
        all_caught &= measured.is_caught() && measured.faults_left.is_none_or(|left| left <= FAULTS_MAX);
        if !args.no_matrix {
            // After each bug: an interrupted run keeps its results.
            let mut matrix = BugMatrix::read(&file)?;
            matrix.put(measured);
            write(&file, &matrix.to_markdown(&bugs))?;
        }
    }
    Ok(all_caught)
}

fn measure(bug: &Bug, trial: &BugTrial<'_>, commit: &str, args: &BugsArgs) -> Result<MeasurementOutcome, String> {
    let workload = bug.workload.as_deref().map(crate::workload::find).transpose()?.map(|it| it.name);
    let options = PlanOptions { nodes: bug.nodes, mirror: bug.mirror, workload };
    let mut counts = Vec::new();
    let mut checks = BTreeSet::new();
    let mut first = None;
    for from in (0..args.ranges).map(|range| range * RANGE_STRIDE) {
        match trial.first_catch((from..from + args.seeds).map(|seed| options.plan(seed)))? {
            TrialOutcome::Caught { seed, check } => {
                first.get_or_insert(seed);
                counts.push(Some(seed - from + 1));
                checks.insert(check);
            }
            TrialOutcome::Missed => counts.push(None),
            TrialOutcome::RealFailure { seed, check } => {
                return Ok(MeasurementOutcome::RealFailure { check, repeat_command: options.repeat_command(seed) });
            }
        }
    }

    let faults_left = match first.filter(|_| args.shrink) {
        None => None,
        Some(seed) => {
            let shrunk = shrink_with(trial.with_bug, &options.plan(seed), trial.jobs, SHRINK_BUDGET, false)?;
            shrunk.map(|shrunk| shrunk.plan.faults.len())
        }
    };
    Ok(MeasurementOutcome::Measured(BugMeasurement {
        name: bug.name.clone(),
        counts,
        seeds: args.seeds,
        checks,
        faults_left,
        commit: commit.to_owned(),
    }))
}
