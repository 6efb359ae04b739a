//! `seedlog produce`: appends the lines of a file as records.
//!
//! Many lines are in flight at the same time. The command stops at the first line that fails, so that each partition
//! has a prefix of its lines, each line once (other producers may write between the lines).

mod args;
mod destination;
mod input;
mod lines;
mod outcomes;
mod record;
mod resume;
mod send;
mod summary;

pub use args::ProduceArgs;

use crate::args::parse_topic_name;
use crate::failure::{Exit, Failure};
use crate::output::{Output, counted, progress};
use crate::process::signals::Signals;
use bytes::Bytes;
use destination::{Destination, find_destination};
use input::InputReader;
use outcomes::{SendOutcome, send_and_count};
use record::RecordTemplate;
use resume::ResumeTracker;
use seedlog_client::{ApiError, DEFAULT_TOPIC, Error, TraceContext};
use seedlog_runtime::text::shell_word;
use send::RecordSender;
use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use summary::{ProduceSummary, StopReason};

pub async fn run(args: ProduceArgs, format: Output) -> Exit {
    args.trace.run_in_span("seedlog produce", async |span| produce(&args, span, format).await).await
}

async fn produce(args: &ProduceArgs, span: Option<TraceContext>, format: Output) -> Exit {
    let template = RecordTemplate::new(args.json, args.key_delimiter.as_deref(), args.key.as_deref(), &args.headers)?;
    let mut template = template.with_tombstones(args.tombstones);
    let mut tracker = None;
    let input = if args.resume {
        let flags = args.record_flags();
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
        found = find_destination(args, span, tracker.as_mut()) => found,
    };

    let Destination { client, producer, limits, partitions, has_several_partitions } = match found {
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

    let input_bytes = input.bytes;
    let progress = match input_bytes {
        Some(_) => progress::bar(input_bytes, "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}"),
        None => progress::bar(None, "{spinner} {bytes} {bytes_per_sec}"),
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
        tracker.finish(&client, summary.acked).await?;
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
    match parse_topic_name(&args.file.to_string_lossy()) {
        Ok(name) if args.topic == DEFAULT_TOPIC => format!("; if this is a topic: seedlog produce -t {name}"),
        _ => String::new(),
    }
}
