//! The entries that change a compacted partition, or one with aborted transactions. The leader chooses what a pass
//! removes, so the model decodes each relocation, and demands a reason for every record that it leaves out. Ages are in
//! counted time, which the check `retention` compares with the true time.

use super::{Mismatch, Model, ModelRecord, Partition, Topic};
use prost::Message as _;
use seedlog_api::v1::StoredBatch;
use seedlog_client::Record;
use seedlog_log::WrittenEntry;
use seedlog_log::format::{FRAME_HEADER_BYTES, Frame, FrameHeader, padded};
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::{Append, Entry};
use seedlog_state::settings::Retention;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::{BTreeMap, BTreeSet};

/// An upper bound on the bytes that an entry with one record takes in a segment, excluding the record itself.
const RECORD_OVERHEAD_BYTES: u64 = 224;

/// The entry that has removed a record, and its counted time.
#[derive(Debug, Clone, Copy)]
pub struct Removal {
    pub index: u64,
    pub counted_ms: u64,
}

/// How a compacted partition is stored, and how far it is compacted.
#[derive(Default)]
pub struct FrameLayout {
    /// By their last offset.
    frames: BTreeMap<u64, StoredFrame>,
    /// The partition's end when it was last near its size limit, or above it.
    oversized_end: u64,
    /// The index of the last compacting entry.
    pub revision: u64,
    pub clean_end: u64,
    /// When the last compacting entry was committed, unless it has completed its pass.
    pub unfinished_ns: Option<u64>,
    /// The last offset of the last batch that was appended during an unfinished pass.
    pub offset_inside_a_pass: Option<u64>,
}

struct StoredFrame {
    appended_index: u64,
    bytes: u64,
}

/// A frame of a relocation.
struct RelocatedFrame {
    header: FrameHeader,
    records: Vec<Record>,
}

impl Model {
    pub(super) fn is_compacted(&self, id: PartitionId) -> bool {
        self.topic_of(id).is_some_and(Topic::is_compacted)
    }

    /// Whether a pass may rewrite the partition.
    pub(super) fn has_layout(&self, id: PartitionId) -> bool {
        self.is_compacted(id) || self.partitions.get(&id).is_some_and(|it| it.has_transactions && !it.is_deleted)
    }

    /// An upper bound on the bytes that the live and local records of all partitions take in segments.
    pub fn live_bytes(&self) -> u64 {
        let bytes_of = |(id, partition): (&PartitionId, &Partition)| {
            if self.has_layout(*id) {
                partition.frame_bytes()
            } else {
                partition
                    .live()
                    .filter(|it| !partition.is_evicted(it.record.offset))
                    .map(|it| RECORD_OVERHEAD_BYTES + it.record.encoded_len() as u64)
                    .sum()
            }
        };
        self.partitions.iter().map(bytes_of).sum()
    }

    /// Adds the frame of `entry` to the layout. The records must already have been added to the partition.
    pub(super) fn append_frame(&mut self, id: PartitionId, entry: &Entry) {
        let partition = self.partitions.entry(id).or_default();
        let last_offset = partition.end() - 1;
        let bytes = (FRAME_HEADER_BYTES + padded(entry.payload.len())) as u64;
        partition.layout.frames.insert(last_offset, StoredFrame { appended_index: entry.id.index, bytes });
        if partition.layout.unfinished_ns.is_some() {
            partition.layout.offset_inside_a_pass = Some(last_offset);
        }
        self.update_oversized_end(id);
    }

    /// Records the partition's end if the leader may consider the partition too large. The leader only estimates the
    /// bytes before the trim point, so this is assumed from three quarters of the size limit on.
    fn update_oversized_end(&mut self, id: PartitionId) {
        let bytes_max = self.topic_of(id).map_or(0, |topic| topic.retention().bytes_max);
        let partition = self.partitions.entry(id).or_default();
        if bytes_max > 0 && partition.frame_bytes() > bytes_max / 4 * 3 {
            partition.layout.oversized_end = partition.end();
        }
    }

    /// Checks and applies a retention trim of a compacted partition. A pass can shrink the partition after the leader
    /// has decided on the trim, so a size limit may trim any record that the partition had while it was too large.
    pub(super) fn trim_compacted(&mut self, id: PartitionId, offset: u64, limits: Retention) -> Result<(), Mismatch> {
        let partition = &self.partitions[&id];
        let is_old = |it: &ModelRecord| limits.age_ms_max > 0 && it.counted_ms + limits.age_ms_max <= self.counted_ms;
        let within_size = partition.layout.oversized_end..offset;
        if let Some(lost) = partition.live().find(|it| within_size.contains(&it.record.offset) && !is_old(it)) {
            let age_ms = self.counted_ms - lost.counted_ms;
            let bytes = partition.frame_bytes();
            let what = format!("is trimmed by {limits:?} after {age_ms} ms, and the partition has {bytes} bytes");
            return Err(partition.mismatch("acked survives", lost.record.offset, &what));
        }

        self.trim(id, offset, Some(limits));
        self.rare_states.push("compacted_topic_trimmed");
        Ok(())
    }

    /// Applies an accepted relocation, which may or may not compact.
    pub(super) fn rewrite(&mut self, relocation: &Relocation, written: &WrittenEntry) -> Result<(), Mismatch> {
        let id = relocation.partition;
        let topic = self.topic_of(id).expect("the topic exists").clone();
        let state = written.state.topics.partition(id).expect("the entry was accepted");
        let removal = Removal { index: written.entry.id.index, counted_ms: self.counted_ms };
        let partition = self.partitions.entry(id).or_default();

        let Some(frames) = decode(relocation, &written.entry) else {
            return Err(partition.mismatch("acked survives", relocation.from, "is relocated in invalid frames"));
        };
        partition.replace_frames(relocation, &frames)?;
        if frames.iter().any(|frame| frame.records.is_empty()) {
            self.rare_states.push("empty_frame");
        }

        let kept: BTreeSet<u64> = frames.iter().flat_map(|frame| &frame.records).map(|it| it.offset).collect();
        let is_left_out = |offset: &u64| (relocation.from..relocation.to).contains(offset) && !kept.contains(offset);
        let left_out: Vec<u64> = partition.live().map(|it| it.record.offset).filter(is_left_out).collect();
        for offset in left_out {
            if partition.records[&offset].is_aborted() {
                self.rare_states.push(if topic.is_compacted() {
                    "aborted_record_compacted"
                } else {
                    "pass_without_keys"
                });
            } else if !topic.is_compacted() || offset >= partition.stable_end() {
                return Err(partition.mismatch("acked survives", offset, "is removed, but is not aborted"));
            } else if !partition.is_overwritten(offset, &topic, self.counted_ms) {
                partition.check_expired(offset, &topic, self.counted_ms, state.compaction.tombstones_end)?;
                self.rare_states.push("tombstone_expired");
            }
            partition.records.entry(offset).and_modify(|it| it.removal = Some(removal));
        }

        let Some(compacted) = relocation.compacted else { return Ok(()) };
        partition.layout.revision = removal.index;
        partition.layout.unfinished_ns = compacted.pass_end.is_none().then_some(self.now_ns);
        partition.layout.clean_end = state.compaction.clean_end;
        partition.check_state(state)?;
        self.rare_states.extend(compacted.pass_end.map(|_| "compacted"));
        self.update_oversized_end(id);
        Ok(())
    }
}

impl Partition {
    /// Whether compaction has merged a trimmed record into a batch that also has later offsets, and so is kept whole.
    pub fn is_in_partly_trimmed_frame(&self, offset: u64) -> bool {
        let frame_last_offset = self.layout.frames.range(offset..).next().map_or(0, |(last_offset, _)| *last_offset);
        !self.is_deleted && self.records[&offset].removal.is_none() && frame_last_offset >= self.start()
    }

    fn frame_bytes(&self) -> u64 {
        self.layout.frames.range(self.local_start()..).map(|(_, frame)| frame.bytes).sum()
    }

    pub(super) fn mismatch(&self, check: &'static str, offset: u64, what: &str) -> Mismatch {
        Mismatch { check, what: format!("offset {offset} of {} {what}", self.name) }
    }

    fn replace_frames(&mut self, relocation: &Relocation, frames: &[RelocatedFrame]) -> Result<(), Mismatch> {
        for frame in frames {
            self.check_frame(frame)?;
        }

        self.layout.frames.retain(|last_offset, _| !(relocation.from..relocation.to).contains(last_offset));
        for RelocatedFrame { header, .. } in frames {
            let frame = StoredFrame { appended_index: header.id.index, bytes: header.frame_length() as u64 };
            self.layout.frames.insert(header.placement.next_offset() - 1, frame);
        }
        Ok(())
    }

    fn check_frame(&self, RelocatedFrame { header, records }: &RelocatedFrame) -> Result<(), Mismatch> {
        for record in records {
            let offset = record.offset;
            self.check_record(record)
                .map_err(|wrong| self.mismatch("one truth", offset, &format!("changes in a relocation: {wrong}")))?;
            // A relocation that an eviction has overtaken still has the aborted records, but nobody reads them there.
            if let Some(Removal { index, .. }) = self.records[&offset].removal.filter(|_| !self.is_evicted(offset)) {
                return Err(self.mismatch("table", offset, &format!("comes back after entry {index} has removed it")));
            }
        }

        // Retention by age searches the frames by this index.
        let last_offset = header.placement.next_offset() - 1;
        let old_index = self.layout.frames.range(last_offset..).next().map_or(0, |(_, old)| old.appended_index);
        if header.id.index != old_index {
            let what = format!("gets the age of entry {}, and had that of entry {old_index}", header.id.index);
            return Err(self.mismatch("acked survives", last_offset, &what));
        }
        Ok(())
    }

    /// Whether a later committed record with the same key is readable, and has reached the minimum lag.
    fn is_overwritten(&self, offset: u64, topic: &Topic, counted_ms: u64) -> bool {
        let key = &self.records[&offset].record.key;
        let later = self.records.range(offset + 1..self.stable_end()).map(|(_, it)| it);
        let successor = later.filter(|it| it.is_committed()).find(|it| it.record.key == *key);
        successor.is_some_and(|it| it.counted_ms + topic.numeric_config("min.compaction.lag.ms") <= counted_ms)
    }

    /// Checks the removal of a record that no other one replaces.
    fn check_expired(&self, offset: u64, topic: &Topic, counted_ms: u64, tombstones_end: u64) -> Result<(), Mismatch> {
        let removed = &self.records[&offset];
        if !removed.record.tombstone || offset + 1 == self.end() {
            return Err(self.mismatch("acked survives", offset, "is removed, but is neither overwritten nor expired"));
        }

        let mut values_gone_ms = removed.counted_ms;
        for (older_offset, older) in
            self.records.range(..offset).filter(|(_, it)| it.is_committed() && it.record.key == removed.record.key)
        {
            match older.removal {
                Some(removal) => values_gone_ms = values_gone_ms.max(removal.counted_ms),
                None if *older_offset < self.start() => {}
                None => return Err(self.mismatch("table", *older_offset, &format!("outlives its tombstone {offset}"))),
            }
        }

        let kept_ms = counted_ms - values_gone_ms;
        let retention_ms = topic.numeric_config("delete.retention.ms");
        if kept_ms < retention_ms {
            let what = format!("is a tombstone that outlives its values by {kept_ms} ms instead of {retention_ms} ms");
            return Err(self.mismatch("table", offset, &what));
        }
        if tombstones_end <= offset {
            return Err(self.mismatch("table", offset, &format!("expires, but `tombstones_end` is {tombstones_end}")));
        }
        Ok(())
    }

    /// Compares the state of the nodes after a compacting entry with the records.
    fn check_state(&self, state: &PartitionState) -> Result<(), Mismatch> {
        let clean_end = state.compaction.clean_end;
        let mut offsets = BTreeMap::new();
        for ModelRecord { record, .. } in self.live().take_while(|it| it.record.offset < clean_end) {
            if let Some(older) = offsets.insert(&record.key, record.offset) {
                let what = format!("is overwritten at {}, and survives a pass up to {clean_end}", record.offset);
                return Err(self.mismatch("small", older, &what));
            }
        }

        // After a trim, the nodes have only an estimate.
        let bytes = self.frame_bytes();
        if self.local_start() == 0 && state.kept_bytes != bytes {
            let what = format!("the nodes count {} bytes for {}, which has {bytes}", state.kept_bytes, self.name);
            return Err(Mismatch { check: "small", what });
        }
        Ok(())
    }
}

/// `None` unless the frames are sound, and cover the offsets of the relocation without a gap.
fn decode(relocation: &Relocation, entry: &Entry) -> Option<Vec<RelocatedFrame>> {
    let mut body = entry.payload.slice(entry.payload.len().checked_sub(relocation.bytes as usize)?..);
    let mut frames = Vec::new();
    let mut end = relocation.from;
    while !body.is_empty() {
        let header = FrameHeader::decode(&body, 0, 0).filter(|header| header.placement.first_offset == end)?;
        let frame = Frame::decode(&body.split_to(header.frame_length()), 0, 0).ok()?;
        let batch = Append::decode(&frame.payload).ok()?.batch;
        end = header.placement.next_offset();

        let stored = StoredBatch {
            first_offset: end.checked_sub(batch.span().into())?,
            term: header.id.term,
            append_time_ms: header.time_ms.cast_signed(),
            batch: batch.bytes().clone(),
            ..StoredBatch::default()
        };
        let records = if batch.count() == 0 { Vec::new() } else { stored.decode_records().ok()? };
        frames.push(RelocatedFrame { header, records });
    }
    (end == relocation.to).then_some(frames)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::CommitStatus;
    use crate::model::table::tests::partition;
    use crate::model::transactions::tests::{ABORTED, with_fate};

    fn topic(name: &'static str, ms: u64) -> Topic {
        Topic { configs: [(name, ms.to_string())].into(), ..Topic::default() }
    }

    #[test]
    fn canaries_a_last_value_and_one_whose_successor_is_too_young() {
        let topic = topic("min.compaction.lag.ms", 5);
        let is_overwritten = |offset, counted_ms| partition("aba", &[]).is_overwritten(offset, &topic, counted_ms);
        assert!(is_overwritten(0, 5));
        assert!(!is_overwritten(0, 4) && !is_overwritten(1, 5));
    }

    #[test]
    fn canaries_a_value_whose_successor_is_open_or_aborted() {
        let is_overwritten = |fate| with_fate("aa", 1, fate).is_overwritten(0, &Topic::default(), 0);
        assert_eq!(
            [CommitStatus::Committed { index: 5 }, CommitStatus::Open, ABORTED].map(is_overwritten),
            [true, false, false]
        );
    }

    #[test]
    fn canaries_a_tombstone_that_goes_early_before_its_value_or_as_the_last_record() {
        let topic = topic("delete.retention.ms", 5);
        let expires =
            |keys, removed: &[u64], at_ms| partition(keys, removed).check_expired(1, &topic, at_ms, 2).is_ok();
        assert!(expires("aAb", &[0], 15));
        assert!(!expires("aAb", &[0], 14) && !expires("aAb", &[], 15));
        assert!(!expires("aA", &[0], 15) && !expires("aab", &[0], 15));
    }

    #[test]
    fn canary_a_key_twice_before_the_clean_end() {
        let mut state = PartitionState::default();
        state.compaction.clean_end = 3;
        assert!(partition("aba", &[0]).check_state(&state).is_ok());
        assert!(partition("aba", &[]).check_state(&state).is_err());
    }
}
