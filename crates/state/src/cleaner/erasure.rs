//! Tracks which deleted records may still be on a disk, so that the leader can erase them by a deadline.
//!
//! A deletion leaves its records in earlier entries. They are gone once every member's log begins after the deletion.
//! Ordinary purges often get there by themselves. Otherwise the leader runs an *erasure*: it closes the active segment,
//! and relocates all live records that precede it.
//!
//! ```text
//! deletion --- the delay ---> Begin --- the wait for backups ---> relocations ---> NotePurge
//! ```
//! All times are counted times; see [`crate::retention`].

use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 24 * 3_600_000;

/// A command that changes [`Erasures`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErasureChange {
    /// Begins an erasure of all that was deleted so far. Each node starts a new segment with this entry.
    Begin,
    NotePurge(LogStart),
    /// An operator wants an erasure now.
    Request,
    /// Sets [`Erasures::delay_ms`].
    SetDelay(Option<u64>),
    /// The log has entries again that were purged, because it was restored from a backup.
    NoteRestore,
}

/// Where a log begins on the disk. In [`ErasureChange::NotePurge`], the minimum of all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStart {
    pub first_index: u64,
    /// The counted time before this entry.
    pub counted_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasures {
    /// How long a deletion waits for its erasure. `None` if only an operator starts one.
    pub delay_ms: Option<u64>,
    /// The deletions since the last erasure began, unless a purge has covered them.
    pub waiting: Option<Deletions>,
    pub running: Option<RunningErasure>,
    /// No member has an entry before this index.
    pub erased_end: u64,
}

/// Deletions whose records may still be on a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletions {
    /// None of them is older than this time.
    pub since_ms: u64,
    /// Their records are in the entries before this index.
    pub end_index: u64,
    /// An operator waits for their erasure.
    pub is_requested: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningErasure {
    /// Their `end_index` is that of the entry [`ErasureChange::Begin`].
    pub deletions: Deletions,
    pub began_ms: u64,
}

impl Default for Erasures {
    fn default() -> Erasures {
        Erasures { delay_ms: Some(30 * DAY_MS), waiting: None, running: None, erased_end: 0 }
    }
}

impl Erasures {
    /// Whether an erasure will follow without a further command of a client.
    pub fn is_pending(&self) -> bool {
        self.is_requested() || (self.delay_ms.is_some() && self.deletions().next().is_some())
    }

    /// Whether an operator's request has not been fulfilled yet.
    pub fn is_requested(&self) -> bool {
        self.deletions().any(|deletions| deletions.is_requested)
    }

    /// Whether the waiting deletions need their erasure to begin.
    pub fn is_due(&self, now_ms: u64) -> bool {
        let has_waited = |since_ms: u64| self.delay_ms.is_some_and(|ms| now_ms.saturating_sub(since_ms) >= ms);
        self.waiting.is_some_and(|waiting| waiting.is_requested || has_waited(waiting.since_ms))
    }

    /// How long an automatic erasure leaves the closed segment in place, so that backups can copy it.
    pub fn backup_wait_ms(&self) -> Option<u64> {
        self.delay_ms.map(|delay_ms| delay_ms.min(DAY_MS))
    }

    /// The leader must now relocate the live records before this index. 0 if it need not.
    pub fn relocation_end(&self, now_ms: u64) -> u64 {
        let Some(RunningErasure { deletions, began_ms }) = self.running else { return 0 };
        let has_waited = self.backup_wait_ms().is_some_and(|ms| now_ms.saturating_sub(began_ms) >= ms);
        if deletions.is_requested || has_waited { deletions.end_index } else { 0 }
    }

    /// The age of the oldest deletion whose records may still be on a disk.
    pub fn oldest_age_ms(&self, now_ms: u64) -> Option<u64> {
        self.deletions().map(|deletions| now_ms.saturating_sub(deletions.since_ms)).max()
    }

    /// The age by which a deletion must be erased: the delay, the wait for backups, and as long again for the work.
    pub fn deadline_ms(&self) -> Option<u64> {
        Some(self.delay_ms?.saturating_add(2 * self.backup_wait_ms()?))
    }

    /// By how much the oldest deletion has missed the deadline. 0 if it has not.
    pub fn overdue_ms(&self, now_ms: u64) -> u64 {
        let age_and_deadline = self.oldest_age_ms(now_ms).zip(self.deadline_ms());
        age_and_deadline.map_or(0, |(age_ms, deadline_ms)| age_ms.saturating_sub(deadline_ms))
    }

    /// Forgets the deletions that precede `start`.
    #[must_use]
    pub fn after_purge(self, start: LogStart) -> Erasures {
        let remains = |deletions: &Deletions| deletions.end_index > start.first_index;
        // A request is fulfilled only by an erasure, which no relocation in progress can overtake.
        let waiting = self.waiting.filter(|waiting| waiting.is_requested || remains(waiting));
        Erasures {
            waiting: waiting.map(|it| Deletions { since_ms: it.since_ms.max(start.counted_ms), ..it }),
            running: self.running.filter(|running| remains(&running.deletions)),
            erased_end: self.erased_end.max(start.first_index),
            ..self
        }
    }

    /// Records that the entries up to `index` have records that nobody may read any more.
    pub(crate) fn note_deletion(&mut self, index: u64, now_ms: u64) -> &mut Deletions {
        let waiting = self.waiting.get_or_insert(Deletions { since_ms: now_ms, end_index: 0, is_requested: false });
        waiting.end_index = index.saturating_add(1);
        waiting
    }

    /// Applies the command in the entry `index`.
    pub(crate) fn apply(&mut self, change: ErasureChange, index: u64, now_ms: u64) {
        match change {
            ErasureChange::Begin => {
                // The new erasure takes over from one that has not ended.
                let since_ms = self.deletions().map(|deletions| deletions.since_ms).min().unwrap_or(now_ms);
                let deletions = Deletions { since_ms, end_index: index, is_requested: self.is_requested() };
                self.running = Some(RunningErasure { deletions, began_ms: now_ms });
                self.waiting = None;
            }
            ErasureChange::NotePurge(start) => *self = self.after_purge(start),
            ErasureChange::Request => match &mut self.running {
                Some(running) if self.waiting.is_none() => running.deletions.is_requested = true,
                _ => self.note_deletion(index, now_ms).is_requested = true,
            },
            ErasureChange::SetDelay(delay_ms) => self.delay_ms = delay_ms,
            ErasureChange::NoteRestore => _ = self.note_deletion(index, now_ms),
        }
    }

    fn deletions(&self) -> impl Iterator<Item = Deletions> {
        self.running.map(|running| running.deletions).into_iter().chain(self.waiting)
    }
}

#[cfg(test)]
mod tests;
