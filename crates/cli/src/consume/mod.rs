//! `seedlog consume`: prints records.

mod format;
mod member;
mod show;
mod source;
mod start;

use crate::connect::{self, ClusterConnection};
use crate::failure::{Exit, Failure};
use crate::moment::Age;
use crate::output::{Output, Reader, written};
use crate::own_trace::OwnTrace;
use crate::size::Size;
use clap::Args;
use format::Format;
use futures_util::FutureExt as _;
use seedlog_client::{DEFAULT_TOPIC, Record, Strategy, TraceContext};
use show::Shape;
use source::Source;
pub use start::StartAt;
use std::io::{BufWriter, Write};
use std::pin::pin;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Without --partition the command reads all partitions of the topic. The records of a partition come in their order,
and there is no order between partitions. --from applies to each partition, -n and --max-bytes to all together.

--from with a time starts at the first record that was appended at this time or later. The time is in RFC 3339
(2026-11-24T10:00:00Z), in seconds since 1970 (@1764000000) or relative to now (-1h).

Without --follow the command reads one partition after the other, up to its end at the start of the command. If a
node stops, the command continues with another node at the next record.

With --group the command shares the partitions with the other members of the group, and goes on where the group has
stopped; --from applies only to partitions for which the group has no offset yet. It commits what it has written out,
once a second and at its end. Without --follow it ends at the end of its partitions. `seedlog group` shows and moves
the offsets.

With --json each line is an object with partition, offset, value_text, term, append_time_ms and timestamp_ms, and with
key_text, headers and type if the record has them. Bytes that are not text are in base64, in the fields value and key
instead. A tombstone has null in the field value. `seedlog produce --json` reads these lines.

--format has kcat's letters: %p partition, %o offset, %T time in milliseconds, %k key, %s value, %K and %S their
sizes, %h headers, %% a percent sign, \\n a newline, \\t a tab.

Examples:
  seedlog consume --from 10 -n 5
  seedlog consume --from -10                           the last ten records
  seedlog consume -t orders --follow                   all partitions, and then new records
  seedlog consume -t orders --group workers --follow   a share of the partitions
  seedlog consume -t orders -p 2 --from 100
  seedlog consume -t orders --format '%p %o %T %k %s\\n'
  seedlog consume --follow --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400
  seedlog consume --from -1h --follow                  the last hour, and then new records
  seedlog consume --from 2026-11-24T10:00:00Z --json | jq -r .value_text")]
pub struct Consume {
    /// The topic
    #[arg(long, short, default_value = DEFAULT_TOPIC, value_name = "NAME", value_parser = crate::topic::name)]
    pub topic: String,

    /// Read only this partition [default: all]
    #[arg(long, short, value_name = "N")]
    pub partition: Option<u32>,

    /// Read as a member of this consumer group, see below
    #[arg(long, short, short_alias = 'G', value_name = "NAME", value_parser = crate::group::name)]
    #[arg(conflicts_with = "partition")]
    pub group: Option<String>,

    /// How the group shares partitions: range, roundrobin or cooperative-sticky [default: range,roundrobin]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', requires = "group", value_parser = member::strategy)]
    pub strategy: Vec<Strategy>,

    /// The group goes on without this member after so long without a heartbeat [default: 10s]
    #[arg(long, value_name = "TIME", requires = "group")]
    pub session_timeout: Option<Age>,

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

    /// At the end of the topic, wait for new records, like `tail -f`
    #[arg(long, short)]
    pub follow: bool,

    /// End at the topic's end; this is the default
    #[arg(long, short, conflicts_with = "follow")]
    pub exit_on_end: bool,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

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
    let stop = Stop { count: args.count, bytes: args.max_bytes.map(|Size(bytes)| bytes), has_printed: false };
    let shape = match &args.format {
        Some(format) => Shape::Format(format.clone()),
        None if args.raw => Shape::Raw,
        None if args.json || format == Output::Json => Shape::Json,
        None => Shape::Line,
    };
    if let Some(group) = &args.group {
        return member::run(args, &cluster, group, stop, &shape).await.map(|()| ExitCode::SUCCESS);
    }
    let mut source = Source::open(&cluster, &args.topic, addr, args.partition, args.from, args.follow).await?;
    if args.count != Some(0) {
        copy(&mut source, BufWriter::with_capacity(64 << 10, crate::output::stdout()?), stop, &shape).await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The records and bytes that `-n` and `--max-bytes` still allow.
struct Stop {
    count: Option<u64>,
    bytes: Option<u64>,
    has_printed: bool,
}

impl Stop {
    /// Counts the record, if it is to be printed.
    fn admits(&mut self, record: &Record) -> bool {
        let bytes = record.value.len() as u64;
        let admits = !self.is_reached() && (!self.has_printed || self.bytes.is_none_or(|left| bytes <= left));
        self.count = self.count.map(|left| left.saturating_sub(1));
        (self.bytes, self.has_printed) = (self.bytes.map(|left| left.saturating_sub(bytes)), true);
        admits
    }

    fn is_reached(&self) -> bool {
        self.count == Some(0) || (self.has_printed && self.bytes == Some(0))
    }
}

async fn copy(source: &mut Source, mut out: impl Write, mut stop: Stop, shape: &Shape) -> Result<(), Failure> {
    while !stop.is_reached() {
        // Flush before waiting for a new record, so that the reader sees all records so far.
        let mut coming = pin!(source.next());
        let next = match coming.as_mut().now_or_never() {
            Some(next) => next,
            None => {
                if written(out.flush())? == Reader::Gone {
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
        if written(shape.write(&mut out, &record))? == Reader::Gone {
            return Ok(());
        }
    }
    written(out.flush()).map(drop)
}
