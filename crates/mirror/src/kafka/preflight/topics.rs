//! Checks the sizes and settings of Kafka's topics.

use super::{Capacity, Report, Severity};
use crate::kafka::fetch;
use crate::kafka::settings::KafkaSettings;
use crate::kafka::sizes::PartitionSizes;
use crate::kafka::source::KafkaSource;
use crate::source::{HiddenTopics, SourceTopic};
use crate::{MirrorOptions, Source as _};
use seedlog_api::MAX_MESSAGE_BYTES;
use seedlog_kafka::NO_UUID;
use seedlog_records::DEFAULT_TOPIC;
use seedlog_state::settings::ConfigKey;
use seedlog_state::topics::TOPIC_PARTITIONS_MAX;

pub(super) async fn read_sizes(
    source: &KafkaSource,
    options: &MirrorOptions,
    report: &mut Report,
) -> Option<PartitionSizes> {
    let metadata = source.last_metadata();
    let sizes = PartitionSizes::read(&source.brokers, &metadata).await;
    let sizes =
        sizes.inspect_err(|error| report.add(Severity::Unknown, format!("the size of the topics: {error}"))).ok()?;
    let text = "Kafka hides topics from this client; allow Read on them, or exclude them";
    report.add_for(Severity::Obstacle, text, &sizes.hidden_topics(&metadata, options));
    Some(sizes)
}

/// Without the sizes, only the cutover's own test can show that no topic is hidden.
pub(super) async fn check_visible(source: &KafkaSource, options: &MirrorOptions, report: &mut Report) {
    if options.topics.is_empty() && source.hidden_topics(options).await == Ok(HiddenTopics::Possible) {
        let text = "Kafka may hide topics from this client; allow Describe on the cluster, or name the topics";
        report.add(Severity::Obstacle, text);
    }
}

pub(super) async fn check_readable(source: &KafkaSource, topics: &[SourceTopic], report: &mut Report) {
    let metadata = source.last_metadata();
    let (mut unreadable, mut unknown) = (Vec::new(), Vec::new());
    for topic in topics {
        match fetch::is_denied(&source.brokers, &metadata, topic).await {
            Ok(false) => {}
            Ok(true) => unreadable.push(topic.name.as_str()),
            Err(_) => unknown.push(topic.name.as_str()),
        }
    }
    report.add_for(Severity::Unknown, "whether this client may read", &unknown);
    report.add_for(Severity::Obstacle, "this client needs the permission Read on", &unreadable);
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

    let mut warn = |text: &str, applies: &dyn Fn(&SourceTopic, &KafkaSettings) -> bool| {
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
    warn(
        "the remote segments are copied, too: give the disks room for them, or enable tiering with `seedlog topic defaults`",
        &|_, settings| settings.value("remote.storage.enable") == Some("true"),
    );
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

fn check_acceptable(topic: &SourceTopic, settings: &KafkaSettings, report: &mut Report) {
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

    for change in settings.for_released_copy() {
        let Some((key, value)) = ConfigKey::named(&change.name).zip(change.value.as_ref()) else { continue };
        if key.definition().value_type.normalize(value).is_none() {
            report.add(Severity::Obstacle, format!("{name:?} has {}={value}, which seedlog rejects", change.name));
        }
    }
}
