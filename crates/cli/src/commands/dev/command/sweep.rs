//! `seedlog dev --seeds`: runs the command without faults, and then with each seed until it fails.

use super::process::Streams;
use super::report::{FailedSeed, PassedSweep};
use super::run::{Ending, Run, Runner, time_with_faults};
use super::shrink::{self, Rerun, RerunOutcome};
use crate::args::moment::Age;
use crate::commands::dev::banner::BOOTSTRAP_VARIABLE;
use crate::commands::dev::broker::DevBroker;
use crate::commands::dev::chaos::{Chaos, ChaosOptions, FaultHistory, FaultSource, InjectedFault};
use crate::failure::{Exit, Failure};
use crate::logs::print_message;
use crate::output::{Output, counted};
use crate::process::signals::Signals;
use seedlog_runtime::clock::{self, Instant};
use std::io::{self, Seek as _};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The default time limit of the run without faults.
const CONTROL_TIME_LIMIT: Duration = Duration::from_secs(30 * 60);
/// The default time limit of the other runs is this, plus a multiple of the run without faults. Its second half has no
/// faults, and outlasts a consumer's default session timeout of 45 s.
const TIME_LIMIT_BASE: Duration = Duration::from_secs(120);
const TIME_LIMIT_FACTOR: u32 = 4;
/// The default of `--shrink-time` is this, or the time for a number of runs like the failed one.
const SHRINK_TIME_MIN: Duration = Duration::from_secs(5 * 60);
const SHRINK_RUNS: u32 = 20;

struct Sweep<'a> {
    runner: Runner<'a>,
    time_limit: Duration,
}

/// A run with what it has printed, and with its faults.
struct Trial {
    run: Run,
    streams: Streams,
    history: FaultHistory,
}

pub async fn sweep(broker: &DevBroker<'_>, seeds: Range<u64>, format: Output, signals: Signals) -> Exit {
    let given_limit = broker.args.timeout.map(|limit| limit.duration());
    let mut sweep =
        Sweep { runner: Runner::new(broker, signals)?, time_limit: given_limit.unwrap_or(CONTROL_TIME_LIMIT) };

    let control = sweep.run(seeds.start, Some(&[])).await?;
    control.report("without faults");
    sweep.runner.check_uninterrupted()?;
    if control.run.ending != Ending::SUCCESS {
        let what = "the command fails even without faults, so no seed was tried";
        return Err(Failure::with_exit_code(control.run.ending.exit_code(), what));
    }
    let control_time = Duration::from_secs(control.run.duration.as_secs());
    sweep.time_limit = given_limit.unwrap_or(TIME_LIMIT_BASE + control_time * TIME_LIMIT_FACTOR);
    if sweep.has_outlasted_faults(&control) {
        return Err(Failure::usage("--timeout is too short: the faults end after half of it, before the command does"));
    }

    let mut passed = PassedSweep::new(broker.args.chaos_options().selected_kinds());
    for seed in seeds {
        let trial = sweep.run(seed, None).await?;
        trial.report(&format!("seed {seed}, {}", counted(trial.history.counts.values().sum(), "fault")));
        sweep.runner.check_uninterrupted()?;
        if trial.run.ending != Ending::SUCCESS {
            return sweep.investigate(seed, trial, format).await;
        }
        passed.add_seed(&trial.history);
        if sweep.has_outlasted_faults(&trial) {
            passed.seeds_cut_short.push(seed);
        }
    }

    if passed.fault_count() == 0 {
        return Err(Failure::new(format!(
            "no fault happened, so the sweep has shown nothing: does the command connect to ${BOOTSTRAP_VARIABLE}, and \
             send the requests that the selected faults apply to?"
        )));
    }
    passed.print(format)
}

impl Sweep<'_> {
    /// Runs the command with exactly these faults, or with all that the seed draws.
    async fn run(&mut self, seed: u64, faults: Option<&[InjectedFault]>) -> Result<Trial, Failure> {
        let mut options = ChaosOptions { seed, ..self.runner.broker.args.chaos_options() };
        if let Some(faults) = faults {
            options.source = FaultSource::List(faults.iter().map(|fault| fault.placed.clone()).collect());
        }
        let chaos = Arc::new(Chaos::new(options));
        let file = tempfile::tempfile().map_err(|error| Failure::new(format!("cannot create a file: {error}")))?;
        let streams = Streams::Captured(file);

        let run = self.runner.run(Some(chaos.clone()), &streams, Some(self.time_limit)).await?;
        Ok(Trial { run, streams, history: chaos.history() })
    }

    fn has_outlasted_faults(&self, trial: &Trial) -> bool {
        trial.run.duration > time_with_faults(self.time_limit)
    }

    async fn investigate(&mut self, seed: u64, failed: Trial, format: Output) -> Exit {
        let broker = self.runner.broker;
        let ending = failed.run.ending;
        let report = FailedSeed { seed, ending, settings: broker.given };
        let default_time = SHRINK_TIME_MIN.max(failed.run.duration * SHRINK_RUNS);
        let shrink_time = broker.args.shrink_time.unwrap_or(Age(default_time.as_secs() / 60 * 60_000));
        print_message("INFO", format_args!("to repeat this seed: {}", report.command_line(None)));
        print_message("INFO", format_args!("looking for the faults that matter, for up to {shrink_time}"));

        let deadline = clock::now() + shrink_time.duration();
        let mut reruns = Reruns { sweep: self, seed, ending, deadline };
        let finding = shrink::shrink(&mut reruns, failed.history.scheduled).await?;
        report.print(&finding, format)
    }
}

impl Trial {
    /// Prints a line of progress, after the output of a command that has failed.
    fn report(&self, title: &str) {
        let Run { ending, duration } = self.run;
        if let Streams::Captured(file) = &self.streams
            && ending != Ending::SUCCESS
        {
            let mut file = file;
            let _ = file.rewind().and_then(|()| io::copy(&mut file, &mut io::stderr()));
        }
        print_message("INFO", format_args!("{title}: {ending} ({:.1} s)", duration.as_secs_f64()));
    }
}

/// The runs that follow a failure.
struct Reruns<'a, 'b> {
    sweep: &'a mut Sweep<'b>,
    seed: u64,
    ending: Ending,
    /// No run begins after this time.
    deadline: Instant,
}

impl Rerun for Reruns<'_, '_> {
    async fn rerun(&mut self, faults: Option<&[InjectedFault]>) -> Result<RerunOutcome, Failure> {
        if clock::now() >= self.deadline {
            return Ok(RerunOutcome::OutOfTime);
        }
        let ending = self.sweep.run(self.seed, faults).await?.run.ending;
        self.sweep.runner.check_uninterrupted()?;
        Ok(if ending == self.ending { RerunOutcome::SameFailure } else { RerunOutcome::Other })
    }

    fn report_progress(&self, text: &str) {
        print_message("INFO", format_args!("  {text}"));
    }
}
