//! Proposes entries: appends them, or forwards them to the leader. `resources.rs` reserves their memory and disk space,
//! and `pending.rs` waits for their outcomes.
//!
//! Concurrent calls share a write and a sync without a task of ours: openraft appends all its queued entries together,
//! and the writer writes all queued appends as one batch.

pub(crate) mod admission;
pub(crate) mod append_time;
pub(crate) mod backlog;
pub(crate) mod growth;
pub(crate) mod pending;
pub(crate) mod proposer;
mod resources;
pub(crate) mod responder;
pub(crate) mod run_id;

use crate::error::ProposeError;
use crate::leader::{AttemptError, KnownLeader};
use crate::node::Node;
use crate::peer::ProposeResult;
use crate::propose::admission::EntryDraft;
use crate::propose::pending::{OutcomeReceiver, PendingProposal};
use crate::propose::resources::AdmissionPermits;
use crate::propose::responder::Responder;
use crate::stop::StopReason;
use crate::storage::entry_reservation::EntryReservation;
use crate::storage::reserve::WritePurpose;
use crate::telemetry::begin_forward_span;
use crate::types::{Proposal, WriteError};
use futures_util::future::BoxFuture;
use seedlog_runtime::{clock, select};
use seedlog_state::entry::DecodedPayload;
use seedlog_state::{Command, Outcome};
use seedlog_trace::Call;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The most disk space that an entry needs beside its records: the headers of batch and frame, padding, an index row
/// and the call's conditions. The space check counts it, because many tiny records need more space than their bytes.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 296;

/// The memory for uncommitted commands that free disk space. It is their own, so that they never wait behind records.
const FREEING_BYTES_MAX: usize = 1 << 20;

impl Node {
    /// Proposes a command, and returns what the log did with it.
    ///
    /// # Errors
    /// As [`Node::commit_entry`].
    pub async fn submit_command(&self, command: Command) -> Result<Outcome, ProposeError> {
        Ok(self.commit_command(command).await?.outcome)
    }

    /// As [`Node::submit_command`], but also returns the entry's term and a bookmark that covers it.
    pub fn commit_command(&self, command: Command) -> BoxFuture<'_, ProposeResult> {
        Box::pin(async move {
            // Destructive actions are logged for the audit, unless it is certain that they had no effect.
            let actions = self.audit_command(&command);
            let draft = self.draft_command(command);
            let applied = self.commit_entry(None, &draft).await;
            let is_stale = applied.is_err() && self.check_fresh(&draft).is_err();
            let applied = applied.and_then(|applied| match applied.outcome {
                Outcome::Refused(refusal) => Err(refusal.into()),
                _ => Ok(applied),
            });
            let had_no_effect = |error: &ProposeError| !matches!(error, ProposeError::Unknown { .. });
            actions.end(&applied, had_no_effect);

            if is_stale {
                // Some clients retry only a few times. Their next attempt must not look stale, too.
                self.monitor().recovered_from_pause().await;
            }
            applied
        })
    }

    /// Proposes the entry to one leader after another, as long as it is certain that none has appended it.
    /// Returns when the entry is committed and applied.
    ///
    /// # Errors
    /// Every error except [`ProposeError::Unknown`] guarantees that nothing was appended.
    pub async fn commit_entry(&self, call: Option<&Arc<Call>>, draft: &EntryDraft) -> ProposeResult {
        let deadline = clock::now() + self.config().leader_wait_max;
        self.call_leader(deadline, |known_leader| async move {
            let applied = match self.submit(&known_leader, call, draft).await {
                Ok(pending) => pending.applied().await,
                Err(refused) => Err(refused),
            };

            // Another attempt is useless if this node is removed, or if its stalled disk keeps it from learning of its
            // successor.
            let is_stalled_leader = known_leader == KnownLeader::ThisNode && self.monitor().check_disk().is_err();
            let is_stuck = is_stalled_leader || self.monitor().is_removed();
            applied.map_err(|error| match error {
                ProposeError::NotLeader { .. } if !is_stuck => AttemptError::Retriable(error),
                _ => AttemptError::Final(error),
            })
        })
        .await
    }

    /// Proposes the entry to the current leader, and neither waits for the outcome nor tries again. The entries that
    /// one task proposes in turn keep their order.
    ///
    /// # Errors
    /// As [`Node::commit_entry`].
    pub async fn propose(&self, call: Option<&Arc<Call>>, draft: &EntryDraft) -> Result<PendingProposal, ProposeError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let known_leader = self.wait_for_leader(deadline).await;
        self.submit(&known_leader, call, draft).await
    }

    /// Commits a command that this node issues as the leader: its run id, a time count or a new feature level.
    ///
    /// These commands skip admission. They are tiny, no client can flood the log with them, and the cluster needs them
    /// even when the memory or the disk is full. They are never forwarded, and leave the log's append time as it is.
    pub(crate) async fn write_without_admission(&self, command: Command) -> Result<Outcome, WriteError> {
        let payload = command.encode().into();
        let proposal = Proposal { command: true, time_ms: 0, payload, reserved: EntryReservation::default() };
        Ok(self.raft().client_write(proposal).await?.data)
    }

    /// Commits a time count: `elapsed` has passed on this node's monotonic clock while it led in `term`.
    ///
    /// # Errors
    /// If the time count may be missing in the log.
    pub fn commit_time_count(&self, term: u64, elapsed: Duration) -> BoxFuture<'_, Result<(), ProposeError>> {
        let command = Command::CountTime { term, ms: elapsed.as_millis() as u64 };
        Box::pin(async move {
            match clock::timeout(self.config().response_timeout, self.write_without_admission(command)).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(error)) => Err(ProposeError::Unknown { reason: error.to_string() }),
                Err(late) => Err(ProposeError::Unknown { reason: late.to_string() }),
            }
        })
    }

    /// Proposes the entry here or forwards it, depending on who leads.
    async fn submit(
        &self,
        known_leader: &KnownLeader,
        call: Option<&Arc<Call>>,
        draft: &EntryDraft,
    ) -> Result<PendingProposal, ProposeError> {
        self.check_running()?;
        let leader = match known_leader {
            KnownLeader::ThisNode => return self.propose_here(call, draft).await,
            KnownLeader::OtherNode(leader) if !self.monitor().is_removed() => leader,
            KnownLeader::OtherNode(_) | KnownLeader::Unknown => return Err(ProposeError::NotLeader { leader: None }),
        };

        let AdmissionPermits { memory, backlog_permit } = self.admit(draft).await?;
        self.check_fresh(draft)?;
        let reserved = EntryReservation::new(Some(memory), None);
        let (forward, trace) = call.map(|call| begin_forward_span(self, leader.node_id, call)).unzip();
        let response = self.group.proposer.forwarder.submit(leader, trace, draft, reserved.clone(), backlog_permit);
        Ok(PendingProposal::new(self, OutcomeReceiver::Forwarded(response), reserved).traced(call, forward))
    }

    /// Proposes an entry only if this node is the leader; the entry is never forwarded. Does not wait for the outcome.
    ///
    /// # Errors
    /// As [`Node::commit_entry`].
    pub async fn propose_here(
        &self,
        call: Option<&Arc<Call>>,
        draft: &EntryDraft,
    ) -> Result<PendingProposal, ProposeError> {
        if self.monitor().check_disk().is_err() {
            // This node is about to transfer the leadership. New entries would only take memory.
            return Err(ProposeError::NotLeader { leader: None });
        }

        // A new cluster refuses writes until enough of its founders, the nodes named in `--bootstrap-expect`, vote. It
        // accepts the entries that nodes issue themselves: a node that has lost entries needs one before it can vote.
        if needs_founders(draft) && self.awaited_founders().is_some() {
            return Err(ProposeError::NotLeader { leader: None });
        }

        // The run id of this process comes before its first change, so that bookmarks can detect a rollback.
        let has_begun_run = *self.group.proposer.has_begun_run.borrow();
        if !has_begun_run && draft.decoded.changes_history() {
            Box::pin(self.wait_for_run()).await?;
        }

        // A former leader must not wait here. Its backlog may hold calls that it has forwarded to the new leader, while
        // the backlog of that node holds this call.
        let permits = select! {
            permits = self.admit(draft) => permits?,
            () = self.wait_for_leader_change(&KnownLeader::ThisNode) => {
                return Err(ProposeError::NotLeader { leader: self.monitor().leader_elsewhere() });
            }
        };
        let pending = self.append(draft, permits).await?;
        Ok(pending.traced(call, None))
    }

    /// Reserves the entry's growth of the state and its disk space, and hands the entry to openraft.
    async fn append(&self, draft: &EntryDraft, mut permits: AdmissionPermits) -> Result<PendingProposal, ProposeError> {
        let growth = self.admit_growth(&draft.decoded).await?;
        let payload = draft.payload.clone();
        let disk_bytes = (payload.len() + ENTRY_OVERHEAD_BYTES) as u64;
        let disk_space = match self.disk_purpose(draft) {
            Some(purpose) => Some(self.reserve_disk(purpose, disk_bytes).await?),
            None => None,
        };
        self.check_running()?;
        self.check_fresh(draft)?;

        if draft.requirements().purpose != Some(WritePurpose::Freeing) {
            self.group.proposer.client_bytes.fetch_add(payload.len() as u64, Ordering::Relaxed);
        }
        // The outcome may outlive the entry, so it keeps a part of the memory.
        let responder_memory = permits.memory.split(ENTRY_OVERHEAD_BYTES);
        let (responder, response) = Responder::new_pair(responder_memory, permits.backlog_permit, growth);
        let reserved = EntryReservation::new(Some(permits.memory), disk_space);
        let proposal = Proposal {
            command: draft.is_command(),
            time_ms: self.append_time_ms(),
            payload,
            reserved: reserved.clone(),
        };
        match self.raft().client_write_ff(proposal, Some(responder)).await {
            Ok(()) => Ok(PendingProposal::new(self, OutcomeReceiver::Local(response), reserved)),
            // openraft did not accept the proposal.
            Err(fatal) => Err(ProposeError::Stopped(self.stopped_by(&fatal))),
        }
    }

    /// Refuses a command that could undo later changes if its request is *stale*: it may have waited through a *pause*,
    /// a time in which this process was frozen, so its client may have repeated it elsewhere and moved on. Any other
    /// request is *fresh*. See `pauses.rs`.
    pub(crate) fn check_fresh(&self, draft: &EntryDraft) -> Result<(), ProposeError> {
        if draft.must_be_fresh() {
            self.check_request_is_fresh()?;
        }
        Ok(())
    }

    fn check_running(&self) -> Result<(), ProposeError> {
        self.stop_reason().map_or(Ok(()), |reason| Err(ProposeError::Stopped(reason)))
    }

    fn stop_reason_or_shutdown(&self) -> StopReason {
        self.stop_reason().unwrap_or(StopReason::Shutdown)
    }
}

/// Whether the entry is refused while a new cluster waits for its founders: it needs disk space, or deletes a topic.
fn needs_founders(draft: &EntryDraft) -> bool {
    let deletes_topic = match &draft.decoded {
        DecodedPayload::Command { command, .. } => matches!(**command, Command::DeleteTopic { .. }),
        _ => false,
    };
    draft.requirements().purpose.is_some() || deletes_topic
}
