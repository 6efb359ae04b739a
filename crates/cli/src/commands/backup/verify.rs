//! `seedlog backup verify`: checks a backup for damage, and lists the offsets that it contains for each partition.

use crate::args::moment;
use crate::failure::{Exit, Failure};
use crate::node::report::{evicted_text, range_json};
use crate::output::table::table;
use crate::output::{self, Output};
use clap::Args;
use seedlog_backup::{VerifiedBackup, VerifiedTopic, verify};
use serde_json::{Value, json};
use std::ops::Range;

#[derive(Debug, Args)]
#[command(after_help = "\
Checks every byte of the latest complete backup, and fails with the name of the first damaged file. Lists the
offsets that the backup contains for each topic, including trimmed records and deleted topics. In a compacted
topic, some of these offsets have no record.

Examples:
  seedlog backup verify /mnt/backup/seedlog
  seedlog backup verify s3://my-bucket/seedlog --output json | jq .taken_ms")]
pub struct VerifyBackupArgs {
    /// Backup location, as given to `seedlog backup create`
    pub target: String,
}

pub async fn run(args: VerifyBackupArgs, format: Output) -> Exit {
    let verified = verify(&mut super::parse_target(&args.target)?).await.map_err(Failure::new)?;
    let VerifiedBackup { cluster_id, taken_ms, topics, missed_records, evicted_records, chunks, bytes } = verified;
    let as_json = json!({
        "cluster_id": cluster_id,
        "taken_ms": taken_ms,
        "topics": topics.iter().map(topic_json).collect::<Value>(),
        "missed_records": missed_records,
        "evicted_records": evicted_records,
        "chunks": chunks,
        "bytes": bytes,
    });

    let verdict = if missed_records == 0 { "ok" } else { "undamaged, but incomplete" };
    let text = format!(
        "{verdict}: {bytes} bytes in {}\n\
         taken    {}\n\
         cluster  {cluster_id}\n\
         missed   {missed_records} records between two backups\n{}\n{}",
        output::counted(chunks as u64, "chunk"),
        moment::format_timestamp(taken_ms as i64),
        evicted_text(evicted_records),
        table(["TOPIC", "PARTITION", "OFFSETS", "DELETED"], topics.iter().flat_map(rows)),
    );
    output::result(format, &as_json, &text)
}

fn topic_json(topic: &VerifiedTopic) -> Value {
    let partition = |ranges: &Vec<Range<u64>>| json!({ "records": ranges.iter().map(range_json).collect::<Value>() });
    json!({
        "name": topic.name,
        "id": topic.id,
        "deleted": topic.is_deleted,
        "deleted_ms": topic.deleted_ms,
        "partitions": topic.partitions.iter().map(partition).collect::<Value>(),
    })
}

fn rows(topic: &VerifiedTopic) -> impl Iterator<Item = [String; 4]> {
    let deleted = match topic.deleted_ms {
        Some(deleted_ms) => moment::format_timestamp(deleted_ms as i64),
        None if topic.is_deleted => "at an unknown time".to_owned(),
        None => String::new(),
    };
    topic.partitions.iter().enumerate().map(move |(number, ranges)| {
        let ranges: Vec<String> = ranges.iter().map(|range| format!("{range:?}")).collect();
        let offsets = if ranges.is_empty() { "none".to_owned() } else { ranges.join(", ") };
        [topic.name.clone(), number.to_string(), offsets, deleted.clone()]
    })
}
