//! A partition as the list of all its frames, including the trimmed ones.

use super::require;
use crate::model::records::{Record, decode_records};
use seedlog_log::StoredBatch;
use seedlog_state::Outcome;
use seedlog_state::cleaner::{CompactionSummary, Relocation, WaitingTombstones};
use seedlog_state::entry::{Append, EntryId};
use seedlog_state::refusal::{BadTopic, Refusal};
use seedlog_state::topics::PartitionState;
use seedlog_state::transactions::TransactionEnding;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

#[derive(Clone, Default)]
pub struct Partition {
    pub state: PartitionState,
    pub frames: Vec<Frame>,
    /// By producer id, the first offset of each open transaction.
    pub open_transactions: BTreeMap<u64, u64>,
    pub aborted_ranges: Vec<Range<u64>>,
    /// The indexes of the entries whose batches were aborted.
    pub aborted_entries: BTreeSet<u64>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Frame {
    /// Those of the batch, and of the gap before it.
    pub offsets: Range<u64>,
    pub bytes: u64,
    pub stored: Rc<StoredBatch>,
    pub records: Rc<[Record]>,
    pub relocated_to: Option<u64>,
}

impl Frame {
    pub fn new(start: u64, bytes: u64, stored: StoredBatch) -> Frame {
        let offsets = start..stored.first_offset + u64::from(stored.batch.span());
        let records = decode_records(&stored.batch, stored.first_offset).into();
        Frame { offsets, bytes, stored: stored.into(), records, relocated_to: None }
    }

    pub(super) fn appended(append: &Append, start: u64, id: EntryId, append_time_ms: u64) -> Frame {
        let Append { conditions, gap, batch, .. } = append.clone();
        let prefix_bytes = 5
            + conditions.expected_offset.map_or(0, |_| 8)
            + conditions.fencing_token.map_or(0, |_| 8)
            + conditions.mirror_claim.map_or(0, |_| 4)
            + if gap > 0 { 4 } else { 0 };
        let bytes = 64 + (prefix_bytes + batch.bytes().len() as u64).next_multiple_of(8);
        let first_offset = start + u64::from(gap);
        Frame::new(start, bytes, StoredBatch { first_offset, term: id.term, index: id.index, append_time_ms, batch })
    }

    /// The index of the entry that stores the frame now.
    pub fn storing_index(&self) -> u64 {
        self.relocated_to.unwrap_or(self.stored.index)
    }

    pub fn timestamp_ms_max(&self) -> u64 {
        self.records.iter().map(|it| it.timestamp_ms).fold(0, i64::max).cast_unsigned()
    }
}

pub fn total_bytes(frames: &[Frame]) -> u64 {
    frames.iter().map(|it| it.bytes).sum()
}

pub fn covered_offsets(frames: &[Frame]) -> Range<u64> {
    frames[0].offsets.start..frames[frames.len() - 1].offsets.end
}

impl Partition {
    pub fn offsets(&self) -> Range<u64> {
        self.state.first_offset..self.state.next_offset
    }

    pub fn stable_end(&self) -> u64 {
        self.state.first_open_offset.unwrap_or(self.state.next_offset)
    }

    pub fn dirty_start(&self) -> u64 {
        self.state.compaction.clean_end.max(self.state.first_offset)
    }

    fn positions_of(&self, offsets: Range<u64>) -> Range<usize> {
        let start = self.frames.partition_point(|it| it.offsets.end <= offsets.start);
        start..self.frames.partition_point(|it| it.offsets.start < offsets.end)
    }

    pub fn frames_in(&self, offsets: Range<u64>) -> &[Frame] {
        if offsets.is_empty() { &[] } else { &self.frames[self.positions_of(offsets)] }
    }

    pub fn live_frames(&self) -> &[Frame] {
        self.frames_in(self.offsets())
    }

    pub fn is_aborted(&self, frame: &Frame) -> bool {
        self.aborted_entries.contains(&frame.stored.index)
    }

    /// The length of the frame with this offset, and of all later ones.
    pub fn bytes_from(&self, offset: u64) -> u64 {
        total_bytes(self.frames_in(offset..u64::MAX))
    }

    pub fn byte_position(&self, offset: u64) -> i64 {
        self.state.appended_bytes.cast_signed() - self.bytes_from(offset).cast_signed()
    }

    /// The first live offset whose frame matches, or the end.
    pub fn first_offset_where(&self, matches: impl Fn(&Frame) -> bool) -> u64 {
        let found = self.live_frames().iter().find(|it| matches(it));
        found.map_or(self.state.next_offset, |it| it.offsets.start.max(self.state.first_offset))
    }

    pub fn first_unrelocated_offset(&self) -> u64 {
        self.first_offset_where(|it| it.relocated_to.is_none())
    }

    /// The offset after this share of the records. More than 100 percent lie beyond the end.
    pub fn offset_at_percent(&self, percent: u64) -> u64 {
        let ends = self.live_frames().iter().flat_map(|it| it.records.iter()).map(|it| it.offset + 1);
        let mut points = vec![self.state.first_offset];
        points.extend(ends.filter(|end| *end > self.state.first_offset));
        let nth = ((points.len() - 1) * percent as usize).div_ceil(100);
        points.get(nth).copied().unwrap_or(self.state.next_offset + 1)
    }

    pub fn extents(&self) -> impl Iterator<Item = &[Frame]> {
        let runs = self.frames.chunk_by(|a, b| a.relocated_to == b.relocated_to);
        runs.filter(|run| run[0].relocated_to.is_some() && covered_offsets(run).end > self.state.first_offset)
    }

    pub(super) fn append(&mut self, frame: Frame) {
        let state = &mut self.state;
        state.next_offset = frame.offsets.end;
        state.appended_bytes += frame.bytes;
        state.kept_bytes += frame.bytes;
        state.last_time_ms = frame.stored.append_time_ms;
        state.timestamp_ms_max = state.timestamp_ms_max.max(frame.timestamp_ms_max());
        if frame.stored.first_offset > frame.offsets.start {
            state.gaps_end = frame.offsets.end;
        }
        if let Some(producer_id) = transactional_producer_id(&frame) {
            self.open_transactions.entry(producer_id).or_insert(frame.offsets.start);
            state.first_open_offset.get_or_insert(frame.offsets.start);
        }
        self.frames.push(frame);
    }

    pub(super) fn end_transaction(&mut self, producer_id: u64, ending: TransactionEnding) {
        let start = self.open_transactions.remove(&producer_id);
        self.state.first_open_offset = self.open_transactions.values().min().copied();
        if ending == TransactionEnding::Commit {
            return;
        }
        self.state.gaps_end = self.state.next_offset;
        let Some(start) = start else { return };
        let own = self.frames.iter().filter(|it| transactional_producer_id(it) == Some(producer_id));
        self.aborted_entries.extend(own.filter(|it| it.offsets.end > start).map(|it| it.stored.index));
        self.aborted_ranges.push(start..self.state.next_offset);
        self.aborted_ranges.sort_by_key(|it| it.start);
    }

    /// The clean and the dirty bytes each shrink in proportion to their offsets.
    pub(super) fn trim(&mut self, offset: u64) {
        let offset = offset.min(self.stable_end()).max(self.state.first_offset);
        let remaining = |bytes: u64, offsets: Range<u64>| {
            let kept = offsets.end - offset.clamp(offsets.start, offsets.end);
            (bytes * kept).checked_div(offsets.end - offsets.start).unwrap_or(0)
        };
        let dirty = self.dirty_start()..self.state.next_offset;
        let state = &mut self.state;
        let clean_bytes = state.kept_bytes.min(if dirty.is_empty() { u64::MAX } else { state.compaction.clean_bytes });
        state.compaction.clean_bytes = remaining(clean_bytes, state.first_offset..dirty.start);
        state.kept_bytes = state.compaction.clean_bytes + remaining(state.kept_bytes - clean_bytes, dirty);
        state.first_offset = offset;
        self.aborted_ranges.retain(|it| it.end > offset);
    }

    pub(super) fn continue_at(
        &mut self,
        offset: u64,
        expected: Option<u64>,
        source_clean_end: Option<u64>,
    ) -> Result<(), Refusal> {
        let next = self.state.next_offset;
        if offset != next {
            let expected = expected.unwrap_or(next);
            require(expected == next, Refusal::ExpectedOffset { expected, next })?;
            require(offset > next, Refusal::ExpectedOffset { expected: offset, next })?;
            require(offset <= 1 << 61, BadTopic::Offset { offset, max: 1 << 61 })?;
            self.open_transactions.clear();
            self.state.first_open_offset = None;
            self.trim(next);
            self.state.first_offset = offset;
            self.state.next_offset = offset;
        }
        if let Some(end) = source_clean_end.filter(|_| self.offsets().is_empty()) {
            self.state.compaction.source_clean_end = end;
        }
        Ok(())
    }

    pub fn replace_frames(&mut self, frames: &[Frame], index: u64) {
        let relocated = frames.iter().map(|it| Frame { relocated_to: Some(index), ..it.clone() });
        self.frames.splice(self.positions_of(covered_offsets(frames)), relocated);
    }

    pub(super) fn relocate(&mut self, sent: &Relocation, frames: &[Frame], index: u64) -> Result<Outcome, Refusal> {
        require(sent.revision == self.state.compaction.revision, Refusal::StaleRelocation)?;
        require(sent.to > self.state.first_offset, Refusal::StaleRelocation)?;
        require(sent.from <= self.first_unrelocated_offset(), Refusal::StaleRelocation)?;
        self.replace_frames(frames, index);
        self.state.relocated_bytes += total_bytes(frames);
        if let Some(summary) = sent.compacted {
            self.note_compaction(summary, sent.to, index);
        }
        let revision = self.state.compaction.revision;
        Ok(Outcome::Relocated { partition: self.state.id, offsets: sent.from..sent.to, revision })
    }

    fn note_compaction(&mut self, summary: CompactionSummary, to: u64, index: u64) {
        let start = covered_offsets(self.extents().next().unwrap()).start;
        let rewritten_bytes = total_bytes(self.frames_in(start..to));
        self.state.kept_bytes = self.bytes_from(start);
        self.aborted_ranges.retain(|it| it.end > summary.aborted_end);

        let compaction = &mut self.state.compaction;
        compaction.revision = index;
        compaction.tombstones_end = compaction.tombstones_end.max(summary.tombstones_end);
        compaction.clean_bytes = match summary.pass_end {
            Some(_) => rewritten_bytes,
            None if to >= compaction.clean_end => compaction.clean_bytes.min(rewritten_bytes),
            None => compaction.clean_bytes.saturating_add_signed(-summary.removed_bytes),
        };
        let Some(pass_end) = summary.pass_end else { return };
        compaction.clean_end = pass_end.clean_end;
        if pass_end.has_expired_tombstones {
            compaction.waiting_tombstones = None;
        }
        if pass_end.has_kept_tombstones {
            compaction.waiting_tombstones.get_or_insert(WaitingTombstones { end: pass_end.clean_end, index });
        }
    }
}

fn transactional_producer_id(frame: &Frame) -> Option<u64> {
    let batch = &frame.stored.batch;
    batch.producer().filter(|_| batch.is_transactional()).map(|it| it.id)
}
