//! `seedlog produce`: appends the lines of a file as records.
//!
//! Many lines are in flight at the same time. The command ends at the first line that fails, so that the log has a
//! prefix of the input, each line once (other producers may write between the lines).

mod input;
mod lines;
mod record;
mod send;
mod summary;

use crate::connect::{self, ClusterConnection};
use crate::failure::Failure;
use crate::output::{Output, counted};
use crate::own_trace::OwnTrace;
use crate::signals::Signals;
use bytes::Bytes;
use clap::{Args, ValueHint};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use input::Input;
use record::Template;
use seedlog_client::{ApiError, Cluster, Error, Outcome, ProducerOptions, RememberedProducer, TraceContext};
use send::{Sender, Sent, Unsettled, send};
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use summary::{Summary, Why};
use tokio::sync::mpsc;

/// The memory for lines whose outcome is not known yet, approximately.
const BUFFER_BYTES_MAX: usize = 8 << 20;

#[derive(Debug, Args)]
#[command(after_help = "\
Each line is a record, without its newline. The last line needs no newline. An empty file has no records.
At the end the command prints the offsets of the acknowledged records, such as 0..3 for three records.
Acknowledged records are synced to the disks of a majority of the voters.

If a server fails, the command sends the unanswered lines again, to the new leader. Each line is appended
once.

Exit code 3 means that some records were sent but not answered. With --producer-id you can then run the same
command again: it appends only the missing records.

The log remembers the 1000 producers with --producer-id that wrote last. Once it has forgotten one, it refuses
unknown producers, because it may have their records. --known-end tells the log that it does not: give the end of
the log before the first run, and the same value to each further run.

Examples:
  seedlog produce access.log
  seedlog produce -m hello -m 'a second record'
  seedlog produce --key-delimiter : users              from the line `ada:42`, the record 42 with the key ada
  seedlog produce --addr 10.0.0.1:8400,10.0.0.2:8400,10.0.0.3:8400 access.log
  seedlog produce --whole --key logo --header content-type=image/png logo.png
  seedlog consume --json --addr old:8400 | seedlog produce --json --addr new:8400
  seedlog produce --producer-id import-1 events        a second run appends nothing
  end=$(seedlog topic describe default --output json | jq .next_offset)
  seedlog produce --producer-id import-2 --known-end $end events
  seedlog produce --expect-offset 0 genesis            only into an empty log")]
pub struct Produce {
    /// The file to read; `-` is stdin
    #[arg(default_value = "-", value_hint = ValueHint::FilePath)]
    pub file: PathBuf,

    /// Append this text as a record; may be repeated
    #[arg(short, long = "message", value_name = "TEXT", conflicts_with_all = ["file", "json", "whole", "key_delimiter"],
          allow_hyphen_values = true)]
    pub messages: Vec<String>,

    /// Compress each batch: none, gzip, snappy, lz4 or zstd. The log stores it compressed
    #[arg(long, short = 'z', default_value_t, value_name = "CODEC")]
    pub compression: seedlog_client::Compression,

    /// The key of every record
    #[arg(short, long, value_name = "KEY")]
    pub key: Option<String>,

    /// Each line has its own key before the first occurrence of this text; \t is a tab
    #[arg(short = 'K', long, value_name = "TEXT", conflicts_with_all = ["json", "whole"])]
    pub key_delimiter: Option<String>,

    /// A header of every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE")]
    pub headers: Vec<String>,

    /// Each line is a record in JSON, as `consume --json` prints it
    #[arg(long)]
    pub json: bool,

    /// The whole input is one record, including newlines
    #[arg(long, conflicts_with = "json")]
    pub whole: bool,

    /// Skip lines that cannot be records, for example because they are too long. At the end the command fails if it has
    /// skipped any
    #[arg(long, conflicts_with_all = ["whole", "producer_id"])]
    pub continue_on_error: bool,

    /// Append each record exactly once: the log skips records that it already has from this producer
    #[arg(long, value_name = "ID", help_heading = "Conditions")]
    pub producer_id: Option<String>,

    /// The number of the first record, counted over all records that this producer ever sends [default: 0]
    #[arg(long, value_name = "N", requires = "producer_id", help_heading = "Conditions")]
    pub sequence: Option<u64>,

    /// The log has none of these records before this offset: needed for a new id once the log has forgotten a producer
    #[arg(long, value_name = "OFFSET", requires = "producer_id", help_heading = "Conditions")]
    pub known_end: Option<u64>,

    /// Append only if the first record gets this offset and the other records the next offsets
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub expect_offset: Option<u64>,

    /// Append only while the log's fencing token is not higher than this one (see `seedlog topic fence`)
    #[arg(long, value_name = "N", help_heading = "Conditions")]
    pub fencing_token: Option<u64>,

    #[command(flatten)]
    pub cluster: ClusterConnection,

    #[command(flatten)]
    pub trace: OwnTrace,
}

pub async fn run(args: Produce, format: Output) -> Result<ExitCode, Failure> {
    args.trace.around("seedlog produce", |span| produce(&args, span, format)).await
}

async fn produce(args: &Produce, span: Option<TraceContext>, format: Output) -> Result<ExitCode, Failure> {
    let input = if args.messages.is_empty() { open(&args.file)? } else { Input::none() };
    let template = Template::new(args.json, args.key_delimiter.as_deref(), args.key.as_deref(), &args.headers)?;
    // From here on the command always prints a summary.
    let mut signals = Signals::install()?;
    let mut summary = Summary::default();
    let found = seedlog_runtime::select! {
        () = signals.next() => Err(summary::failure(&Why::Interrupted, &summary, false)),
        found = find(args) => found,
    };
    let Found { cluster, delivery_timeout, in_the_log, resumes, skips_above } = match found {
        Ok(found) => found,
        Err(failure) => {
            summary.print(format)?;
            return Err(failure);
        }
    };
    let producer = cluster.within(span).producer(ProducerOptions {
        delivery_timeout,
        compression: args.compression,
        ..options(args, in_the_log, resumes)
    });

    let input_bytes = input.bytes;
    let progress = progress(input_bytes);
    let skipped = Arc::new(AtomicU64::new(0));
    let messages = args.messages.iter().map(|message| Bytes::copy_from_slice(message.as_bytes())).collect();
    let sender =
        Sender { producer, template, messages, whole: args.whole, skips_above, skipped: skipped.clone(), in_the_log };
    let (why, sent_all) = pump(input, sender, resumes, signals, &mut summary, &progress).await;
    progress.finish_and_clear();
    if args.producer_id.is_none() {
        // The producer id is random, so only retries within this run can count as repeated. The user does not need
        // their number.
        summary.repeated = 0;
    }
    summary.print(format)?;
    match why {
        None => match skipped.load(Ordering::Relaxed) {
            0 => Ok(ExitCode::SUCCESS),
            skipped => Err(Failure::new(format!("{} skipped, all others are in the log", counted(skipped, "line")))),
        },
        Some(why) => {
            let why = match why {
                // The server counts the key and the headers, too.
                Why::Answer(Error::Server(ApiError::RecordTooLarge { max, .. })) if args.whole => Why::TooLarge { max },
                why => why,
            };
            // All lines may have been sent before the end of the input was read.
            let sent_all = sent_all || args.whole || input_bytes == Some(summary.input_bytes);
            Err(summary::failure(&why, &summary, sent_all))
        }
    }
}

/// Opens the file, and helps those who gave a message instead.
fn open(file: &Path) -> Result<Input, Failure> {
    let shown = file.display();
    if file.as_os_str() == "-" && io::stdin().is_terminal() {
        eprintln!("seedlog: each line that you type is a record; Ctrl-D ends the input");
    }
    Input::open(file).map_err(|error| {
        let is_path = file.components().count() > 1 || file.extension().is_some();
        let hint = match error.kind() {
            io::ErrorKind::NotFound if !is_path => {
                format!("; to append this text: seedlog produce -m {:?}", shown.to_string())
            }
            _ => String::new(),
        };
        Failure::new(format!("cannot open {shown}: {error}{hint}"))
    })
}

struct Found {
    cluster: Cluster,
    /// How long a call may go on without progress.
    delivery_timeout: Duration,
    /// How many records of the input an earlier run has written.
    in_the_log: u64,
    /// Late requests of an earlier run may write more of them.
    resumes: bool,
    /// With `--continue-on-error`: the largest record that the log takes.
    skips_above: Option<usize>,
}

async fn find(args: &Produce) -> Result<Found, Failure> {
    let (cluster, delivery_timeout) = connect::cluster(&args.cluster).await?;
    let id = args.producer_id.as_deref().unwrap_or_default();
    let mut found = Found { cluster, delivery_timeout, in_the_log: 0, resumes: false, skips_above: None };
    if !id.is_empty() || args.continue_on_error {
        let described = found.cluster.describe_with_producer(id).await;
        let described = described.map_err(|error| Failure::call(&args.cluster.servers.shown(), error))?;
        let sequence = args.sequence.unwrap_or(0);
        let in_the_log = described.producer.map_or(Some(0), |producer| in_the_log(&producer, sequence));
        found.in_the_log = in_the_log.unwrap_or(0);
        found.resumes = in_the_log.is_some() && !id.is_empty();
        if found.in_the_log > 0 {
            let there = counted(found.in_the_log, "record");
            eprintln!(
                "seedlog: the log has the first {there} of producer {id:?} already; only later ones are appended"
            );
        }
        found.skips_above = args.continue_on_error.then_some(described.record_bytes_max as usize);
    }
    Ok(found)
}

/// How many records from `sequence` on the log has from this producer. The log would refuse most of them as too old,
/// because it knows the offsets of the last 64 only.
fn in_the_log(producer: &RememberedProducer, sequence: u64) -> Option<u64> {
    let RememberedProducer { next_sequence, gapless, .. } = *producer;
    let is_certain = sequence >= next_sequence.saturating_sub(gapless);
    is_certain.then(|| next_sequence.saturating_sub(sequence))
}

fn options(args: &Produce, in_the_log: u64, resumes: bool) -> ProducerOptions {
    let default = ProducerOptions::default();
    ProducerOptions {
        id: args.producer_id.clone(),
        known_end: args.known_end.unwrap_or(0),
        first_sequence: args.sequence.unwrap_or(0).saturating_add(in_the_log),
        buffer_bytes_max: BUFFER_BYTES_MAX,
        resumes,
        continue_on_error: false,
        expected_offset: args.expect_offset.map(|offset| offset.saturating_add(in_the_log)),
        fencing_token: args.fencing_token,
        ..default
    }
}

/// Sends the input and counts the outcome of each record. Returns why the command stopped early, if it did, and
/// whether the whole input was sent.
async fn pump(
    input: Input,
    sender: Sender,
    resumes: bool,
    mut signals: Signals,
    summary: &mut Summary,
    progress: &ProgressBar,
) -> (Option<Why>, bool) {
    let (sent, unsettled) = mpsc::unbounded_channel();
    let mut unsettled = Unsettled::new(unsettled, resumes);
    let mut sending = Box::pin(send(input, sender, sent));
    let mut sent_all = false;
    let mut why = {
        let mut settling = pin!(settle(&mut unsettled, summary, progress));
        let ended = seedlog_runtime::select! {
            failed = &mut settling => Err(failed.map(Why::Answer)),
            () = signals.next() => Err(Some(Why::Interrupted)),
            ended = &mut sending => Ok(ended),
        };
        // A read of stdin may still be running. Its lines are not sent, but the producer still sends the lines that it
        // has accepted.
        drop(sending);
        match ended {
            Err(failed) => failed,
            Ok(ended) => {
                sent_all = ended.is_ok();
                let broken = ended.err();
                let failed = seedlog_runtime::select! {
                    failed = settling => failed.map(Why::Answer),
                    () = signals.next() => Some(Why::Interrupted),
                };
                // A line that was sent comes before the line at which the input ended. The user must go on from there.
                failed.or(broken)
            }
        }
    };
    if matches!(why, Some(Why::Interrupted)) && unsettled.has_more() {
        eprintln!("stopping: waiting for the answers to the records that were sent (a second signal stops at once)");
    }
    let refuses_the_rest =
        matches!(&why, Some(Why::Answer(Error::Server(refused))) if refused.is_final_for_the_producer());
    loop {
        let settled = seedlog_runtime::select! {
            settled = unsettled.next() => settled,
            // A further signal: do not wait for answers that may take long.
            () = signals.next() => break,
        };
        let Some((settled, place)) = settled else { break };
        // When the log refuses this producer, the later lines count as not sent.
        if refuses_the_rest && settled.as_ref().is_err_and(|error| error.outcome() == Outcome::NotWritten) {
            continue;
        }
        if let Some(failed) = summary.count(settled, place, progress) {
            why = why.or(Some(Why::Answer(failed)));
        }
    }
    // Records remain here only if a signal ended the loop.
    for Sent { place, .. } in unsettled.rest() {
        summary.count_unknown(place);
    }
    (why, sent_all)
}

/// Counts the outcomes until a record fails or all records are in the log.
async fn settle(unsettled: &mut Unsettled, summary: &mut Summary, progress: &ProgressBar) -> Option<Error> {
    while let Some((settled, place)) = unsettled.next().await {
        if let Some(failed) = summary.count(settled, place, progress) {
            return Some(failed);
        }
    }
    None
}

/// indicatif draws only on a terminal.
fn progress(bytes: Option<u64>) -> ProgressBar {
    let (bar, template) = match bytes {
        Some(bytes) => (ProgressBar::new(bytes), "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => (ProgressBar::no_length(), "{spinner} {bytes} {bytes_per_sec}"),
    };
    bar.set_draw_target(ProgressDrawTarget::stderr_with_hz(10));
    bar.with_style(ProgressStyle::with_template(template).expect("the template is constant"))
}
