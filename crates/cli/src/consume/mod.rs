//! `seedlog consume`: prints records.

pub mod args;
mod format;
mod in_turn;
mod member;
mod show;
mod source;
mod start;
mod stop;

use crate::connect;
use crate::failure::{Exit, Failure};
use crate::output::{Output, Reader, written};
use args::Consume;
use futures_util::FutureExt as _;
use seedlog_client::TraceContext;
use show::Shape;
use source::Source;
pub use start::StartAt;
use std::io::{BufWriter, Write};
use std::pin::pin;
use std::process::ExitCode;
use stop::Stop;

pub async fn run(args: Consume, format: Output) -> Exit {
    args.trace.around("seedlog consume", async |span| consume(&args, span, format).await).await
}

async fn consume(args: &Consume, span: Option<TraceContext>, format: Output) -> Exit {
    if format == Output::Json && (args.raw || args.format.is_some()) {
        return Err(Failure::usage("--output json cannot be used with --raw or --format"));
    }

    let addr = &args.cluster.servers.shown();
    let (cluster, _) = connect::cluster(&args.cluster).await?;
    let cluster = cluster.in_span(span).topic(&args.topic);
    let stop = Stop { count: args.count, bytes: args.max_bytes.map(|size| size.0), has_printed: false };
    let shape = match &args.format {
        Some(format) => Shape::Format(format.clone()),
        None if args.raw => Shape::Raw,
        None if args.json || format == Output::Json => Shape::Json,
        None => Shape::Line,
    };
    if let Some(group) = &args.group {
        member::run(args, &cluster, group, stop, &shape).await?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut source = Source::open(&cluster, &args.topic, addr, args.partition, args.from, args.follow).await?;
    if args.count != Some(0) {
        let out = BufWriter::with_capacity(64 << 10, crate::output::stdout()?);
        copy(&mut source, out, stop, &shape).await?;
    }
    Ok(ExitCode::SUCCESS)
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
