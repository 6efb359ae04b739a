//! Checks the sizes and settings of Kafka's topics.

use super::{Capacity, Report, Severity};
use crate::settings::TopicSettings;
use crate::source::KafkaSource;
use seedlog_api::MAX_MESSAGE_BYTES;
use seedlog_client::mirror::MirrorOptions;
use seedlog_client::mirror::source::SourceTopic;
use seedlog_kafka::NO_UUID;
use seedlog_kafka::messages::DescribeLogDirsRequest;
use seedlog_records::DEFAULT_TOPIC;
use seedlog_state::settings::ConfigKey;
use seedlog_state::topics::TOPIC_PARTITIONS_MAX;
use std::collections::BTreeMap;

/// The bytes of the largest replica, by topic and partition.
#[derive(Default)]
pub(super) struct PartitionSizes(BTreeMap<String, BTreeMap<i32, u64>>);

impl PartitionSizes {
    pub fn of(&self, topic: &str) -> impl Iterator<Item = u64> {
        self.0.get(topic).into_iter().flat_map(|sizes| sizes.values().copied())
    }
}

/// The brokers' disks also reveal the topics that Kafka hides from this client.
pub(super) async fn read_sizes(
    source: &KafkaSource,
    options: &MirrorOptions,
    report: &mut Report,
) -> Option<PartitionSizes> {
    let metadata = source.last_metadata();
    let mut sizes = PartitionSizes::default();
    for address in metadata.addresses.values() {
        let response = source.brokers.call(address, &DescribeLogDirsRequest { topics: None }).await;
        let directories = response.map(|response| response.directories).unwrap_or_default();
        if directories.is_empty() {
            report.add(Severity::Unknown, format!("the size of the topics: {address} does not describe its disks"));
            return None;
        }
        for topic in directories.into_iter().flat_map(|directory| directory.topics) {
            for replica in topic.partitions {
                let largest = sizes.0.entry(topic.name.clone()).or_default().entry(replica.partition).or_default();
                *largest = (replica.bytes.max(0) as u64).max(*largest);
            }
        }
    }

    let is_hidden =
        |name: &&str| !metadata.topics.contains_key(*name) && !name.starts_with("__") && options.selects(name);
    let hidden: Vec<&str> = sizes.0.keys().map(String::as_str).filter(is_hidden).collect();
    report.add_for(
        Severity::Obstacle,
        "Kafka hides topics from this client; allow Read on them, or exclude them",
        &hidden,
    );
    Some(sizes)
}

pub(super) fn check(
    source: &KafkaSource,
    topics: &[SourceTopic],
    sizes: Option<&PartitionSizes>,
    capacity: &Capacity,
    report: &mut Report,
) {
    let mut described = Vec::new();
    let mut undescribed = Vec::new();
    for topic in topics {
        match source.topic_settings(topic) {
            Ok(settings) => described.push((topic, settings)),
            Err(_) => undescribed.push(topic.name.as_str()),
        }
    }
    report.add_for(Severity::Obstacle, "this client needs the permission DescribeConfigs on", &undescribed);
    for (topic, settings) in &described {
        check_acceptable(topic, settings, report);
    }

    let mut warn = |text: &str, applies: &dyn Fn(&SourceTopic, &TopicSettings) -> bool| {
        let matching = described.iter().filter(|(topic, settings)| applies(topic, settings));
        report.add_for(Severity::Warning, text, &Vec::from_iter(matching.map(|(topic, _)| topic.name.as_str())));
    };
    if let Some(max) = capacity.batch_bytes_max {
        let text = format!(
            "max.message.bytes exceeds the destination's batch-bytes-max of {max}, so a larger record would stop the \
             copy, and producers must send smaller batches"
        );
        warn(&text, &|_, settings| settings.number(MAX_MESSAGE_BYTES) > Some(max as i64));
    }
    warn("seedlog has no tiered storage, so it needs disk space for the remote segments too", &|_, settings| {
        settings.value("remote.storage.enable") == Some("true")
    });
    warn("an unclean leader election in Kafka can rewrite copied offsets, which stops the copy", &|_, settings| {
        settings.value("unclean.leader.election.enable") == Some("true")
    });
    warn(
        "Kafka keeps more than retention.bytes, and seedlog deletes the excess after the cutover",
        &|topic, settings| {
            let limit = settings.number("retention.bytes").and_then(|limit| u64::try_from(limit).ok());
            let largest = sizes.and_then(|sizes| sizes.of(&topic.name).max());
            settings.has_policy("delete") && limit.is_some() && largest > limit
        },
    );
    warn(
        "delete.retention.ms is below an hour, so the mirror can miss a deletion and must then start over",
        &|topic, settings| {
            topic.is_compacted && settings.number("delete.retention.ms").is_some_and(|ms| ms < 3_600_000)
        },
    );

    if source.last_metadata().topics.values().any(|topic| topic.id == NO_UUID) {
        let text = "this Kafka has no topic ids, so do not recreate a topic or upgrade to 2.8 during the migration";
        report.add(Severity::Warning, text);
    }
}

fn check_acceptable(topic: &SourceTopic, settings: &TopicSettings, report: &mut Report) {
    let SourceTopic { name, partitions, .. } = topic;
    if name == DEFAULT_TOPIC {
        let rule = "seedlog's topic \"default\" has one partition, no compaction and no transactions";
        let fits = partitions.len() == 1 && !topic.is_compacted;
        report.add(
            if fits { Severity::Warning } else { Severity::Obstacle },
            format!("{rule}; exclude Kafka's if it differs"),
        );
    }
    if partitions.len() > TOPIC_PARTITIONS_MAX as usize {
        let count = partitions.len();
        report.add(Severity::Obstacle, format!("{name:?} has {count} partitions, the limit is {TOPIC_PARTITIONS_MAX}"));
    }

    let copied = settings.for_copy();
    for change in copied.configs.iter().chain(&copied.retention) {
        let Some((key, value)) = ConfigKey::named(&change.name).zip(change.value.as_ref()) else { continue };
        if key.definition().value_type.normalize(value).is_none() {
            report.add(Severity::Obstacle, format!("{name:?} has {}={value}, which seedlog rejects", change.name));
        }
    }
}
