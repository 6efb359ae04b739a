//! `seedlog consume`: prints the records of a topic.
//!
//! The flags select one of three ways to read: as a member of a consumer group (`member.rs`), by a search on the nodes
//! (`search.rs`), or directly from the partitions (`source.rs`). If there is no leader to confirm the end of the topic,
//! a direct read prints what the most current node has, and then fails.

pub mod args;
mod decode;
mod format;
mod last;
mod local;
mod member;
mod pipe;
mod quota;
mod search;
mod sequential;
mod show;
mod source;
mod start;
mod until;

use crate::connect::{self, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, StdoutState, check_write};
use args::ConsumeArgs;
use decode::RecordDecoder;
use futures_util::stream::{self, TryReadyChunksError};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use quota::PrintQuota;
use seedlog_client::{TopicClient, TraceContext};
use show::RecordLayout;
use source::RecordSource;
use std::io::{BufWriter, Write};
use std::pin::pin;
use std::process::ExitCode;

const DECODED_RECORDS_MAX: usize = 4096;

pub async fn run(mut args: ConsumeArgs, format: Output) -> Exit {
    if let Some(topic) = args.positional_topic.take() {
        args.topic = topic;
    }
    args.decode |= args.field_condition.is_some();
    args.trace.run_in_span("seedlog consume", async |span| consume(&args, span, format).await).await
}

async fn consume(args: &ConsumeArgs, span: Option<TraceContext>, format: Output) -> Exit {
    if format == Output::Json && (args.raw || args.format.is_some()) {
        return Err(Failure::usage("--output json cannot be used with --raw or --format"));
    }
    if let Some(until) = args.until {
        until.check_after(args.from)?;
    }

    let found = connect::started_node(&args.cluster.servers, args.cluster.timeout).await?;
    let quota =
        PrintQuota { records_left: args.count, bytes_left: args.max_bytes.map(|size| size.0), has_printed: false };
    let layout = record_layout(args, format);

    if let Some(group) = &args.group {
        let client = connect_to_topic(args, found, span).await?;
        member::run(args, &client, group, quota, &layout).await?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.key.is_some() || args.search.is_some() || args.field_condition.is_some() {
        let client = connect_to_topic(args, found, span).await?;
        search::run(args, &client, quota, &layout).await?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.decode {
        let client = connect_to_topic(args, found, span).await?;
        print_decoded(args, client, quota, &layout).await?;
        return Ok(ExitCode::SUCCESS);
    }

    match open_confirmed(args, found, span.clone()).await {
        Ok(source) => print(source, quota, &layout).await?,
        // The client has retried for the whole timeout, so this is more than an election.
        Err(cause) if cause.is_transient() => return print_unconfirmed(args, span, quota, &layout, cause).await,
        Err(failure) => return Err(failure),
    }
    Ok(ExitCode::SUCCESS)
}

fn record_layout(args: &ConsumeArgs, format: Output) -> RecordLayout {
    let layout = match &args.format {
        Some(format) => RecordLayout::Format(format.clone()),
        None if args.raw => RecordLayout::Raw,
        None if args.json || format == Output::Json => return RecordLayout::Json,
        None => RecordLayout::Line,
    };
    if args.tombstones { RecordLayout::WithNull(layout.into()) } else { layout }
}

async fn connect_to_topic(
    args: &ConsumeArgs,
    found: RespondingNode,
    span: Option<TraceContext>,
) -> Result<TopicClient, Failure> {
    let (cluster, _) = connect::cluster_of(found, &args.cluster).await?;
    Ok(cluster.in_span(span).topic(&args.topic))
}

async fn open_confirmed(
    args: &ConsumeArgs,
    found: RespondingNode,
    span: Option<TraceContext>,
) -> Result<RecordSource, Failure> {
    let client = connect_to_topic(args, found, span).await?;
    RecordSource::open(&client, args).await
}

/// Prints the records in chunks, because each chunk takes a request for its decoding.
async fn print_decoded(
    args: &ConsumeArgs,
    client: TopicClient,
    mut quota: PrintQuota,
    layout: &RecordLayout,
) -> Result<(), Failure> {
    let source = RecordSource::open(&client, args).await?;
    let records = stream::unfold(source, async |mut source| Some((source.next().await.transpose()?, source)));
    let mut chunks = pin!(records.try_ready_chunks(DECODED_RECORDS_MAX));

    let mut decoder = RecordDecoder::new(client, args);
    let mut buffer = Vec::new();
    while !quota.is_exhausted()
        && let Some(chunk) = chunks.next().await
    {
        let (records, failure) = match chunk {
            Ok(records) => (records, None),
            Err(TryReadyChunksError(records, failure)) => (records, Some(failure)),
        };
        let admitted = records.iter().take_while(|record| quota.admit(record)).count();
        let mut decoded = records[..admitted].to_vec();
        decoder.decode(&mut decoded).await?;
        if layout.print(&decoded, &records, &mut buffer).await? == StdoutState::Closed || admitted < records.len() {
            break;
        }
        if let Some(failure) = failure.filter(|_| !quota.is_exhausted()) {
            return Err(failure);
        }
    }
    Ok(())
}

/// Prints the records that one node has. `cause` says why no leader has confirmed the topic and its end.
///
/// # Errors
/// Always, even if `-n` is reached: with a leader, the same flags might select other records.
async fn print_unconfirmed(
    args: &ConsumeArgs,
    span: Option<TraceContext>,
    quota: PrintQuota,
    layout: &RecordLayout,
    cause: Failure,
) -> Exit {
    let Ok(RespondingNode { addr, client, .. }) = connect::most_current_node(&args.cluster.servers).await else {
        return Err(cause);
    };
    tracing::warn!("no leader has confirmed the topic; reading the committed records that {addr} has");

    let client = client.in_span(span).topic(&args.topic);
    let printed = match RecordSource::open_local(&client, &addr, args).await {
        Ok(source) => print(source, quota, layout).await,
        Err(failure) => Err(failure),
    };

    let unconfirmed =
        format!("cannot confirm the end of the topic, so {addr} may lack newer records and topic changes: {cause}");
    match printed {
        Ok(()) => Err(Failure::new(unconfirmed)),
        Err(failure) => Err(Failure::new(format!("{failure}\n{unconfirmed}"))),
    }
}

async fn print(mut source: RecordSource, quota: PrintQuota, layout: &RecordLayout) -> Result<(), Failure> {
    if quota.is_exhausted() {
        return Ok(());
    }
    let out = BufWriter::with_capacity(64 << 10, output::stdout()?);
    write_records(&mut source, out, quota, layout).await
}

async fn write_records(
    source: &mut RecordSource,
    mut out: impl Write,
    mut quota: PrintQuota,
    layout: &RecordLayout,
) -> Result<(), Failure> {
    while !quota.is_exhausted() {
        // Flush before waiting for a new record, so that the reader sees all records so far.
        let mut coming = pin!(source.next());
        let next = match coming.as_mut().now_or_never() {
            Some(next) => next,
            None => {
                if check_write(out.flush())? == StdoutState::Closed {
                    return Ok(());
                }
                coming.await
            }
        };
        let Ok(Some(record)) = next else {
            check_write(out.flush())?;
            return next.map(drop);
        };
        if !quota.admit(&record) {
            break;
        }
        if check_write(layout.write(&mut out, &record))? == StdoutState::Closed {
            return Ok(());
        }
    }
    check_write(out.flush()).map(drop)
}
