//! Compares the copies of a cutover with their idle sources. This module only reads.

use super::activity::IdleSource;
use super::{CutoverReport, VerifiedTopic};
use crate::mirror::compare::Comparisons;
use crate::mirror::failures::RoundFailures;
use crate::mirror::offsets::{find_partition, pair_of};
use crate::mirror::pair::{PartitionStatus, TopicPair};
use crate::mirror::source::SourceGroup;
use crate::mirror::status::ClaimedCopies;
use crate::mirror::{CutoverObstacle, Mirror, MirrorError, for_each_limited};
use seedlog_api::v1::{ConfigChange, Group, PartitionOffset};

/// Each comparison holds all keys of its partition in memory.
const CONCURRENT_KEY_COMPARISONS: usize = 4;

impl Mirror {
    pub(super) async fn verify_copies(&self, source: &IdleSource) -> Result<CutoverReport, MirrorError> {
        *self.comparisons.lock() = Comparisons::default();
        let (status, pairs) = self.list_pairs(&ClaimedCopies::new(), true, &RoundFailures::default()).await?;
        if let Some(error) = status.failed_topics.into_values().next() {
            return Err(error);
        }
        if pairs.is_empty() && status.released_topics.is_empty() {
            return Err(CutoverObstacle::NoTopics.into());
        }

        let mut topics = Vec::new();
        let mut compacted = Vec::new();
        for pair in &pairs {
            check_complete(pair)?;
            topics
                .push(VerifiedTopic { copy: pair.existing_copy().clone(), retention: self.retention_for(pair).await? });
            if pair.source.is_compacted {
                compacted.extend(pair.partitions().map(|status| (pair, status)));
            }
        }

        let copied_groups = self.destination_groups().await?;
        let mut groups = Vec::new();
        for (name, group) in &source.groups {
            check_offsets(group, copied_groups.get(name), &pairs)?;
            if group.topics.iter().any(|topic| pair_of(topic, &pairs).is_some()) {
                groups.push(name.clone());
            }
        }

        for_each_limited(&compacted, CONCURRENT_KEY_COMPARISONS, |(pair, status)| self.compare_keys(pair, status))
            .await?;
        Ok(CutoverReport { topics, released_earlier: status.released_topics, groups })
    }

    /// The source's retention, except for the limits that an operator has set on the copy.
    async fn retention_for(&self, pair: &TopicPair) -> Result<Vec<ConfigChange>, MirrorError> {
        let copy = pair.existing_copy();
        let mut retention = self.source.settings(&pair.source).await?.retention;
        retention.retain(|limit| match &*limit.name {
            "retention.ms" => !copy.has_own_age_ms_max,
            "retention.bytes" => !copy.has_own_bytes_max,
            _ => true,
        });
        Ok(retention)
    }
}

/// Checks that this cutover owns the copy, and that it has all offsets of the source.
fn check_complete(pair: &TopicPair) -> Result<(), MirrorError> {
    let topic = pair.source.name.clone();
    let Some(copy) = pair.copy.as_ref().filter(|copy| copy.partitions.len() == pair.source.partitions.len()) else {
        return Err(CutoverObstacle::TopicChanged { topic }.into());
    };
    if copy.mirror_of != pair.mirror_of {
        return Err(MirrorError::Closing { topic });
    }

    // An operator who has limited the copy accepts that it lacks old records.
    let has_own_limit = copy.retention.is_some_and(|limits| limits.bytes_max > 0 || limits.age_ms_max > 0);
    for PartitionStatus { topic, partition, source, held_back, destination } in pair.partitions() {
        let source_end = source.end + held_back;
        if destination.end != source_end {
            return Err(CutoverObstacle::Behind { topic, partition, position: destination.end, source_end }.into());
        }
        if destination.start > source.start && !has_own_limit {
            let offsets = source.start..destination.start;
            return Err(CutoverObstacle::DeletedInCopy { topic, partition, offsets }.into());
        }
    }
    Ok(())
}

/// Checks that the group continues where it stopped. If it has moved earlier, its consumers may be ahead.
fn check_offsets(group: &SourceGroup, copy: Option<&Group>, pairs: &[TopicPair]) -> Result<(), CutoverObstacle> {
    for topic in &group.topics {
        let Some(copied_topic) = pair_of(topic, pairs).map(TopicPair::existing_copy) else { continue };
        for &PartitionOffset { partition, offset: at_source, .. } in &topic.offsets {
            let Some(copied_partition) = copied_topic.partitions.get(partition as usize) else { continue };
            let expected = at_source.min(copied_partition.next_offset);
            let found = find_partition(copy, copied_topic, partition);
            let at_destination = found.and_then(|found| found.offset);
            let has_moved = found.is_some_and(|found| !found.is_copied) && at_destination > Some(expected);
            if at_destination != Some(expected) && !has_moved {
                let group = group.name.clone();
                let topic = topic.name.clone();
                return Err(CutoverObstacle::OffsetDiffers { group, topic, partition, at_source, at_destination });
            }
        }
    }
    Ok(())
}
