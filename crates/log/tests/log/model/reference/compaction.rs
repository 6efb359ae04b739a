//! Which records a compaction pass removes, by the rules of docs/internals/compaction.md.

use super::partition::Partition;
use crate::model::records::Record;
use bytes::Bytes;
use seedlog_log::PassPlan;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

#[derive(Clone, Copy, PartialEq)]
pub enum PassKind {
    Whole,
    Partial,
    WithoutKeys,
}

pub struct ExpectedPass {
    pub kind: PassKind,
    pub plan: PassPlan,
    pub start: u64,
    pub partition_at_start: Rc<Partition>,
}

pub struct RemovalRules {
    newest_offsets: BTreeMap<Bytes, u64>,
    map_end: u64,
    expired_end: u64,
}

impl ExpectedPass {
    fn map_start(&self) -> u64 {
        self.partition_at_start.dirty_start().max(self.start)
    }

    /// Where the key map is full, unless a trim frees a part of it.
    pub fn map_end(&self) -> u64 {
        let partition = &self.partition_at_start;
        let mut end = self.map_start();
        let mut keys = BTreeSet::new();
        for frame in partition.frames_in(end..self.plan.cleanable_end) {
            let fits = keys.is_empty() || keys.len() + frame.records.len() <= self.plan.keys_max;
            if !fits || frame.offsets.end > self.plan.cleanable_end {
                break;
            }
            if !partition.is_aborted(frame) {
                keys.extend(frame.records.iter().filter_map(|it| it.key.as_ref()));
            }
            end = frame.offsets.end;
        }
        end
    }

    pub fn rules(&self, map_end: u64) -> RemovalRules {
        let mapped = if self.kind == PassKind::WithoutKeys { 0..0 } else { self.map_start()..map_end };
        let records = self.partition_at_start.unaborted_records(mapped);
        RemovalRules {
            newest_offsets: records.filter_map(|it| Some((it.key.clone()?, it.offset))).collect(),
            map_end,
            expired_end: if self.kind == PassKind::Whole { self.plan.expired_end } else { 0 },
        }
    }
}

impl RemovalRules {
    fn is_overwritten(&self, record: &Record) -> bool {
        record.key.as_ref().and_then(|key| self.newest_offsets.get(key)) > Some(&record.offset)
    }

    /// The last record of a pass never expires.
    pub fn can_expire(&self, record: &Record) -> bool {
        let is_tombstone = record.key.is_some() && record.value.is_none();
        is_tombstone && !self.is_overwritten(record) && record.offset + 1 < self.map_end
    }

    pub fn is_expired(&self, record: &Record) -> bool {
        self.can_expire(record) && record.offset < self.expired_end
    }

    pub fn keeps(&self, record: &Record) -> bool {
        !self.is_overwritten(record) && !self.is_expired(record)
    }
}

impl Partition {
    pub fn unaborted_records(&self, offsets: Range<u64>) -> impl Iterator<Item = &Record> {
        let frames = self.frames_in(offsets.clone()).iter().filter(|it| !self.is_aborted(it));
        frames.flat_map(|it| it.records.iter()).filter(move |it| offsets.contains(&it.offset))
    }

    /// The record with each key's value, for a consumer that has read all committed records.
    pub fn table(&self) -> BTreeMap<&Bytes, &Record> {
        let records = self.unaborted_records(self.state.first_offset..self.stable_end());
        let mut table: BTreeMap<_, _> = records.filter_map(|it| Some((it.key.as_ref()?, it))).collect();
        table.retain(|_, record| record.value.is_some());
        table
    }
}
