//! `seedlog mirror --status`: how far the copy is.

use super::hints::{to_failure, with_hint};
use crate::failure::Exit;
use crate::output::{self, Output, counted};
use seedlog_mirror::{FailedTopics, Mirror, MirrorStatus, PartitionStatus};
use serde_json::{Value, json};

pub async fn run(mirror: &Mirror, format: Output) -> Exit {
    let status = mirror.status().await.map_err(to_failure)?;
    let exit_code = output::result(format, &status_json(&status), &status_text(&status))?;
    match status.failed_topics.into_values().next() {
        Some(first) => Err(to_failure(first)),
        None => Ok(exit_code),
    }
}

pub fn failures_json(failed: &FailedTopics) -> Value {
    failed.iter().map(|(topic, error)| json!({ "topic": topic, "error": error.to_string() })).collect()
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
        "released_topics": status.released_topics,
        "partitions": status.partitions.iter().map(partition).collect::<Vec<_>>(),
    })
}

/// Names only the partitions whose copy lags.
fn status_text(status: &MirrorStatus) -> String {
    let mut rows = vec![
        ("source", status.source_id.clone()),
        ("destination", status.destination_id.clone()),
        ("partitions", status.partitions.len().to_string()),
        ("lag", counted(status.lag(), "record")),
    ];
    rows.extend(status.released_topics.iter().map(|topic| ("writable", topic.clone())));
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
    fn the_status_names_the_trimmed_offsets() {
        let partitions =
            vec![PartitionStatus { topic: "t".into(), partition: 1, source: 5..9, held_back: 0, destination: 0..2 }];
        let status = MirrorStatus {
            source_id: "a".into(),
            destination_id: "b".into(),
            partitions,
            failed_topics: FailedTopics::new(),
            released_topics: Vec::new(),
        };
        assert!(status_text(&status).contains("t, partition 1: 2..5"), "{}", status_text(&status));
        assert_eq!(status_json(&status)["lag"], 4);
    }
}
