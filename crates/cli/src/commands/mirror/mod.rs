//! `seedlog mirror`: copies topics and group offsets from one cluster to another. The client library does the copying;
//! this command adds the flags, progress output, logging and metrics.

mod metrics;

use crate::commands::topic::parse_name;
use crate::connect::{self, ADDR, Connection, DEFAULT_ADDR, server_addr};
use crate::credentials::Credentials;
use crate::failure::{Exit, Failure, INTERRUPTED};
use crate::kafka_broker;
use crate::output::{self, Output, counted};
use crate::password::LoginFlags;
use crate::question::confirm_current;
use crate::signals::Signals;
use clap::{Args, ValueHint};
use indicatif::ProgressBar;
use seedlog_client::mirror::{
    self, FailedTopics, MirrorError, MirrorEvent, MirrorOptions, MirrorStatus, PartitionStatus, Progress, Side,
};
use seedlog_client::{Cluster, ClusterOptions, Error};
use seedlog_runtime::clock::{self, Instant};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How long a call may take with all its tries. Then the mirror logs the error and tries again.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the progress line is drawn. Without a terminal, a line is logged instead, every `PROGRESS_LOG_INTERVAL`.
const PROGRESS_DRAW_INTERVAL: Duration = Duration::from_millis(500);
const PROGRESS_LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The same error is not logged again within this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

const SOURCE_LOGIN: LoginFlags = LoginFlags {
    user: "--from-user",
    password_file: "--from-password-file",
    password_variable: "SEEDLOG_FROM_PASSWORD",
};

#[derive(Debug, Args)]
#[command(after_help = "\
Records keep their topic, partition and offset. The mirror is stateless: you can stop or kill it and restart it on
any machine without duplicating records. A mirrored topic is read-only for other clients until you run `seedlog
topic set NAME --writable`. Trims, retention and topic deletions are not mirrored. A new copy of a compacted
topic gets its compaction settings. The lag includes records that compaction has removed.

Consumer group offsets are copied about once a second, and at the end of --once. Users and ACLs are not copied.

If a topic cannot be copied, the others continue, but group offsets are held back until it recovers or is excluded.
--status and --once then exit with 1. In a PATTERN, * stands for any text and ? for one character.

Both clusters must run seedlog. To copy from or to Apache Kafka, use Kafka's MirrorMaker 2.

The TLS flags apply to both clusters. --user logs in only at the destination, and --from-user only at the source.

Examples:
  seedlog mirror --from eu-1:8400,eu-2:8400 --addr us-1:8400,us-2:8400
  seedlog mirror --from eu-1:8400 --addr us-1:8400 -t orders   copies only this topic
  seedlog mirror --from eu-1:8400 --addr us-1:8400 --exclude 'test-*' --skip-trimmed='*-repartition'
  seedlog mirror --from old:8400 --addr new:8400 --once        copies the existing records, then exits
  seedlog mirror --from old:8400 --addr new:8400 --status --output json | jq .lag")]
pub struct MirrorArgs {
    /// Comma-separated addresses of source nodes; one reachable node is enough
    #[arg(long, value_name = "HOST:PORT,..", required = true, value_delimiter = ',', value_parser = server_addr)]
    pub from: Vec<String>,

    /// Comma-separated addresses of destination nodes; one reachable node is enough
    #[arg(long, env = ADDR, default_value = DEFAULT_ADDR, value_name = "HOST:PORT,..", value_delimiter = ',',
          value_parser = server_addr)]
    #[arg(short = 'b', aliases = connect::ADDR_ALIASES)]
    pub addr: Vec<String>,

    #[command(flatten)]
    pub credentials: Credentials,

    /// Log in at the source as this user
    #[arg(long, env = "SEEDLOG_FROM_USER", value_name = "NAME", help_heading = "Login")]
    pub from_user: Option<String>,

    /// File with the password of --from-user [default: the variable SEEDLOG_FROM_PASSWORD, or a prompt]
    #[arg(long, env = "SEEDLOG_FROM_PASSWORD_FILE", value_name = "FILE", value_hint = ValueHint::FilePath,
          help_heading = "Login")]
    pub from_password_file: Option<PathBuf>,

    /// Comma-separated topics to mirror [default: all, including topics created later]
    #[arg(long = "topic", short, value_name = "NAME,..", value_delimiter = ',', value_parser = parse_name)]
    pub topics: Vec<String>,

    /// Comma-separated patterns of topics to leave out
    #[arg(long, value_name = "PATTERN,..", value_delimiter = ',', value_parser = parse_pattern)]
    pub exclude: Vec<String>,

    /// Print the mirror's lag and failed topics without copying anything
    #[arg(long)]
    pub status: bool,

    /// Exit after copying the records that the source had when the command started
    #[arg(long, conflicts_with = "status")]
    pub once: bool,

    /// Skip records that the source deleted before they were copied, in these topics or in all. This deletes the older
    /// records of their partition at the destination
    #[arg(long, value_name = "PATTERN,..", value_delimiter = ',', value_parser = parse_pattern, num_args = 0..=1,
          default_missing_value = "*")]
    pub skip_trimmed: Vec<String>,

    /// Skip the confirmation prompt of --skip-trimmed
    #[arg(long, short, requires = "skip_trimmed")]
    pub yes: bool,

    /// Stop if the destination's fencing token is higher than this one (see `seedlog topic fence`)
    #[arg(long, value_name = "N")]
    pub fencing_token: Option<u64>,

    /// Serve Prometheus metrics at /metrics on this address, without TLS or a login
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "status")]
    pub metrics_addr: Option<String>,
}

/// Validates a wildcard pattern. Regular expressions are rejected, because they would silently match no topic.
fn parse_pattern(text: &str) -> Result<String, String> {
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "._-*?".contains(character);
    if text.is_empty() || text.starts_with(".*") || !text.chars().all(is_allowed) {
        return Err("expected a topic name, in which * stands for any text and ? for one character".to_owned());
    }
    Ok(text.to_owned())
}

/// Creates a client without waiting for the cluster. `flag` names the source of the addresses in error messages.
fn cluster_client(connection: &Connection, flag: &str) -> Result<Cluster, Failure> {
    let dialer = connection.credentials.dialer()?;
    let options = ClusterOptions { dialer, call_timeout: CALL_TIMEOUT, ..ClusterOptions::default() };
    Cluster::connect_with(&connection.addr, options).map_err(|error| Failure::usage(format!("{flag}: {error}")))
}

pub async fn run(args: MirrorArgs, format: Output) -> Exit {
    let source_login = SOURCE_LOGIN.read(args.from_user.as_deref(), args.from_password_file.as_deref())?;
    let from = Connection { addr: args.from.clone(), credentials: args.credentials.with_login(source_login) };
    let to = Connection { addr: args.addr.clone(), credentials: args.credentials.clone() };
    seedlog_runtime::select! {
        ended = run_between(&from, &to, args, format) => ended,
        Some(broker) = kafka_broker::find(&from) => Err(not_a_node("--from", broker)),
        Some(broker) = kafka_broker::find(&to) => Err(not_a_node("--addr", broker)),
    }
}

fn not_a_node(flag: &str, broker: &str) -> Failure {
    Failure::usage(format!(
        "{flag}: {broker} is a Kafka broker, and this command copies only between seedlog clusters; use Kafka's \
         MirrorMaker 2 (connect-mirror-maker.sh), as docs/guides/mirror.md describes"
    ))
}

async fn run_between(from: &Connection, to: &Connection, args: MirrorArgs, format: Output) -> Exit {
    let source = cluster_client(from, "--from")?;
    let destination = cluster_client(to, "--addr")?;
    for connection in [from, to].into_iter().filter(|connection| connection.addr.len() > 1) {
        // The mirror waits for a cluster that does not respond yet.
        let found = connect::responding_nodes(connection).await.unwrap_or_default();
        connect::check_one_cluster(&found)?;
    }

    let options = MirrorOptions {
        topics: args.topics,
        exclude: args.exclude,
        skip_trimmed: args.skip_trimmed,
        ends_at_end: args.once,
        fencing_token: args.fencing_token,
        ..MirrorOptions::default()
    };

    let mirror = Arc::new(mirror::Mirror::new(source, destination, options.clone()));
    if args.status {
        let status = mirror.status().await.map_err(to_failure)?;
        let exit_code = output::result(format, &status_json(&status), &status_text(&status))?;
        return match status.failed_topics.into_values().next() {
            Some(first) => Err(to_failure(first)),
            None => Ok(exit_code),
        };
    }
    if !options.skip_trimmed.is_empty() && !args.yes {
        let deleted = async || {
            let status = mirror.status().await.map_err(to_failure)?;
            Ok(Some(deleted_by_skipping(&status, &options)))
        };
        confirm_current(deleted).await?;
    }

    let _metrics_server = match &args.metrics_addr {
        Some(addr) => Some(metrics::serve(addr, mirror.clone()).await?),
        None => None,
    };
    let mut signals = Signals::install()?;
    let bar = crate::progress::bar(None, "{spinner} {msg}");
    let mut log = event_logger();
    let mut refused_groups = Vec::new();
    let on_event = |event: MirrorEvent| {
        if args.once
            && let MirrorEvent::OffsetsRefused { group, .. } = &event
        {
            refused_groups.push(group.clone());
        }
        log(event);
    };
    let ended = seedlog_runtime::select! {
        () = signals.next() => if args.once {
            Err(Failure::with_exit_code(INTERRUPTED, "interrupted: the copy may be incomplete"))
        } else {
            Ok(())
        },
        ended = mirror.run(on_event) => ended.map_err(to_failure),
        never = show_progress(&bar, &mirror) => never,
    };
    bar.finish_and_clear();

    let progress = mirror.progress();
    let summary = output::result(format, &progress_json(&progress), &format!("{}\n", progress_text(&progress)));
    ended?;
    if !refused_groups.is_empty() {
        return Err(Failure::new(format!(
            "the records are copied, but not the offsets of the groups {refused_groups:?}"
        )));
    }
    summary
}

/// Describes what `--skip-trimmed` would delete at the destination, for the confirmation prompt.
fn deleted_by_skipping(status: &MirrorStatus, options: &MirrorOptions) -> String {
    let behind = status.partitions.iter().filter(|it| it.trimmed().is_some() && options.skips_trimmed(&it.topic));
    let count = behind.map(|partition| partition.destination.end - partition.destination.start).sum();
    let records = counted(count, "record");
    format!("{records} of the destination now, and all records of each partition that falls behind a trim later")
}

fn to_failure(error: MirrorError) -> Failure {
    Failure::new(with_hint(&error))
}

/// The error, and the flag that helps, if there is one.
fn with_hint(error: &MirrorError) -> String {
    let hint = match error {
        MirrorError::Trimmed { .. } => "; see --skip-trimmed and --exclude",
        MirrorError::SourceIsShorter { .. }
        | MirrorError::Diverged { .. }
        | MirrorError::TopicReplaced { .. }
        | MirrorError::OtherSource { .. }
        | MirrorError::Writable { .. }
        | MirrorError::MorePartitions { .. } => {
            "; leave the topic out with --exclude, or use a destination without this topic's records"
        }
        MirrorError::MissedDeletions { .. } => {
            "; run `seedlog topic delete` for it at the destination. A higher \
             delete.retention.ms at the source allows longer pauses"
        }
        MirrorError::OnlyCopyCompacted { .. } => {
            "; run `seedlog topic set NAME --cleanup-policy delete` at the destination"
        }
        MirrorError::SourceRolledBack => {
            "; compare the topics of both clusters before you start the mirror again, because it checks only the last \
             copied records"
        }
        MirrorError::MirroredBack { .. } => "; leave the topic out with --exclude",
        MirrorError::Call { side: Side::Source, error } if error.is_login_refused() => "; see --from-user",
        MirrorError::Call { error, .. } if error.is_login_refused() => "; see --user",
        MirrorError::Fenced { .. } => "; see --fencing-token",
        MirrorError::Refused { error: Error::Server(refusal), .. } if refusal.is_caused_by_the_records() => {
            "; check the setting batch-bytes-max of its nodes"
        }
        _ => "",
    };
    format!("{error}{hint}")
}

/// Returns a callback that logs the mirror's events. A recurring warning is logged once per `WARNING_INTERVAL`.
fn event_logger() -> impl FnMut(MirrorEvent) + Send {
    let mut last_error: Option<(MirrorError, Instant)> = None;
    let mut is_announced = false;
    let mut waited_at: Option<Instant> = None;
    let mut offsets_failed_at: Option<Instant> = None;
    move |event| match event {
        MirrorEvent::Began(status) => {
            let MirrorStatus { source_id, destination_id, partitions, .. } = &status;
            let partitions = counted(partitions.len() as u64, "partition");
            let lag = status.lag();
            if !is_announced {
                is_announced = true;
                tracing::info!("mirroring {partitions} of {source_id} into {destination_id}, lag {lag}");
            }
        }
        MirrorEvent::HeldBack(PartitionStatus { topic, partition, source, .. }) => {
            if waited_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                waited_at = Some(clock::now());
                let hint = "see `seedlog transaction list` at the source";
                tracing::warn!(topic, partition, "waiting for an open transaction at offset {}; {hint}", source.end);
            }
        }
        MirrorEvent::Skipped { topic, partition, trimmed } => {
            tracing::warn!(
                topic,
                partition,
                "skipping offsets {trimmed:?}: the source deleted them before they were copied"
            );
        }
        MirrorEvent::SourceDeleted { topic } => {
            tracing::warn!("the source no longer lists the topic {topic:?}; the destination keeps its copy");
        }
        MirrorEvent::OffsetsRefused { group, error } => {
            tracing::warn!(group, "cannot copy the committed offsets: {error}")
        }
        MirrorEvent::OffsetsFailed { error } => {
            if offsets_failed_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                offsets_failed_at = Some(clock::now());
                tracing::warn!("cannot copy the group offsets: {error}");
            }
        }
        MirrorEvent::TopicFailed { topic, error } => {
            tracing::error!(topic, "cannot copy this topic, so group offsets are held back: {}", with_hint(&error));
        }
        MirrorEvent::TopicRecovered { topic } => tracing::info!(topic, "this topic no longer fails"),
        MirrorEvent::Trouble { error } => {
            let now = clock::now();
            let is_new = last_error.as_ref().is_none_or(|(known, at)| *known != error || *at + WARNING_INTERVAL <= now);
            if is_new {
                tracing::warn!("{error}; trying again");
                last_error = Some((error, now));
                is_announced = false;
            }
        }
    }
}

/// Draws the progress line until the future is dropped, or logs lines where there is no terminal.
async fn show_progress<T>(bar: &ProgressBar, mirror: &mirror::Mirror) -> T {
    let mut logged = clock::now();
    loop {
        clock::sleep(PROGRESS_DRAW_INTERVAL).await;
        let progress = mirror.progress();
        bar.set_message(progress_text(&progress));
        bar.tick();
        if bar.is_hidden() && clock::now() >= logged + PROGRESS_LOG_INTERVAL {
            logged = clock::now();
            tracing::info!(lag = progress.lag, copied = progress.copied, "mirroring{}", failures_text(&progress));
        }
    }
}

fn progress_text(progress: &Progress) -> String {
    let lag = progress.lag.map_or_else(|| "?".to_owned(), |lag| lag.to_string());
    format!("{} copied, lag {lag}{}", counted(progress.copied, "record"), failures_text(progress))
}

/// Empty if no topic has failed.
fn failures_text(progress: &Progress) -> String {
    match progress.failed_topics.len() as u64 {
        0 => String::new(),
        count => format!("; group offsets are held back by {}", counted(count, "failed topic")),
    }
}

fn failures_json(failed: &FailedTopics) -> Value {
    failed.iter().map(|(topic, error)| json!({ "topic": topic, "error": error.to_string() })).collect()
}

/// Null stands for an unknown value.
fn progress_json(progress: &Progress) -> Value {
    json!({ "lag": progress.lag, "copied": progress.copied, "failed_topics": failures_json(&progress.failed_topics) })
}

fn status_json(status: &MirrorStatus) -> Value {
    let partition = |it: &PartitionStatus| {
        json!({
            "topic": it.topic,
            "partition": it.partition,
            "position": it.destination.end,
            "source_first": it.source.start,
            "source_end": it.source.end,
            "held_back": it.held_back,
            "lag": it.lag(),
            "trimmed": it.trimmed().map(|trimmed| [trimmed.start, trimmed.end]),
        })
    };
    json!({
        "source_id": status.source_id,
        "destination_id": status.destination_id,
        "lag": status.lag(),
        "failed_topics": failures_json(&status.failed_topics),
        "partitions": status.partitions.iter().map(partition).collect::<Vec<_>>(),
    })
}

/// Names only the partitions whose copy is not complete.
fn status_text(status: &MirrorStatus) -> String {
    let mut rows = vec![
        ("source", status.source_id.clone()),
        ("destination", status.destination_id.clone()),
        ("partitions", status.partitions.len().to_string()),
        ("lag", counted(status.lag(), "record")),
    ];
    for (topic, error) in &status.failed_topics {
        rows.push(("failed", format!("{topic}: {}", with_hint(error))));
    }
    if !status.failed_topics.is_empty() {
        rows.push(("groups", "no offsets are copied until the failed topics recover or are excluded".to_owned()));
    }
    for it in status.partitions.iter().filter(|it| it.destination.end < it.source.end) {
        let name = format!("{}, partition {}", it.topic, it.partition);
        rows.push(("behind", format!("{name}: at offset {} of {}", it.destination.end, it.source.end)));
        rows.extend(it.trimmed().map(|trimmed| ("trimmed", format!("{name}: {trimmed:?}, before they were copied"))));
    }
    for it in status.partitions.iter().filter(|it| it.held_back > 0) {
        let offsets = it.source.end..it.source.end + it.held_back;
        rows.push((
            "held back",
            format!("{}, partition {}: {offsets:?}, by an open transaction", it.topic, it.partition),
        ));
    }
    rows.iter().map(|(name, value)| format!("{name:12}  {value}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_progress_shows_an_unknown_lag_as_a_question_mark() {
        assert_eq!(
            progress_text(&Progress { lag: Some(7), copied: 2, ..Progress::default() }),
            "2 records copied, lag 7"
        );
        assert_eq!(progress_text(&Progress::default()), "0 records copied, lag ?");
        assert_eq!(progress_json(&Progress::default())["lag"], Value::Null);
    }

    #[test]
    fn the_standing_names_the_trimmed_offsets() {
        let partitions =
            vec![PartitionStatus { topic: "t".into(), partition: 1, source: 5..9, held_back: 0, destination: 0..2 }];
        let status = MirrorStatus {
            source_id: "a".into(),
            destination_id: "b".into(),
            partitions,
            failed_topics: FailedTopics::new(),
        };
        assert!(status_text(&status).contains("t, partition 1: 2..5"), "{}", status_text(&status));
        assert_eq!(status_json(&status)["lag"], 4);
    }
}
