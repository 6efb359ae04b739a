//! The newest entries of the log, in memory: those that are not durable yet, and some before them that are likely to be
//! read soon.
//!
//! The disk lags behind openraft's view of the log. [`RecentEntries`] combines both into one log:
//!
//! ```text
//!   disk:   purged | entries only on the disk | durable, also in memory | stale after a truncation
//!   memory:                                   [ durable                 | not yet durable ]
//!                                             memory_start                                next_index
//! ```
//!
//! A reader takes only entries before `memory_start` from the disk, and none from `next_index` on. So it never sees
//! entries that a truncation has removed from the log and the writer has not yet removed from the disk.

use seedlog_runtime::buggify;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use std::collections::VecDeque;
use std::ops::Range;

pub struct RecentEntries {
    /// Counts truncations. A batch from an earlier epoch does not prove that entries appended after the truncation are
    /// durable.
    epoch: u64,
    /// Counts the truncations that removed entries from memory.
    memory_cuts: u64,
    purged: Option<EntryId>,
    last: Option<EntryId>,
    entries: VecDeque<RecentEntry>,
    memory_bytes: usize,
    /// How many of `entries`, from the front, are durable.
    durable_count: usize,
    /// Durable entries stay in memory as long as all entries together are not larger than this.
    keep_bytes_max: usize,
}

struct RecentEntry {
    epoch: u64,
    entry: Entry,
}

/// The error for an append that does not continue the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("entry {found} does not follow entry {}", last.map_or("(none)".into(), |last| last.to_string()))]
pub struct AppendGapError {
    pub last: Option<EntryId>,
    pub found: EntryId,
}

/// A read, split into the part on the disk and the part in memory after it.
#[derive(Debug, PartialEq, Eq)]
pub struct SplitRead {
    pub disk: Range<u64>,
    pub memory: Vec<Entry>,
    /// The entries from the disk are valid only while the epoch is this one.
    pub epoch: u64,
}

impl RecentEntries {
    /// Begins without entries in memory. All entries up to `last` are durable.
    pub fn new(purged: Option<EntryId>, last: Option<EntryId>, keep_bytes_max: usize) -> RecentEntries {
        let entries = VecDeque::new();
        RecentEntries {
            epoch: 0,
            memory_cuts: 0,
            purged,
            last,
            entries,
            memory_bytes: 0,
            durable_count: 0,
            keep_bytes_max,
        }
    }

    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    pub fn memory_cuts(&self) -> u64 {
        self.memory_cuts
    }

    /// The last entry, durable or not. If the log is empty, the last purged entry.
    pub fn last(&self) -> Option<EntryId> {
        self.last
    }

    pub fn purged(&self) -> Option<EntryId> {
        self.purged
    }

    pub fn first_index(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }

    pub fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    fn memory_start(&self) -> u64 {
        self.next_index() - self.entries.len() as u64
    }

    /// The index after the last entry that is durable and not affected by a pending truncation.
    pub fn durable_end(&self) -> u64 {
        self.memory_start() + self.durable_count as u64
    }

    /// The id of the entry `index`, if it is in memory.
    pub fn id_at(&self, index: u64) -> Option<EntryId> {
        Some(self.entries.get(index.checked_sub(self.memory_start())? as usize)?.entry.id)
    }

    /// The bytes of the records of `term` that are not durable.
    pub fn unsynced_bytes(&self, term: u64) -> usize {
        let unsynced = self.entries.range(self.durable_count..).map(|held| &held.entry);
        unsynced
            .filter(|entry| entry.kind == EntryKind::Records && entry.id.term == term)
            .map(|it| it.payload.len())
            .sum()
    }

    /// # Errors
    /// [`AppendGapError`] if an entry does not follow the one before it. Nothing has changed then.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), AppendGapError> {
        let mut last = self.last;
        for entry in entries {
            let follows = match last {
                None => entry.id.index == 0,
                Some(last) => entry.id.index == last.index + 1 && entry.id.term >= last.term,
            };
            if !follows {
                return Err(AppendGapError { last, found: entry.id });
            }
            last = Some(entry.id);
        }

        self.last = last;
        self.memory_bytes += entries.iter().map(memory_size).sum::<usize>();
        self.entries.extend(entries.iter().map(|entry| RecentEntry { epoch: self.epoch, entry: entry.clone() }));
        self.assert_order();
        Ok(())
    }

    /// Removes all entries after `last`, and returns the index of the first removed entry. `None` if there is none.
    pub fn truncate_after(&mut self, last: Option<EntryId>) -> Option<u64> {
        let from = last.map_or(0, |last| last.index + 1).max(self.first_index());
        if from >= self.next_index() {
            return None;
        }

        self.epoch += 1;
        let keep = from.saturating_sub(self.memory_start()) as usize;
        self.memory_cuts += u64::from(keep < self.entries.len());
        for taken in self.entries.drain(keep..) {
            self.memory_bytes -= memory_size(&taken.entry);
        }
        self.durable_count = self.durable_count.min(keep);
        self.last = last.max(self.purged);

        assert_eq!(self.next_index(), from, "a truncation after {last:?} left the log ending at {:?}", self.last);
        self.assert_order();
        Some(from)
    }

    /// Notes that the entries up to `upto` are purged.
    pub fn purge(&mut self, upto: EntryId) {
        assert!(upto.index < self.next_index(), "a purge up to {upto}, but the log ends at {:?}", self.last);

        self.purged = self.purged.max(Some(upto));
        while self.entries.front().is_some_and(|first| first.entry.id.index <= upto.index) && self.durable_count > 0 {
            self.forget_front();
        }
    }

    /// Notes that a snapshot up to `last` is installed. If the log ends before `last`, it now starts after `last`.
    pub fn install(&mut self, last: EntryId) {
        self.purged = self.purged.max(Some(last));
        if self.next_index() <= last.index {
            self.epoch += 1;
            self.entries.clear();
            self.memory_bytes = 0;
            self.durable_count = 0;
            self.last = Some(last);
        } else {
            self.purge(last);
        }
        self.assert_order();
    }

    /// Notes that the entries up to `upto`, appended in `epoch`, are durable.
    pub fn mark_synced(&mut self, upto: u64, epoch: u64) {
        assert!(epoch <= self.epoch, "a sync of epoch {epoch}, but the log is in epoch {}", self.epoch);

        while let Some(next) = self.entries.get(self.durable_count)
            && next.entry.id.index <= upto
            && next.epoch <= epoch
        {
            self.durable_count += 1;
        }
        let keep_bytes_max = if buggify!("tail_forgotten") { 0 } else { self.keep_bytes_max };
        while self.memory_bytes > keep_bytes_max && self.durable_count > 0 {
            self.forget_front();
        }
    }

    /// Removes the durable entries from memory. The disk has them.
    pub fn forget_durable(&mut self) {
        while self.durable_count > 0 {
            self.forget_front();
        }
    }

    /// The log neither starts nor is durable after its end. It can start after its durable end, because a snapshot may
    /// cover entries that still wait for their sync.
    fn assert_order(&self) {
        let first = self.first_index();
        let next = self.next_index();
        assert!(first <= next, "the log starts at index {first}, but its next index is {next}");

        let held = self.entries.len();
        assert!(self.durable_count <= held, "{} of the {held} entries in memory are durable", self.durable_count);
    }

    fn forget_front(&mut self) {
        let forgotten = self.entries.pop_front().expect("what is durable is held");
        self.memory_bytes -= memory_size(&forgotten.entry);
        self.durable_count -= 1;
    }

    /// Says where the entries of `range` are, and copies those in memory: up to `bytes_max`, but at least one. Leaves
    /// out indexes that the log does not have.
    pub fn split_read(&self, range: Range<u64>, bytes_max: usize) -> SplitRead {
        let from = range.start.max(self.first_index()).min(self.next_index());
        let to = range.end.min(self.next_index()).max(from);
        let disk = from..to.min(self.memory_start()).max(from);

        let mut entries = Vec::new();
        if to > self.memory_start() {
            let at = from.saturating_sub(self.memory_start()) as usize;
            let mut bytes = 0;
            for RecentEntry { entry, .. } in self.entries.range(at..(to - self.memory_start()) as usize) {
                if bytes > 0 && bytes + entry.payload.len() > bytes_max {
                    break;
                }
                bytes += entry.payload.len();
                entries.push(entry.clone());
            }
        }
        SplitRead { disk, memory: entries, epoch: self.epoch }
    }
}

/// About how much memory an entry takes.
fn memory_size(entry: &Entry) -> usize {
    entry.payload.len() + size_of::<RecentEntry>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term, index }
    }

    fn entries(term: u64, indexes: Range<u64>) -> Vec<Entry> {
        let entry = |index| Entry {
            id: id(term, index),
            kind: EntryKind::Records,
            time_ms: 0,
            payload: Bytes::from_static(b"12").into(),
        };
        indexes.map(entry).collect()
    }

    /// What a reader of the whole log gets: the indexes on the disk, and the ids in memory.
    fn seen(recent: &RecentEntries) -> (Range<u64>, Vec<EntryId>) {
        let view = recent.split_read(0..u64::MAX, usize::MAX);
        (view.disk, view.memory.iter().map(|entry| entry.id).collect())
    }

    /// Ten durable entries of term 1 and none in memory.
    fn ten() -> RecentEntries {
        RecentEntries::new(None, Some(id(1, 9)), 0)
    }

    #[test]
    fn appended_entries_are_seen_at_once_and_on_the_disk_once_synced() {
        let mut recent = ten();
        recent.append(&entries(1, 10..13)).unwrap();
        assert_eq!(seen(&recent), (0..10, vec![id(1, 10), id(1, 11), id(1, 12)]));
        assert_eq!(recent.durable_end(), 10);
        recent.mark_synced(11, 0);
        assert_eq!(seen(&recent), (0..12, vec![id(1, 12)]));
        assert_eq!(recent.durable_end(), 12);
    }

    #[test]
    fn unsynced_bytes_are_those_of_one_term_that_are_not_durable() {
        let mut recent = ten();
        recent.append(&entries(1, 10..13)).unwrap();
        recent.append(&entries(2, 13..17)).unwrap();
        assert_eq!((recent.unsynced_bytes(1), recent.unsynced_bytes(2)), (6, 8));
        recent.mark_synced(13, 0);
        assert_eq!((recent.unsynced_bytes(1), recent.unsynced_bytes(2)), (0, 6));
        recent.truncate_after(Some(id(2, 14)));
        assert_eq!(recent.unsynced_bytes(2), 2);
    }

    #[test]
    fn behind_the_end_there_is_nothing() {
        let mut recent = ten();
        recent.append(&entries(1, 10..13)).unwrap();
        for range in [13..14, 20..30, 5..5] {
            let view = recent.split_read(range, 0);
            assert!(view.disk.is_empty() && view.memory.is_empty());
        }
    }

    #[test]
    fn durable_entries_stay_in_memory_up_to_a_limit() {
        let mut recent = RecentEntries::new(None, None, 2 * memory_size(&entries(1, 0..1)[0]));
        recent.append(&entries(1, 0..5)).unwrap();
        recent.mark_synced(3, 0);
        assert_eq!(seen(&recent), (0..3, vec![id(1, 3), id(1, 4)]));
        assert_eq!(recent.durable_end(), 4);
    }

    #[test]
    fn stale_entries_on_the_disk_are_out_of_reach_at_once() {
        let mut recent = ten();
        assert_eq!(recent.truncate_after(Some(id(1, 4))), Some(5));
        assert_eq!(seen(&recent), (0..5, vec![]));
        assert_eq!((recent.last(), recent.durable_end()), (Some(id(1, 4)), 5));
        recent.append(&entries(2, 5..7)).unwrap();
        assert_eq!(seen(&recent), (0..5, vec![id(2, 5), id(2, 6)]));
    }

    #[test]
    fn a_sync_from_before_a_truncation_does_not_make_later_entries_durable() {
        let mut recent = ten();
        recent.append(&entries(1, 10..14)).unwrap();
        let old = recent.epoch();
        recent.truncate_after(Some(id(1, 11)));
        recent.append(&entries(2, 12..15)).unwrap();
        recent.mark_synced(13, old);
        assert_eq!(seen(&recent), (0..12, vec![id(2, 12), id(2, 13), id(2, 14)]));
        assert_eq!(recent.durable_end(), 12);
        recent.mark_synced(14, recent.epoch());
        assert_eq!(seen(&recent), (0..15, vec![]));
    }

    #[test]
    fn a_truncation_past_the_end_is_nothing() {
        let mut recent = ten();
        assert_eq!(recent.truncate_after(Some(id(1, 9))), None);
        assert_eq!(recent.truncate_after(Some(id(1, 30))), None);
        assert_eq!((recent.epoch(), recent.last()), (0, Some(id(1, 9))));
    }

    #[test]
    fn truncating_all_entries_keeps_the_last_purged_one() {
        let mut recent = ten();
        recent.purge(id(1, 3));
        assert_eq!(recent.truncate_after(None), Some(4));
        assert_eq!((recent.last(), recent.next_index()), (Some(id(1, 3)), 4));
        assert_eq!(seen(&recent), (4..4, vec![]));
    }

    #[test]
    fn purged_entries_are_left_out() {
        let mut recent = ten();
        recent.append(&entries(1, 10..12)).unwrap();
        recent.purge(id(1, 3));
        assert_eq!(seen(&recent), (4..10, vec![id(1, 10), id(1, 11)]));
        assert_eq!(recent.split_read(0..2, usize::MAX).disk, 4..4);
    }

    #[test]
    fn an_installed_snapshot_ahead_of_the_log_replaces_it_and_one_inside_purges() {
        let mut recent = ten();
        recent.install(id(2, 20));
        assert_eq!((recent.purged(), recent.last(), recent.durable_end()), (Some(id(2, 20)), Some(id(2, 20)), 21));
        recent.append(&entries(2, 21..23)).unwrap();
        recent.install(id(2, 21));
        assert_eq!(seen(&recent), (22..22, vec![id(2, 22)]));
    }

    #[test]
    fn a_gap_is_refused_and_changes_nothing() {
        let mut recent = ten();
        assert_eq!(recent.append(&entries(1, 11..12)), Err(AppendGapError { last: Some(id(1, 9)), found: id(1, 11) }));
        let mut unordered = entries(2, 10..11);
        unordered.extend(entries(1, 11..12));
        assert_eq!(recent.append(&unordered), Err(AppendGapError { last: Some(id(2, 10)), found: id(1, 11) }));
        assert_eq!(seen(&recent), (0..10, vec![]));
    }

    #[test]
    fn a_read_is_cut_by_bytes_but_never_to_nothing() {
        let mut recent = ten();
        recent.append(&entries(1, 10..15)).unwrap();
        assert_eq!(recent.split_read(11..15, 5).memory.len(), 2);
        assert_eq!(recent.split_read(11..15, 1).memory.len(), 1);
    }
}
