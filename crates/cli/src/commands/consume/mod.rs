//! `seedlog consume`: prints records.

pub mod args;
mod format;
mod in_turn;
mod last;
mod local;
mod member;
mod search;
mod show;
mod source;
mod start;
mod stop;
mod until;

use crate::connect::{self, Found};
use crate::failure::{Exit, Failure};
use crate::output::{Output, Reader, written};
use args::Consume;
use futures_util::FutureExt as _;
use seedlog_client::{Cluster, TraceContext};
use show::Shape;
use source::Source;
pub use start::StartAt;
use std::io::{BufWriter, Write};
use std::pin::pin;
use std::process::ExitCode;
use stop::Stop;

pub async fn run(mut args: Consume, format: Output) -> Exit {
    if let Some(topic) = args.positional_topic.take() {
        args.topic = topic;
    }
    args.trace.around("seedlog consume", async |span| consume(&args, span, format).await).await
}

async fn consume(args: &Consume, span: Option<TraceContext>, format: Output) -> Exit {
    if format == Output::Json && (args.raw || args.format.is_some()) {
        return Err(Failure::usage("--output json cannot be used with --raw or --format"));
    }
    if let Some(until) = args.until {
        until.check_after(args.from)?;
    }

    let found = connect::started_node(&args.cluster.servers, args.cluster.timeout).await?;
    let stop = Stop { count: args.count, bytes: args.max_bytes.map(|size| size.0), has_printed: false };
    let shape = match &args.format {
        Some(format) => Shape::Format(format.clone()),
        None if args.raw => Shape::Raw,
        None if args.json || format == Output::Json => Shape::Json,
        None => Shape::Line,
    };
    let shape = if args.tombstones && shape != Shape::Json { Shape::WithNull(shape.into()) } else { shape };

    if let Some(group) = &args.group {
        let cluster = connect_to_topic(args, found, span).await?;
        member::run(args, &cluster, group, stop, &shape).await?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.key.is_some() || args.search.is_some() {
        let cluster = connect_to_topic(args, found, span).await?;
        search::run(args, &cluster, stop, &shape).await?;
        return Ok(ExitCode::SUCCESS);
    }

    match open_confirmed(args, found, span.clone()).await {
        Ok(source) => print(source.until(args.until), stop, &shape).await?,
        // The client has retried for the whole timeout, so this is more than an election.
        Err(cause) if cause.is_transient() => return print_unconfirmed(args, span, stop, &shape, cause).await,
        Err(failure) => return Err(failure),
    }
    Ok(ExitCode::SUCCESS)
}

async fn connect_to_topic(args: &Consume, found: Found, span: Option<TraceContext>) -> Result<Cluster, Failure> {
    let (cluster, _) = connect::cluster_of(found, &args.cluster).await?;
    Ok(cluster.in_span(span).topic(&args.topic))
}

async fn open_confirmed(args: &Consume, found: Found, span: Option<TraceContext>) -> Result<Source, Failure> {
    let cluster = connect_to_topic(args, found, span).await?;
    let addr = args.cluster.servers.shown();
    Source::open(&cluster, &args.topic, &addr, args.partition, args.from, args.follow).await
}

/// Prints the records that one node has. `cause` says why no leader has confirmed the topic and its end.
///
/// # Errors
/// Always, even if `-n` is reached: with a leader, the same flags might select other records.
async fn print_unconfirmed(
    args: &Consume,
    span: Option<TraceContext>,
    stop: Stop,
    shape: &Shape,
    cause: Failure,
) -> Exit {
    let Ok(Found { addr, client, .. }) = connect::most_current_node(&args.cluster.servers).await else {
        return Err(cause);
    };
    tracing::warn!("no leader has confirmed the topic; reading the committed records that {addr} has");

    let client = client.in_span(span).topic(&args.topic);
    let printed = match Source::open_local(&client, &addr, args.partition, args.from).await {
        Ok(source) => print(source.until(args.until), stop, shape).await,
        Err(failure) => Err(failure),
    };

    let unconfirmed =
        format!("cannot confirm the end of the topic, so {addr} may lack newer records and topic changes: {cause}");
    match printed {
        Ok(()) => Err(Failure::new(unconfirmed)),
        Err(failure) => Err(Failure::new(format!("{failure}\n{unconfirmed}"))),
    }
}

async fn print(mut source: Source, stop: Stop, shape: &Shape) -> Result<(), Failure> {
    if stop.is_reached() {
        return Ok(());
    }
    let out = BufWriter::with_capacity(64 << 10, crate::output::stdout()?);
    copy(&mut source, out, stop, shape).await
}

async fn copy(source: &mut Source, mut out: impl Write, mut stop: Stop, shape: &Shape) -> Result<(), Failure> {
    while !stop.is_reached() {
        // Flush before waiting for a new record, so that the reader sees all records so far.
        let mut coming = pin!(source.next());
        let next = match coming.as_mut().now_or_never() {
            Some(next) => next,
            None => {
                if written(out.flush())? == Reader::Closed {
                    return Ok(());
                }
                coming.await
            }
        };
        let Ok(Some(record)) = next else {
            written(out.flush())?;
            return next.map(drop);
        };
        if !stop.admits(&record) {
            break;
        }
        if written(shape.write(&mut out, &record))? == Reader::Closed {
            return Ok(());
        }
    }
    written(out.flush()).map(drop)
}
