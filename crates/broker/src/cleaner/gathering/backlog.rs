//! Plans and reads the next entry that gathers the records of a partition.

use bytes::Bytes;
use seedlog_log::{LiveRange, ReadError, Reader};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::{Extents, Relocation};
use seedlog_state::topics::{PartitionState, Topics, bytes_between};

const WAITING_BYTES_MIN: Threshold<u64> = Threshold::new(64 << 10, "eager_gathering", 256);
/// Extents leave no gap, so gathering cannot skip old records. More of them could arrive faster than a disk reads them.
const WAITING_BYTES_MAX: u64 = 16 << 20;
/// One entry takes at most this much of the waiting records, each of which may need a disk read.
const TAKEN_BYTES_MAX: Threshold<u64> = Threshold::new(256 << 10, "eager_gathering", 1 << 10);

/// The records of a partition that are still in the entries that appended them.
pub(super) struct Backlog {
    /// The offsets include those of the extents that the next entry absorbs. The bytes are the limit of that entry.
    pub entry: LiveRange,
    pub last_time_ms: u64,
}

impl Backlog {
    /// `None` if too few or too many records are waiting.
    ///
    /// The entry absorbs the preceding extent while that is no larger than the entry so far, and both fit into
    /// `entry_bytes`. A partition thus has few small extents, and a record is copied only a few times.
    pub fn of(partition: &PartitionState, extents: Option<&Extents>, entry_bytes: u64) -> Option<Backlog> {
        let first_waiting = extents.map_or(partition.local_start(), |extents| extents.end_offset);
        let waiting_bytes = extents.map_or(partition.kept_bytes, |extents| partition.bytes_after(extents.end_bytes));
        let is_due = (WAITING_BYTES_MIN.get()..=WAITING_BYTES_MAX).contains(&waiting_bytes);
        if !is_due || first_waiting == partition.next_offset {
            return None;
        }

        let mut start = first_waiting;
        let mut bytes = waiting_bytes.min(TAKEN_BYTES_MAX.get()).min(entry_bytes);
        let spans: Vec<_> = extents.into_iter().flat_map(Extents::spans).collect();
        for span in spans.into_iter().rev() {
            let extent_bytes = bytes_between(span.bytes);
            if extent_bytes > bytes || bytes + extent_bytes > entry_bytes {
                break;
            }
            start = span.offsets.start.max(partition.local_start());
            bytes += extent_bytes;
        }

        let offsets = start..partition.next_offset;
        let entry = LiveRange { partition: partition.id, offsets, bytes, merged: start..first_waiting };
        Some(Backlog { entry, last_time_ms: partition.last_time_ms })
    }

    /// Returns the relocation and its body. It has at least one waiting batch.
    pub fn read(&self, reader: &Reader, topics: &Topics) -> Result<(Relocation, Bytes), ReadError> {
        let entry = &self.entry;
        let (relocation, body) = reader.relocation(topics, entry.clone(), None, entry.bytes as usize)?;
        if entry.is_reduced_by(&relocation) {
            return Ok((relocation, body));
        }

        // The first waiting batch is too large to join the extents.
        let waiting = LiveRange { offsets: entry.merged.end..entry.offsets.end, ..entry.clone() };
        reader.relocation(topics, waiting, None, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each record has a KiB. Returns the first offset and the KiB of the next entry.
    fn next_entry(extent_records: &[u64], waiting_records: u64) -> Option<(u64, u64)> {
        let next_offset = extent_records.iter().sum::<u64>() + waiting_records;
        let bytes = next_offset << 10;
        let partition = PartitionState { next_offset, appended_bytes: bytes, kept_bytes: bytes, ..Default::default() };
        let mut extents = Extents::default();
        for records in extent_records {
            let relocation = Relocation {
                from: extents.end_offset,
                to: extents.end_offset + records,
                bytes_before: extents.end_bytes,
                bytes: records << 10,
                ..Relocation::default()
            };
            extents = extents.with_relocation(&partition, &relocation, 1).unwrap();
        }
        Backlog::of(&partition, Some(&extents), 1 << 20).map(|it| (it.entry.offsets.start, it.entry.bytes >> 10))
    }

    #[test]
    fn an_entry_absorbs_the_extents_that_are_no_larger_than_itself() {
        assert_eq!(next_entry(&[64], 63), None);
        assert_eq!(next_entry(&[64], 17_000), None);
        assert_eq!(next_entry(&[128], 64), Some((128, 64)));
        assert_eq!(next_entry(&[512, 128, 64], 64), Some((512, 256)));
        assert_eq!(next_entry(&[1024, 512, 256], 5_000), Some((1024, 1024)));
    }
}
