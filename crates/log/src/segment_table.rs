//! The list of the log's segments. It is copied on write. The number of a segment (`at`) is its position in one copy.

use crate::error::ReadError;
use crate::offset_table::lookup::SegmentKey;
use crate::segment::files::Segment;
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use std::ops::Range;
use std::sync::Arc;

/// What the log keeps in memory of each segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentInfo {
    pub first_index: u64,
    /// Part of the checksums in the store.
    pub salt: u64,
    /// Length of the store. Only closed segments have a fixed length.
    pub bytes: u64,
    /// Changes when the files of the segment are replaced.
    version: u64,
}

impl SegmentInfo {
    pub fn new(first_index: u64, salt: u64, bytes: u64) -> SegmentInfo {
        SegmentInfo { first_index, salt, bytes, version: 0 }
    }

    pub fn key(&self) -> SegmentKey {
        SegmentKey { first_index: self.first_index, version: self.version }
    }

    /// The segment that starts after `before`.
    pub fn after(before: &Checkpoint, salt: u64) -> SegmentInfo {
        SegmentInfo::new(before.next_index(), salt, 0)
    }
}

#[derive(Clone)]
pub(crate) struct SegmentTable {
    /// The segments in log order, without gaps. There is always at least one. The writer appends to the last one.
    pub segments: Vec<SegmentInfo>,
    pub active: Arc<Segment>,
    /// The checkpoint before the log's first entry.
    pub first: LazyCheckpoint,
    last_version: u64,
}

impl SegmentTable {
    pub fn new(first: Checkpoint, segments: Vec<SegmentInfo>, active: Arc<Segment>) -> SegmentTable {
        SegmentTable { segments, active, first: first.into(), last_version: 0 }
    }

    pub fn first_index(&self) -> u64 {
        self.segments[0].first_index
    }

    /// Index after the last entry of the log.
    pub fn next_index(&self) -> u64 {
        self.active.next_index()
    }

    /// Index after the last entry of the segment with the number `at`.
    pub fn end_of(&self, at: usize) -> u64 {
        self.segments.get(at + 1).map_or_else(|| self.next_index(), |next| next.first_index)
    }

    /// The number of the segment that contains the entry `index`, or of the last one. `None` if the entry is purged.
    pub fn find(&self, index: u64) -> Option<usize> {
        self.segments.partition_point(|segment| segment.first_index <= index).checked_sub(1)
    }

    /// Counts the segments that begin at or before the entry `index + 1`. Their checkpoints depend only on the entries
    /// up to `index`.
    pub fn count_begun_by(&self, index: u64) -> usize {
        self.find(index.saturating_add(1)).map_or(0, |at| at + 1)
    }

    /// The number of the segment, if the log still has the same files of it.
    pub fn position(&self, segment: &SegmentInfo) -> Option<usize> {
        let at = self.find(segment.first_index)?;
        (self.segments[at].key() == segment.key()).then_some(at)
    }

    /// Replaces the segment with the number `at` and all later ones.
    pub fn replace_from(&mut self, at: usize, segment: SegmentInfo, active: &Arc<Segment>) {
        let first_index = segment.first_index;
        assert_eq!(first_index, active.first_index, "the open files belong to another segment");
        let previous = self.segments[..at].last().map(|previous| previous.first_index);
        assert!(previous < Some(first_index), "segment {first_index} cannot follow segment {previous:?}");

        self.segments.truncate(at);
        self.segments.push(segment);
        self.bump_version(at);
        self.active = active.clone();
    }

    /// Notes that the files of a segment have changed, so that no read uses the files that were open before.
    pub fn bump_version(&mut self, at: usize) {
        self.last_version += 1;
        self.segments[at].version = self.last_version;
    }
}

/// Returns the first of the segment `numbers` for which `predicate` is false, like `slice::partition_point` with a
/// fallible predicate. The search starts at `guess` and advances in doubling steps, so a result shortly after `guess`
/// takes few lookups.
///
/// # Errors
/// Those of `predicate`.
pub(crate) fn try_partition_point(
    numbers: Range<usize>,
    guess: usize,
    predicate: impl Fn(usize) -> Result<bool, ReadError>,
) -> Result<usize, ReadError> {
    let Range { start: mut low, end: mut high } = numbers;
    let mut at = guess.min(high.saturating_sub(1)).max(low);
    let mut step = 0;
    while low < high {
        let mut others = (at + 1..high).chain((low..at).rev());
        let is_before = loop {
            match predicate(at) {
                // Probe another segment instead, so that damage does not hide the records of unrelated segments.
                Err(damage @ ReadError::Damaged(_)) => at = others.next().ok_or(damage)?,
                found => break found?,
            }
        };

        if is_before {
            low = at + 1;
            step = (2 * step + 1).min(high);
        } else {
            high = at;
            step = high;
        }
        at = low.midpoint(high).min(low + step);
    }
    Ok(low)
}
