//! What consumers, mirrors and backups must get from a compacted partition.
//!
//! - *acked survives*: a record goes only if it is overwritten, is an expired tombstone, or exceeds a limit.
//! - *table*: no removed record comes back, and a tombstone outlives its values by `delete.retention.ms`. A consumer
//!   that is faster than this has the last value of each key.
//! - *small*: no key occurs twice before the clean end, the nodes count the remaining bytes exactly, and passes
//!   continue after heal.

use super::{Mismatch, ModelRecord, Partition, Removal};
use prost::bytes::Bytes;
use seedlog_client::Record;
use std::collections::BTreeMap;
use std::ops::Range;

/// The key-value table that a consumer builds from records. It maps each key to the offset of its latest value.
#[derive(Debug, Default)]
pub struct Table(BTreeMap<Option<Bytes>, u64>);

impl Table {
    pub fn apply(&mut self, record: &Record) {
        if record.tombstone {
            self.0.remove(&record.key);
        } else {
            self.0.insert(record.key.clone(), record.offset);
        }
    }
}

impl Partition {
    /// Checks a read that has covered `offsets`. `was_applied` says whether the node knew a removal before the request.
    ///
    /// # Errors
    /// Names a record that is wrong, missing, or should be gone.
    pub fn check_read(
        &self,
        offsets: Range<u64>,
        records: &[Record],
        was_applied: impl Fn(Removal) -> bool,
    ) -> Result<(), Mismatch> {
        let mut read = records.iter().peekable();
        for (&offset, committed) in self.records.range(offsets.start..offsets.end.max(offsets.start)) {
            let Some(record) = read.next_if(|record| record.offset == offset) else {
                if committed.removal.is_none() && !committed.is_aborted() {
                    let check = if committed.producer_id.is_some() { "atomic" } else { "acked survives" };
                    return Err(self.mismatch(check, offset, "is skipped, but no entry has removed it"));
                }
                continue;
            };

            self.check_record(record)
                .map_err(|wrong| self.mismatch("one truth", offset, &format!("differs: {wrong}")))?;
            if !committed.is_committed() {
                return Err(self.mismatch("atomic", offset, &format!("is served, and is {:?}", committed.fate)));
            }
            if committed.removal.is_some_and(&was_applied) {
                return Err(self.mismatch("table", offset, "is served after the node has removed it"));
            }
        }

        match read.next() {
            Some(record) => Err(self.mismatch("in order", record.offset, &format!("is out of place in {offsets:?}"))),
            None => Ok(()),
        }
    }

    /// Checks the table of a consumer that has read all records before `end`. It may have missed the tombstones that
    /// were removed at the counted time `deadline_ms` or later.
    ///
    /// # Errors
    /// Names the last record of a key that has another value in the table.
    pub fn check_table(&self, table: &Table, end: u64, deadline_ms: u64) -> Result<(), String> {
        for ModelRecord { record, removal, .. } in self.last_of_each_key(u64::MAX).filter(|it| it.record.offset < end) {
            let found = table.0.get(&record.key).copied();
            let expected = (!record.tombstone).then_some(record.offset);
            let was_too_slow = removal.is_some_and(|removal| removal.counted_ms >= deadline_ms);
            if found != expected && !was_too_slow {
                let last = format!("offset {} of {} is the last of its key", record.offset, self.name);
                return Err(format!("{last}, but the table has the value at {found:?}"));
            }
        }
        Ok(())
    }

    /// Checks a mirror's `copy` that has reached the end of this partition.
    ///
    /// # Errors
    /// If the copy has a record that the source never had, or gives another table.
    pub fn check_copy(&self, copy: &Partition) -> Result<(), String> {
        let mut table = Table::default();
        for ModelRecord { record, .. } in copy.records.values() {
            self.check_record(&Record { term: 0, append_time_ms: 0, ..record.clone() })?;
        }
        for committed in copy.live() {
            table.apply(&committed.record);
        }
        self.check_table(&table, self.end(), u64::MAX)
    }

    /// Checks a `copy` after a mirror that began when this partition ended at `end` has reported its completion.
    ///
    /// # Errors
    /// Names a value from before `end` of which the copy has got neither the record nor a successor.
    pub fn check_snapshot(&self, copy: &Partition, end: u64) -> Result<(), String> {
        for ModelRecord { record, .. } in self.last_of_each_key(end) {
            let mut versions = self.records.range(record.offset..).filter(|(_, it)| it.record.key == record.key);
            let is_removed_tombstone = |it: &ModelRecord| it.record.tombstone && it.removal.is_some();
            if !versions.any(|(offset, it)| copy.records.contains_key(offset) || is_removed_tombstone(it)) {
                return Err(format!("the copy lacks offset {} of {} and its successors", record.offset, self.name));
            }
        }
        Ok(())
    }

    /// The last record of each key, among the committed records before `end` that are not trimmed.
    fn last_of_each_key(&self, end: u64) -> impl Iterator<Item = &ModelRecord> {
        let mut last = BTreeMap::new();
        for (_, committed) in self.records.range(self.start().min(end)..end).filter(|(_, it)| it.is_committed()) {
            last.insert(&committed.record.key, committed);
        }
        last.into_values()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Each letter is a key, and a capital is its tombstone. The offsets `removed` went at the counted time 10.
    pub fn partition(keys: &str, removed: &[u64]) -> Partition {
        let mut partition = Partition::default();
        for (offset, letter) in (0..).zip(keys.bytes()) {
            let key = Some(vec![letter.to_ascii_lowercase()].into());
            let committed = ModelRecord {
                record: Record { offset, key, tombstone: letter.is_ascii_uppercase(), ..Record::default() },
                at_ns: 0,
                appended_index: offset,
                stored_index: offset,
                batch_bytes: 0,
                counted_ms: 0,
                removal: removed.contains(&offset).then_some(Removal { index: 9, counted_ms: 10 }),
                producer_id: None,
                fate: crate::model::CommitStatus::Committed { index: offset },
            };
            partition.records.insert(offset, committed);
        }
        partition.offsets.set(0, 0..keys.len() as u64);
        partition
    }

    fn copy(keys: &str, offsets: &[u64]) -> Partition {
        let mut copy = partition(keys, &[]);
        copy.records.retain(|offset, _| offsets.contains(offset));
        copy
    }

    #[test]
    fn canaries_a_read_that_skips_repeats_or_revives_a_record() {
        let partition = partition("aba", &[0]);
        let passes = |offsets: &[u64], was_applied| {
            let records: Vec<_> = offsets.iter().map(|offset| partition.records[offset].record.clone()).collect();
            partition.check_read(0..3, &records, |_| was_applied).is_ok()
        };
        assert!(passes(&[1, 2], true) && passes(&[0, 1, 2], false));
        assert!(!passes(&[2], true) && !passes(&[1, 2, 2], true) && !passes(&[0, 1, 2], true));
    }

    #[test]
    fn canaries_a_copy_that_has_missed_a_tombstone_or_a_value() {
        let passes = |offsets| partition("aAb", &[0, 1]).check_copy(&copy("aAb", offsets)).is_ok();
        assert!(passes(&[0, 1, 2]) && passes(&[2]));
        assert!(!passes(&[0, 2]) && !passes(&[0, 1]));
    }

    #[test]
    fn canary_a_snapshot_without_a_key_that_was_overwritten_meanwhile() {
        let passes = |offsets| partition("aba", &[0]).check_snapshot(&copy("aba", offsets), 2).is_ok();
        assert!(passes(&[0, 1]) && passes(&[1, 2]));
        assert!(!passes(&[1]));
    }
}
