//! One compaction pass over a partition, in small steps.
//!
//! The pass first reads the dirty records into a map from key to newest offset. It then rewrites the partition from its
//! first offset, strictly in order: if it skipped a part, removing a tombstone could revive an older value. Each pass
//! also removes the batches of aborted transactions.

use super::key_map::KeyMap;
use super::output::{CompactionEntry, EntryBuilder, FilteredFrame};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::relocate::Precision;
use crate::segment::format::{Frame, PAYLOAD_BYTES_MAX};
use crate::stored_batch::StoredBatch;
use seedlog_records::{BadBatch, Batch, Record};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::{PartitionLocation, PassEnd};
use seedlog_state::topics::{BytePosition, PartitionId, PartitionState, Topics};
use std::ops::Range;

/// The bounds for the number of bytes that one step reads.
const STEP_BYTES_MIN: usize = 4 << 10;
pub(super) const STEP_BYTES_MAX: usize = 1 << 20;
/// The most rounds of the read in one step. A round visits one segment or extent.
pub(super) const STEP_ROUNDS_MAX: Threshold = Threshold::new(64, "short_steps", 8);

/// What a pass may remove, and its limits.
#[derive(Debug, Clone, Copy)]
pub struct PassPlan {
    /// The pass ends at this offset, or earlier if its key map is full. It must not exceed the stable end.
    pub cleanable_end: u64,
    /// Tombstones before this offset are removed. See
    /// [`CompactionState::expired_end`](seedlog_state::cleaner::CompactionState::expired_end).
    pub expired_end: u64,
    /// The map takes at least one batch, and further ones up to this many keys.
    pub keys_max: usize,
    /// An entry takes at least one batch, and further ones up to this many bytes.
    pub entry_bytes_max: usize,
    /// The hash key of the key map. It must be random, so that clients cannot craft collisions.
    pub secret: [u8; 16],
}

#[derive(Debug, thiserror::Error)]
pub enum PassError {
    /// The step can be repeated.
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the batch at offset {offset} is invalid: {error}")]
    Batch { offset: u64, error: BadBatch },
    #[error("the partition was deleted, trimmed or compacted, or its settings have changed")]
    Outdated,
}

/// A pass in progress. The caller runs [`CompactionPass::step`] and commits the returned entries until it is complete.
pub struct CompactionPass {
    partition: PartitionId,
    revision: u64,
    plan: PassPlan,
    newest_offsets: KeyMap,
    /// The map has the dirty records before this offset.
    map_end: u64,
    is_map_complete: bool,

    scope: PassScope,
    /// The next offset to rewrite.
    next_offset: u64,
    /// The byte position of `next_offset`, if the previous entry ended there.
    next_position: Option<BytePosition>,
    output: Option<EntryBuilder>,
    has_kept_tombstones: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PassScope {
    Whole,
    /// See [`CompactionPass::partial`].
    Partial {
        end: u64,
    },
    /// See [`CompactionPass::without_keys`].
    WithoutKeys,
}

/// What happens to a record.
#[derive(PartialEq, Eq)]
enum RecordVerdict {
    Kept,
    KeptTombstone,
    Obsolete,
    ExpiredTombstone,
}

impl CompactionPass {
    /// Starts a pass over the whole partition. `plan` and `partition` must come from the same state.
    pub fn new(partition: &PartitionState, plan: PassPlan) -> CompactionPass {
        let dirty_start = partition.dirty_offsets().start;
        let capacity = plan.cleanable_end.saturating_sub(dirty_start).min(plan.keys_max as u64);
        CompactionPass {
            partition: partition.id,
            revision: partition.compaction.revision,
            plan,
            newest_offsets: KeyMap::new(plan.secret, capacity as usize),
            map_end: dirty_start,
            is_map_complete: false,
            scope: PassScope::Whole,
            next_offset: partition.local_start(),
            next_position: None,
            output: None,
            has_kept_tombstones: false,
        }
    }

    /// A pass that rewrites exactly the frames with `offsets`, even if nothing changes, so that their segment can be
    /// purged. It removes only overwritten records, which is safe in any order, and does not move the clean end.
    pub fn partial(partition: &PartitionState, plan: PassPlan, offsets: Range<u64>) -> CompactionPass {
        let whole = CompactionPass::new(partition, PassPlan { expired_end: 0, ..plan });
        let map_start = whole.map_end.max(offsets.start).min(plan.cleanable_end);
        CompactionPass {
            map_end: map_start,
            scope: PassScope::Partial { end: offsets.end },
            next_offset: offsets.start,
            ..whole
        }
    }

    /// A pass over a partition of any topic that removes only the batches of aborted transactions, so that the state
    /// machine can drop their ranges. `offsets` are those of an [`AbortedStretch`](crate::AbortedStretch).
    pub fn without_keys(partition: &PartitionState, plan: PassPlan, offsets: Range<u64>) -> CompactionPass {
        let whole = CompactionPass::new(partition, PassPlan { expired_end: 0, keys_max: 0, ..plan });
        CompactionPass {
            map_end: offsets.end,
            is_map_complete: true,
            scope: PassScope::WithoutKeys,
            next_offset: offsets.start,
            ..whole
        }
    }

    /// Where the rewrite ends. Final once the pass has returned an entry.
    pub fn end(&self) -> u64 {
        match self.scope {
            PassScope::Partial { end } => end,
            PassScope::Whole | PassScope::WithoutKeys => self.map_end,
        }
    }

    /// Whether the pass has returned its last entry.
    pub fn is_complete(&self) -> bool {
        self.is_map_complete && self.next_offset >= self.end()
    }

    /// Reads the next frames. `topics` is the state after a committed and durable entry. If this returns an entry, the
    /// pass may continue only after [`CompactionPass::confirm_applied`].
    ///
    /// # Errors
    /// All errors except [`PassError::Read`] end the pass.
    pub fn step(&mut self, reader: &Reader, topics: &Topics) -> Result<Option<CompactionEntry>, PassError> {
        let partition = topics.partition(self.partition).ok_or(PassError::Outdated)?;
        if partition.compaction.revision != self.revision {
            return Err(PassError::Outdated);
        }

        let location = topics.location(self.partition);
        if !self.is_map_complete {
            self.map_end = self.map_end.max(partition.local_start());
            self.is_map_complete = self.map_keys(reader, &location)?;
            return Ok(None);
        }

        if partition.local_start() >= self.end() {
            return Err(PassError::Outdated);
        }
        if partition.local_start() >= self.next_offset {
            // A trim has overtaken the pass, so discard the frames collected so far.
            self.next_offset = partition.local_start();
            self.next_position = None;
            self.output = None;
        }
        self.rewrite(reader, partition, &location)
    }

    /// Tells the pass that its last entry was applied, and that the partition now has this `revision`.
    pub fn confirm_applied(&mut self, revision: u64) {
        self.revision = revision;
    }

    fn step_bytes(&self) -> usize {
        self.plan.entry_bytes_max.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX)
    }

    /// Adds the next dirty batches to the map, and returns whether it is complete.
    fn map_keys(&mut self, reader: &Reader, location: &PartitionLocation) -> Result<bool, PassError> {
        let offsets = self.map_end..self.plan.cleanable_end;
        for frame in reader.record_frames(location, offsets, self.step_bytes(), STEP_ROUNDS_MAX.get())? {
            let stored = StoredBatch::from_frame(&frame);
            let keys = self.newest_offsets.len();
            let may_overflow = keys > 0 && keys + stored.batch.count() as usize > self.plan.keys_max;
            if may_overflow || stored.next_offset() > self.plan.cleanable_end {
                return Ok(true);
            }

            if location.is_aborted(&stored.batch, stored.first_offset) {
                self.map_end = stored.next_offset();
                continue;
            }

            let invalid = |error| PassError::Batch { offset: stored.first_offset, error };
            let records = stored.batch.records(PAYLOAD_BYTES_MAX).map_err(invalid)?;
            for record in records.iter_from(0) {
                let record = record.map_err(invalid)?;
                if let Some(key) = record.key {
                    self.newest_offsets.insert(key, stored.first_offset + u64::from(record.offset_delta));
                }
            }
            self.map_end = stored.next_offset();
        }
        Ok(self.map_end >= self.plan.cleanable_end)
    }

    /// Filters the next frames into the current entry. Returns the entry once it is full or the pass is complete,
    /// unless it can be skipped.
    fn rewrite(
        &mut self,
        reader: &Reader,
        partition: &PartitionState,
        location: &PartitionLocation,
    ) -> Result<Option<CompactionEntry>, PassError> {
        let frames =
            reader.record_frames(location, self.next_offset..self.end(), self.step_bytes(), STEP_ROUNDS_MAX.get())?;
        let mut output = match self.output.take() {
            Some(output) => output,
            None => {
                let position = match self.next_position {
                    Some(position) => position,
                    None => reader.bytes_before_offset(location, self.next_offset, Precision::Exact)?,
                };
                EntryBuilder::new(frames[0].header, position)
            }
        };

        for frame in &frames {
            let filtered = self.filter(frame, location, partition.local_start())?;
            if !output.has_room_for(&filtered, self.plan.entry_bytes_max) {
                self.next_position = Some(output.bytes_after());
                let is_needed = matches!(self.scope, PassScope::Partial { .. }) || !output.is_redundant(location);
                return Ok(is_needed.then(|| output.finish(self.revision, 0, None)));
            }
            output.add(filtered);
            self.next_offset = frame.header.placement.next_offset();
        }

        if !self.is_complete() {
            self.output = Some(output);
            return Ok(None);
        }
        let pass_end = PassEnd {
            clean_end: self.map_end,
            has_expired_tombstones: self.plan.expired_end > 0,
            has_kept_tombstones: self.has_kept_tombstones,
        };
        // The state drops the aborted ranges only after a pass that has rewritten all their batches.
        Ok(Some(match self.scope {
            PassScope::Whole => output.finish(self.revision, self.map_end, Some(pass_end)),
            PassScope::WithoutKeys => output.finish(self.revision, self.map_end, None),
            PassScope::Partial { .. } => output.finish(self.revision, 0, None),
        }))
    }

    /// Removes the records of a frame that are aborted, trimmed, overwritten, or expired tombstones.
    fn filter(
        &mut self,
        frame: &Frame,
        location: &PartitionLocation,
        trim_point: u64,
    ) -> Result<FilteredFrame, PassError> {
        let StoredBatch { first_offset: base_offset, batch: old, .. } = StoredBatch::from_frame(frame);
        let header = frame.header;
        if location.is_aborted(&old, base_offset) {
            return Ok(FilteredFrame {
                header,
                base_offset,
                batch: Batch::empty(),
                has_changed: true,
                tombstones_end: 0,
            });
        }
        if self.scope == PassScope::WithoutKeys {
            return Ok(FilteredFrame { header, base_offset, batch: old, has_changed: false, tombstones_end: 0 });
        }

        let mut tombstones_end = 0;
        let keep = |record: &Record<'_>| {
            let offset = base_offset + u64::from(record.offset_delta);
            let verdict = if offset < trim_point { RecordVerdict::Obsolete } else { self.verdict(record, offset) };
            self.has_kept_tombstones |= verdict == RecordVerdict::KeptTombstone;
            if verdict == RecordVerdict::ExpiredTombstone {
                tombstones_end = offset + 1;
            }
            matches!(verdict, RecordVerdict::Kept | RecordVerdict::KeptTombstone)
        };

        let batch =
            old.filter(PAYLOAD_BYTES_MAX, keep).map_err(|error| PassError::Batch { offset: base_offset, error })?;
        let has_changed = batch.count() != old.count();
        Ok(FilteredFrame { header, base_offset, batch, has_changed, tombstones_end })
    }

    fn verdict(&self, record: &Record<'_>, offset: u64) -> RecordVerdict {
        let Some(key) = record.key else { return RecordVerdict::Kept };
        if self.newest_offsets.has_newer(key, offset) {
            return RecordVerdict::Obsolete;
        }

        // The last record stays even if it is a tombstone, so that Kafka consumers reach the end of the partition.
        if record.value.is_some() || offset + 1 >= self.map_end {
            return RecordVerdict::Kept;
        }
        if offset < self.plan.expired_end { RecordVerdict::ExpiredTombstone } else { RecordVerdict::KeptTombstone }
    }
}
