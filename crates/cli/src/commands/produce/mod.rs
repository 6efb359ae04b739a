//! `seedlog produce`: appends the lines of a file as records.
//!
//! Many lines are in flight at the same time. The command stops at the first line that fails, so that each partition
//! has a prefix of its lines, each line once (other producers may write between the lines).
//!
//! `destination.rs` starts a producer, `send.rs` gives it the records, `outcomes.rs` counts the responses, and
//! `summary.rs` reports them.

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
use crate::output::{Output, counted};
use crate::process::signals::Signals;
use destination::find_destination;
use input::InputReader;
use outcomes::send_and_count;
use record::RecordTemplate;
use resume::ResumeTracker;
use seedlog_client::{DEFAULT_TOPIC, TraceContext};
use seedlog_runtime::text::shell_word;
use send::RecordSender;
use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use summary::{ProduceSummary, StopReason};

pub async fn run(args: ProduceArgs, format: Output) -> Exit {
    args.trace.run_in_span("seedlog produce", async |span| produce(&args, span, format).await).await
}

async fn produce(args: &ProduceArgs, span: Option<TraceContext>, format: Output) -> Exit {
    let template = RecordTemplate::new(args.json, args.key_delimiter.as_deref(), args.key.as_deref(), &args.headers)?;
    let mut template = template.with_tombstones(args.tombstones);
    let OpenedInput { reader, mut tracker } = open_input(args).await?;
    template.lenient_lines = tracker.as_ref().map_or(0, ResumeTracker::lenient_lines);

    // Prompt for a password now, before the signal handlers are installed, so that Ctrl-C can abort the prompt.
    args.cluster.servers.credentials.dialer()?;

    // From here on the command always prints a summary.
    let mut signals = Signals::install()?;
    let mut summary = ProduceSummary { resumes: args.resume, ..ProduceSummary::default() };
    let found = seedlog_runtime::select! {
        () = signals.next() => Err(summary::failure(&StopReason::Interrupted, &summary)),
        found = find_destination(args, span, tracker.as_mut()) => found,
    };
    let destination = match found {
        Ok(destination) => destination,
        Err(failure) => {
            summary.print(format)?;
            return Err(failure);
        }
    };
    summary.has_several_partitions = destination.has_several_partitions;
    if args.tombstones && destination.has_several_partitions && args.partition.is_none() {
        eprintln!(
            "seedlog: a tombstone goes to the partition that Java's producer chooses; if another client has written the \
             key, use `seedlog topic delete-key`"
        );
    }

    let client = destination.client.clone();
    let sender = RecordSender::new(args, template, destination);
    let stop_reason = send_and_count(reader, sender, tracker.as_mut(), signals, &mut summary).await;
    summary.print(format)?;
    if let Some(tracker) = tracker {
        tracker.finish(&client, summary.acked).await?;
    }

    if let Some(stop_reason) = stop_reason {
        return Err(summary::failure(&stop_reason, &summary));
    }
    if summary.skipped > 0 {
        return Err(Failure::new(format!("{} skipped, all others are in the log", counted(summary.skipped, "line"))));
    }
    Ok(ExitCode::SUCCESS)
}

struct OpenedInput {
    /// Empty with `--message`.
    reader: InputReader,
    /// Only with `--resume`.
    tracker: Option<ResumeTracker>,
}

async fn open_input(args: &ProduceArgs) -> Result<OpenedInput, Failure> {
    if args.resume {
        let (tracker, reader) = ResumeTracker::open(args).await?;
        return Ok(OpenedInput { reader, tracker: Some(tracker) });
    }

    let has_messages = !args.messages.is_empty();
    if has_messages && args.file.as_os_str() != "-" {
        let file = args.file.display();
        return Err(Failure::usage(format!("--message cannot be used with the file {file}{}", topic_hint(args))));
    }
    let reader = if has_messages { InputReader::none() } else { open_file(args)? };
    Ok(OpenedInput { reader, tracker: None })
}

/// Opens the file or stdin. The error includes a hint if the argument looks like a topic or a message.
fn open_file(args: &ProduceArgs) -> Result<InputReader, Failure> {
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
