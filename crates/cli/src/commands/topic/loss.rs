//! Estimates which records a change of a topic's settings would delete, for the confirmation prompt.

use super::lookup::describe;
use super::show;
use crate::args::moment::Age;
use crate::failure::Failure;
use crate::output::counted;
use seedlog_client::{Client, DEFAULT_TOPIC, Error, Retention, Topic, TopicChange};
use seedlog_state::settings::ConfigKey;

/// How far the log's counted time can lag behind, given that the leader commits a time count once a minute.
const UNCOUNTED_MS_MAX: u64 = 65_000;

/// Describes the records that `change` would delete from the topic of `client` as it is now, if there are any.
pub async fn deleted_by_change(client: &Client, addr: &str, change: &TopicChange) -> Result<Option<String>, Failure> {
    let (topic, described) = describe(client, addr).await?;
    let effective = with_inherited_limits(client, &topic, change).await.map_err(|error| Failure::call(addr, error))?;
    let mut deleted = Vec::new();
    deleted.extend(deleted_at_once(&topic, &effective, described.counted_ms));
    deleted.extend(deleted_by_compaction(&topic, change));
    Ok((!deleted.is_empty()).then(|| deleted.join(" and ")))
}

/// Adds the cluster's defaults to `change` where the topic returns to them. A mirrored topic inherits none.
async fn with_inherited_limits(client: &Client, topic: &Topic, change: &TopicChange) -> Result<TopicChange, Error> {
    let may_inherit = topic.mirror_of.is_empty() || change.mirror_of.is_some();
    let inherits_age = may_inherit && resets(change, ConfigKey::RetentionMs);
    let inherits_size = may_inherit && resets(change, ConfigKey::RetentionBytes);
    if !inherits_age && !inherits_size {
        return Ok(change.clone());
    }

    let defaults = client.topic_defaults().await?.retention.unwrap_or_default();
    Ok(TopicChange {
        age_ms_max: change.age_ms_max.or(inherits_age.then_some(defaults.age_ms_max)),
        bytes_max: change.bytes_max.or(inherits_size.then_some(defaults.bytes_max)),
        ..change.clone()
    })
}

/// Whether `change` returns a limit to its default. Other values of a limit have fields of their own.
pub fn resets(change: &TopicChange, limit: ConfigKey) -> bool {
    change.configs.iter().any(|config| config.name == limit.definition().name)
}

/// The records that are deleted if the change enables compaction, in words.
fn deleted_by_compaction(topic: &Topic, change: &TopicChange) -> Option<String> {
    let will_compact = change.cleanup_policy.as_ref()?.contains("compact");
    let records = show::record_count(topic);
    if !will_compact || topic.is_compacted() || records == 0 || topic.name == DEFAULT_TOPIC {
        return None;
    }

    let all = counted(records, "record");
    Some(format!(
        "all but the last record of each key, and later the tombstones ({:?} has {}{all})",
        topic.name,
        show::count_qualifier(topic)
    ))
}

/// Describes the records that new retention limits may delete immediately. `counted_ms` is the sum of the log's time
/// counts, which bounds the age of its records.
pub fn deleted_at_once(topic: &Topic, change: &TopicChange, counted_ms: u64) -> Option<String> {
    let records = show::record_count(topic);
    if records == 0 || show::ignores_limits(change.cleanup_policy.as_ref().unwrap_or(&topic.cleanup_policy)) {
        return None;
    }

    // A limit of 0 means no limit.
    let stored = topic.retention.unwrap_or_default();
    let in_effect = if show::ignores_limits(&topic.cleanup_policy) { Retention::default() } else { stored };
    let all = counted(records, "record");
    let mut deleted = Vec::new();

    let log_age_ms = counted_ms + UNCOUNTED_MS_MAX;
    let oldest_ms = if in_effect.age_ms_max > 0 { in_effect.age_ms_max.min(log_age_ms) } else { log_age_ms };
    let age_ms_max = change.age_ms_max.unwrap_or(stored.age_ms_max);
    if age_ms_max > 0 && age_ms_max < oldest_ms {
        deleted.push(format!("the records older than {} (at most {all})", Age(age_ms_max)));
    }

    let bytes_max = change.bytes_max.unwrap_or(stored.bytes_max);
    if bytes_max > 0 && bytes_max != in_effect.bytes_max {
        let is_lowered = in_effect.bytes_max == 0 || bytes_max < in_effect.bytes_max;
        // The leader trims at segment boundaries, and leaves at least the limit.
        let excess: u64 = topic.partitions.iter().map(|partition| partition.bytes.saturating_sub(bytes_max)).sum();
        if is_lowered && show::is_size_estimated(topic) {
            deleted.push(format!("the oldest records of each partition above {bytes_max} bytes (at most {all})"));
        } else if excess > 0 {
            deleted.push(format!("the oldest records, up to about {excess} bytes"));
        }
    }
    (!deleted.is_empty()).then(|| deleted.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_limit_names_the_most_that_it_deletes() {
        let partition = |bytes| seedlog_client::Partition { next_offset: 1, bytes, ..Default::default() };
        let topic = Topic { partitions: vec![partition(151), partition(100)], ..Topic::default() };
        let asked = deleted_at_once(&topic, &TopicChange { bytes_max: Some(100), ..Default::default() }, 0);
        assert_eq!(asked.unwrap(), "the oldest records, up to about 51 bytes");

        let trimmed = seedlog_client::Partition { first_offset: 5, next_offset: 7, ..Default::default() };
        let topic = Topic { partitions: vec![trimmed], ..Topic::default() };
        let asked = deleted_at_once(&topic, &TopicChange { bytes_max: Some(1 << 20), ..Default::default() }, 0);
        assert_eq!(asked.unwrap(), "the oldest records of each partition above 1048576 bytes (at most 2 records)");
    }

    #[test]
    fn an_age_limit_asks_if_the_log_has_counted_so_long_or_may_have_by_now() {
        let partition = seedlog_client::Partition { next_offset: 1, ..Default::default() };
        let topic = Topic { partitions: vec![partition], ..Topic::default() };
        let asks = |age_ms, counted_ms| {
            deleted_at_once(&topic, &TopicChange { age_ms_max: Some(age_ms), ..Default::default() }, counted_ms)
                .is_some()
        };
        assert_eq!([asks(1_000, 0), asks(600_000, 0), asks(600_000, 600_000)], [true, false, true]);
    }

    #[test]
    fn a_shorter_age_limit_asks_only_if_the_log_may_be_so_old() {
        let partitions = vec![seedlog_client::Partition { next_offset: 1, ..Default::default() }];
        let retention = Some(Retention { age_ms_max: 900_000, ..Retention::default() });
        let topic = Topic { partitions, retention, ..Topic::default() };
        let change = TopicChange { age_ms_max: Some(600_000), ..Default::default() };
        assert_eq!(
            [0, 600_000].map(|counted_ms| deleted_at_once(&topic, &change, counted_ms).is_some()),
            [false, true]
        );
    }
}
