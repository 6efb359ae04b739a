//! `seedlog topic list` and `seedlog topic describe`, and how all commands print a topic.

use super::local_limits::tiering_text;
use super::lookup::{ExistingTopic, TopicArgs};
use crate::args::moment::{self, Age};
use crate::args::numbered_partitions;
use crate::args::size::Size;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::table::table;
use crate::output::{self, Output, counted};
use clap::Args;
use indicatif::DecimalBytes;
use seedlog_api::rounded_age;
use seedlog_client::{
    BlockingTransaction, DescribeTopicResponse, Fencing, ListTopicsResponse, Partition, Retention, Topic, TopicConfig,
};
use serde_json::{Value, json};

pub const LIST_HELP: &str = "\
Lists the topics that you have access to. SIZE is the size of the records on each node; after a trim it is an
estimate. For a topic with compaction or aborted transactions, RECORDS is only an upper bound.

Examples:
  seedlog topic list
  seedlog topic list --output json | jq -r '.topics[].name'";

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog topic describe orders
  seedlog topic describe default --output json | jq '.partitions[0].next_offset'")]
pub struct DescribeArgs {
    #[command(flatten)]
    topic: TopicArgs,
}

/// Whether a topic with this cleanup policy ignores its retention limits.
pub fn ignores_limits(cleanup_policy: &str) -> bool {
    matches!(cleanup_policy, "compact" | "none")
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::started_node(&connection, None).await?;
    let listed = client.list_topics().await.map_err(|error| Failure::call(&addr, error))?;
    let ListTopicsResponse { topics, segments, bytes: log_bytes, live_bytes, relocated_bytes, .. } = listed;
    let row = |topic: &Topic| {
        [
            topic.name.clone(),
            topic.partitions.len().to_string(),
            format!("{}{}", count_qualifier(topic), record_count(topic)),
            DecimalBytes(total_bytes(topic)).to_string(),
            retention_text(topic),
        ]
    };
    let rows = table(["NAME", "PARTITIONS", "RECORDS", "SIZE", "RETENTION"], topics.iter().map(row));
    let topics: Vec<Value> = topics.iter().map(as_json).collect();
    let dead_bytes = log_bytes.saturating_sub(live_bytes);
    let json = json!({
        "topics": topics,
        "segments": segments,
        "bytes": log_bytes,
        "live_bytes": live_bytes,
        "dead_bytes": dead_bytes,
        "relocated_bytes": relocated_bytes,
    });

    let log = format!("The log of {addr} takes {} on disk.", DecimalBytes(log_bytes));
    output::result(format, &json, &format!("{rows}\n{log}\n"))
}

pub async fn describe(args: DescribeArgs, format: Output) -> Exit {
    let ExistingTopic { topic, described, .. } = args.topic.open().await?;
    let mut json = as_json(&topic);
    json["record_bytes_max"] = described.record_bytes_max.into();
    json["batch_bytes_max"] = described.batch_bytes_max.into();
    json["configs"] = json!(described.configs);
    json["blocking_transactions"] = described.blocking_transactions.iter().map(blocking_json).collect();
    json["declared_replication_factor"] = described.declared_replication_factor.into();

    let settings = settings_text(&topic, &described);
    let configs = configs_table(&described.configs);
    let partitions = partitions_table(&topic);
    let transactions = blocking_table(&topic, &described.blocking_transactions);
    output::result(format, &json, &format!("{settings}\n{configs}{partitions}{transactions}"))
}

fn settings_text(topic: &Topic, described: &DescribeTopicResponse) -> String {
    let partitions = counted(topic.partitions.len() as u64, "partition");
    let qualifier = if described.message_bytes_max().is_some() { " without compression" } else { "" };
    let mut rows = vec![
        ("records", format!("{}{} in {partitions}", count_qualifier(topic), record_count(topic))),
        ("retention", retention_text(topic)),
        ("fencing", fencing_text(topic.fencing.unwrap_or_default())),
        ("writable", writable_text(topic)),
        ("record limit", format!("{}{qualifier}", Size(described.record_bytes_max))),
        ("batch limit", Size(described.batch_bytes_max).to_string()),
    ];
    if topic.is_compacted() {
        rows.insert(2, ("compaction", compaction_text(topic)));
    }
    let evicted_bytes: u64 = topic.partitions.iter().map(|it| it.evicted_bytes).sum();
    let tiering = tiering_text(&described.configs).or((evicted_bytes > 0).then(|| "disabled".to_owned()));
    if let Some(tiering) = tiering {
        rows.insert(2, ("tiering", format!("{tiering}; about {} are evicted", DecimalBytes(evicted_bytes))));
    }
    if let Some(factor) = described.declared_replication_factor {
        rows.push(("replicas", format!("all voters; Kafka clients see the declared factor of {factor}")));
    }
    rows.iter().map(|(name, value)| format!("{name:12}  {value}\n")).collect()
}

fn partitions_table(topic: &Topic) -> String {
    let row = |(number, partition): (u32, &Partition)| {
        let Partition { first_offset, next_offset, bytes, last_time_ms, .. } = *partition;
        let last = if last_time_ms > 0 { moment::format_timestamp(last_time_ms) } else { "never".to_owned() };
        [number.to_string(), format!("{first_offset}..{next_offset}"), DecimalBytes(bytes).to_string(), last]
    };
    table(["PARTITION", "OFFSETS", "SIZE", "LAST APPEND"], numbered_partitions(topic).map(row))
}

/// Formats the partitions that open transactions hold back, after a blank line. Empty if there are none.
fn blocking_table(topic: &Topic, transactions: &[BlockingTransaction]) -> String {
    let mut rows = Vec::new();
    for it in transactions {
        let id = if it.transactional_id.is_empty() { "(no access)" } else { &it.transactional_id };
        for number in &it.partitions {
            let Some(partition) = topic.partitions.get(*number as usize) else { continue };
            let offsets = format!("{}..{}", partition.stable_end(), partition.next_offset);
            let timeout = Age(it.timeout_ms.into()).to_string();
            rows.push([number.to_string(), offsets, id.to_owned(), rounded_age(it.age_ms), timeout]);
        }
    }

    if rows.is_empty() {
        return String::new();
    }
    format!("\n{}", table(["PARTITION", "HELD BACK", "BY TRANSACTION", "OPEN FOR", "TIMEOUT"], rows))
}

fn blocking_json(transaction: &BlockingTransaction) -> Value {
    json!({
        "transactional_id": Some(&transaction.transactional_id).filter(|id| !id.is_empty()),
        "age_ms": transaction.age_ms,
        "timeout_ms": transaction.timeout_ms,
        "partitions": transaction.partitions,
    })
}

fn compaction_text(topic: &Topic) -> String {
    let dirty = |it: &Partition| it.next_offset.saturating_sub(it.clean_end.max(it.first_offset));
    let offsets = topic.partitions.iter().map(dirty).sum();
    if offsets == 0 {
        return "up to date".to_owned();
    }

    let bytes = DecimalBytes(topic.partitions.iter().map(|it| it.dirty_bytes).sum());
    format!("pending for {} ({bytes}); the newest wait for segment.ms or segment.bytes", counted(offsets, "offset"))
}

/// Warns of each setting whose value the nodes cannot honour.
pub fn warn_of_lower_limits(configs: &[TopicConfig]) {
    for TopicConfig { name, value, note, .. } in configs.iter().filter(|it| it.has_effect && !it.note.is_empty()) {
        eprintln!("seedlog: warning: {name} is {value}, but {note}");
    }
}

/// Formats the topic's configs, followed by a blank line. Empty if there are none.
fn configs_table(configs: &[TopicConfig]) -> String {
    if configs.is_empty() {
        return String::new();
    }
    let row = |config: &TopicConfig| {
        let note = match config {
            TopicConfig { has_effect: false, note, .. } => format!("no effect: {note}"),
            TopicConfig { is_inherited: true, note, .. } if note.is_empty() => "the cluster's default".to_owned(),
            TopicConfig { note, .. } => note.clone(),
        };
        [config.name.clone(), config.value.clone(), note]
    };
    table(["SETTING", "VALUE", "NOTE"], configs.iter().map(row)) + "\n"
}

/// Returns "at most " if [`record_count`] is only an upper bound, and an empty string otherwise.
pub fn count_qualifier(topic: &Topic) -> &'static str {
    if topic.may_have_gaps() && record_count(topic) > 0 { "at most " } else { "" }
}

/// The number of records in all partitions, including those that were aborted or removed by compaction.
pub fn record_count(topic: &Topic) -> u64 {
    topic.partitions.iter().map(|partition| partition.next_offset.saturating_sub(partition.first_offset)).sum()
}

/// The size of the records of all partitions, including the evicted ones.
pub fn total_bytes(topic: &Topic) -> u64 {
    topic.partitions.iter().map(|partition| partition.bytes).sum()
}

/// Whether [`total_bytes`] is an estimate. A trim assumes that all records have the same size, so it may be far off.
pub fn is_size_estimated(topic: &Topic) -> bool {
    topic.partitions.iter().any(|it| (1..it.next_offset).contains(&it.first_offset))
}

pub fn fencing_json(fencing: Fencing) -> Value {
    json!({ "token": fencing.token, "required": fencing.required })
}

pub fn fencing_text(fencing: Fencing) -> String {
    match fencing {
        Fencing { token: 0, required: false } => "none".to_owned(),
        Fencing { token, required: false } => format!("tokens below {token} are refused"),
        Fencing { token, required: true } => format!("tokens below {token} and records without a token are refused"),
    }
}

/// Null means no limit.
pub fn retention_json(Retention { bytes_max, age_ms_max }: Retention) -> Value {
    let limit = |value| if value == 0 { Value::Null } else { json!(value) };
    json!({ "bytes_max": limit(bytes_max), "age_ms_max": limit(age_ms_max) })
}

pub fn retention_text(topic: &Topic) -> String {
    let Retention { bytes_max, age_ms_max } = topic.retention.unwrap_or_default();
    let age = (age_ms_max > 0).then(|| format!("at most {} old", Age(age_ms_max)));
    let size = Size(bytes_max).to_string();
    let unit = if size.ends_with('B') { "" } else { " bytes" };
    let bytes = (bytes_max > 0).then(|| format!("at most {size}{unit} in each partition"));
    let limits: Vec<String> = age.into_iter().chain(bytes).collect();

    let kept = if topic.is_compacted() { "the last record of each key is kept" } else { "all records are kept" };
    if limits.is_empty() {
        kept.to_owned()
    } else if ignores_limits(&topic.cleanup_policy) {
        format!("{kept}; the limits apply only if --cleanup-policy includes delete")
    } else if topic.is_compacted() {
        format!("{kept}, {}", limits.join(", "))
    } else {
        limits.join(", ")
    }
}

pub fn writable_text(topic: &Topic) -> String {
    if topic.mirror_of.is_empty() { "yes".to_owned() } else { format!("only by the mirror of {}", topic.mirror_of) }
}

pub fn as_json(topic: &Topic) -> Value {
    let partition = |(number, partition): (u32, &Partition)| {
        json!({
            "partition": number,
            "first_offset": partition.first_offset,
            "next_offset": partition.next_offset,
            "stable_end": partition.stable_end(),
            "bytes": partition.bytes,
            "relocated_bytes": partition.relocated_bytes,
            "evicted_end": partition.evicted_end,
            "evicted_bytes": partition.evicted_bytes,
            "clean_end": partition.clean_end,
            "dirty_bytes": partition.dirty_bytes,
            "tombstones_end": partition.tombstones_end,
            "last_time_ms": Some(partition.last_time_ms).filter(|ms| *ms > 0),
        })
    };
    json!({
        "name": topic.name,
        "id": topic.id,
        "records": (!topic.may_have_gaps()).then(|| record_count(topic)),
        "bytes": total_bytes(topic),
        "partitions": numbered_partitions(topic).map(partition).collect::<Vec<_>>(),
        "retention": retention_json(topic.retention.unwrap_or_default()),
        "cleanup_policy": topic.cleanup_policy,
        "fencing": fencing_json(topic.fencing.unwrap_or_default()),
        "mirror_of": Some(&topic.mirror_of).filter(|source| !source.is_empty()),
    })
}
