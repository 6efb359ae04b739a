//! [`Journal`]: the recent steps of this node on the way of an entry, for traces and for the simulation's checks.
//!
//! A step belongs to a write batch, an append request or a set of applied entries, never to a single record. So the
//! journal costs some clock reads for each batch, however many records it has. When a call is over and the tracer keeps
//! it, `spans.rs` looks up the steps that had its entry. `late.rs` waits for the peers that have not responded yet.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::Instant;
use seedlog_state::entry::EntryId;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// How many steps the journal remembers: about 400 KiB, and several seconds of a busy node.
const STEPS_MAX: usize = 8192;
/// Several threads note steps. A thread may note its step this late, after newer steps of others.
const NOTING_MAX: Duration = Duration::from_millis(10);

/// What this node did with entries, or what a peer did for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Wrote a batch.
    Write,
    /// Made the batch durable.
    Sync,
    /// Sent entries to this peer, which has made them durable and responded.
    Replicate {
        peer: u64,
    },
    /// Learned that the entries are committed. Such a step has no duration.
    Commit,
    Apply,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    pub action: Action,
    /// The last entry of the step. The first one follows the last one of the previous step.
    pub last: EntryId,
    pub began: Instant,
    pub ended: Instant,
}

/// The steps of this node in the order in which they ended. Clones share them.
#[derive(Clone, Default)]
pub struct Journal {
    /// `None` if nobody reads the journal.
    steps: Option<Arc<Mutex<Steps>>>,
}

#[derive(Default)]
struct Steps {
    kept: VecDeque<Step>,
    /// How many steps were removed from the front.
    forgotten: u64,
}

impl Journal {
    pub fn new(is_read: bool) -> Journal {
        Journal { steps: is_read.then(Arc::default) }
    }

    /// Notes steps that have ended. `last` is `None` if the steps had no entries.
    pub fn note<const N: usize>(&self, last: Option<EntryId>, steps: [(Action, Instant, Instant); N]) {
        let (Some(journal), Some(last)) = (&self.steps, last) else { return };
        let mut journal = journal.lock();
        for (action, began, ended) in steps {
            if journal.kept.len() == STEPS_MAX {
                journal.kept.pop_front();
                journal.forgotten += 1;
            }
            journal.kept.push_back(Step { action, last, began, ended });
        }
    }

    /// The steps that had the entry, which was proposed at `since`: at most one for each action. A step is missing if
    /// it has not ended yet, or if the journal has forgotten it.
    pub fn steps_of(&self, entry: EntryId, since: Instant) -> Vec<Step> {
        let mut found: Vec<Step> = Vec::new();
        let Some(journal) = &self.steps else { return found };
        let journal = journal.lock();
        let recent = journal.kept.iter().rev().take_while(|step| step.ended + NOTING_MAX >= since);
        for step in recent.filter(|step| step.last >= entry && step.ended >= since) {
            // The earliest step that reaches the entry is the one that had it.
            match found.iter_mut().find(|later| later.action == step.action) {
                Some(later) => *later = *step,
                None => found.push(*step),
            }
        }
        found
    }

    /// The steps from number `from` on, and the number of the next one.
    pub fn since(&self, from: u64) -> (Vec<Step>, u64) {
        let Some(journal) = &self.steps else { return (Vec::new(), from) };
        let journal = journal.lock();
        let skipped = usize::try_from(from.saturating_sub(journal.forgotten)).unwrap_or(usize::MAX);
        let steps = journal.kept.iter().skip(skipped).copied().collect();
        (steps, journal.forgotten + journal.kept.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    const MS: Duration = Duration::from_millis(1);

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term, index }
    }

    #[tokio::test]
    async fn an_entry_finds_the_first_step_that_reaches_it() {
        let journal = Journal::new(true);
        let start = clock::now();
        let at = |ms: u32| start + ms * MS;
        let write = |last, ms| journal.note(Some(last), [(Action::Write, at(ms), at(ms + 1))]);
        write(id(1, 4), 100);
        write(id(1, 9), 110);
        write(id(1, 12), 120);
        journal.note(Some(id(1, 12)), [(Action::Replicate { peer: 2 }, at(121), at(125))]);
        let found = |index| {
            let steps = journal.steps_of(id(1, index), at(100));
            steps.into_iter().map(|step| (step.action, step.began)).collect::<Vec<_>>()
        };
        let sent = (Action::Replicate { peer: 2 }, at(121));
        assert_eq!(found(5), [sent, (Action::Write, at(110))]);
        assert_eq!(found(9), [sent, (Action::Write, at(110))]);
        assert_eq!(found(10), [sent, (Action::Write, at(120))]);
        assert_eq!(found(13), []);
    }

    #[tokio::test]
    async fn the_steps_of_an_earlier_leader_and_from_before_the_call_are_others() {
        let journal = Journal::new(true);
        let start = clock::now();
        journal.note(Some(id(1, 20)), [(Action::Write, start, start + 100 * MS)]);
        journal.note(Some(id(2, 11)), [(Action::Write, start, start + 200 * MS)]);
        let ended = |entry, since| journal.steps_of(entry, since).first().map(|step| step.ended - start);
        assert_eq!(ended(id(2, 10), start), Some(200 * MS));
        assert_eq!(ended(id(1, 10), start), Some(100 * MS));
        assert_eq!(ended(id(1, 10), start + 101 * MS), Some(200 * MS));
        assert_eq!(ended(id(1, 10), start + 201 * MS), None);
    }

    #[tokio::test]
    async fn the_journal_is_bounded_and_its_readers_miss_no_step_that_is_left() {
        let journal = Journal::new(true);
        let now = clock::now();
        let note = |count: usize| {
            for index in 0..count {
                journal.note(Some(id(1, index as u64)), [(Action::Apply, now, now)]);
            }
        };
        note(3);
        let (steps, next) = journal.since(1);
        assert_eq!((steps.len(), next), (2, 3));
        note(STEPS_MAX);
        let (steps, next) = journal.since(next);
        assert_eq!((steps.len(), next), (STEPS_MAX, 3 + STEPS_MAX as u64));
        assert_eq!(journal.since(next), (vec![], next));
    }

    #[tokio::test]
    async fn a_journal_without_readers_notes_nothing() {
        let journal = Journal::new(false);
        let now = clock::now();
        journal.note(Some(id(1, 1)), [(Action::Apply, now, now)]);
        assert_eq!(journal.since(0), (vec![], 0));
    }
}
