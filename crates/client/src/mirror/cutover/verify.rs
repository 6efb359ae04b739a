//! Compares the copies of a cutover with their idle sources. This module only reads.

use super::activity::IdleSource;
use super::{CutoverReport, VerifiedTopic};
use crate::mirror::compare::Comparisons;
use crate::mirror::failures::RoundFailures;
use crate::mirror::offsets::find_partition;
use crate::mirror::pair::{PartitionStatus, TopicPair, cluster_of};
use crate::mirror::source::{SourceGroup, SourceKind};
use crate::mirror::status::ClaimedCopies;
use crate::mirror::{CutoverObstacle, Mirror, MirrorError, for_each_limited};
use seedlog_api::v1::{Group, PartitionOffset, Topic};
use std::collections::BTreeMap;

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

        let mut report = CutoverReport { released_earlier: status.released_topics, ..CutoverReport::default() };
        let mut compacted = Vec::new();
        for pair in &pairs {
            check_complete(pair, self.source.kind())?;
            let retention = self.source.settings(&pair.source).await?.retention;
            report.topics.push(VerifiedTopic { copy: pair.existing_copy().clone(), retention });
            if pair.source.is_compacted {
                compacted.extend(pair.partitions().map(|status| (pair, status)));
            }
        }

        let copies = self.destination.list_topics().await?.topics;
        let copies: BTreeMap<String, Topic> = copies.into_iter().map(|copy| (copy.name.clone(), copy)).collect();
        for (name, copy) in copies.iter().filter(|(name, _)| self.options.selects(name)) {
            if cluster_of(&copy.mirror_of) == status.source_id && !source.has_topic(name) {
                report.deleted_at_source.push(name.clone());
            }
        }

        // A group may have continued at the source in a topic that was released earlier.
        let copied_groups = self.destination_groups().await?;
        for (name, group) in &source.groups {
            let position = compare_offsets(group, copied_groups.get(name), &copies)?;
            report.groups.push(name.clone());
            report.groups_ahead.extend((position == GroupPosition::Ahead).then(|| name.clone()));
        }

        for_each_limited(&compacted, CONCURRENT_KEY_COMPARISONS, |(pair, status)| self.compare_keys(pair, status))
            .await?;
        Ok(report)
    }
}

/// Checks that this cutover owns the copy, and that it has all offsets of the source.
fn check_complete(pair: &TopicPair, source_kind: SourceKind) -> Result<(), MirrorError> {
    let topic = pair.source.name.clone();
    let Some(copy) = pair.copy.as_ref().filter(|copy| copy.partitions.len() == pair.source.partitions.len()) else {
        return Err(CutoverObstacle::TopicChanged { topic }.into());
    };
    if copy.mirror_of != pair.mirror_of {
        return Err(MirrorError::Closing { topic });
    }

    // An operator who has chosen the retention of a standby accepts that it lacks old records.
    let is_limited = copy.retention.is_some_and(|limits| limits.bytes_max > 0 || limits.age_ms_max > 0);
    let has_own_limit = is_limited && source_kind == SourceKind::Seedlog;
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

/// Where a group is at the destination, compared with the source.
#[derive(PartialEq, Eq)]
enum GroupPosition {
    Same,
    /// Its consumers have moved earlier, and have committed later offsets.
    Ahead,
}

/// Fails if the group would repeat records, or skip some that it has not read at the destination.
fn compare_offsets(
    group: &SourceGroup,
    copy: Option<&Group>,
    copied_topics: &BTreeMap<String, Topic>,
) -> Result<GroupPosition, CutoverObstacle> {
    let mut position = GroupPosition::Same;
    for topic in &group.topics {
        let Some(copied_topic) = copied_topics.get(&topic.name).filter(|copy| copy.mirror_claim > 0) else { continue };
        for &PartitionOffset { partition, offset: at_source, .. } in &topic.offsets {
            let Some(copied_partition) = copied_topic.partitions.get(partition as usize) else { continue };
            let expected = Some(at_source.min(copied_partition.next_offset));
            let found = find_partition(copy, copied_topic, partition);
            let at_destination = found.and_then(|found| found.offset);
            if at_destination > expected && found.is_some_and(|found| !found.is_copied) {
                position = GroupPosition::Ahead;
            } else if at_destination != expected {
                let group = group.name.clone();
                let topic = topic.name.clone();
                return Err(CutoverObstacle::OffsetDiffers { group, topic, partition, at_source, at_destination });
            }
        }
    }
    Ok(position)
}
