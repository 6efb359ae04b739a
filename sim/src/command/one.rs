//! `cargo sim run`: one run and its report.

use super::{OutputFormat, PlanOptions, artefact, failure, format_counters, read_plan, say, write};
use crate::plan::Plan;
use crate::run::{Options, Report, run};
use crate::{probes, watchdog};
use clap::Args;
use std::path::PathBuf;
use std::time::Instant;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, fmt};

#[derive(Args)]
pub struct RunArgs {
    /// Run the plan of this seed
    #[arg(long, required_unless_present = "plan")]
    seed: Option<u64>,
    /// Run the plan in this TOML file; `plan`, `shrink` and failed sweeps write such files
    #[arg(long, conflicts_with_all = ["seed", "nodes", "mirror", "workload"])]
    plan: Option<PathBuf>,
    #[command(flatten)]
    options: PlanOptions,
    /// Format of the report
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
    /// Print each event to stderr as it happens
    #[arg(long)]
    events: bool,
    /// Write the run as an HTML timeline with one row per node
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Write the run as a trace for ui.perfetto.dev
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    #[arg(long, hide = true)]
    canary: bool,
    /// Print the nodes' log lines to stderr: error, warn, info, debug, trace, or a tracing filter
    #[arg(long)]
    log: Option<String>,
}

pub fn run_one(args: &RunArgs) -> Result<bool, String> {
    let filter = args.log.as_ref().map(EnvFilter::try_new).transpose().map_err(|error| format!("--log: {error}"))?;
    let subscriber = tracing_subscriber::registry().with(probes::log_lines());
    match filter {
        Some(filter) => {
            subscriber.with(fmt::layer().with_writer(std::io::stderr).without_time().with_filter(filter)).init()
        }
        None => subscriber.with(probes::logged_targets()).init(),
    }

    let (plan, repeat_command) = match (&args.plan, args.seed) {
        (Some(file), _) => (read_plan(file)?, format!("{} run --plan {}", super::program_name(), file.display())),
        (None, Some(seed)) => (args.options.plan(seed), args.options.repeat_command(seed)),
        (None, None) => return Err("specify --seed or --plan".to_owned()),
    };
    watchdog::watch();
    let started = Instant::now();
    let record = args.html.is_some() || args.trace.is_some();
    let (report, timeline) = run(&plan, Options { echo: args.events, record, canary: args.canary });
    let wall_s = started.elapsed().as_secs_f64();
    if let Some(timeline) = timeline {
        args.html.as_ref().map_or(Ok(()), |file| write(file, &timeline.html()))?;
        args.trace.as_ref().map_or(Ok(()), |file| write(file, &timeline.chrome_trace()))?;
    }

    let failed = !report.violations.is_empty();
    match args.output {
        // A custom workload may have printed an incomplete line.
        OutputFormat::Json => say!("\n{}", serde_json::to_string(&report).map_err(|error| error.to_string())?),
        OutputFormat::Text => print(report, &plan, &repeat_command, wall_s),
    }
    Ok(!failed)
}

fn print(report: Report, plan: &Plan, repeat_command: &str, wall_s: f64) {
    let simulated_s = report.simulated_ns as f64 / 1e9;
    failure::print(&report, plan, repeat_command);
    say!(
        "seed {}, {} nodes: {} acked, {} unanswered, {} read; {} events, trace hash {}",
        report.seed,
        report.nodes,
        report.acked_records,
        report.unknown_produces,
        report.read_records,
        report.events,
        report.trace_hash
    );
    say!("{simulated_s:.1} simulated seconds in {wall_s:.2} s: {:.0} a second", simulated_s / wall_s);
    say!("{}", format_counters(&report.fired));
    if let Some(kept) = &plan.failure {
        say!("{}", artefact::compare(kept, artefact::failure(&Ok(report)).as_ref()));
    }
}
