//! Compares the live keys of a compacted partition with those of its copy. Kafka does not report expired tombstones, so
//! this is the only way to notice that the mirror has missed a deletion.
//!
//! Both sides are read in step. A key is in order if its last record is on both sides, so only the other keys take
//! memory, and a second read finds their last values. If there are too many, each pass covers a range of their hashes.

use crate::pair::{PartitionStatus, TopicPair};
use crate::reader::{ReaderPair, RecordDigest};
use crate::{CutoverObstacle, Mirror, MirrorError, Side, for_each_limited};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::RangeInclusive;

const CONCURRENT_PARTITIONS_MAX: usize = 4;
/// What a key takes in [`SuspectKeys`], with the unused part of the tree.
const KEY_BYTES: usize = 40;

/// The offset after the last record of a key on each side. `None` if there is none, or if it is a tombstone.
#[derive(Default)]
struct LiveEnds {
    source: Option<NonZeroU64>,
    copy: Option<NonZeroU64>,
}

/// The keys whose last record is on only one side, among those with certain hashes.
struct SuspectKeys {
    by_hash: BTreeMap<u64, LiveEnds>,
    /// Its end is lowered whenever there are more than `keys_max` keys.
    hashes: RangeInclusive<u64>,
    keys_max: usize,
}

impl SuspectKeys {
    fn add(&mut self, hash: u64) {
        if self.hashes.contains(&hash) {
            self.by_hash.entry(hash).or_default();
        }
        if self.by_hash.len() > self.keys_max
            && let Some((highest, _)) = self.by_hash.pop_last()
        {
            self.hashes = *self.hashes.start()..=highest - 1;
        }
    }

    /// Where the next pass begins, if one is needed.
    fn next_hash(&self) -> Option<u64> {
        self.hashes.end().checked_add(1)
    }

    fn note_latest(&mut self, side: Side, record: &RecordDigest) {
        let Some(ends) = record.key_hash.and_then(|hash| self.by_hash.get_mut(&hash)) else { return };
        let end = NonZeroU64::new(record.offset + 1).filter(|_| !record.is_tombstone);
        match side {
            Side::Source => ends.source = end,
            Side::Destination => ends.copy = end,
        }
    }

    /// The offsets of the live records that the other side lacks.
    fn differences(&self) -> impl Iterator<Item = (Side, u64)> {
        self.by_hash.values().filter_map(|ends| match (ends.source, ends.copy) {
            (Some(original), copied) if copied != Some(original) => Some((Side::Source, original.get() - 1)),
            (None, Some(copied)) => Some((Side::Destination, copied.get() - 1)),
            _ => None,
        })
    }
}

impl Mirror {
    /// Compares the partitions from which compaction may have removed records, on either side. Their keys share
    /// [`MirrorOptions::buffer_bytes_max`](crate::MirrorOptions::buffer_bytes_max).
    pub(super) async fn compare_compacted(&self, pairs: &[TopicPair]) -> Result<(), MirrorError> {
        let mut partitions = Vec::new();
        for pair in pairs {
            for status in pair.partitions() {
                let ReaderPair { original, copy } = self.readers(pair, status.partition);
                if original.may_have_compacted(status.source.start) || copy.may_have_compacted(status.source.start) {
                    partitions.push((pair, status));
                }
            }
        }

        let concurrency = partitions.len().clamp(1, CONCURRENT_PARTITIONS_MAX);
        let keys_max = (self.options.buffer_bytes_max / KEY_BYTES / concurrency).max(1);
        for_each_limited(&partitions, concurrency, |(pair, status)| self.compare_keys(pair, status, keys_max)).await
    }

    async fn compare_keys(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
        keys_max: usize,
    ) -> Result<(), MirrorError> {
        let readers = self.readers(pair, status.partition);
        let mut next_hash = Some(0);
        while let Some(first_hash) = next_hash {
            let mut keys = SuspectKeys { by_hash: BTreeMap::new(), hashes: first_hash..=u64::MAX, keys_max };
            find_suspects(&readers, pair, status, &mut keys).await?;
            if !keys.by_hash.is_empty() {
                let ReaderPair { original, copy } = &readers;
                original.scan(status.source.clone(), |record| keys.note_latest(Side::Source, &record)).await?;
                copy.scan(status.source.clone(), |record| keys.note_latest(Side::Destination, &record)).await?;
            }

            if let Some((side, offset)) = keys.differences().next() {
                let PartitionStatus { topic, partition, .. } = status.clone();
                let count = keys.differences().count() as u64;
                return Err(CutoverObstacle::KeysDiffer { topic, partition, side, offset, count }.into());
            }
            next_hash = keys.next_hash();
        }
        Ok(())
    }
}

async fn find_suspects(
    readers: &ReaderPair<'_>,
    pair: &TopicPair,
    status: &PartitionStatus,
    keys: &mut SuspectKeys,
) -> Result<(), MirrorError> {
    let PartitionStatus { topic, partition, source: offsets, .. } = status.clone();
    let mut original = readers.original.cursor(offsets.clone());
    let mut copy = readers.copy.cursor(offsets);
    loop {
        let next_offsets = [original.next_offset().await?, copy.next_offset().await?];
        let Some(offset) = next_offsets.into_iter().flatten().min() else { return Ok(()) };
        match (original.take(offset), copy.take(offset)) {
            (Some(record), Some(copied)) if record.matches(&copied) => {
                if let Some(hash) = &record.key_hash {
                    keys.by_hash.remove(hash);
                }
            }
            // Compaction has been turned off, so consumers expect every record that is left.
            (Some(_), None) if !pair.source.is_compacted => {
                return Err(CutoverObstacle::DeletedInCopy { topic, partition, offsets: offset..offset + 1 }.into());
            }
            (Some(record), None) | (None, Some(record)) => record.key_hash.into_iter().for_each(|hash| keys.add(hash)),
            _ => return Err(MirrorError::Diverged { topic, partition, offset }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_passes_cover_each_key_once_and_hold_a_limited_number() {
        let hashes: Vec<u64> =
            (0..100u64).map(|key| key.wrapping_mul(0x9e37_79b9_7f4a_7c15)).chain([u64::MAX]).collect();
        let mut covered = Vec::new();
        let mut next_hash = Some(0);
        while let Some(first_hash) = next_hash {
            let mut keys = SuspectKeys { by_hash: BTreeMap::new(), hashes: first_hash..=u64::MAX, keys_max: 7 };
            for hash in &hashes {
                keys.add(*hash);
                assert!(keys.by_hash.len() <= 7);
            }
            covered.extend(keys.by_hash.keys().copied());
            next_hash = keys.next_hash();
        }

        let mut sorted = hashes;
        sorted.sort_unstable();
        assert_eq!(covered, sorted);
    }
}
