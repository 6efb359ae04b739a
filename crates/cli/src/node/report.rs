//! Formats topics and offset ranges for the commands that inspect a backup or the data directory of a stopped node.

use crate::logs::print_message;
use crate::output::table::table;
use seedlog_backup::PartitionRange;
use seedlog_state::topics::{PartitionState, TopicInfo};
use serde_json::{Value, json};
use std::ops::Range;

/// The maximum number of offset ranges that a message lists.
const LISTED_RANGES_MAX: usize = 10;

pub fn range_json(range: &Range<u64>) -> Value {
    json!({ "first_offset": range.start, "next_offset": range.end })
}

fn range(partition: &PartitionState) -> Range<u64> {
    partition.first_offset..partition.next_offset
}

pub fn topics_json(topics: &[TopicInfo]) -> Value {
    let one = |topic: &TopicInfo| {
        let partitions: Value = topic.partitions.iter().map(|partition| range_json(&range(partition))).collect();
        json!({ "name": topic.name, "id": topic.id, "partitions": partitions })
    };
    topics.iter().map(one).collect()
}

/// One row for each partition.
pub fn topics_table(topics: &[TopicInfo]) -> String {
    let rows = topics.iter().flat_map(|topic| {
        let ranges = topic.partitions.iter().map(range).enumerate();
        ranges.map(|(number, range)| [topic.name.clone(), number.to_string(), format!("{range:?}")])
    });
    table(["TOPIC", "PARTITION", "OFFSETS"], rows)
}

pub fn evicted_records(topics: &[TopicInfo]) -> u64 {
    topics.iter().flat_map(|topic| &topic.partitions).map(PartitionState::evicted_records).sum()
}

/// A line about the records that a check of a log or a backup does not cover. Empty if there are none.
pub fn evicted_text(records: u64) -> String {
    if records == 0 {
        return String::new();
    }
    format!("{records} records are evicted to tiered storage, and were not checked; see `seedlog tier verify`\n")
}

pub fn offsets_json(all: &[PartitionRange]) -> Value {
    let one = |offsets: &PartitionRange| {
        let PartitionRange { topic, partition, range } = offsets;
        json!({ "topic": topic, "partition": partition, "first_offset": range.start, "next_offset": range.end })
    };
    all.iter().map(one).collect()
}

/// Warns with `what`, and lists the offsets below it.
pub fn warn(what: &str, all: &[PartitionRange]) {
    print_message("WARN", with_offset_list(what, all));
}

/// Returns the message `what`, followed by an indented line for each offset range.
pub fn with_offset_list(what: &str, all: &[PartitionRange]) -> String {
    let mut lines = vec![what.to_owned()];
    lines.extend(all.iter().take(LISTED_RANGES_MAX).map(ToString::to_string));
    if all.len() > LISTED_RANGES_MAX {
        lines.push(format!("and {} more ranges of offsets", all.len() - LISTED_RANGES_MAX));
    }
    lines.join("\n  ")
}
