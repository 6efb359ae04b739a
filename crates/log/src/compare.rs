//! Compares two logs, entry by entry.

use crate::config::Config;
use crate::error::OpenError;
use crate::repair::survey::EntrySource;
use seedlog_runtime::disk::Disk;
use seedlog_state::entry::{Entry, EntryId};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// The result of [`compare`]. It does not report damage; use [`crate::verify()`] for that.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// Indexes of the compared entries: those that both logs should have.
    pub compared: Range<u64>,
    /// Both logs know that all entries up to this index are committed.
    pub committed: Option<u64>,
    /// The first entry that differs, or that one log lacks.
    pub differs: Option<Difference>,
    /// The last entry of each log. After the loss of all other nodes, the log with the higher one is the one to keep:
    /// it has all committed entries that the other log has.
    pub last: [Option<EntryId>; 2],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Difference {
    /// The entry in the first log; `None` if it is missing.
    pub one: Option<EntryId>,
    pub other: Option<EntryId>,
    pub index: u64,
}

impl Comparison {
    /// Whether all committed entries are equal. Uncommitted entries may differ until Raft decides which of them stay.
    pub fn is_same(&self) -> bool {
        self.differs.is_none_or(|difference| self.committed < Some(difference.index))
    }
}

/// Compares the logs in two directories. No process may write to the logs meanwhile.
///
/// # Errors
/// The same as for [`crate::diagnose`].
pub fn compare(disk: &Arc<dyn Disk>, one: &Path, other: &Path) -> Result<Comparison, OpenError> {
    let open = |dir: &Path| EntrySource::new(disk.clone(), dir, &Config::default());
    let one = open(one)?;
    let other = open(other)?;
    let mut one_entries = EntryCursor::new(&one);
    let mut other_entries = EntryCursor::new(&other);
    let start = one.first_checkpoint().next_index().max(other.first_checkpoint().next_index());
    let end = one.report().end.min(other.report().end).max(start);
    let committed = one.committed().min(other.committed());
    let mut differs = None;
    for index in start..end {
        let one = one_entries.at(index)?;
        let other = other_entries.at(index)?;
        let same = one.is_some() && one == other;
        if !same {
            differs = Some(Difference { one: one.map(|entry| entry.id), other: other.map(|entry| entry.id), index });
            break;
        }
    }
    let last = [last_entry(&one)?, last_entry(&other)?];
    Ok(Comparison { compared: start..end, committed, differs, last })
}

fn last_entry(log: &EntrySource) -> Result<Option<EntryId>, OpenError> {
    let end = log.report().end;
    let last = log.entries(end.saturating_sub(1), end, 0)?.first().map(|entry| entry.id);
    Ok(last.or(log.first_checkpoint().last))
}

/// Reads the entries of a log in order, and keeps those of one segment in memory.
struct EntryCursor<'a> {
    log: &'a EntrySource,
    entries: Vec<Entry>,
}

impl EntryCursor<'_> {
    fn new(log: &EntrySource) -> EntryCursor<'_> {
        EntryCursor { log, entries: Vec::new() }
    }

    fn at(&mut self, index: u64) -> Result<Option<&Entry>, OpenError> {
        if self.position(index).is_none() {
            self.entries = self.log.entries(index, u64::MAX, usize::MAX)?;
        }
        Ok(self.position(index).map(|at| &self.entries[at]))
    }

    fn position(&self, index: u64) -> Option<usize> {
        let first = self.entries.first()?.id.index;
        let at = usize::try_from(index.checked_sub(first)?).ok()?;
        (at < self.entries.len()).then_some(at)
    }
}
