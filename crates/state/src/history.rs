//! Detects rollbacks, by telling whether a change that a client has seen (a [`Bookmark`]) is still part of the log.
//!
//! When data directories are restored from an earlier copy, new entries reuse the indexes, and often the terms, of the
//! lost ones. However, a rollback restarts the nodes, and each process commits a random run id before its first change
//! as leader ([`Command::NewRun`](crate::Command::NewRun)). Run id, term and index together therefore identify a change
//! and everything before it.

use crate::entry::EntryId;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// How many spans a history keeps before its last one.
const EARLIER_SPANS_MAX: usize = 255;

/// Identifies an entry that changed records, topics or committed offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bookmark {
    pub run_id: u64,
    pub term: u64,
    pub index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct History {
    /// The wrapping sum of all run ids so far. Using the sum ensures that two logs never agree again once they have
    /// diverged.
    run_id: u64,
    /// Oldest first.
    earlier: Arc<Vec<RunSpan>>,
    last: Option<RunSpan>,
}

/// The index range of the changes that one run made in one term.
///
/// A span ends at its last change, not at the start of the next span. After a rollback, the entries in between (the
/// blank entry and `NewRun`) reuse the indexes of lost changes, and must not match their bookmarks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Span")]
struct RunSpan {
    run_id: u64,
    term: u64,
    first_index: u64,
    last_index: u64,
}

impl History {
    /// The bookmark of the last change. `None` if there was none.
    pub fn bookmark(&self) -> Option<Bookmark> {
        self.last.map(|span| Bookmark { run_id: span.run_id, term: span.term, index: span.last_index })
    }

    /// Whether this history has the change. Also true if it is older than the last 256 spans, and cannot be checked.
    pub fn contains(&self, bookmark: Bookmark) -> bool {
        let mut newest_first = self.last.iter().chain(self.earlier.iter().rev());
        let Some(span) = newest_first.find(|span| span.first_index <= bookmark.index) else {
            return self.earlier.len() >= EARLIER_SPANS_MAX;
        };
        span.run_id == bookmark.run_id && span.term == bookmark.term && bookmark.index <= span.last_index
    }

    pub(crate) fn begin_run(&mut self, run_id: u64) {
        self.run_id = self.run_id.wrapping_add(run_id);
    }

    pub(crate) fn note_change(&mut self, entry: EntryId) {
        if let Some(last) = &mut self.last
            && last.run_id == self.run_id
            && last.term == entry.term
        {
            last.last_index = entry.index;
            return;
        }

        let new = RunSpan { run_id: self.run_id, term: entry.term, first_index: entry.index, last_index: entry.index };
        let earlier = Arc::make_mut(&mut self.earlier);
        earlier.extend(self.last.replace(new));
        if earlier.len() > EARLIER_SPANS_MAX {
            earlier.remove(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(history: &mut History, term: u64, index: u64) -> Bookmark {
        history.note_change(EntryId { term, index });
        history.bookmark().unwrap()
    }

    #[test]
    fn a_copy_never_contains_a_later_change_of_the_original() {
        let mut original = History::default();
        original.begin_run(7);
        let copied = change(&mut original, 1, 3);
        let mut copy = original.clone();
        let lost = [change(&mut original, 1, 4), change(&mut original, 1, 5), change(&mut original, 2, 7)];
        assert!(lost.iter().all(|bookmark| original.contains(*bookmark)));

        // Entry 4 of the copy is its `NewRun`. Terms and indexes repeat.
        copy.begin_run(8);
        for (term, index) in [(1, 5), (2, 7), (2, 8)] {
            change(&mut copy, term, index);
            assert!(copy.contains(copied));
            assert!(!lost.iter().any(|bookmark| copy.contains(*bookmark)), "after {term}.{index}");
        }

        original.begin_run(9);
        copy.begin_run(9);
        assert_ne!(change(&mut original, 3, 10), change(&mut copy, 3, 10));
    }

    #[test]
    fn only_a_full_history_accepts_a_bookmark_before_its_first_span() {
        let mut history = History::default();
        let foreign = Bookmark { run_id: 9, term: 1, index: 5 };
        for term in 1..1000 {
            change(&mut history, term, 10 * term);
            assert_eq!(history.contains(foreign), term >= 256, "{term}");
        }
        assert_eq!(history.earlier.len(), EARLIER_SPANS_MAX);
        assert!(!history.contains(Bookmark { run_id: 9, term: 900, index: 9000 }));
    }
}
