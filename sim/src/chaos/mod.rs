//! Runs plans of the simulation against real processes: three `seedlog agent`s, each on a host of its own. The clients,
//! the history and the checks are those of the simulation. `ci/chaos` is the command line.
//!
//! ```text
//! plan -> faults.rs (what a fault means here) -> supervisor.rs (when) -> node.rs  (one process and its files)
//!                                                                     -> links.rs (the network between the hosts)
//!                                                                     -> power.rs (takes back unsynced writes)
//!      -> ../workload/ -> ../history.rs -> ../checks/
//! ```

mod faults;
mod links;
// The end-to-end tests have the same hosts.
#[path = "../../../crates/cli/tests/e2e/fixtures/faults/network.rs"]
#[allow(dead_code, reason = "the end-to-end tests use more of it")]
mod network;
mod node;
mod power;
mod run;
mod supervisor;

use crate::history::Violation;
use crate::plan::{Plan, plan};
use clap::Parser;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Runs plans of the simulation against three real nodes. Needs root, for the hosts' network.
#[derive(Debug, Parser)]
#[command(name = "ci/chaos")]
struct Options {
    /// Plans, such as sim/chaos/power.toml
    #[arg(long = "plan", value_name = "FILE")]
    plans: Vec<PathBuf>,
    /// Also run the plans of these seeds, such as 0..10
    #[arg(long, value_name = "A..B", value_parser = seeds, default_value = "0..0")]
    seeds: Range<u64>,
    /// The seedlog program
    #[arg(long, value_name = "FILE")]
    program: PathBuf,
    /// The library that the nodes preload: ci/lib/faults.c
    #[arg(long, value_name = "FILE")]
    faults: PathBuf,
    /// A directory for the nodes' files. Those of failed runs stay there
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("{text:?} is not a seed"));
    let (first, end) = text.split_once("..").ok_or("write the first seed and the one after the last, such as 0..10")?;
    Ok(number(first)?..number(end)?)
}

/// Where the programs and files of a run are.
struct RunPaths {
    program: PathBuf,
    faults: PathBuf,
    dir: PathBuf,
}

pub fn main() -> ExitCode {
    let options = Options::parse();
    let mut plans = Vec::new();
    for path in &options.plans {
        match read_plan(path) {
            Ok(plan) => plans.push((path.display().to_string(), plan)),
            Err(error) => {
                eprintln!("ci/chaos: {}: {error}", path.display());
                return ExitCode::from(2);
            }
        }
    }
    plans.extend(options.seeds.map(|seed| (format!("seed {seed}"), plan(seed, Some(node::NODES), false))));
    if plans.is_empty() {
        eprintln!("ci/chaos: nothing to run: specify --plan FILE or --seeds A..B");
        return ExitCode::from(2);
    }

    let mut failed = 0;
    for (number, (name, plan)) in plans.iter().enumerate() {
        println!("{name}: {} s of faults", plan.trouble_ms / 1_000);
        let dir = options.dir.join(number.to_string());
        let paths = RunPaths { program: options.program.clone(), faults: options.faults.clone(), dir: dir.clone() };
        let outcome = run::run(plan, &paths);
        println!("{name}: {outcome}");
        if outcome.violations.is_empty() {
            std::fs::remove_dir_all(&dir).expect("the run's own files");
            continue;
        }
        failed += 1;
        for Violation { check, what, at_ns } in &outcome.violations {
            let at = at_ns.map_or(String::new(), |at_ns| format!(" at {:.3} s", at_ns as f64 / 1e9));
            println!("  {check}{at}: {what}");
        }
        println!("  the nodes' files and logs are in {}", dir.display());
    }
    println!("{failed} of {} plans failed", plans.len());
    ExitCode::from(u8::from(failed > 0))
}

fn read_plan(path: &Path) -> Result<Plan, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    let plan: Plan = toml::from_str(&text).map_err(|error| error.to_string())?;
    match plan.nodes {
        node::NODES => Ok(plan),
        other => Err(format!("the plan has {other} nodes, a run with real processes has {}", node::NODES)),
    }
}
