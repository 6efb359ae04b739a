//! `seedlog bench`: measures how fast a node acknowledges and returns records.

pub mod args;
mod budget;
mod figures;
mod load;
mod target;

use crate::failure::{self, Exit, Failure};
use crate::output::{self, Output};
use crate::signals::Signals;
use args::{Bench, Mode, Shape};
use budget::{Budget, Until};
use figures::{Figures, Recorder};
use indicatif::ProgressBar;
use load::Clients;
use seedlog_client::{ApiError, Client, Cluster, ClusterOptions, Dialer, Error, Options, Topic, TopicChange};
use seedlog_runtime::clock;
use serde::Serialize;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use target::OwnNode;

/// The topic has at least this many records before a consume is measured. They fit in the page cache.
const CONSUMED_RECORDS: u64 = 100_000;
const FILL_IN_FLIGHT: u32 = 256;
/// Long enough that a call to a slow disk is measured and does not fail.
const RESPONSE_MAX: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(100);

#[derive(Debug, Serialize)]
struct Report {
    addr: String,
    /// Where the temporary node has its data.
    file_system: Option<String>,
    topic: String,
    partitions: usize,
    #[serde(flatten)]
    shape: Shape,
    /// Acknowledged or read before the measured part.
    warm_up_records: u64,
    interrupted: bool,
    #[serde(flatten)]
    figures: Figures,
}

pub async fn run(args: Bench, format: Output) -> Exit {
    let shape = args.shape()?;
    // The temporary node has no TLS.
    let dialer = if args.addr.is_some() { args.credentials.dialer()? } else { Dialer::default() };
    let signals = Signals::install()?;
    let (addr, own) = match &args.addr {
        Some(addr) => (addr.clone(), None),
        None => {
            let own = OwnNode::start(args.data_dir.as_deref()).await?;
            (own.agent.rpc_addr().to_string(), Some(own))
        }
    };

    let file_system = own.as_ref().and_then(|own| target::file_system(own.dir.path()));
    if file_system.as_deref() == Some("tmpfs") {
        eprintln!("the data directory is on tmpfs, where a sync does nothing; use --data-dir for a real disk");
    }

    let measured = measure(&args, shape, addr, dialer, file_system, signals).await;
    if let Some(own) = own {
        own.agent.shutdown().await;
    }

    let report = measured?;
    let done = output::result(format, &report, &figures::table(&report.shape, &report.figures))?;
    Ok(if report.interrupted { ExitCode::from(failure::INTERRUPTED) } else { done })
}

async fn measure(
    args: &Bench,
    shape: Shape,
    addr: String,
    dialer: Dialer,
    file_system: Option<String>,
    mut signals: Signals,
) -> Result<Report, Failure> {
    let cluster = ClusterOptions {
        dialer: dialer.clone(),
        call_timeout: RESPONSE_MAX,
        attempt_timeout: RESPONSE_MAX,
        ..ClusterOptions::default()
    };

    let options = Options {
        compression: seedlog_client::Compression::None,
        dialer,
        response_timeout: RESPONSE_MAX,
        // `load.rs` limits the requests in flight.
        in_flight_max: args::CALLS_MAX as usize,
        continue_on_error: false,
        tail_records_max: shape.batch_records,
    };

    let node = Client::connect_with(&addr, options)?.topic(&args.topic);
    let topic = seedlog_runtime::select! {
        topic = open_topic(&node, args.partitions) => topic.map_err(|error| Failure::call(&addr, error))?,
        () = signals.next() => return Err(nothing_measured()),
    };
    if let Some(wanted) = args.partitions.filter(|wanted| *wanted as usize != topic.partitions.len()) {
        let name = &topic.name;
        let found = topic.partitions.len();
        return Err(Failure::usage(format!(
            "--partitions {wanted}: the topic {name:?} has {found}; name a new topic with --topic"
        )));
    }

    let clients = Clients {
        node: node.topic_id(topic.id),
        cluster: Cluster::connect_with([&addr], cluster)?.topic(&topic.name).topic_id(topic.id),
        partitions: topic.partitions.as_slice().into(),
    };
    let mut driver = Driver { clients, addr, shape, signals, rate: None };
    let until = args.count.map_or(Until::Elapsed(args.duration), Until::Records);

    match shape.mode {
        Mode::Consume => driver.fill(until).await?,
        // One call first: if it fails, all calls would fail.
        Mode::Callers | Mode::Producer | Mode::Unary | Mode::Stream | Mode::Batch => {
            driver.load("trying", Until::Records(1)).await?;
        }
    }

    driver.rate = args.rate;
    let warm_up = driver.load("warming up", Until::Elapsed(args.warm_up)).await?;
    if warm_up.interrupted {
        return Err(nothing_measured());
    }

    let done = driver.load("measuring", until).await?;
    let Driver { addr, shape, .. } = driver;
    let figures = done.recorder.figures(done.elapsed);
    let warm_up_records = warm_up.recorder.figures(warm_up.elapsed).records;
    let partitions = topic.partitions.len();
    let topic = topic.name;
    Ok(Report { addr, file_system, topic, partitions, shape, warm_up_records, interrupted: done.interrupted, figures })
}

/// Describes the topic of `client`, and creates a missing one.
async fn open_topic(client: &Client, partitions: Option<u32>) -> Result<Topic, Error> {
    match client.info().await {
        Err(Error::Server(ApiError::UnknownTopic { .. })) if partitions.is_some() => {
            client.create_topic(TopicChange { partitions, ..TopicChange::default() }).await
        }
        // This way needs only the permission to produce.
        Err(Error::Server(ApiError::UnknownTopic { .. })) => {
            client.describe_for_produce(None).await?;
            client.info().await
        }
        described => described,
    }
}

struct Driver {
    clients: Clients,
    addr: String,
    shape: Shape,
    signals: Signals,
    /// The rate limit, in records per second.
    rate: Option<u32>,
}

struct Done {
    recorder: Recorder,
    elapsed: Duration,
    interrupted: bool,
}

impl Driver {
    /// Makes calls and shows a progress bar on a terminal. After Ctrl-C it waits for the open calls.
    async fn load(&mut self, what: &'static str, until: Until) -> Result<Done, Failure> {
        let between_calls = self.rate.map(|rate| Duration::from_secs(self.shape.batch_records.into()) / rate);
        let budget = Arc::new(Budget::new(until, self.shape.batch_records).paced(between_calls));
        let bar = progress(what, until);
        let mut loading = std::pin::pin!(load::load(&self.clients, self.shape, &budget));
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
                () = clock::sleep(TICK) => advance(&bar, until, &budget),
            }
        };
        bar.finish_and_clear();
        match done {
            Ok(recorder) => Ok(Done { recorder, elapsed: budget.elapsed(), interrupted }),
            Err(error) => Err(self.failure(error)),
        }
    }

    /// Appends records until there are enough to consume.
    async fn fill(&mut self, until: Until) -> Result<(), Failure> {
        let wanted = match until {
            Until::Records(records) => records.min(CONSUMED_RECORDS),
            Until::Elapsed(_) => CONSUMED_RECORDS,
        };

        let there = self.clients.partitions.iter().map(|partition| partition.next_offset - partition.first_offset);
        let missing = wanted.saturating_sub(there.sum());
        if missing == 0 {
            return Ok(());
        }

        let consume = self.shape;
        self.shape = Shape { mode: Mode::Stream, batch_records: 1, in_flight: FILL_IN_FLIGHT, ..consume };
        let filled = self.load("filling the topic", Until::Records(missing)).await?;
        self.shape = consume;
        if filled.interrupted {
            return Err(nothing_measured());
        }

        let topic = self.clients.node.info().await.map_err(|error| self.failure(error))?;
        self.clients.partitions = topic.partitions.into();
        Ok(())
    }

    fn failure(&self, error: Error) -> Failure {
        let Shape { size_bytes: size, batch_records: records, .. } = self.shape;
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

fn progress(what: &'static str, until: Until) -> ProgressBar {
    let length = match until {
        Until::Elapsed(duration) => duration.as_millis() as u64,
        Until::Records(records) => records,
    };
    crate::progress::bar(Some(length), "{prefix} {bar:40} {msg}").with_prefix(what)
}

fn advance(bar: &ProgressBar, until: Until, budget: &Budget) {
    let records = budget.records_done();
    bar.set_position(match until {
        Until::Elapsed(_) => budget.elapsed().as_millis() as u64,
        Until::Records(_) => records,
    });
    let rate = records as f64 / budget.elapsed().as_secs_f64().max(1e-9);
    bar.set_message(format!("{records} records, {rate:.0}/s"));
}
