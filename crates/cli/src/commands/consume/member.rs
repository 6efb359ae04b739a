//! `seedlog consume --group`: a record counts as processed when stdout has taken it.

use super::args::Consume;
use super::show::Shape;
use super::start::StartAt;
use super::stop::Stop;
use crate::failure::{Failure, INTERRUPTED};
use crate::moment::Age;
use crate::output::Reader;
use crate::signals::Signals;
use seedlog_client::{ApiError, Cluster, Consumer, ConsumerOptions, Error, Record, Start, TailError};
use seedlog_runtime::{clock, select};
use std::convert::Infallible;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

const RECORDS_MAX: usize = 8192;
/// A slow reader of stdout gets fewer records at a time, so that commits and rebalances do not wait long for it.
const WRITE_TAKES_MAX: Duration = Duration::from_millis(100);
/// The other members learn of a new one with their next heartbeat.
const JOIN_TAKES_MAX: Duration = Duration::from_secs(5);
/// After a signal, a write may take this long. Its records then count as not written.
const LAST_WRITE_MAX: Duration = Duration::from_secs(1);

pub async fn run(args: &Consume, topic: &Cluster, group: &str, stop: Stop, shape: &Shape) -> Result<(), Failure> {
    let addr = &args.cluster.servers.shown();
    let mut consumer = topic.consumer(group, options(args)?).await.map_err(|error| Failure::call(addr, error))?;
    let mut signals = Signals::install()?;
    let copied = copy(args, &mut consumer, &mut signals, stop, shape).await;
    let closed = select! {
        closed = consumer.close() => closed.map_err(|error| Failure::call(addr, error).to_string()),
        () = signals.next() => Err("interrupted by a signal".to_owned()),
    };
    copied?;
    closed.map_err(|why| Failure::new(format!("the last records will be redelivered to the group: {why}")))
}

fn options(args: &Consume) -> Result<ConsumerOptions, Failure> {
    let start = match args.from {
        StartAt::Earliest => Start::Earliest,
        StartAt::Latest => Start::Latest,
        StartAt::Time(moment) => Start::Time(moment.unix_ms(clock::wall_ms())),
        StartAt::Offset(_) | StartAt::Last(_) => {
            return Err(Failure::usage(
                "with --group, --from takes `earliest`, `latest` or a time; `seedlog group seek` resets a group to an \
                 offset",
            ));
        }
    };

    let mut options = ConsumerOptions { start, ..ConsumerOptions::default() };
    if !args.strategy.is_empty() {
        options.strategies.clone_from(&args.strategy);
    }

    options.session_timeout = args.session_timeout.map_or(options.session_timeout, |Age(ms)| Duration::from_millis(ms));
    if options.session_timeout < Duration::from_secs(1) {
        return Err(Failure::usage(format!("--session-timeout is {:?}, expected 1s or more", options.session_timeout)));
    }
    Ok(options)
}

async fn copy(
    args: &Consume,
    consumer: &mut Consumer,
    signals: &mut Signals,
    mut stop: Stop,
    shape: &Shape,
) -> Result<(), Failure> {
    let mut records_max = 1;
    let mut partitions = Vec::new();
    let mut is_first = true;
    let mut buffer = Vec::new();
    // With `-n 0`, the first poll stores the start of a new group.
    while (is_first || !stop.is_reached()) && (args.follow || !consumer.is_at_end()) {
        let polled = select! {
            () = signals.next() => return interrupted(args),
            polled = consumer.poll(records_max) => polled,
            never = explain_the_wait(), if is_first => match never {},
        };
        is_first = false;
        let records = polled.or_else(|failed| skipped(failed, args))?;
        let Some(first) = records.first() else {
            let before = std::mem::replace(&mut partitions, consumer.partitions());
            if args.follow && !partitions.is_empty() && partitions != before && io::stderr().is_terminal() {
                eprintln!("seedlog: assigned partitions {partitions:?} of {:?}", args.topic);
            }
            continue;
        };
        let admitted_count = records.iter().take_while(|record| stop.admits(record)).count();
        let (admitted, rest) = records.split_at(admitted_count);
        if let Some(first_unread) = rest.first() {
            consumer.put_back(first_unread);
        }
        let began = clock::now();
        let mut is_signalled = false;
        let written = select! {
            written = shape.print(admitted, &mut buffer) => written,
            () = async {
                signals.next().await;
                is_signalled = true;
                clock::sleep(LAST_WRITE_MAX).await;
            } => Ok(Reader::Closed),
        };
        if written != Ok(Reader::Open) {
            consumer.put_back(first);
        }
        let reader = written?;
        if is_signalled {
            return interrupted(args);
        }
        if reader == Reader::Closed {
            return Ok(());
        }
        records_max = if clock::now() - began > WRITE_TAKES_MAX { records_max.div_ceil(2) } else { 2 * records_max };
        records_max = records_max.min(RECORDS_MAX);
    }
    Ok(())
}

/// Only a command with `--follow` is meant to end by a signal.
fn interrupted(args: &Consume) -> Result<(), Failure> {
    if args.follow { Ok(()) } else { Err(Failure::with_exit_code(INTERRUPTED, "interrupted before the end")) }
}

/// Never returns.
async fn explain_the_wait() -> Infallible {
    clock::sleep(JOIN_TAKES_MAX).await;
    eprintln!(
        "seedlog: waiting for the other members of the group; a killed member remains until its session times out"
    );
    std::future::pending().await
}

/// A group cannot get deleted records back, so the command warns and continues.
fn skipped(TailError { partition, error }: TailError, args: &Consume) -> Result<Vec<Record>, Failure> {
    match error {
        // The consumer has ended, and each further poll returns the same error.
        error if partition.is_none() => return Err(Failure::call(&args.cluster.servers.shown(), error)),
        Error::Server(ApiError::OffsetOutOfRange { asked, first, .. }) if asked < first => {
            tracing::warn!(partition, "offsets {asked}..{first} were deleted before the group read them");
        }
        Error::Server(ApiError::OffsetOutOfRange { asked, next, .. }) => {
            tracing::warn!(partition, "the group's offset {asked} is past the end; continuing from the end, {next}");
        }
        error => return Err(Failure::call(&args.cluster.servers.shown(), error)),
    }
    Ok(Vec::new())
}
