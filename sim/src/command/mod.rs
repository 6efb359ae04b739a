//! The command line `cargo sim`. A subcommand returns `Ok(true)` for success, `Ok(false)` if a check failed, and an
//! error if it could not do its work. These become the exit codes 0, 1 and 2.

use crate::plan::coverage::{MIRROR_STATES, RAREST_STATES, required};
use crate::plan::{Fault, Plan, plan_with};
use crate::{checks, workload};
use clap::{Args, Parser, Subcommand, ValueEnum};
use seedlog_runtime::buggify::POINTS;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, ExitCode};

mod artefact;
mod bugs;
mod build;
mod coverage;
mod failure;
mod meta;
mod mutants;
mod one;
mod parts;
mod shrink;
mod sums;
mod sweep;
mod work;

/// Prints a line to stdout. Ignores a closed pipe: the reader may have seen enough.
macro_rules! say {
    ($($text:tt)*) => {
        drop({
            use std::io::Write as _;
            writeln!(std::io::stdout(), $($text)*)
        })
    };
}
use say;

/// Run seedlog in a simulated world. A seed determines the whole run: the cluster, its clients and every fault
#[derive(Parser)]
#[command(name = "cargo sim", bin_name = program_name(), after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    task: Task,
}

const EXIT_CODES: &str = "\
Exit codes:
  0  all checks passed (shrink: the smallest plan was written; bugs, scenarios: every bug was caught)
  1  a check failed, a run died, or a sweep missed a declared state (bugs, scenarios: a bug was not caught;
     mutants: a survivor has no verdict)
  2  wrong arguments, a file that cannot be read or written, or a failed build";

#[derive(Subcommand)]
enum Task {
    /// Run one seed, or one plan from a file
    Run(one::RunArgs),
    /// Run many seeds, each in its own process
    Sweep(sweep::SweepArgs),
    /// Make a failing seed smaller: remove faults, nodes, clients and time while the same check still fails
    Shrink(shrink::ShrinkArgs),
    /// Measure how many seeds catch each planted bug; writes sim/bugs/MATRIX.md
    Bugs(bugs::BugsArgs),
    /// Check that each scenario fails with the planted bug that it names, and passes without it
    Scenarios(bugs::scenarios::ScenariosArgs),
    /// Sweep a random sample of mutants; use it through ci/mutants
    Mutants(mutants::MutantsArgs),
    /// Check determinism: run each seed in two processes and two build modes, and compare
    Meta(meta::MetaArgs),
    /// Print the plan of a seed as TOML, for `run --plan`
    Plan {
        /// Print the plan of this seed
        #[arg(long)]
        seed: u64,
        #[command(flatten)]
        options: PlanOptions,
    },
    /// List all workloads, faults, rare states, scenarios and checks
    List,
}

#[derive(Args, Clone, Copy, Default)]
pub struct PlanOptions {
    /// Number of nodes in the cluster [default: the seed decides]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(NODES_MAX)))]
    nodes: Option<u32>,
    /// Mirror the log into a second cluster
    #[arg(long)]
    mirror: bool,
    /// Run this workload beside those that the seed draws, where the plan allows it; `list` has the names
    #[arg(long, value_name = "NAME", value_parser = |name: &str| workload::find(name).map(|it| it.name))]
    workload: Option<&'static str>,
}

impl PlanOptions {
    fn plan(self, seed: u64) -> Plan {
        plan_with(seed, self.nodes, self.mirror, self.workload)
    }

    /// These options as arguments for a child process.
    fn arguments(self) -> Vec<String> {
        let nodes = self.nodes.map(|nodes| ["--nodes".to_owned(), nodes.to_string()]);
        let mirror = self.mirror.then(|| "--mirror".to_owned());
        let workload = self.workload.map(|name| ["--workload".to_owned(), name.to_owned()]);
        nodes.into_iter().chain(workload).flatten().chain(mirror).collect()
    }

    /// The command that runs a seed again.
    fn repeat_command(self, seed: u64) -> String {
        let arguments: Vec<String> = self.arguments().iter().map(|argument| format!(" {argument}")).collect();
        format!("{} run --seed {seed}{}", program_name(), arguments.concat())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    Text,
    Json,
}

const NODES_MAX: u32 = 7;

/// Parses a range such as `0..100`.
///
/// # Errors
/// If the text is no range, or the range is empty.
pub fn seeds(text: &str) -> Result<Range<u64>, String> {
    let parse = |number: &str| number.parse::<u64>().map_err(|error| format!("{number:?} is not a seed: {error}"));
    match text.split_once("..") {
        Some((from, to)) => match (parse(from)?, parse(to)?) {
            (from, to) if from < to => Ok(from..to),
            (from, to) => Err(format!("the range {from}..{to} is empty")),
        },
        None => Err(format!("{text:?} is not a range of seeds such as 0..100")),
    }
}

pub fn main() -> ExitCode {
    let result = match Cli::parse().task {
        Task::Run(args) => one::run_one(&args),
        Task::Sweep(args) => sweep::sweep(&args),
        Task::Shrink(args) => shrink::shrink(&args),
        Task::Bugs(_) | Task::Scenarios(_) | Task::Mutants(_) if !workload::custom().is_empty() => {
            Err("this command tests seedlog itself; run it with `cargo sim` in its repository".to_owned())
        }
        Task::Bugs(args) => bugs::bugs(&args),
        Task::Scenarios(args) => bugs::scenarios::check_scenarios(&args),
        Task::Mutants(args) => mutants::mutants(&args),
        Task::Meta(args) => meta::meta(&args),
        Task::Plan { seed, options } => {
            say!("{}", to_toml(&options.plan(seed)).trim_end());
            Ok(true)
        }
        Task::List => {
            list();
            Ok(true)
        }
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("{}: {error}", program_name());
            ExitCode::from(2)
        }
    }
}

/// How the user starts this program.
fn program_name() -> String {
    let path = std::env::args().next().filter(|_| !workload::custom().is_empty());
    path.unwrap_or_else(|| "cargo sim".to_owned())
}

fn list() {
    say!("workloads, and the defaults of their settings:");
    for workload in workload::registered() {
        say!("  {:<16} {}", workload.name, workload.summary);
        for (name, default) in (workload.defaults)() {
            say!("  {:<16}   {name} = {default}", "");
        }
    }

    say!("faults:");
    for kind in Fault::kinds(NODES_MAX) {
        say!("  {kind}");
    }
    say!("rare states that a sweep must see:");
    let is_listed =
        |what: &str| POINTS.iter().map(|point| point.name).chain(Fault::kinds(NODES_MAX)).any(|it| it == what);
    for what in required().chain(RAREST_STATES.iter().copied()).filter(|what| !is_listed(what)) {
        say!("  {what}");
    }
    say!("buggify points (rare but legal behaviour of the product, switched on by some seeds):");
    for point in POINTS {
        say!("  {:<20} {}", point.name, point.what);
    }
    say!("rare states with --mirror:");
    for what in MIRROR_STATES {
        say!("  {what}");
    }
    say!("scenarios:");
    for name in scenarios() {
        say!("  {name}");
    }
    say!("checks:");
    for (name, _) in checks::ALL {
        say!("  {name}");
    }
    say!("  determinism (cargo sim meta)");
}

/// The names of the scenarios; empty if the source tree is not there.
fn scenarios() -> Vec<String> {
    let files = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios")).into_iter().flatten().flatten();
    let name = |file: std::fs::DirEntry| Some(file.path().file_stem()?.to_str()?.to_owned());
    let mut names: Vec<String> = files.filter_map(name).collect();
    names.sort();
    names
}

fn read_plan(file: &Path) -> Result<Plan, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    toml::from_str(&text).map_err(|error| format!("{}: {error}", file.display()))
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    if let Some(directory) = file.parent() {
        std::fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    }
    std::fs::write(file, text).map_err(|error| format!("{}: {error}", file.display()))
}

fn jobs(asked: Option<usize>) -> usize {
    asked.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
}

fn to_toml(plan: &Plan) -> String {
    toml::to_string(plan).expect("a plan is plain data")
}

/// The counted states, three in a line.
fn format_counters(fired: &BTreeMap<String, u64>) -> String {
    let cells: Vec<String> = fired.iter().map(|(what, times)| format!("{what:<22} {times:>6}")).collect();
    cells.chunks(3).map(|row| format!("  {}", row.join("   "))).collect::<Vec<_>>().join("\n")
}

/// The commit of the source tree, or of the image that deploy/sweep/image has built.
fn commit() -> String {
    if let Ok(commit) = std::env::var("SEEDLOG_COMMIT") {
        return commit;
    }
    let tree = if workload::custom().is_empty() { env!("CARGO_MANIFEST_DIR") } else { "." };
    let git = Command::new("git").args(["-C", tree, "describe", "--always", "--dirty", "--abbrev=12"]).output();
    match git {
        Ok(output) if output.status.success() => String::from_utf8_lossy(&output.stdout).trim().to_owned(),
        _ => "unknown".to_owned(),
    }
}
