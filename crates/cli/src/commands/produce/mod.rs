//! `seedlog produce`: appends the lines of a file as records.
//!
//! Many lines are in flight at the same time. The command stops at the first line that fails, so that each partition
//! has a prefix of its lines, each line once (other producers may write between the lines).

mod input;
mod lines;
mod record;
mod resume;
mod send;
mod summary;

use crate::commands::topic::parse_name;
use crate::connect::{self, ClusterConnection};
use crate::failure::{Exit, Failure};
use crate::output::{Output, counted};
use crate::own_trace::OwnTrace;
use crate::signals::Signals;
use bytes::Bytes;
use clap::{Args, ValueHint};
use indicatif::ProgressBar;
use input::InputReader;
use record::RecordTemplate;
use resume::ResumeTracker;
use seedlog_client::{
    ApiError, Bookmarks, Cluster, DEFAULT_TOPIC, DescribeTopicResponse, Error, Outcome, ProducerOptions, TraceContext,
};
use seedlog_runtime::text::shell_word;
use send::{PendingRecords, RecordSender, SentRecord, send};
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use summary::{ProduceSummary, StopReason};
use tokio::sync::mpsc;

/// The memory for lines whose outcome is not known yet, approximately.
const BUFFER_BYTES_MAX: usize = 8 << 20;

#[derive(Debug, Args)]
#[command(after_help = "\
Each line becomes one record, without its LF or CRLF. The final newline is optional, and an empty file produces no
records. With --json or --key-delimiter, blank lines are skipped. A line without the delimiter is invalid, unless --key
is given. UTF-16 with a byte order mark and compressed input are refused; only --whole keeps every byte.

When it finishes, the command prints the offsets of the acknowledged records, such as 0..3 for three
records. Acknowledged records have been synced to disk on a majority of the voters.

If a node fails, unacknowledged lines are resent to the new leader. Retries never create duplicates.

Records with a key are partitioned by key. Records without a key are distributed round-robin, one batch at a time.
To preserve the order of a file, use --partition.

With --json, a line with a `partition` field goes to that partition, unless --partition or --repartition is given. The
output of `consume --json` has this field, so use --repartition to copy into a topic with another number of partitions.

Exit code 3 means that some records were sent but got no response. With --resume you can rerun the same command
after any failure, or after the file has grown, and only the missing lines are appended. It keeps its state in
FILE.seedlog, and fails if lines that were already sent have changed. With --resume, the final newline is required.

Examples:
  seedlog produce access.log
  seedlog produce -m hello -m 'a second record'
  seedlog produce -t orders -k customer-7 -m paid      the key chooses the partition
  seedlog produce --key-delimiter : users              the line `id7:42` becomes key id7, value 42
  seedlog produce --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400 access.log
  seedlog produce --whole --key logo --header content-type=image/png logo.png
  seedlog consume --json --addr old:8400 | seedlog produce --json --addr new:8400
  seedlog produce -t visits --resume access.log        a second run appends only new lines
  seedlog produce --expect-offset 0 genesis            only into an empty topic")]
pub struct ProduceArgs {
    /// The file to read; `-` is stdin
    #[arg(default_value = "-", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,

    /// Topic to produce to; created with one partition on the first write, if the cluster allows it
    #[arg(long, short, default_value = DEFAULT_TOPIC, value_name = "NAME", value_parser = parse_name)]
    pub topic: String,

    /// Send all records to this partition [default: see below]
    #[arg(long, short, value_name = "N")]
    pub partition: Option<u32>,

    /// Append this text as a record; may be repeated
    #[arg(short, long = "message", value_name = "TEXT", conflicts_with_all = ["json", "whole", "key_delimiter"],
          allow_hyphen_values = true)]
    pub messages: Vec<String>,

    /// Compress each batch: none, gzip, snappy, lz4 or zstd. The log stores it compressed
    #[arg(long, short = 'z', default_value_t, value_name = "CODEC")]
    pub compression: seedlog_client::Compression,

    /// Key for all records
    #[arg(short, long, value_name = "KEY")]
    pub key: Option<String>,

    /// Split each line into key and value at the first occurrence of this delimiter; \t is a tab
    #[arg(short = 'K', long, value_name = "TEXT", conflicts_with_all = ["json", "whole"])]
    pub key_delimiter: Option<String>,

    /// Send each empty value as a tombstone, which deletes its key from a compacted topic
    #[arg(long, short = 'Z', conflicts_with = "json")]
    pub tombstones: bool,

    /// Header to add to all records; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE")]
    pub headers: Vec<String>,

    /// Parse each line as a JSON record, in the format of `consume --json`
    #[arg(long)]
    pub json: bool,

    /// Ignore the `partition` field of JSON records, and partition them by key
    #[arg(long, requires = "json", conflicts_with = "partition")]
    pub repartition: bool,

    /// Send the whole input as one record, including newlines
    #[arg(long, conflicts_with = "json")]
    pub whole: bool,

    /// Skip invalid lines, such as those that are too long. The command still exits with an error if any were skipped
    #[arg(long, conflicts_with = "whole")]
    pub continue_on_error: bool,

    /// Append only the lines of FILE that earlier runs with --resume have not appended
    #[arg(long, conflicts_with_all = ["messages", "whole", "continue_on_error"])]
    pub resume: bool,

    /// Resume even though FILE.seedlog was copied, for example from another machine. Never use the other copies again
    #[arg(long, requires = "resume")]
    pub accept_copy: bool,

    /// Append only if the records get consecutive offsets starting at this one
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub expect_offset: Option<u64>,

    /// Append only while the topic's fencing token is not higher than this one (see `seedlog topic fence`)
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub fencing_token: Option<u64>,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

impl ProduceArgs {
    /// Whether the `partition` field of a line applies.
    fn lines_choose_partitions(&self) -> bool {
        self.json && !self.repartition && self.partition.is_none()
    }
}

pub async fn run(args: ProduceArgs, format: Output) -> Exit {
    args.trace.run_in_span("seedlog produce", async |span| produce(&args, span, format).await).await
}

async fn produce(args: &ProduceArgs, span: Option<TraceContext>, format: Output) -> Exit {
    let template = RecordTemplate::new(args.json, args.key_delimiter.as_deref(), args.key.as_deref(), &args.headers)?;
    let mut template = template.with_tombstones(args.tombstones);
    let mut tracker = None;
    let input = if args.resume {
        let flags = record_flags(args);
        let (opened, input) = ResumeTracker::open(args.file.clone(), args.partition, args.accept_copy, flags).await?;
        template.lenient_lines = opened.lenient_lines();
        tracker = Some(opened);
        input
    } else if args.messages.is_empty() {
        open_input(args)?
    } else if args.file.as_os_str() == "-" {
        InputReader::none()
    } else {
        let file = args.file.display();
        return Err(Failure::usage(format!("--message cannot be used with the file {file}{}", topic_hint(args))));
    };

    // Prompt for a password now, before the signal handlers are installed, so that Ctrl-C can abort the prompt.
    args.cluster.servers.credentials.dialer()?;

    // From here on the command always prints a summary.
    let mut signals = Signals::install()?;
    let mut summary = ProduceSummary { resumes: args.resume, ..ProduceSummary::default() };
    let found = seedlog_runtime::select! {
        () = signals.next() => Err(summary::failure(&StopReason::Interrupted, &summary, false)),
        found = find_destination(args, tracker.as_mut()) => found,
    };

    let Destination { cluster, options, limits, partitions, has_several_partitions } = match found {
        Ok(found) => found,
        Err(failure) => {
            summary.print(format)?;
            return Err(failure);
        }
    };
    summary.has_several_partitions = has_several_partitions;
    if args.tombstones && has_several_partitions && args.partition.is_none() {
        eprintln!(
            "seedlog: a tombstone goes to the partition that Java's producer chooses; if another client has written the \
             key, use `seedlog topic delete-key`"
        );
    }
    let producer = cluster.in_span(span).producer(options);

    let input_bytes = input.bytes;
    let progress = match input_bytes {
        Some(_) => crate::progress::bar(input_bytes, "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => crate::progress::bar(None, "{spinner} {bytes} {bytes_per_sec}"),
    };

    let skipped = Arc::new(AtomicU64::new(0));
    let messages = args.messages.iter().map(|message| Bytes::copy_from_slice(message.as_bytes())).collect();
    let sender = RecordSender {
        producer,
        template,
        messages,
        whole: args.whole,
        limits,
        partitions: args.lines_choose_partitions().then_some(partitions),
        compression: args.compression,
        skips_invalid_lines: args.continue_on_error,
        skipped: skipped.clone(),
    };

    let SendOutcome { stop_reason, sent_all } =
        send_and_count(input, sender, tracker.as_mut(), signals, &mut summary, &progress).await;
    progress.finish_and_clear();
    if !args.resume {
        // Without --resume, duplicates come only from this run's own retries, which are not worth reporting.
        summary.repeated = 0;
    }

    summary.print(format)?;
    if let Some(tracker) = tracker {
        tracker.finish(&cluster, summary.acked).await?;
    }
    if let Some(stop_reason) = stop_reason {
        let stop_reason = match stop_reason {
            // The node counts the key and the headers, too.
            StopReason::Response(Error::Server(ApiError::RecordTooLarge { max, .. })) if args.whole => {
                StopReason::TooLarge { max }
            }
            stop_reason => stop_reason,
        };
        // All lines may have been sent before the end of the input was read.
        let sent_all = sent_all || args.whole || input_bytes == Some(summary.input_bytes);
        return Err(summary::failure(&stop_reason, &summary, sent_all));
    }

    match skipped.load(Ordering::Relaxed) {
        0 => Ok(ExitCode::SUCCESS),
        skipped => Err(Failure::new(format!("{} skipped, all others are in the log", counted(skipped, "line")))),
    }
}

/// Opens the input file. The error includes a hint if the argument looks like a topic or a message.
fn open_input(args: &ProduceArgs) -> Result<InputReader, Failure> {
    let file = &args.file;
    let file_name = file.display();
    if file.as_os_str() == "-" && io::stdin().is_terminal() {
        eprintln!("seedlog: each line that you type is a record; Ctrl-D ends the input");
    }

    InputReader::open(file).map_err(|error| {
        let is_path = file.components().count() > 1 || file.extension().is_some();
        let hint = match error.kind() {
            io::ErrorKind::NotFound if !is_path => {
                format!("{}; to append this text: seedlog produce -m {}", topic_hint(args), shell_word(&file_name))
            }
            io::ErrorKind::NotFound | io::ErrorKind::IsADirectory => topic_hint(args),
            _ => String::new(),
        };
        Failure::new(format!("cannot open {file_name}: {error}{hint}"))
    })
}

/// The end of an error message, if the user may have meant a topic and not a file.
fn topic_hint(args: &ProduceArgs) -> String {
    match crate::commands::topic::parse_name(&args.file.to_string_lossy()) {
        Ok(name) if args.topic == DEFAULT_TOPIC => format!("; if this is a topic: seedlog produce -t {name}"),
        _ => String::new(),
    }
}

/// The flags that decide which record a line becomes and where it goes.
fn record_flags(args: &ProduceArgs) -> Vec<String> {
    let flags = [
        Some(format!("--topic {}", args.topic)),
        args.partition.map(|number| format!("--partition {number}")),
        args.json.then(|| "--json".to_owned()),
        // Earlier versions ignored the `partition` field, so their state files must match only with --repartition.
        args.lines_choose_partitions().then(|| "(without --repartition)".to_owned()),
        args.key.as_ref().map(|key| format!("--key {key}")),
        args.key_delimiter.as_ref().map(|text| format!("--key-delimiter {text}")),
    ];
    flags.into_iter().flatten().chain(args.headers.iter().map(|header| format!("--header {header}"))).collect()
}

struct Destination {
    /// Addresses the topic, and the partition if the user has named one.
    cluster: Cluster,
    options: ProducerOptions,
    /// The size limits of the topic, if the command must check them itself.
    limits: Option<seedlog_api::v1::DescribeTopicResponse>,
    /// The number of partitions to write to. With `--resume`, those that the topic had at the first run.
    partitions: u32,
    has_several_partitions: bool,
}

async fn find_destination(args: &ProduceArgs, tracker: Option<&mut ResumeTracker>) -> Result<Destination, Failure> {
    let (cluster, delivery_timeout) = connect::cluster(&args.cluster).await?;
    // With --resume, the position, the acknowledgements and the saved bookmark must come from one history.
    let cluster = cluster.topic(&args.topic).with_bookmarks(Bookmarks::default());
    let addr = args.cluster.servers.format_addrs();
    let mut options = ProducerOptions {
        delivery_timeout,
        compression: args.compression,
        buffer_bytes_max: BUFFER_BYTES_MAX,
        continue_on_error: false,
        expected_offset: args.expect_offset,
        fencing_token: args.fencing_token,
        ..ProducerOptions::default()
    };

    let describe = async || {
        let described = match (args.partition, args.expect_offset) {
            // A new topic would not have this partition or offset.
            (Some(1..), _) | (_, Some(1..)) => cluster.describe().await,
            _ => describe_or_create(&cluster, &args.topic).await,
        };
        described.map_err(|error| Failure::call(&addr, error))
    };
    let described = match tracker {
        None => describe().await?,
        Some(tracker) => {
            // Only the first run may create the topic.
            if !tracker.has_begun() {
                describe().await?;
            }
            let (described, resume) = tracker.locate(&cluster, &addr).await?;
            options.resume = Some(resume);
            options.expected_offset = args.expect_offset.map(|first| first.saturating_add(tracker.lines_in_the_log()));
            described
        }
    };

    let topic = described.topic.clone().unwrap_or_default();
    let mut cluster = cluster.topic_id(topic.id);
    if args.partition.is_some() || args.expect_offset.is_some() {
        let (number, _) = crate::commands::topic::select_partition(&topic, args.partition)?;
        cluster = cluster.partition(number);
    }

    // Check sizes before sending where a rejection by the node would come too late: for example, other partitions may
    // have accepted later lines by then.
    let has_several_partitions = topic.partitions.len() > 1;
    let checks_size = has_several_partitions || args.resume || args.continue_on_error;
    let limits = checks_size.then_some(described);
    let partitions = options.resume.as_ref().map_or(topic.partitions.len(), |resume| resume.sequences.len()) as u32;
    Ok(Destination { cluster, options, limits, partitions, has_several_partitions })
}

/// Describes the topic, creating it if necessary. Reports a creation on stderr, because the name may be a typo.
async fn describe_or_create(cluster: &Cluster, name: &str) -> Result<DescribeTopicResponse, Error> {
    let before = if name == DEFAULT_TOPIC { None } else { cluster.describe().await.err() };
    let similar = match before {
        Some(Error::Server(ApiError::UnknownTopic { similar, .. })) => similar,
        Some(error) if error.is_transient() => return Err(error),
        _ => return cluster.describe_for_produce(None).await,
    };
    let described = cluster.describe_for_produce(None).await?;
    let hint = similar.map(|similar| format!("; did you mean {similar:?}?")).unwrap_or_default();
    eprintln!("seedlog: created the topic {name:?}{hint}");
    Ok(described)
}

/// How sending ended.
struct SendOutcome {
    /// Why the command stopped early, if it did.
    stop_reason: Option<StopReason>,
    /// Whether the whole input was sent.
    sent_all: bool,
}

/// Sends the input and counts the outcome of each record.
async fn send_and_count(
    input: InputReader,
    sender: RecordSender,
    tracker: Option<&mut ResumeTracker>,
    mut signals: Signals,
    summary: &mut ProduceSummary,
    progress: &ProgressBar,
) -> SendOutcome {
    let (sent, pending) = mpsc::unbounded_channel();
    let mut pending = PendingRecords::new(pending, tracker.is_some());
    let sending = send(input, sender, tracker, sent);
    let counting = count_outcomes(&mut pending, summary, progress);
    let SendOutcome { mut stop_reason, mut sent_all } = until_first_failure(sending, counting, &mut signals).await;

    if matches!(stop_reason, Some(StopReason::Interrupted)) && pending.has_more() {
        eprintln!("stopping: waiting for in-flight records to be acknowledged (a second signal stops immediately)");
    }

    // With several partitions, acknowledged lines can follow refused ones, so each refused line must count.
    let refuses_the_rest = !summary.has_several_partitions
        && matches!(&stop_reason, Some(StopReason::Response(Error::Server(refused))) if refused.is_final_for_the_producer());
    loop {
        let outcome = seedlog_runtime::select! {
            outcome = pending.next() => outcome,
            // A further signal: do not wait for responses that may take long.
            () = signals.next() => break,
        };
        let Some((outcome, input_line)) = outcome else { break };
        // When the log refuses this producer, the later lines count as not sent.
        if refuses_the_rest && outcome.as_ref().is_err_and(|error| error.outcome() == Outcome::NotWritten) {
            sent_all = false;
            continue;
        }
        if let Some(failed) = summary.count(outcome, input_line, progress) {
            stop_reason = stop_reason.or(Some(StopReason::Response(failed)));
        }
    }

    // Records remain here only if a signal ended the loop.
    for SentRecord { input_line, .. } in pending.rest() {
        summary.count_unknown(input_line);
    }
    SendOutcome { stop_reason, sent_all }
}

/// Sends records and counts their outcomes concurrently, until all are acknowledged, one fails, or a signal arrives.
async fn until_first_failure(
    sending: impl Future<Output = Result<(), StopReason>>,
    counting: impl Future<Output = Option<Error>>,
    signals: &mut Signals,
) -> SendOutcome {
    let mut counting = pin!(counting);
    // An early return drops `sending`, possibly during a read of stdin. Those lines are not sent, but the producer
    // still sends the lines that it has accepted.
    let sent = seedlog_runtime::select! {
        failed = &mut counting => return SendOutcome { stop_reason: failed.map(StopReason::Response), sent_all: false },
        () = signals.next() => return SendOutcome { stop_reason: Some(StopReason::Interrupted), sent_all: false },
        sent = sending => sent,
    };
    let sent_all = sent.is_ok();

    let failed = seedlog_runtime::select! {
        failed = counting => failed.map(StopReason::Response),
        () = signals.next() => Some(StopReason::Interrupted),
    };
    // A failed record precedes the line at which sending stopped, so the user must continue from that record.
    SendOutcome { stop_reason: failed.or(sent.err()), sent_all }
}

/// Counts the outcomes until a record fails or all records are in the log.
async fn count_outcomes(
    pending: &mut PendingRecords,
    summary: &mut ProduceSummary,
    progress: &ProgressBar,
) -> Option<Error> {
    while let Some((outcome, input_line)) = pending.next().await {
        if let Some(failed) = summary.count(outcome, input_line, progress) {
            return Some(failed);
        }
    }
    None
}
