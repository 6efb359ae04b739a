//! `seedlog consume --group`: reads as a member of a consumer group.
//!
//! A record counts as processed once the reader of stdout has taken all its bytes. A poll marks the records of the
//! previous one as processed, so the command first waits for the reader, and puts back the records that it has left.

use super::args::ConsumeArgs;
use super::decode::RecordDecoder;
use super::quota::PrintQuota;
use super::show::RecordLayout;
use crate::args::StartPosition;
use crate::args::moment::Age;
use crate::failure::{Failure, INTERRUPTED};
use crate::process::signals::Signals;
use seedlog_client::{ApiError, Consumer, ConsumerOptions, Error, Record, Start, TailError, TopicClient};
use seedlog_runtime::{clock, select};
use std::io::{self, IsTerminal as _};
use std::time::Duration;

const POLL_RECORDS_MAX: usize = 8192;
/// If the reader needs longer than this for the records of a poll, the next one asks for half as many, so that a slow
/// reader does not delay commits and rebalances.
const SLOW_READER_THRESHOLD: Duration = Duration::from_millis(500);
/// How long joining may take before the command explains the wait. Some delay is normal, because the other members
/// learn of a new one only with their next heartbeat.
const JOIN_NOTICE_DELAY: Duration = Duration::from_secs(5);
/// After a signal, the reader has this long to take the records of the last poll. Otherwise all of them are put back.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(1);

pub async fn run(
    args: &ConsumeArgs,
    topic: &TopicClient,
    group: &str,
    quota: PrintQuota,
    layout: &RecordLayout,
) -> Result<(), Failure> {
    let addr = &args.cluster.servers.format_addrs();
    let mut consumer = topic.consumer(group, options(args)?).await.map_err(|error| Failure::call(addr, error))?;
    let mut signals = Signals::install()?;
    let decoder = args.decode.then(|| RecordDecoder::new(topic.clone(), args));
    let copied = poll_and_print(args, &mut consumer, &mut signals, quota, layout, decoder).await;
    let closed = select! {
        closed = consumer.close() => closed.map_err(|error| Failure::call(addr, error).to_string()),
        () = signals.next() => Err("interrupted by a signal".to_owned()),
    };
    copied?;
    closed.map_err(|why| Failure::new(format!("the last records will be redelivered to the group: {why}")))
}

fn options(args: &ConsumeArgs) -> Result<ConsumerOptions, Failure> {
    let start = match args.from {
        StartPosition::Earliest => Start::Earliest,
        StartPosition::Latest => Start::Latest,
        StartPosition::Time(moment) => Start::Time(moment.unix_ms(clock::wall_ms())),
        StartPosition::Offset(_) | StartPosition::Last(_) => {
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

async fn poll_and_print(
    args: &ConsumeArgs,
    consumer: &mut Consumer,
    signals: &mut Signals,
    mut quota: PrintQuota,
    layout: &RecordLayout,
    mut decoder: Option<RecordDecoder>,
) -> Result<(), Failure> {
    let mut records_max = 1;
    let mut partitions = Vec::new();
    let mut is_first = true;
    let mut buffer = Vec::new();
    // With `-n 0`, the first poll stores the start of a new group.
    while (is_first || !quota.is_exhausted()) && (args.follow || !consumer.is_at_end()) {
        let polled = select! {
            () = signals.next() => return interrupted(args),
            polled = consumer.poll(records_max) => polled,
            never = explain_the_wait(), if is_first => never,
        };
        is_first = false;
        let records = polled.or_else(|failed| warn_or_fail(failed, args))?;
        if records.is_empty() {
            let before = std::mem::replace(&mut partitions, consumer.partitions());
            if args.follow && !partitions.is_empty() && partitions != before && io::stderr().is_terminal() {
                eprintln!("seedlog: assigned partitions {partitions:?} of {:?}", args.topic);
            }
            continue;
        }
        let admitted_count = records.iter().take_while(|record| quota.admit(record)).count();
        let began = clock::now();
        let mut is_signalled = false;
        let taken = select! {
            taken = print(&records[..admitted_count], decoder.as_mut(), layout, &mut buffer) => taken,
            () = async {
                signals.next().await;
                is_signalled = true;
                clock::sleep(LAST_READ_TIMEOUT).await;
            } => Ok(0),
        };
        if let Some(first_unread) = records.get(*taken.as_ref().unwrap_or(&0)) {
            consumer.put_back(first_unread);
        }
        let is_reader_gone = taken? < admitted_count;
        if is_signalled {
            return interrupted(args);
        }
        if is_reader_gone {
            return Ok(());
        }
        records_max =
            if clock::now() - began > SLOW_READER_THRESHOLD { records_max.div_ceil(2) } else { 2 * records_max };
        records_max = records_max.min(POLL_RECORDS_MAX);
    }
    Ok(())
}

/// Returns how many of the records the reader of stdout has taken.
async fn print(
    records: &[Record],
    decoder: Option<&mut RecordDecoder>,
    layout: &RecordLayout,
    buffer: &mut Vec<u8>,
) -> Result<usize, Failure> {
    let Some(decoder) = decoder else { return layout.hand_over(records, records, buffer).await };
    let mut decoded = records.to_vec();
    decoder.decode(&mut decoded).await?;
    layout.hand_over(&decoded, records, buffer).await
}

/// Only a command with `--follow` is meant to end by a signal.
fn interrupted(args: &ConsumeArgs) -> Result<(), Failure> {
    if args.follow { Ok(()) } else { Err(Failure::with_exit_code(INTERRUPTED, "interrupted before the end")) }
}

/// Tells the user why joining the group is slow. The future never completes.
async fn explain_the_wait() -> ! {
    clock::sleep(JOIN_NOTICE_DELAY).await;
    eprintln!(
        "seedlog: waiting for the other members of the group; a killed member remains until its session times out"
    );
    std::future::pending().await
}

/// Handles a failed poll. An offset that is out of range causes only a warning and an empty result, because the group
/// cannot get deleted records back. All other errors end the command.
fn warn_or_fail(TailError { partition, error }: TailError, args: &ConsumeArgs) -> Result<Vec<Record>, Failure> {
    match error {
        // The consumer has ended, and each further poll returns the same error.
        error if partition.is_none() => return Err(Failure::call(&args.cluster.servers.format_addrs(), error)),
        Error::Server(ApiError::OffsetOutOfRange { asked, first, .. }) if asked < first => {
            tracing::warn!(partition, "offsets {asked}..{first} were deleted before the group read them");
        }
        Error::Server(ApiError::OffsetOutOfRange { asked, next, .. }) => {
            tracing::warn!(partition, "the group's offset {asked} is past the end; continuing from the end, {next}");
        }
        error => return Err(Failure::call(&args.cluster.servers.format_addrs(), error)),
    }
    Ok(Vec::new())
}
