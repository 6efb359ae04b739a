//! Shows the topics of a log that no node serves: a backup, or the data of a stopped node.

use crate::logs::print_message;
use crate::table::table;
use seedlog_backup::Offsets;
use seedlog_state::topics::{PartitionState, TopicInfo};
use serde_json::{Value, json};
use std::ops::Range;

/// A warning names at most this many partitions.
const NAMED_MAX: usize = 10;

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

pub fn offsets_json(all: &[Offsets]) -> Value {
    let one = |offsets: &Offsets| {
        let Offsets { topic, partition, range } = offsets;
        json!({ "topic": topic, "partition": partition, "first_offset": range.start, "next_offset": range.end })
    };
    all.iter().map(one).collect()
}

/// Warns with `what`, and lists the offsets below it.
pub fn warn(what: &str, all: &[Offsets]) {
    print_message("WARN", listed(what, all));
}

/// `what`, and the offsets below it.
pub fn listed(what: &str, all: &[Offsets]) -> String {
    let mut lines = vec![what.to_owned()];
    lines.extend(all.iter().take(NAMED_MAX).map(ToString::to_string));
    if all.len() > NAMED_MAX {
        lines.push(format!("and {} more ranges of offsets", all.len() - NAMED_MAX));
    }
    lines.join("\n  ")
}
