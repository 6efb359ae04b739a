//! `seedlog consume`: prints records.

mod format;
mod show;

use crate::connect::{self, ClusterConnection};
use crate::failure::Failure;
use crate::moment::Moment;
use crate::output::{Output, Reader, written};
use crate::own_trace::OwnTrace;
use crate::size::Size;
use clap::Args;
use format::Format;
use futures_util::FutureExt as _;
use seedlog_client::{Cluster, ClusterTail, Error, Fetch, Start, TraceContext};
use seedlog_runtime::clock;
use show::Shape;
use std::io::{self, BufWriter, Write};
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
--from with a time starts at the first record that was appended at this time or later. The time is in RFC 3339
(2026-11-24T10:00:00Z), in seconds since 1970 (@1764000000) or relative to now (-1h).

Without --follow the command ends at the offset that was the log's end when the command started. If a server
stops, the command continues with another server at the next record.

With --json each line is an object with offset, value_text, term, append_time_ms and timestamp_ms, and with key_text,
headers, type and origins if the record has them. Bytes that are not text are in base64, in the fields value and key
instead. A tombstone has null in the field value. `seedlog produce --json` reads these lines.

--format has kcat's letters: %o offset, %T time in milliseconds, %k key, %s value, %K and %S their sizes, %h
headers, %% a percent sign, \\n a newline, \\t a tab.

Examples:
  seedlog consume --from 10 -n 5
  seedlog consume --from -10                           the last ten records
  seedlog consume --format '%o %T %k %s\\n'
  seedlog consume --follow --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400
  seedlog consume --from -1h --follow                  the last hour, and then new records
  seedlog consume --from 2026-11-24T10:00:00Z --json | jq -r .value_text")]
pub struct Consume {
    /// Where to start: `earliest`, `latest`, an offset, `-N` for the last N records, or a time, see below
    #[arg(
        long,
        short = 'o',
        alias = "offset",
        default_value = "earliest",
        value_name = "START",
        allow_hyphen_values = true
    )]
    pub from: StartAt,

    /// Stop after this many records
    #[arg(short = 'n', short_alias = 'c', long = "count", value_name = "N")]
    pub count: Option<u64>,

    /// Stop before the values exceed this size in total, such as 10MiB; at least one record is printed
    #[arg(long, value_name = "SIZE")]
    pub max_bytes: Option<Size>,

    /// Print JSON, like --output json
    #[arg(long)]
    pub json: bool,

    /// Print the values as they are, without a newline after each
    #[arg(long, conflicts_with = "json")]
    pub raw: bool,

    /// Print each record in this format, see below
    #[arg(long, value_name = "FORMAT", conflicts_with_all = ["json", "raw"])]
    pub format: Option<Format>,

    /// At the end of the log, wait for new records, like `tail -f`
    #[arg(long, short)]
    pub follow: bool,

    /// End at the log's end; this is the default
    #[arg(long, short, conflicts_with = "follow")]
    pub exit_on_end: bool,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

/// The value of `--from`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartAt {
    Earliest,
    Latest,
    Offset(u64),
    /// This many records before the end.
    Last(u64),
    Time(Moment),
}

impl FromStr for StartAt {
    type Err = String;

    fn from_str(given: &str) -> Result<StartAt, String> {
        let last = given.strip_prefix('-').map(str::parse);
        match (given, given.parse(), given.parse()) {
            // The second word of each pair is kcat's.
            ("earliest" | "beginning", ..) => Ok(StartAt::Earliest),
            ("latest" | "end", ..) => Ok(StartAt::Latest),
            (_, Ok(offset), _) => Ok(StartAt::Offset(offset)),
            (_, _, Ok(moment)) => Ok(StartAt::Time(moment)),
            _ => last.and_then(Result::ok).map(StartAt::Last).ok_or_else(|| {
                format!(
                    "{given:?} is neither `earliest`, `latest`, an offset (0, 1, 2, ...), a number of last records \
                 (-10) nor a time (2026-11-24T10:00:00Z, \
                 @1764000000, -1h)"
                )
            }),
        }
    }
}

pub async fn run(args: Consume, format: Output) -> Result<ExitCode, Failure> {
    args.trace.around("seedlog consume", |span| consume(&args, span, format)).await
}

async fn consume(args: &Consume, span: Option<TraceContext>, format: Output) -> Result<ExitCode, Failure> {
    if format == Output::Json && (args.raw || args.format.is_some()) {
        return Err(Failure::usage("--output json cannot be used with --raw or --format"));
    }
    let addr = &args.cluster.servers.shown();
    let (cluster, _) = connect::cluster(&args.cluster).await?;
    let cluster = cluster.within(span);
    let range = async || cluster.offsets().await.map_err(|error| Failure::call(addr, error));
    let (start, count) = if args.follow {
        let start = match args.from {
            StartAt::Last(count) => {
                let there = range().await?;
                Start::Offset(there.end.saturating_sub(count).max(there.start))
            }
            StartAt::Earliest => Start::Earliest,
            StartAt::Latest => Start::Latest,
            StartAt::Offset(offset) => Start::Offset(offset),
            StartAt::Time(moment) => Start::Time(moment.since_1970_ms(clock::wall_ms())),
        };
        (start, args.count)
    } else {
        let there = range().await?;
        let first = match args.from {
            StartAt::Earliest => there.start,
            StartAt::Latest => there.end,
            StartAt::Offset(asked) if asked > there.end => {
                let end = there.end;
                return Err(Failure::new(format!(
                    "offset {asked} is past the log's end, {end}; --follow waits for it"
                )));
            }
            StartAt::Offset(asked) => asked,
            StartAt::Last(count) => there.end.saturating_sub(count).max(there.start),
            StartAt::Time(moment) => {
                let since = moment.since_1970_ms(clock::wall_ms());
                first_since(&cluster, since).await.map_err(|error| Failure::call(addr, error))?.unwrap_or(there.end)
            }
        };
        // The first record of a time may have been appended after `range` was read.
        let left = there.end.saturating_sub(first);
        (Start::Offset(first), Some(args.count.map_or(left, |count| count.min(left))))
    };
    if count == Some(0) {
        return Ok(ExitCode::SUCCESS);
    }
    let mut tail = cluster.tail(start);
    let out = BufWriter::with_capacity(64 << 10, io::stdout().lock());
    let stop = Stop { count, bytes_max: args.max_bytes.map(|Size(bytes)| bytes) };
    let shape = match &args.format {
        Some(format) => Shape::Format(format.clone()),
        None if args.raw => Shape::Raw,
        None if args.json || format == Output::Json => Shape::Json,
        None => Shape::Line,
    };
    copy(&mut tail, addr, out, stop, &shape).await?;
    Ok(ExitCode::SUCCESS)
}

/// The offset of the first record appended at `since_ms` or later, if there is one.
async fn first_since(cluster: &Cluster, since_ms: i64) -> Result<Option<u64>, Error> {
    let fetch = Fetch { start: Start::Time(since_ms), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    match cluster.fetch(fetch).await {
        Ok(records) => Ok(records.first().map(|record| record.offset)),
        Err(error) if error.out_of_range().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}

/// When to stop.
struct Stop {
    count: Option<u64>,
    bytes_max: Option<u64>,
}

async fn copy(
    tail: &mut ClusterTail,
    addr: &str,
    mut out: impl Write,
    stop: Stop,
    shape: &Shape,
) -> Result<(), Failure> {
    let mut copied = 0;
    let mut bytes = 0;
    let mut last = None;
    loop {
        // Flush before waiting for a new record, so that the reader sees all records so far.
        let next = match tail.next().now_or_never() {
            Some(next) => next,
            None => {
                if written(out.flush())? == Reader::Gone {
                    return Ok(());
                }
                tail.next().await
            }
        };
        let why = match next {
            Ok(record) => {
                bytes += record.value.len() as u64;
                if copied > 0 && stop.bytes_max.is_some_and(|max| bytes > max) {
                    written(out.flush())?;
                    return Ok(());
                }
                let wrote = written(shape.write(&mut out, &record))?;
                copied += 1;
                last = Some(record.offset);
                if wrote == Reader::Gone {
                    return Ok(());
                }
                if Some(copied) == stop.count || stop.bytes_max.is_some_and(|max| bytes >= max) {
                    written(out.flush())?;
                    return Ok(());
                }
                continue;
            }
            Err(error) => error,
        };
        written(out.flush())?;
        return Err(match last {
            Some(last) => {
                let hint = match why.out_of_range() {
                    Some(kept) if kept.start > last + 1 => format!(
                        "; the records {}..{} were trimmed, and `--from {1}` continues after them",
                        last + 1,
                        kept.start
                    ),
                    _ => format!("; in the same cluster, `--from {}` continues from here", last + 1),
                };
                Failure::new(format!("{addr}: no more records: {why}{hint}"))
            }
            None => Failure::call(addr, why),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_is_a_word_or_an_offset_or_told_from_the_end() {
        assert_eq!("earliest".parse(), Ok(StartAt::Earliest));
        assert_eq!("latest".parse(), Ok(StartAt::Latest));
        assert_eq!(["beginning", "end"].map(str::parse), [Ok(StartAt::Earliest), Ok(StartAt::Latest)]);
        assert_eq!("18446744073709551615".parse(), Ok(StartAt::Offset(u64::MAX)));
        assert_eq!("-10".parse(), Ok(StartAt::Last(10)));
        for given in ["", "-", "--1", "first", "1.5", "18446744073709551616"] {
            let error = given.parse::<StartAt>().unwrap_err();
            assert!(error.starts_with(&format!("{given:?} is neither")), "{error}");
        }
        assert_eq!("@5".parse(), Ok(StartAt::Time(Moment::At(5000))));
        assert_eq!("-2s".parse(), Ok(StartAt::Time(Moment::Ago(2000))));
    }
}
