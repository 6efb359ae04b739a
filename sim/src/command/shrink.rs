//! `cargo sim shrink`: makes a failing plan smaller with many runs, each in its own process.

use super::{PlanOptions, artefact, failure, jobs, read_plan, say, to_toml, write};
use crate::each::{CrashedRun, failed_check, run_plan, run_plans, this_program};
use crate::plan::Plan;
use crate::run::Report;
use crate::shrink::{PlanRunner, shrink as shrink_plan};
use clap::Args;
use std::path::{Path, PathBuf};
use std::time::Instant;

#[derive(Args)]
pub struct ShrinkArgs {
    /// Shrink the plan of this seed
    #[arg(long, required_unless_present = "plan")]
    seed: Option<u64>,
    /// Shrink the plan in this TOML file
    #[arg(long, conflicts_with_all = ["seed", "nodes", "mirror", "workload"])]
    plan: Option<PathBuf>,
    #[command(flatten)]
    options: PlanOptions,
    /// Where to write the smallest plan [default: shrunk-SEED.toml]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop after this many runs
    #[arg(long, default_value_t = 1_000, value_name = "RUNS")]
    budget: u64,
}

pub fn shrink(args: &ShrinkArgs) -> Result<bool, String> {
    let before = match (&args.plan, args.seed) {
        (Some(file), _) => read_plan(file)?,
        (None, Some(seed)) => args.options.plan(seed),
        (None, None) => return Err("specify --seed or --plan".to_owned()),
    };
    let program = this_program().map_err(|error| error.to_string())?;
    let out = args.out.clone().unwrap_or_else(|| format!("shrunk-{}.toml", before.seed).into());
    let Some(shrunk) = shrink_with(&program, &before, jobs(args.jobs), args.budget, true)? else {
        return Err(format!("a run of seed {} fails no check: there is nothing to shrink", before.seed));
    };
    let repeat_command = format!("{} run --plan {}", super::program_name(), out.display());
    let ShrinkOutcome { plan, last, first, check, runs, wall_s, is_budget_spent } = shrunk;
    let failure = artefact::failure(&last);
    write(&out, &to_toml(&Plan { failure, ..plan.clone() }))?;
    match &last {
        Ok(report) => failure::print(report, &plan, &repeat_command),
        Err(broken) => failure::print_broken(broken, &plan, &repeat_command),
    }
    say!("{check} still fails after {runs} runs in {wall_s:.0} s:");
    for (what, before, after) in sizes(&before, &first)
        .into_iter()
        .zip(sizes(&plan, &last))
        .map(|((what, before), (_, after))| (what, before, after))
    {
        say!("  {what:<18} {before:>8} -> {after}");
    }
    if is_budget_spent {
        say!("stopped at the limit of {} runs: a smaller plan may exist", args.budget);
    }
    say!("written to {}", out.display());
    Ok(true)
}

/// The result of a shrink.
pub struct ShrinkOutcome {
    pub plan: Plan,
    pub check: String,
    /// The runs of the original plan and of the smallest plan.
    pub first: Result<Report, CrashedRun>,
    pub last: Result<Report, CrashedRun>,
    pub runs: u64,
    pub wall_s: f64,
    /// Whether the shrink stopped because it reached its limit of runs.
    pub is_budget_spent: bool,
}

/// Shrinks a plan with about `budget` runs of `program` at most. Returns `None` if the plan fails no check.
///
/// # Errors
/// If a process cannot be started or a file cannot be written.
pub fn shrink_with(
    program: &Path,
    before: &Plan,
    jobs: usize,
    budget: u64,
    progress: bool,
) -> Result<Option<ShrinkOutcome>, String> {
    let started = Instant::now();
    let before = &Plan { failure: None, ..before.clone() };
    let directory = tempfile::tempdir().map_err(|error| error.to_string())?;
    let mut processes = ProcessRunner {
        program,
        directory: directory.path(),
        check: String::new(),
        jobs,
        runs_left: budget,
        runs: 1,
        bar: progress_bar(budget, progress),
    };
    let first = processes.run(before)?;
    let Some(check) = failed_check(&first) else { return Ok(None) };
    processes.check.clone_from(&check);
    let plan = shrink_plan(before, &mut processes)?;
    let last = processes.run(&plan)?;
    processes.bar.finish_and_clear();
    let runs = processes.runs;
    let is_budget_spent = processes.runs_left == 0;
    Ok(Some(ShrinkOutcome { plan, check, first, last, runs, wall_s: started.elapsed().as_secs_f64(), is_budget_spent }))
}

/// Runs plans in processes, and compares the check that fails with the original one.
struct ProcessRunner<'a> {
    program: &'a Path,
    directory: &'a Path,
    check: String,
    jobs: usize,
    runs_left: u64,
    runs: u64,
    bar: indicatif::ProgressBar,
}

impl ProcessRunner<'_> {
    fn write(&self, nth: usize, plan: &Plan) -> Result<PathBuf, String> {
        let file = self.directory.join(format!("{nth}.toml"));
        write(&file, &to_toml(plan))?;
        Ok(file)
    }

    fn run(&self, plan: &Plan) -> Result<Result<Report, CrashedRun>, String> {
        run_plan(self.program, &self.write(0, plan)?).map_err(|error| error.to_string())
    }
}

impl PlanRunner for ProcessRunner<'_> {
    type Error = String;

    fn first_failing(&mut self, plans: &[Plan]) -> Result<Option<usize>, String> {
        let tried = plans.len().min(usize::try_from(self.runs_left).unwrap_or(usize::MAX));
        let each = plans[..tried].iter().enumerate();
        let files = each.map(|(nth, plan)| self.write(nth, plan)).collect::<Result<Vec<_>, _>>()?;
        let mut runs = 0;
        let mut failing = None;
        run_plans(self.program, &files, self.jobs, |result| {
            if failed_check(&result).as_ref() == Some(&self.check) {
                failing = Some(runs);
            }
            runs += 1;
            failing.is_none()
        })
        .map_err(|error| error.to_string())?;
        self.runs += runs as u64;
        self.runs_left -= runs as u64;
        if let Some(smaller) = failing.map(|nth| &plans[nth]) {
            self.bar.set_message(format!(
                "{} faults, {} nodes, {} ms",
                smaller.faults.len(),
                smaller.nodes,
                smaller.trouble_ms
            ));
        }
        self.bar.inc(runs as u64);
        Ok(failing)
    }
}

fn progress_bar(budget: u64, progress: bool) -> indicatif::ProgressBar {
    if !progress {
        return indicatif::ProgressBar::hidden();
    }
    // Drawn on stderr, and only on a terminal.
    let style = indicatif::ProgressStyle::with_template("{pos} of at most {len} runs: {msg}");
    indicatif::ProgressBar::new(budget).with_style(style.expect("a template"))
}

fn sizes(plan: &Plan, result: &Result<Report, CrashedRun>) -> Vec<(&'static str, String)> {
    let seconds = |ms: u64| format!("{:.3}", ms as f64 / 1e3);
    let of_the_run = |what: fn(&Report) -> String| result.as_ref().map_or("-".to_owned(), what);
    vec![
        ("faults", plan.faults.len().to_string()),
        ("nodes", plan.nodes.to_string()),
        ("workloads", plan.workloads.names().count().to_string()),
        ("trouble, s", seconds(plan.trouble_ms)),
        ("simulated, s", of_the_run(|report| format!("{:.3}", report.simulated_ns as f64 / 1e9))),
        ("records acked", of_the_run(|report| report.acked_records.to_string())),
        ("events", of_the_run(|report| report.events.to_string())),
    ]
}
