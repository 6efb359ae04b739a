//! Checks that a copy can get the settings of its source without a change that applications would notice. This module
//! only reads.

use crate::offsets::find_partition;
use crate::pair::{PartitionStatus, TopicPair};
use crate::source::TIMESTAMP_TYPE;
use crate::{CutoverObstacle, Mirror, MirrorError, Side};
use seedlog_api::v1::{ConfigChange, Group, Retention};
use seedlog_runtime::clock;
use std::collections::BTreeMap;

/// From this feature level on, a change of the timestamp type applies only to later records.
const TIMESTAMP_SWITCH_LEVEL: u32 = 6;

/// Fails if an operator has given the copy a retention of its own. A shorter one could delete records at any moment,
/// and replacing a longer one would delete records that the operator wants to keep.
pub(super) fn check_same_retention(pair: &TopicPair) -> Result<(), CutoverObstacle> {
    let copy = pair.existing_copy();
    let (original, own) = (pair.source.retention, pair.copy_as_source().retention);
    let ages_differ = copy.has_own_age_ms_max && own.age_ms_max != original.age_ms_max;
    let sizes_differ = copy.has_own_bytes_max && own.bytes_max != original.bytes_max;
    if ages_differ || sizes_differ {
        return Err(CutoverObstacle::RetentionDiffers { topic: copy.name.clone() });
    }
    Ok(())
}

/// Fails if the copied records would show the time at which they were copied, once the copy has these `settings`.
pub(super) fn check_keeps_timestamps(
    pair: &TopicPair,
    settings: &[ConfigChange],
    feature_level: u32,
) -> Result<(), CutoverObstacle> {
    let shows_append_time =
        settings.iter().any(|it| it.name == TIMESTAMP_TYPE && it.value.as_deref() == Some("LogAppendTime"));
    let has_records = pair.partitions().any(|status| !status.source.is_empty());
    if shows_append_time && has_records && feature_level < TIMESTAMP_SWITCH_LEVEL {
        return Err(CutoverObstacle::TimestampsWouldChange { topic: pair.source.name.clone(), feature_level });
    }
    Ok(())
}

impl Mirror {
    /// Fails if these `settings` would compact a tiered copy. The destination would refuse them halfway through the release.
    pub(super) async fn check_can_compact(
        &self,
        pair: &TopicPair,
        settings: &[ConfigChange],
    ) -> Result<(), MirrorError> {
        let copy = pair.existing_copy();
        let policy = settings.iter().find(|it| it.name == "cleanup.policy").and_then(|it| it.value.as_deref());
        if copy.is_compacted() || !policy.is_some_and(|policy| policy.contains("compact")) {
            return Ok(());
        }

        let described = self.copy_client(pair).describe().await.map_err(MirrorError::from_call(Side::Destination))?;
        let is_tiered = described.configs.iter().any(|it| it.name == "remote.storage.enable" && it.value == "true");
        if is_tiered || copy.partitions.iter().any(|partition| partition.evicted_end > 0) {
            return Err(CutoverObstacle::TieredCopyOfCompacted { topic: copy.name.clone() }.into());
        }
        Ok(())
    }

    /// Fails if the source's retention would at once delete records of the copy that a group has yet to read. The source
    /// can have such records, because it deletes whole segments.
    pub(super) async fn check_keeps_unread_records(
        &self,
        pair: &TopicPair,
        groups: &BTreeMap<String, Group>,
    ) -> Result<(), MirrorError> {
        let Retention { bytes_max, age_ms_max } = pair.source.retention;
        if bytes_max == 0 && age_ms_max == 0 {
            return Ok(());
        }

        let copy = pair.existing_copy();
        let has_topic = |group: &&Group| group.topics.iter().any(|topic| topic.id == copy.id);
        let groups: Vec<&Group> = groups.values().filter(has_topic).collect();
        for PartitionStatus { topic, partition, source, destination, .. } in pair.partitions() {
            let positions =
                groups.iter().filter_map(|it| Some((find_partition(Some(it), copy, partition)?.offset?, it)));
            let slowest = positions.filter(|(offset, _)| source.contains(offset)).min_by_key(|(offset, _)| *offset);
            let Some((offset, group)) = slowest else { continue };
            let Some(next) = self.readers(pair, partition).copy.first_record(offset..source.end).await? else {
                continue;
            };

            let age_ms = clock::wall_ms().saturating_sub(next.append_time_ms.cast_unsigned());
            let unread_share = (source.end - offset) as f64 / (destination.end - destination.start) as f64;
            let unread_bytes = (copy.partitions[partition as usize].bytes as f64 * unread_share) as u64;
            if (1..age_ms).contains(&age_ms_max) || (1..unread_bytes).contains(&bytes_max) {
                let group = group.name.clone();
                return Err(CutoverObstacle::UnreadBeyondRetention { group, topic, partition }.into());
            }
        }
        Ok(())
    }
}
