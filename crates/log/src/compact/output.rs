//! Builds the entries that a compaction pass writes. Each replaces consecutive frames of a partition by new frames that
//! hold only the surviving records.
//!
//! The new frames must cover all replaced offsets, so that a lookup finds a frame for each offset. A frame therefore
//! also covers the removed offsets before its batch, and an empty frame covers those at the end of the entry.

use crate::relocate::encode_relocation;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameHeader};
use bytes::Bytes;
use seedlog_records::{Batch, HEADER_BYTES};
use seedlog_state::cleaner::{CompactionSummary, PartitionLocation, PassEnd, Relocation};

use seedlog_state::topics::{BytePosition, Placement};

/// The most bytes that a frame has besides its batch.
const FRAME_OVERHEAD_BYTES: usize = FRAME_HEADER_BYTES + 12;
const EMPTY_FRAME_BYTES: usize = FRAME_OVERHEAD_BYTES + HEADER_BYTES;
/// Unchanged records in more extents than this are written again, which merges the extents.
const SKIPPED_EXTENTS_MAX: usize = 3;

/// An entry of a pass. See [`Relocation::payload`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactionEntry {
    pub relocation: Relocation,
    pub body: Bytes,
}

/// A frame's original header, and its batch without the records that the pass removes.
pub(super) struct FilteredFrame {
    pub header: FrameHeader,
    pub base_offset: u64,
    pub batch: Batch,
    pub has_changed: bool,
    /// See [`CompactionSummary::tombstones_end`].
    pub tombstones_end: u64,
}

pub(super) struct EntryBuilder {
    from: u64,
    bytes_before: BytePosition,
    /// The last replaced frame.
    last: FrameHeader,
    replaced_bytes: u64,
    has_changed: bool,
    tombstones_end: u64,

    frames: Vec<Frame>,
    frame_bytes: usize,
}

impl EntryBuilder {
    /// `first` is the first frame to replace, and `bytes_before` is its position.
    pub fn new(first: FrameHeader, bytes_before: BytePosition) -> EntryBuilder {
        EntryBuilder {
            from: first.placement.first_offset,
            bytes_before,
            last: first,
            replaced_bytes: 0,
            has_changed: false,
            tombstones_end: 0,
            frames: Vec::new(),
            frame_bytes: 0,
        }
    }

    /// Whether `next` fits into an entry of `bytes_max` bytes. Removed records do not count: each entry becomes an
    /// extent in the state, so entries should be few and full.
    pub fn has_room_for(&self, next: &FilteredFrame, bytes_max: usize) -> bool {
        let adds_frame = next.batch.count() > 0 || self.exceeds_frame_span(next);
        let added_bytes = FRAME_OVERHEAD_BYTES + next.batch.bytes().len() + 2 * EMPTY_FRAME_BYTES;
        self.frames.is_empty() || !adds_frame || self.frame_bytes + added_bytes <= bytes_max
    }

    pub fn add(&mut self, next: FilteredFrame) {
        if self.exceeds_frame_span(&next) {
            self.close_gap();
        }

        self.last = next.header;
        self.replaced_bytes += next.header.frame_length() as u64;
        self.has_changed |= next.has_changed;
        self.tombstones_end = self.tombstones_end.max(next.tombstones_end);

        if next.batch.count() > 0 {
            let end = next.base_offset + u64::from(next.batch.span());
            self.push(next.header, next.batch, end);
        }
    }

    /// The position after the replaced frames. The entry does not change it.
    pub fn bytes_after(&self) -> BytePosition {
        self.bytes_before.saturating_add_unsigned(self.replaced_bytes)
    }

    /// Whether the entry can be skipped, because it removes nothing and its records already lie in a few extents.
    pub fn is_redundant(&self, location: &PartitionLocation) -> bool {
        let to = self.last.placement.next_offset();
        let Some(extents) = location.relocated(to - 1) else { return false };
        let overlapping = extents.spans().filter(|span| span.offsets.start < to && self.from < span.offsets.end);
        !self.has_changed && overlapping.count() <= SKIPPED_EXTENTS_MAX
    }

    /// `aborted_end` and `pass_end` are those of [`CompactionSummary`].
    pub fn finish(mut self, revision: u64, aborted_end: u64, pass_end: Option<PassEnd>) -> CompactionEntry {
        self.close_gap();
        let (mut relocation, body) = encode_relocation(&self.frames, self.bytes_before);
        let replaced = self.from..self.last.placement.next_offset();
        assert_eq!(relocation.from..relocation.to, replaced, "an entry must replace whole frames");

        let removed_bytes = self.replaced_bytes.cast_signed() - relocation.bytes.cast_signed();
        relocation.revision = revision;
        let tombstones_end = self.tombstones_end;
        relocation.compacted = Some(CompactionSummary { removed_bytes, tombstones_end, aborted_end, pass_end });
        CompactionEntry { relocation, body }
    }

    /// The offset after the new frames.
    fn covered_end(&self) -> u64 {
        self.frames.last().map_or(self.from, |frame| frame.header.placement.next_offset())
    }

    /// Whether a frame that reaches to the end of `next` would cover more offsets than its 32-bit count can hold.
    fn exceeds_frame_span(&self, next: &FilteredFrame) -> bool {
        next.header.placement.next_offset() - self.covered_end() > u32::MAX.into()
    }

    /// Covers the rest of the replaced offsets with an empty frame. It gets the index and the time of the last replaced
    /// frame, because retention searches by them.
    fn close_gap(&mut self) {
        let end = self.last.placement.next_offset();
        if self.covered_end() < end {
            self.push(self.last, Batch::empty(), end);
        }
    }

    /// Adds a frame for the offsets up to `end`.
    fn push(&mut self, old: FrameHeader, batch: Batch, end: u64) {
        let partition = old.placement.partition;
        let first_offset = self.covered_end();
        let count = u32::try_from(end - first_offset).expect("`add` closes a longer gap");
        let frame =
            Frame::of_batch(FrameHeader { placement: Placement { partition, first_offset, count }, ..old }, batch);
        self.frame_bytes += frame.header.frame_length();
        self.frames.push(frame);
    }
}
