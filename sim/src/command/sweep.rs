//! `cargo sim sweep`: runs many seeds and sums up their reports.

use super::parts::SweepPart;
use super::sums::SweepTotals;
use super::{OutputFormat, PlanOptions, artefact, coverage, failure, jobs, say, seeds};
use crate::each::{CrashedRun, run_each, this_program};
use crate::run::Report;
use clap::Args;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

#[derive(Args)]
pub struct SweepArgs {
    /// First seed and end of the range, such as 0..200; the end is not included
    #[arg(long, value_parser = seeds, required_unless_present = "duration")]
    seeds: Option<Range<u64>>,
    /// Start no further seed after this time, such as 30m. Without --seeds, the first seed is a random one
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    duration: Option<Duration>,
    /// Run one part of the seeds, such as 0/20, the first of 20 parts. Each machine of a cluster can run one
    #[arg(long, value_name = "PART/PARTS", requires = "seeds")]
    part: Option<SweepPart>,
    /// Add the totals of this part to this directory, and write the summary of all its parts to summary.txt
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    #[command(flatten)]
    options: PlanOptions,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Stop after the first failed seed
    #[arg(long)]
    stop_at_first: bool,
    /// Where to write the plan of each failed seed, for `run --plan`
    #[arg(long, value_name = "DIR", default_value = "target/sim/failures")]
    keep: PathBuf,
    /// Format of the report
    #[arg(long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
    /// The same as --output json
    #[arg(long)]
    json: bool,
}

pub fn sweep(args: &SweepArgs) -> Result<bool, String> {
    let json = args.json || args.output == OutputFormat::Json;
    let started = Instant::now();
    let mut totals = SweepTotals::default();
    let mut write_error = None;
    let part = args.part.unwrap_or(SweepPart::ALL);
    let seeds = part.select_seeds(&args.seeds.clone().unwrap_or_else(|| random_seed()..u64::MAX))?;
    let has_time =
        |seed: &u64| *seed == seeds.start || args.duration.is_none_or(|duration| started.elapsed() < duration);
    let jobs = jobs(args.jobs);
    let bar = if args.duration.is_some() { progress_counter() } else { progress_bar(seeds.end - seeds.start) };
    let program = this_program().map_err(|error| error.to_string())?;
    run_each(&program, &args.options.arguments(), seeds.clone().take_while(has_time), jobs, |result| {
        let seed = result.as_ref().map_or_else(|broken| broken.seed, |report| report.seed);
        totals.add(seed, &result);
        let failed = artefact::failure(&result);
        if let Some(failure) = &failed {
            let plan = args.options.plan(seed);
            match artefact::save(&args.keep, &plan, failure.clone()) {
                Ok(file) => totals.kept.push(file),
                Err(error) => write_error = Some(error),
            }
            if !json {
                bar.suspend(|| print_failure(&result, seed, args.options, totals.kept.last()));
            }
        }
        update_progress(&bar, &totals, started);
        (failed.is_none() || !args.stop_at_first) && write_error.is_none()
    })
    .map_err(|error| error.to_string())?;
    bar.finish_and_clear();
    if let Some(error) = write_error {
        return Err(error);
    }

    let uncovered = totals.coverage_failure(args.options);
    let wall_s = started.elapsed().as_secs_f64();
    totals.core_s = wall_s * jobs as f64;
    if json {
        say!("{}", summary(&totals, &seeds, args.options, uncovered.as_deref(), wall_s));
    } else {
        print_totals(&totals, &seeds, args.options, wall_s);
    }
    if let Some(directory) = &args.report {
        let all = part.report(directory, &totals, args.options)?;
        if !json {
            say!("\n{}", all.trim_end());
        }
    }
    Ok(totals.failed.is_empty() && uncovered.is_none())
}

fn print_failure(result: &Result<Report, CrashedRun>, seed: u64, options: PlanOptions, kept: Option<&PathBuf>) {
    let plan = options.plan(seed);
    let repeat_command = options.repeat_command(seed);
    match result {
        Ok(report) => failure::print(report, &plan, &repeat_command),
        Err(broken) => failure::print_broken(broken, &plan, &repeat_command),
    }
    if let Some(kept) = kept {
        say!("  plan    {} (for `run --plan` at this commit, on any machine)\n", kept.display());
    }
}

fn summary(
    totals: &SweepTotals,
    seeds: &Range<u64>,
    options: PlanOptions,
    uncovered: Option<&str>,
    wall_s: f64,
) -> serde_json::Value {
    serde_json::json!({
        "commit": super::commit(),
        "from": seeds.start,
        "seeds": totals.done,
        "failed": totals.failed,
        "kept": totals.kept,
        "fired": totals.fired,
        "workloads": totals.workloads,
        "never_met": totals.workloads.pairs_that_never_met(),
        "never_fired": coverage::missing(&totals.fired, options, totals.done),
        "uncovered": uncovered,
        "simulated_s": totals.simulated_ns as f64 / 1e9,
        "wall_s": wall_s,
        "seeds_per_minute": totals.done as f64 / wall_s * 60.0,
        "acked_records": totals.acked,
    })
}

fn print_totals(totals: &SweepTotals, seeds: &Range<u64>, options: PlanOptions, wall_s: f64) {
    say!("{}", totals.details(options));
    let simulated_s = totals.simulated_ns as f64 / 1e9;
    say!(
        "{} seeds ({}..{}), {} failed, {} records acked; {simulated_s:.0} simulated seconds in {wall_s:.0} s: {:.0} a second, {:.0} seeds a minute",
        totals.done,
        seeds.start,
        seeds.start + totals.done,
        totals.failure_count(),
        totals.acked,
        simulated_s / wall_s,
        totals.done as f64 / wall_s * 60.0,
    );
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    match text.parse::<jiff::Span>().and_then(|span| span.to_duration(jiff::SpanRelativeTo::days_are_24_hours())) {
        Ok(duration) if duration.is_positive() => Ok(duration.unsigned_abs()),
        _ => Err(format!("{text:?} is not a time such as 90s, 30m or 2h")),
    }
}

/// A random seed of at most twelve digits, so that it is easy to copy.
fn random_seed() -> u64 {
    RandomState::new().hash_one(std::time::SystemTime::now()) % 1_000_000_000_000
}

fn progress_counter() -> indicatif::ProgressBar {
    let style = indicatif::ProgressStyle::with_template("{elapsed}: {pos} seeds, {msg}");
    indicatif::ProgressBar::no_length().with_style(style.expect("a template"))
}

/// Drawn on stderr, and only on a terminal.
fn progress_bar(seeds: u64) -> indicatif::ProgressBar {
    let style = indicatif::ProgressStyle::with_template("{wide_bar} {pos}/{len} seeds, {msg}, {eta} left");
    indicatif::ProgressBar::new(seeds).with_style(style.expect("a template"))
}

fn update_progress(bar: &indicatif::ProgressBar, totals: &SweepTotals, started: Instant) {
    let rate = totals.done as f64 / started.elapsed().as_secs_f64() * 60.0;
    let simulated_s = totals.simulated_ns as f64 / 1e9;
    let failures: Vec<String> =
        totals.failed.iter().map(|(check, seeds)| format!("{check}: {}", seeds.len())).collect();
    let failures = if failures.is_empty() { "0".to_owned() } else { failures.join(", ") };
    bar.set_message(format!("{rate:.0} a minute, {simulated_s:.0} simulated s, failed {failures}"));
    bar.inc(1);
}
