//! `seedlog bench`: measures how fast a node acknowledges and returns records.
//!
//! A run has three phases: preparation (a trial call, or filling the topic for consumers), warm-up, and measurement.

pub mod args;
mod budget;
mod figures;
mod load;
mod target;
mod topic;

use crate::failure::{self, Exit, Failure};
use crate::output::{self, Output, progress};
use crate::process::signals::Signals;
use args::{BenchArgs, Mode, Workload};
use budget::{CallBudget, PhaseLength};
use figures::{CallRecorder, CallStatistics};
use indicatif::ProgressBar;
use load::BenchClients;
use seedlog_client::{ApiError, Client, Cluster, ClusterOptions, Dialer, Error, Options};
use seedlog_runtime::clock;
use serde::Serialize;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use target::TemporaryNode;
use topic::TopicOrigin;

/// A new topic gets this many records before a consume is measured. They fit in the page cache.
const FILL_RECORDS: u64 = 100_000;
const FILL_IN_FLIGHT: u32 = 256;
/// Long enough that a call to a slow disk is measured and does not fail.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Serialize)]
struct BenchReport {
    addr: String,
    /// The type of the file system that holds the temporary node's data.
    file_system: Option<String>,
    topic: String,
    partitions: usize,
    #[serde(flatten)]
    workload: Workload,
    /// Acknowledged or read before the measured part.
    warm_up_records: u64,
    interrupted: bool,
    #[serde(flatten)]
    figures: CallStatistics,
}

pub async fn run(args: BenchArgs, format: Output) -> Exit {
    let workload = args.workload()?;
    // The temporary node has no TLS.
    let dialer = if args.addr.is_some() { args.credentials.dialer()? } else { Dialer::default() };
    // Before the signals are handled, so that Ctrl-C ends the prompt.
    topic::confirm_writes(&args).await?;
    let signals = Signals::install()?;
    let (addr, temporary) = match &args.addr {
        Some(addr) => (addr.clone(), None),
        None => {
            let temporary = TemporaryNode::start(args.data_dir.as_deref()).await?;
            (temporary.agent.rpc_addr().to_string(), Some(temporary))
        }
    };

    let file_system =
        temporary.as_ref().and_then(|temporary| seedlog_runtime::machine::file_system(temporary.dir.path()));
    if file_system.as_deref() == Some("tmpfs") {
        eprintln!("the data directory is on tmpfs, where a sync does nothing; use --data-dir for a real disk");
    }

    let measured = measure(&args, workload, addr, dialer, file_system, signals).await;
    if let Some(temporary) = temporary {
        temporary.agent.shutdown().await;
    }

    let report = measured?;
    let done = output::result(format, &report, &figures::table(&report.workload, &report.figures))?;
    Ok(if report.interrupted { ExitCode::from(failure::INTERRUPTED) } else { done })
}

async fn measure(
    args: &BenchArgs,
    workload: Workload,
    addr: String,
    dialer: Dialer,
    file_system: Option<String>,
    mut signals: Signals,
) -> Result<BenchReport, Failure> {
    let cluster_options = ClusterOptions {
        dialer: dialer.clone(),
        call_timeout: RESPONSE_TIMEOUT,
        attempt_timeout: RESPONSE_TIMEOUT,
        ..ClusterOptions::default()
    };

    let node_options = Options {
        compression: seedlog_client::Compression::None,
        dialer,
        response_timeout: RESPONSE_TIMEOUT,
        // `load.rs` limits the requests in flight.
        in_flight_max: args::CONNECTION_CALLS_MAX as usize,
        continue_on_error: false,
        tail_records_max: workload.batch_records,
    };

    let node = Client::connect_with(&addr, node_options)?;
    let (topic, origin) = seedlog_runtime::select! {
        opened = topic::open(args, &node, &addr) => opened?,
        () = signals.next() => return Err(nothing_measured()),
    };

    let clients = BenchClients {
        node: node.topic(&topic.name).topic_id(topic.id),
        topic: Cluster::connect_with([&addr], cluster_options)?.topic(&topic.name).topic_id(topic.id),
        partitions: topic.partitions.as_slice().into(),
    };
    let mut runner = PhaseRunner { clients, addr, workload, signals, rate: None };
    let phases = runner.run_phases(args, origin).await;
    if origin == TopicOrigin::Temporary {
        topic::delete_temporary(&runner.clients.node, &topic.name, &mut runner.signals).await;
    }

    let RunResult { warm_up, measured } = phases?;
    Ok(BenchReport {
        addr: runner.addr,
        file_system,
        partitions: topic.partitions.len(),
        topic: topic.name,
        workload: runner.workload,
        warm_up_records: warm_up.recorder.statistics(warm_up.elapsed).records,
        interrupted: measured.interrupted,
        figures: measured.recorder.statistics(measured.elapsed),
    })
}

struct PhaseRunner {
    clients: BenchClients,
    addr: String,
    workload: Workload,
    signals: Signals,
    /// The rate limit, in records per second.
    rate: Option<u32>,
}

struct PhaseResult {
    recorder: CallRecorder,
    elapsed: Duration,
    interrupted: bool,
}

struct RunResult {
    warm_up: PhaseResult,
    measured: PhaseResult,
}

impl PhaseRunner {
    async fn run_phases(&mut self, args: &BenchArgs, origin: TopicOrigin) -> Result<RunResult, Failure> {
        let until = args.count.map_or(PhaseLength::Elapsed(args.duration), PhaseLength::Records);
        match self.workload.mode {
            Mode::Consume if origin == TopicOrigin::Existing => {}
            Mode::Consume => self.fill_topic(until).await?,
            // One call first: if it fails, all calls would fail.
            Mode::Callers | Mode::Producer | Mode::Unary | Mode::Stream | Mode::Batch => {
                self.run_phase("trying", PhaseLength::Records(1)).await?;
            }
        }

        self.rate = args.rate;
        let warm_up = self.run_phase("warming up", PhaseLength::Elapsed(args.warm_up)).await?;
        if warm_up.interrupted {
            return Err(nothing_measured());
        }
        Ok(RunResult { warm_up, measured: self.run_phase("measuring", until).await? })
    }

    /// Makes calls and shows a progress bar on a terminal. After Ctrl-C it waits for the open calls.
    async fn run_phase(&mut self, what: &'static str, until: PhaseLength) -> Result<PhaseResult, Failure> {
        let between_calls = self.rate.map(|rate| Duration::from_secs(self.workload.batch_records.into()) / rate);
        let budget = Arc::new(CallBudget::new(until, self.workload.batch_records).paced(between_calls));
        let bar = progress_bar(what, until);
        let mut loading = std::pin::pin!(load::generate_load(&self.clients, self.workload, &budget));
        let mut interrupted = false;
        let done = loop {
            seedlog_runtime::select! {
                done = &mut loading => break done,
                () = self.signals.next() => {
                    // The second signal, or no node that responds: do not wait for the responses.
                    if interrupted || budget.records_done() == 0 {
                        return Err(nothing_measured());
                    }
                    interrupted = true;
                    budget.stop();
                }
                () = clock::sleep(PROGRESS_INTERVAL) => update_progress(&bar, until, &budget),
            }
        };
        bar.finish_and_clear();
        match done {
            Ok(recorder) => Ok(PhaseResult { recorder, elapsed: budget.elapsed(), interrupted }),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Appends the records to consume to a new topic.
    async fn fill_topic(&mut self, until: PhaseLength) -> Result<(), Failure> {
        let records = match until {
            PhaseLength::Records(records) => records.min(FILL_RECORDS),
            PhaseLength::Elapsed(_) => FILL_RECORDS,
        };

        let consume = self.workload;
        self.workload = Workload { mode: Mode::Stream, batch_records: 1, in_flight: FILL_IN_FLIGHT, ..consume };
        let filled = self.run_phase("filling the topic", PhaseLength::Records(records)).await?;
        self.workload = consume;
        if filled.interrupted {
            return Err(nothing_measured());
        }

        let topic = self.clients.node.info().await.map_err(|error| self.failure(error))?;
        self.clients.partitions = topic.partitions.into();
        Ok(())
    }

    fn failure(&self, error: Error) -> Failure {
        let Workload { size_bytes: size, batch_records: records, .. } = self.workload;
        match error {
            Error::Server(ApiError::RecordTooLarge { bytes, max, .. }) => {
                Failure::usage(format!("--size {size}: a record of {bytes} bytes is over the node's limit of {max}"))
            }
            Error::Server(ApiError::BatchTooLarge { bytes, max }) => Failure::usage(format!(
                "--batch {records} --size {size}: a batch of {bytes} bytes is over the node's limit of {max}"
            )),
            error => Failure::call(&self.addr, error),
        }
    }
}

fn nothing_measured() -> Failure {
    Failure::with_exit_code(failure::INTERRUPTED, "interrupted before anything was measured")
}

fn progress_bar(what: &'static str, until: PhaseLength) -> ProgressBar {
    let length = match until {
        PhaseLength::Elapsed(duration) => duration.as_millis() as u64,
        PhaseLength::Records(records) => records,
    };
    progress::bar(Some(length), "{prefix} {bar:40} {msg}").with_prefix(what)
}

fn update_progress(bar: &ProgressBar, until: PhaseLength, budget: &CallBudget) {
    let records = budget.records_done();
    bar.set_position(match until {
        PhaseLength::Elapsed(_) => budget.elapsed().as_millis() as u64,
        PhaseLength::Records(_) => records,
    });
    let rate = records as f64 / budget.elapsed().as_secs_f64().max(1e-9);
    bar.set_message(format!("{records} records, {rate:.0}/s"));
}
