//! Detects a copy that has diverged from its source, by comparing records of both clusters before the mirror appends
//! more. This can happen when the source is restored from a backup or replaced, or after an unclean leader election in
//! Kafka. This module only reads.

use crate::pair::{PartitionStatus, TopicPair};
use crate::reader::{ReaderPair, WINDOW_OFFSETS_MAX};
use crate::source::SourceTopic;
use crate::{Mirror, MirrorError};
use futures_util::future::try_join;
use std::collections::BTreeMap;
use std::ops::Range;

/// The results of earlier comparisons, which spare the mirror from repeating them in each round.
#[derive(Debug, Default)]
pub(crate) struct Comparisons {
    /// By the source's topic id and partition.
    matching_ends: BTreeMap<(u128, u32), MatchingEnd>,
    /// By name, the released topics that were found to contain their sources.
    contained_sources: BTreeMap<String, ContainedSource>,
}

/// A copy that ends at this offset matches its source for as long as that has this leader epoch.
#[derive(Debug, PartialEq, Eq)]
struct MatchingEnd {
    copy_id: u32,
    offset: u64,
    leader_epoch: i32,
}

#[derive(Debug, PartialEq, Eq)]
struct ContainedSource {
    id: u128,
    ends: Vec<u64>,
}

impl MatchingEnd {
    fn new(pair: &TopicPair, partition: u32, offset: u64) -> Option<MatchingEnd> {
        Some(MatchingEnd {
            copy_id: pair.copy.as_ref()?.id,
            offset,
            leader_epoch: pair.source.leader_epoch(partition)?,
        })
    }
}

impl ContainedSource {
    fn new(source: &SourceTopic) -> ContainedSource {
        ContainedSource { id: source.id, ends: source.ends() }
    }
}

impl Comparisons {
    pub fn note_matching_end(&mut self, pair: &TopicPair, partition: u32, offset: u64) {
        if let Some(end) = MatchingEnd::new(pair, partition, offset) {
            self.matching_ends.insert((pair.source.id, partition), end);
        }
    }

    fn has_matching_end(&self, pair: &TopicPair, partition: u32, offset: u64) -> bool {
        let known = self.matching_ends.get(&(pair.source.id, partition));
        known.is_some() && known == MatchingEnd::new(pair, partition, offset).as_ref()
    }

    pub fn note_contained(&mut self, source: &SourceTopic) {
        self.contained_sources.insert(source.name.clone(), ContainedSource::new(source));
    }

    pub fn is_contained(&self, source: &SourceTopic) -> bool {
        self.contained_sources.get(&source.name) == Some(&ContainedSource::new(source))
    }
}

impl Mirror {
    /// Checks that the copy ends as the source does at the same offsets.
    pub(crate) async fn check_not_diverged(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
    ) -> Result<(), MirrorError> {
        let PartitionStatus { partition, source, destination, .. } = status;
        if destination.end == 0 || self.comparisons.lock().has_matching_end(pair, *partition, destination.end) {
            return Ok(());
        }
        // One of the two sides has deleted the last offset of the copy.
        if !source.contains(&(destination.end - 1)) || destination.is_empty() {
            return check_copy_names_source(pair);
        }

        let readers = self.readers(pair, *partition);
        let common_offsets = source.start.max(destination.start)..destination.end;
        let difference = match pair.foreign_copy() {
            None => first_difference_at_end(&readers, common_offsets).await?,
            Some(_) => first_difference_from_new_source(&readers, pair, status, common_offsets).await?,
        };
        if let Some(offset) = difference {
            return Err(MirrorError::Diverged { topic: status.topic.clone(), partition: *partition, offset });
        }
        self.comparisons.lock().note_matching_end(pair, *partition, destination.end);
        Ok(())
    }

    /// Checks that a released copy has the last record of the source. Otherwise the source was written after the
    /// cutover, or is not the origin of the copy.
    pub(crate) async fn check_contains_source(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
    ) -> Result<(), MirrorError> {
        let PartitionStatus { topic, partition, source, destination, .. } = status;
        let ReaderPair { original, copy } = self.readers(pair, *partition);
        let Some(last) = original.last_record(source.start.max(destination.start)..source.end).await? else {
            return Ok(());
        };

        let offset = last.offset;
        let is_contained = destination.contains(&offset)
            && copy.record(offset).await?.map_or(copy.may_have_compacted(offset), |copied| copied.matches(&last));
        if is_contained {
            Ok(())
        } else {
            Err(MirrorError::NotInReleasedCopy { topic: topic.clone(), partition: *partition, offset })
        }
    }
}

/// Compares the last record of the copy, and the gap that may follow it.
async fn first_difference_at_end(readers: &ReaderPair<'_>, offsets: Range<u64>) -> Result<Option<u64>, MirrorError> {
    let ReaderPair { original, copy } = readers;
    let last = copy.last_record(offsets.clone()).await?;
    if let Some(last) = &last {
        let at_source = original.record(last.offset).await?;
        if !at_source.map_or(original.may_have_compacted(last.offset), |record| record.matches(last)) {
            return Ok(Some(last.offset));
        }
    }

    let gap = last.map_or(offsets.start, |last| last.offset + 1)..offsets.end;
    if copy.may_have_compacted(gap.start) {
        return Ok(None);
    }
    Ok(original.first_record(gap).await?.map(|record| record.offset))
}

/// A copy that was made from another source continues only if its last record proves that the two are related, and if
/// this source has not aborted transactions whose records are in the copy.
async fn first_difference_from_new_source(
    readers: &ReaderPair<'_>,
    pair: &TopicPair,
    status: &PartitionStatus,
    offsets: Range<u64>,
) -> Result<Option<u64>, MirrorError> {
    let ReaderPair { original, copy } = readers;
    // Both sides may end with a gap, such as an aborted transaction. It must begin after the same record.
    match try_join(original.last_record(offsets.clone()), copy.last_record(offsets.clone())).await? {
        (Some(at_source), Some(in_copy)) if at_source.matches(&in_copy) => {}
        (Some(at_source), Some(in_copy)) if at_source.offset == in_copy.offset => return Ok(Some(in_copy.offset)),
        _ => return check_copy_names_source(pair).map(|()| None),
    }

    // A restore aborts open transactions, which the earlier source may have committed.
    let restored = &pair.source.partitions[status.partition as usize];
    let Some(start) = restored.first_reset_offset else { return Ok(None) };
    first_missing(readers, start.max(offsets.start)..restored.gaps_end.min(offsets.end)).await
}

/// The fallback when no record can be compared: the copy must already name the cluster id and topic id of this source.
fn check_copy_names_source(pair: &TopicPair) -> Result<(), MirrorError> {
    let Some(copy) = pair.foreign_copy() else { return Ok(()) };
    Err(MirrorError::OtherSource { topic: copy.name.clone(), mirror_of: copy.mirror_of.clone() })
}

/// The first of the `offsets` at which only the copy has a record.
async fn first_missing(readers: &ReaderPair<'_>, offsets: Range<u64>) -> Result<Option<u64>, MirrorError> {
    let ReaderPair { original, copy } = readers;
    for start in offsets.clone().step_by(WINDOW_OFFSETS_MAX.get() as usize) {
        let window = start..offsets.end.min(start + WINDOW_OFFSETS_MAX.get());
        let (at_source, in_copy) = try_join(original.offsets(window.clone()), copy.offsets(window)).await?;
        if let Some(missing) = in_copy.into_iter().find(|offset| at_source.binary_search(offset).is_err()) {
            return Ok(Some(missing));
        }
    }
    Ok(None)
}
