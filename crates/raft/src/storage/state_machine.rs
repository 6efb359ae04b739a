//! openraft's state machine: applies committed entries to the state.
//!
//! A snapshot contains no records. It is the state at a segment boundary, which the segment's `.state` file already
//! contains. So building a snapshot writes nothing. A trim chooses the boundary.

use crate::storage::applied::{AppliedSummary, ApplyProgress};
use crate::storage::deferred_payloads::PayloadReader;
use crate::storage::log_store::LogStore;
use crate::storage::shared::SharedState;
use crate::telemetry::trace_events::TraceEventKind;
use crate::types::{self, LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use futures_util::stream::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use seedlog_log::AppliedUpTo;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{Mutex, RwLock, probe};
use seedlog_state::Outcome;
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::entry::{BadPayload, Entry};
use seedlog_state::topics::PartitionId;
use std::io;
use std::sync::{Arc, RwLockReadGuard};

/// After this many entries, callers and readers learn about the progress.
const PUBLISH_EVERY: Threshold = Threshold::new(256, "short_steps", 3);
/// The outcome of a topic change lists all partitions of the topic. With more than this many, it is sent without
/// waiting for later entries, because hundreds of such changes are committed at once when a lost majority returns.
const WAITING_PARTITIONS_MAX: Threshold = Threshold::new(100, "short_steps", 1);

pub type Raft = openraft::Raft<TypeConfig, StateMachine>;

pub struct StateMachine {
    state: SharedState,
    progress: ApplyProgress,
    store: LogStore,
    /// The partitions that got readable records since the progress was published.
    grown: Vec<PartitionId>,
    current: CurrentSnapshot,
}

/// The snapshot for followers that need entries from before the start of the log. It is never older than the last
/// purge.
#[derive(Clone)]
pub struct CurrentSnapshot {
    checkpoint: Arc<Mutex<Option<LazyCheckpoint>>>,
}

impl CurrentSnapshot {
    fn get(&self) -> Option<LazyCheckpoint> {
        self.checkpoint.lock().clone()
    }

    /// Replaces the current snapshot if `to` is newer.
    pub fn advance(&self, to: LazyCheckpoint) {
        let mut current = self.checkpoint.lock();
        if current.as_ref().is_none_or(|current| to.outline().last > current.outline().last) {
            *current = Some(to);
        }
    }
}

impl StateMachine {
    /// Starts from `applied`, the state at the last applied entry. `start` is the state before the first entry of the
    /// log.
    pub fn new(applied: Checkpoint, start: Checkpoint, store: LogStore, progress: ApplyProgress) -> StateMachine {
        let start = start.last.is_some().then(|| start.into());
        probe(|| AppliedUpTo(applied.last));
        progress.publish_access(&applied.state.access);
        progress.publish(AppliedSummary::from(&applied), []);
        let state = Arc::new(RwLock::new(applied));
        StateMachine {
            state,
            progress,
            store,
            grown: Vec::new(),
            current: CurrentSnapshot { checkpoint: Arc::new(Mutex::new(start)) },
        }
    }

    pub fn shared_state(&self) -> SharedState {
        self.state.clone()
    }

    pub fn current_snapshot(&self) -> CurrentSnapshot {
        self.current.clone()
    }

    fn state(&self) -> RwLockReadGuard<'_, Checkpoint> {
        self.state.read()
    }

    fn apply_entry(&mut self, entry: &Entry) -> Result<Outcome, BadPayload> {
        let mut applied = self.state.write();
        // openraft's own tests of a state machine leave gaps between the indexes.
        assert!(Some(entry.id) > applied.last, "entry {} is applied after {:?}", entry.id, applied.last);

        let step = applied.state.decide(entry)?;
        probe(|| AppliedUpTo(Some(entry.id)));
        self.grown.extend(applied.state.partitions_extended_by(&step));
        let outcome = applied.apply_decision(entry, step);
        assert_eq!(applied.last, Some(entry.id), "the state must end at the entry that was just applied");
        self.progress.publish_access(&applied.state.access);
        Ok(outcome)
    }

    /// Publishes the progress and then sends the outcomes, so that a caller with a response can read its records.
    /// `began` is when the state machine received the entries.
    fn respond(&mut self, responses: &mut Vec<(ApplyResponder<TypeConfig>, Outcome)>, began: Instant) {
        let applied = AppliedSummary::from(&*self.state());
        self.store.shared().trace_events.note(applied.last, [(TraceEventKind::Apply, began, clock::now())]);
        self.progress.publish(applied, self.grown.drain(..));
        for (responder, response) in responses.drain(..) {
            responder.send(response);
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = LazyCheckpoint;
    type SnapshotBuilder = CurrentSnapshot;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let state = self.state();
        let membership = types::stored_membership(&state).map_err(io::Error::other)?;
        Ok((state.last.map(types::log_id), membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let began = clock::now();
        let mut payloads = PayloadReader::default();
        let mut responses = Vec::new();
        let mut applied_count = 0;
        let mut last = None;
        let mut proposed_here = false;
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let (following, _) = entries.size_hint();
            let entry = payloads.restore(&self.store, &entry, following as u64).await?;
            let outcome = self.apply_entry(&entry);
            let outcome = outcome.map_err(|error| io::Error::other(format!("apply entry {}: {error}", entry.id)))?;
            last = Some(entry.id.index);

            let is_large =
                matches!(&outcome, Outcome::Topic(topic) if topic.partitions.len() > WAITING_PARTITIONS_MAX.get());
            if let Some(responder) = responder {
                proposed_here = true;
                responses.push((responder, outcome));
            }
            applied_count += 1;
            if applied_count % PUBLISH_EVERY.get() == 0 || is_large {
                self.respond(&mut responses, began);
            }
        }

        self.respond(&mut responses, began);
        if let Some(last) = last {
            self.store.shared().write_metrics.record_apply(last, began, proposed_here);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> CurrentSnapshot {
        self.current.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: LazyCheckpoint) -> io::Result<()> {
        // This is cheap, because the snapshot was decoded when it arrived.
        let snapshot = snapshot.decode();
        if meta.last_log_id != snapshot.last.map(types::log_id) {
            return Err(io::Error::other("the snapshot's last entry differs from its metadata"));
        }

        // openraft ignores a leader's snapshot unless it is newer than the committed entry.
        let applied = self.state().last;
        assert!(applied <= snapshot.last, "a snapshot up to {:?} is installed after entry {applied:?}", snapshot.last);

        self.store.install(snapshot.clone()).await?;
        self.current.advance(snapshot.clone().into());
        probe(|| AppliedUpTo(snapshot.last));
        *self.state.write() = snapshot.clone();
        self.progress.publish_access(&snapshot.state.access);
        self.progress.publish(AppliedSummary::from(&snapshot), snapshot.state.topics.partitions().map(|it| it.id));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.current.get().map(types::snapshot_of).transpose().map_err(io::Error::other)
    }
}

/// The snapshot already exists: the trim that asks for it has chosen it.
impl RaftSnapshotBuilder<TypeConfig> for CurrentSnapshot {
    type SnapshotData = LazyCheckpoint;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        // Before the first trim there is no snapshot. openraft treats the empty one as none.
        types::snapshot_of(self.get().unwrap_or_default()).map_err(io::Error::other)
    }
}
