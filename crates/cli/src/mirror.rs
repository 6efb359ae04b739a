//! `seedlog mirror`: runs the client library's mirror, with a progress line, log lines and a summary.

use crate::connect::{ADDR, DEFAULT_ADDR, server_addr};
use crate::failure::Failure;
use crate::output::{self, Output};
use crate::signals::Signals;
use crate::tls::Tls;
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use seedlog_client::mirror::{self, MirrorError, MirrorOptions, News, Progress, Standing};
use seedlog_client::{Cluster, ClusterOptions};
use seedlog_runtime::clock::{self, Instant};
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::Duration;

/// How long a call may take with all its tries. Then the mirror logs the error and tries again.
const CALL_MAX: Duration = Duration::from_secs(10);
/// How often the progress line is drawn. Without a terminal, a line is logged instead, every `LOGGED_EVERY`.
const DRAWN_EVERY: Duration = Duration::from_millis(500);
const LOGGED_EVERY: Duration = Duration::from_secs(10);
/// The same error is not logged again within this time.
const TROUBLE_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
#[command(after_help = "\
The mirror keeps no state of its own: the destination knows how far the copy is. You can stop or kill the
mirror and start it again on any machine; no record is copied twice. Key, headers, timestamp and type of a
record stay the same. The record gets a new offset; its old offset is in its origins (`consume --json`).
A cluster cannot be mirrored into itself, nor back to the cluster that its records come from.

Examples:
  seedlog mirror --from eu-1:8400,eu-2:8400 --addr us-1:8400,us-2:8400
  seedlog mirror --from old:8400 --addr new:8400 --once        copies the present records, then ends
  seedlog mirror --from old:8400 --addr new:8400 --status --output json | jq .lag")]
pub struct Mirror {
    /// Servers of the source cluster, separated by commas; one that answers is enough
    #[arg(long, value_name = "HOST:PORT,..", required = true, value_delimiter = ',')]
    pub from: Vec<String>,

    /// Servers of the destination cluster, separated by commas; one that answers is enough
    #[arg(long, env = ADDR, default_value = DEFAULT_ADDR, value_name = "HOST:PORT,..", value_delimiter = ',',
          value_parser = server_addr)]
    pub addr: Vec<String>,

    #[command(flatten)]
    pub tls: Tls,

    /// Copy nothing; print how far the copy is
    #[arg(long)]
    pub status: bool,

    /// End when all records are copied that the source had at the start of the command
    #[arg(long, conflicts_with = "status")]
    pub once: bool,

    /// Start at this offset of the source, if no record of the source was copied before
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub start_at: u64,

    /// Continue at this offset of the source, if the destination no longer knows how far the copy is
    #[arg(long, value_name = "N")]
    pub resume_at: Option<u64>,

    /// Skip records that the source deleted before they were copied; without this flag they are an error
    #[arg(long)]
    pub skip_trimmed: bool,

    /// Stop when the fencing token of the destination is higher than this one (see `seedlog topic fence`)
    #[arg(long, value_name = "N")]
    pub fencing_token: Option<u64>,
}

pub async fn run(args: Mirror, format: Output) -> Result<ExitCode, Failure> {
    let options = ClusterOptions { dialer: args.tls.dialer()?, call_timeout: CALL_MAX, ..ClusterOptions::default() };
    let source = Cluster::connect_with(&args.from, options.clone())
        .map_err(|error| Failure::usage(format!("--from: {error}")))?;
    let destination = Cluster::connect_with(&args.addr, options)?;
    let options = MirrorOptions {
        start_at: args.start_at,
        resume_at: args.resume_at,
        skip_trimmed: args.skip_trimmed,
        ends_at_end: args.once,
        fencing_token: args.fencing_token,
        ..MirrorOptions::default()
    };
    let mirror = mirror::Mirror::new(source, destination, options);
    if args.status {
        let standing = mirror.standing().await.map_err(failed)?;
        return output::result(format, &standing_json(&standing), &standing_text(&standing));
    }
    let mut signals = Signals::install()?;
    let shown = Shown::new();
    let ended = seedlog_runtime::select! {
        () = signals.next() => Ok(()),
        ended = mirror.run(log()) => ended,
        never = shown.follow(&mirror) => never,
    };
    shown.bar.finish_and_clear();
    let progress = mirror.progress();
    let summary = output::result(format, &progress_json(&progress), &format!("{}\n", progress_text(&progress)));
    ended.map_err(failed)?;
    summary
}

/// The error, and the flag that helps, if there is one.
fn failed(error: MirrorError) -> Failure {
    let hint = match &error {
        MirrorError::Trimmed { .. } => "; see --skip-trimmed, and --start-at for a first start",
        MirrorError::MirroredBack { .. } => "; see --start-at",
        MirrorError::PositionLost { .. } => "; see --resume-at",
        MirrorError::Refused { .. } => "; see `seedlog topic describe` for its limits, and --fencing-token",
        _ => "",
    };
    Failure::new(format!("{error}{hint}"))
}

/// Logs the mirror's news; the same error only every `TROUBLE_EVERY`.
fn log() -> impl FnMut(News) + Send {
    let mut last: Option<(MirrorError, Instant)> = None;
    move |news| match news {
        News::Began(Standing { source_id, destination_id, position, source_range, .. }) => {
            last = None;
            tracing::info!(
                "mirroring {source_id} into {destination_id} from offset {}; the source has {}..{}",
                position.max(source_range.start),
                source_range.start,
                source_range.end
            );
        }
        News::Skipped { trimmed } => {
            tracing::warn!("skipped offsets {trimmed:?}: the source deleted them before they were copied")
        }
        News::Trouble { error } => {
            let now = clock::now();
            let is_new = last.as_ref().is_none_or(|(known, at)| *known != error || *at + TROUBLE_EVERY <= now);
            if is_new {
                tracing::warn!("{error}; trying again");
                last = Some((error, now));
            }
        }
    }
}

/// The progress line, or log lines where there is no terminal.
struct Shown {
    bar: ProgressBar,
}

impl Shown {
    fn new() -> Shown {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template("{spinner} {msg}").expect("the template is constant");
        bar.set_style(style);
        Shown { bar }
    }

    /// Shows the progress until the future is dropped.
    async fn follow<T>(&self, mirror: &mirror::Mirror) -> T {
        let mut logged = clock::now();
        loop {
            clock::sleep(DRAWN_EVERY).await;
            let progress = mirror.progress();
            self.bar.set_message(progress_text(&progress));
            self.bar.tick();
            if self.bar.is_hidden() && clock::now() >= logged + LOGGED_EVERY {
                logged = clock::now();
                tracing::info!(
                    position = progress.position,
                    source_end = progress.source_end,
                    lag = progress.lag(),
                    copied = progress.copied,
                    "mirroring"
                );
            }
        }
    }
}

fn progress_text(progress: &Progress) -> String {
    let number = |number: Option<u64>| number.map_or_else(|| "?".to_owned(), |number| number.to_string());
    let Progress { position, source_end, copied } = progress;
    let (position, source_end, lag) = (number(*position), number(*source_end), number(progress.lag()));
    format!("at offset {position} of {source_end}, lag {lag}, {copied} copied")
}

/// Null stands for an unknown value.
fn progress_json(progress: &Progress) -> Value {
    json!({
        "position": progress.position,
        "source_end": progress.source_end,
        "lag": progress.lag(),
        "copied": progress.copied,
    })
}

fn standing_json(standing: &Standing) -> Value {
    json!({
        "source_id": standing.source_id,
        "destination_id": standing.destination_id,
        "position": standing.position,
        "source_first": standing.source_range.start,
        "source_end": standing.source_range.end,
        "lag": standing.lag(),
        "trimmed": standing.trimmed().map(|trimmed| [trimmed.start, trimmed.end]),
    })
}

fn standing_text(standing: &Standing) -> String {
    let Standing { source_id, destination_id, position, source_range, .. } = standing;
    let trimmed = standing.trimmed().map(|trimmed| {
        let count = trimmed.end - trimmed.start;
        format!("{}..{} ({count} records) before they were copied", trimmed.start, trimmed.end)
    });
    let rows = [
        ("source", source_id.clone()),
        ("destination", destination_id.clone()),
        ("position", position.to_string()),
        ("source has", format!("{}..{}", source_range.start, source_range.end)),
        ("lag", format!("{} records", standing.lag())),
        ("trimmed", trimmed.unwrap_or_else(|| "no records that were not copied".to_owned())),
    ];
    rows.iter().map(|(name, value)| format!("{name:12}  {value}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_shows_unknown_offsets_as_question_marks() {
        let progress = Progress { position: Some(3), source_end: Some(10), copied: 2 };
        assert_eq!(progress_text(&progress), "at offset 3 of 10, lag 7, 2 copied");
        assert_eq!(progress_text(&Progress::default()), "at offset ? of ?, lag ?, 0 copied");
        assert_eq!(progress_json(&Progress::default())["lag"], Value::Null);
    }

    #[test]
    fn the_standing_names_the_trimmed_offsets() {
        let (source_id, destination_id) = ("a".into(), "b".into());
        let standing = Standing { source_id, destination_id, position: 2, known_end: 0, source_range: 5..9 };
        assert!(standing_text(&standing).contains("2..5 (3 records)"), "{}", standing_text(&standing));
        assert_eq!(standing_json(&standing)["trimmed"], json!([2, 5]));
        assert_eq!(standing_json(&standing)["lag"], 4);
    }
}
