//! A ring buffer of this node's recent writes, syncs, replications, commits and applies, with their times. Traces and
//! the simulation's checks are built from these events.
//!
//! An event covers a write batch, an append request or a group of applied entries, so its cost does not depend on the
//! number of records. When a traced call ends, `spans.rs` looks up the events that cover its entry.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The capacity of the buffer: about 400 KiB, or several seconds on a busy node.
const EVENTS_MAX: usize = 8192;
/// How far out of order events can be, since several threads record them.
const RECORDING_DELAY_MAX: Duration = Duration::from_millis(10);

/// What this node did with entries, or what a peer did for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceEventKind {
    /// Wrote a batch.
    Write,
    /// Made the batch durable.
    Sync,
    /// Sent entries to this peer, which has made them durable and responded.
    Replicate {
        peer: NodeId,
    },
    /// Learned that the entries are committed. This event has no duration.
    Commit,
    Apply,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceEvent {
    pub action: TraceEventKind,
    /// The last entry that the event covers. Its range begins after that of the previous event of the same kind.
    pub last: EntryId,
    pub began: Instant,
    pub ended: Instant,
}

/// The recent events, in the order in which they ended. Clones share the buffer.
#[derive(Clone, Default)]
pub struct TraceEventBuffer {
    /// `None` if tracing is off.
    events: Option<Arc<Mutex<EventRing>>>,
}

#[derive(Default)]
struct EventRing {
    kept: VecDeque<TraceEvent>,
    /// How many events were removed from the front, which is also the sequence number of the oldest one left.
    evicted_count: u64,
}

impl TraceEventBuffer {
    pub fn new(is_enabled: bool) -> TraceEventBuffer {
        TraceEventBuffer { events: is_enabled.then(Arc::default) }
    }

    /// Records events, each given as its kind, start and end. `last` is their last entry; without one, nothing is
    /// recorded.
    pub fn note<const N: usize>(&self, last: Option<EntryId>, events: [(TraceEventKind, Instant, Instant); N]) {
        let (Some(buffer), Some(last)) = (&self.events, last) else { return };
        let mut buffer = buffer.lock();
        for (action, began, ended) in events {
            if buffer.kept.len() == EVENTS_MAX {
                buffer.kept.pop_front();
                buffer.evicted_count += 1;
            }
            buffer.kept.push_back(TraceEvent { action, last, began, ended });
        }
    }

    /// Returns the events that cover `entry`, which was proposed at `since`: at most one of each kind. An event is
    /// missing if it has not ended yet or has been evicted.
    pub fn events_of(&self, entry: EntryId, since: Instant) -> Vec<TraceEvent> {
        let mut found: Vec<TraceEvent> = Vec::new();
        let Some(buffer) = &self.events else { return found };
        let buffer = buffer.lock();
        let recent = buffer.kept.iter().rev().take_while(|event| event.ended + RECORDING_DELAY_MAX >= since);
        for event in recent.filter(|event| event.last >= entry && event.ended >= since) {
            // The entry belongs to the earliest event that reaches it, and this loop runs from newest to oldest.
            match found.iter_mut().find(|later| later.action == event.action) {
                Some(later) => *later = *event,
                None => found.push(*event),
            }
        }
        found
    }

    /// Returns the events from sequence number `from` on, and the number to pass next time.
    pub fn since(&self, from: u64) -> (Vec<TraceEvent>, u64) {
        let Some(buffer) = &self.events else { return (Vec::new(), from) };
        let buffer = buffer.lock();
        let skipped = usize::try_from(from.saturating_sub(buffer.evicted_count)).unwrap_or(usize::MAX);
        let events = buffer.kept.iter().skip(skipped).copied().collect();
        (events, buffer.evicted_count + buffer.kept.len() as u64)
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
        let buffer = TraceEventBuffer::new(true);
        let start = clock::now();
        let at = |ms: u32| start + ms * MS;
        let write = |last, ms| buffer.note(Some(last), [(TraceEventKind::Write, at(ms), at(ms + 1))]);
        write(id(1, 4), 100);
        write(id(1, 9), 110);
        write(id(1, 12), 120);
        buffer.note(Some(id(1, 12)), [(TraceEventKind::Replicate { peer: NodeId(2) }, at(121), at(125))]);
        let found = |index| {
            let events = buffer.events_of(id(1, index), at(100));
            events.into_iter().map(|event| (event.action, event.began)).collect::<Vec<_>>()
        };
        let sent = (TraceEventKind::Replicate { peer: NodeId(2) }, at(121));
        assert_eq!(found(5), [sent, (TraceEventKind::Write, at(110))]);
        assert_eq!(found(9), [sent, (TraceEventKind::Write, at(110))]);
        assert_eq!(found(10), [sent, (TraceEventKind::Write, at(120))]);
        assert_eq!(found(13), []);
    }

    #[tokio::test]
    async fn the_steps_of_an_earlier_leader_and_from_before_the_call_are_others() {
        let buffer = TraceEventBuffer::new(true);
        let start = clock::now();
        buffer.note(Some(id(1, 20)), [(TraceEventKind::Write, start, start + 100 * MS)]);
        buffer.note(Some(id(2, 11)), [(TraceEventKind::Write, start, start + 200 * MS)]);
        let ended = |entry, since| buffer.events_of(entry, since).first().map(|event| event.ended - start);
        assert_eq!(ended(id(2, 10), start), Some(200 * MS));
        assert_eq!(ended(id(1, 10), start), Some(100 * MS));
        assert_eq!(ended(id(1, 10), start + 101 * MS), Some(200 * MS));
        assert_eq!(ended(id(1, 10), start + 201 * MS), None);
    }

    #[tokio::test]
    async fn the_journal_is_bounded_and_its_readers_miss_no_step_that_is_left() {
        let buffer = TraceEventBuffer::new(true);
        let now = clock::now();
        let note = |count: usize| {
            for index in 0..count {
                buffer.note(Some(id(1, index as u64)), [(TraceEventKind::Apply, now, now)]);
            }
        };
        note(3);
        let (events, next) = buffer.since(1);
        assert_eq!((events.len(), next), (2, 3));
        note(EVENTS_MAX);
        let (events, next) = buffer.since(next);
        assert_eq!((events.len(), next), (EVENTS_MAX, 3 + EVENTS_MAX as u64));
        assert_eq!(buffer.since(next), (vec![], next));
    }

    #[tokio::test]
    async fn a_journal_without_readers_notes_nothing() {
        let buffer = TraceEventBuffer::new(false);
        let now = clock::now();
        buffer.note(Some(id(1, 1)), [(TraceEventKind::Apply, now, now)]);
        assert_eq!(buffer.since(0), (vec![], 0));
    }
}
