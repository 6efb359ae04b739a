//! Proposes entries: admits them, appends them or forwards them to the leader, and waits for their outcomes.
//!
//! Concurrent calls share a write and a sync without a task of ours: openraft appends all its queued entries together,
//! and the writer writes all queued appends as one batch.

pub(crate) mod admission;
pub(crate) mod append_time;
pub(crate) mod backlog;
pub(crate) mod growth;
pub(crate) mod proposer;
pub(crate) mod responder;
pub(crate) mod run_id;

use crate::error::ProposeError;
use crate::leader::{self, AttemptError, KnownLeader};
use crate::node::Node;
use crate::peer::budget::payload_bytes_max;
use crate::peer::{AppliedEntry, ProposeResult};
use crate::propose::admission::EntryDraft;
use crate::propose::backlog::BacklogPermit;
use crate::propose::responder::Responder;
use crate::stop::StopReason;
use crate::storage::disk_space::{DiskFullError, DiskReservation};
use crate::storage::entry_reservation::EntryReservation;
use crate::storage::reserve::WritePurpose;
use crate::telemetry::{ForwardSpan, TracedProposal, begin_forward_span};
use crate::types::{Proposal, TypeConfig, WriteError, entry_id};
use futures_util::future::BoxFuture;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{FairPermit, select};
use seedlog_state::entry::DecodedPayload;
use seedlog_state::{Command, Outcome};
use seedlog_trace::Call;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;

/// The most disk space that an entry needs beside its records: the headers of batch and frame, padding, an index row
/// and the call's conditions. The space check counts it, because many tiny records need more space than their bytes.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 296;

/// The memory for uncommitted commands that free disk space. It is their own, so that they never wait behind records.
const FREEING_BYTES_MAX: usize = 1 << 20;

/// A proposed entry. Dropping this value does not withdraw the entry.
pub struct PendingProposal {
    response: OutcomeReceiver,
    node: Node,
    /// After this time the outcome counts as unknown.
    deadline: Instant,
    traced: Option<TracedProposal>,
    /// Shared with the entry, so that the reservation lasts until the caller has its response.
    _reserved: EntryReservation,
}

enum OutcomeReceiver {
    Local(OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>),
    /// The leader responds to a forwarded call.
    Forwarded(oneshot::Receiver<ProposeResult>),
}

/// What an entry holds before it is proposed or forwarded.
struct AdmissionPermits {
    memory: FairPermit,
    /// `None` if the entry bypasses the backlog.
    backlog_permit: Option<BacklogPermit>,
}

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
            let actions = self.audit_command(&command);
            let draft = self.draft_command(command);
            let applied = self.commit_entry(None, &draft).await;
            let is_stale = applied.is_err() && self.check_fresh(&draft).is_err();
            let applied = applied.and_then(|applied| match applied.outcome {
                Outcome::Refused(refusal) => Err(refusal.into()),
                _ => Ok(applied),
            });
            actions.end(&applied, |error| !matches!(error, ProposeError::Unknown { .. }));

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

            // With a stalled disk, this node may not learn of its successor for a long time.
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
        let proposal = Proposal::new(true, 0, command.encode().into());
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
        Ok(self.pending(OutcomeReceiver::Forwarded(response), reserved).traced(call, forward))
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

        // The other entries come from the nodes themselves. A node that has lost entries needs one before it can vote.
        let deletes_topic = match &draft.decoded {
            DecodedPayload::Command { command, .. } => matches!(**command, Command::DeleteTopic { .. }),
            _ => false,
        };
        if (draft.requirements().purpose.is_some() || deletes_topic) && self.awaited_founders().is_some() {
            return Err(ProposeError::NotLeader { leader: None });
        }

        let has_begun_run = *self.group.proposer.has_begun_run.borrow();
        if !has_begun_run && draft.decoded.changes_history() {
            Box::pin(self.wait_for_run()).await?;
        }

        // A former leader must not wait here. Its backlog may hold calls that it has forwarded to the new leader, while
        // the backlog of that node holds this call.
        let AdmissionPermits { memory, backlog_permit } = select! {
            permits = self.admit(draft) => permits?,
            () = self.wait_for_leader_change(&KnownLeader::ThisNode) => {
                return Err(ProposeError::NotLeader { leader: self.monitor().leader_elsewhere() });
            }
        };
        let pending = self.append(draft, memory, backlog_permit).await?;
        Ok(pending.traced(call, None))
    }

    async fn enter_backlog(&self, payload: &[u8], deadline: Instant) -> Result<BacklogPermit, ProposeError> {
        let backlog = &self.group.proposer.backlog;
        let bytes = payload.len() + ENTRY_OVERHEAD_BYTES;
        match clock::timeout(deadline - clock::now(), backlog.enter(&self.owner, bytes)).await {
            Ok(backlog_permit) => Ok(backlog_permit),
            Err(_) if self.monitor().is_ready() => Err(ProposeError::Busy {
                reason: format!(
                    "this node is waiting for the disks or the network to commit {} bytes",
                    backlog.bytes()
                ),
            }),
            Err(_) => Err(ProposeError::NotLeader { leader: None }),
        }
    }

    /// Reserves the memory of an entry and its share of the backlog, before the entry is proposed or forwarded.
    async fn admit(&self, draft: &EntryDraft) -> Result<AdmissionPermits, ProposeError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let memory = self.reserve_memory(draft).await?;

        // A command that frees disk space does not wait behind records. Nor does an entry that full disks will refuse.
        let frees = draft.requirements().purpose != Some(WritePurpose::Records);
        if frees || self.monitor().blocked_by_full_disks().is_some() {
            return Ok(AdmissionPermits { memory, backlog_permit: None });
        }

        let backlog_permit = self.enter_backlog(&draft.payload, deadline).await?;
        Ok(AdmissionPermits { memory, backlog_permit: Some(backlog_permit) })
    }

    async fn reserve_memory(&self, draft: &EntryDraft) -> Result<FairPermit, ProposeError> {
        self.check_level(draft.requirements().level)?;

        // The other nodes could never get a larger entry.
        let bytes = draft.payload.len();
        let max = payload_bytes_max();
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }

        let proposer = &self.group.proposer;
        let (memory, max) = if draft.requirements().may_use_reserve() {
            (&proposer.freeing, FREEING_BYTES_MAX)
        } else {
            (&proposer.in_flight, self.config().in_flight_bytes_max)
        };

        let timeout = self.config().leader_wait_max;
        let acquired = select! {
            () = proposer.closed() => return Err(ProposeError::Stopped(self.stop_reason_or_shutdown())),
            acquired = clock::timeout(timeout, memory.acquire(&self.owner, bytes + ENTRY_OVERHEAD_BYTES)) => acquired,
        };
        acquired.map_err(|_late| {
            let reason = format!("the memory for pending requests ({max} bytes) has been exhausted for {timeout:?}");
            ProposeError::Busy { reason }
        })
    }

    /// Reserves the entry's growth of the state and its disk space, and hands the entry to openraft.
    async fn append(
        &self,
        draft: &EntryDraft,
        mut memory: FairPermit,
        backlog_permit: Option<BacklogPermit>,
    ) -> Result<PendingProposal, ProposeError> {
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
        let responder_memory = memory.split(ENTRY_OVERHEAD_BYTES);
        let (responder, response) = Responder::new_pair(responder_memory, backlog_permit, growth);
        let reserved = EntryReservation::new(Some(memory), disk_space);
        let proposal = Proposal {
            command: draft.is_command(),
            time_ms: self.append_time_ms(),
            payload,
            reserved: reserved.clone(),
        };
        match self.raft().client_write_ff(proposal, Some(responder)).await {
            Ok(()) => Ok(self.pending(OutcomeReceiver::Local(response), reserved)),
            // openraft did not accept the proposal.
            Err(fatal) => Err(ProposeError::Stopped(self.stopped_by(&fatal))),
        }
    }

    /// Returns the purpose for which disk space is reserved. The end of a transaction may use the reserve only while
    /// that transaction is open, because a client can repeat the command indefinitely.
    fn disk_purpose(&self, draft: &EntryDraft) -> Option<WritePurpose> {
        let is_open = |name| self.applied().state.transactions.get(name).is_some_and(|it| it.open().is_some());
        match draft.transactional_id() {
            Some(name) if !is_open(name) => Some(WritePurpose::Records),
            _ => draft.requirements().purpose,
        }
    }

    /// Reserves space on this leader's disk, if the followers that it needs have space, too.
    async fn reserve_disk(&self, purpose: WritePurpose, bytes: u64) -> Result<DiskReservation, ProposeError> {
        if let Some(NoSpace { wanted_bytes, free_bytes, reserve_bytes, .. }) = self.monitor().blocked_by_full_disks() {
            match purpose {
                // The records could not be committed, and a trim would wait behind them.
                WritePurpose::Records => {
                    return Err(ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes });
                }
                WritePurpose::TopicChange | WritePurpose::Trim
                    if purpose.room_bytes(free_bytes, reserve_bytes) <= bytes =>
                {
                    let reserve_bytes = purpose.kept_bytes(reserve_bytes);
                    return Err(ProposeError::DiskFull { wanted_bytes: bytes, free_bytes, reserve_bytes });
                }
                // The relocation has chosen its size by the followers' room.
                _ => {}
            }
        }
        match self.disk_space().reserve(purpose, bytes).await {
            Ok(reservation) => Ok(reservation),
            Err(DiskFullError { wanted_bytes, free_bytes, reserve_bytes }) => {
                if purpose == WritePurpose::Records {
                    self.group.proposer.disk_full_refusals.send_modify(|count| *count += 1);
                }
                Err(ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes })
            }
        }
    }

    fn pending(&self, response: OutcomeReceiver, reserved: EntryReservation) -> PendingProposal {
        let deadline = clock::now() + self.config().response_timeout;
        PendingProposal { response, node: self.clone(), deadline, traced: None, _reserved: reserved }
    }

    /// Waits until `deadline` passes or the majority is lost, and returns the reason. The entry may still be committed.
    async fn wait_until_abandoned(&self, deadline: Instant) -> String {
        let config = self.config();
        let proposed_at = deadline - config.response_timeout;
        let mut check_at = proposed_at + config.silence_max();
        while check_at < deadline {
            clock::sleep_until(check_at).await;
            if !self.monitor().reaches_majority() {
                return format!("a majority of the voters has been out of reach for {:?}", config.silence_max());
            }
            check_at = clock::now() + config.heartbeat;
        }
        clock::sleep_until(deadline).await;
        format!("the entry is not committed after {:?}", config.response_timeout)
    }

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

impl PendingProposal {
    /// Attaches the proposal to the trace of `call`.
    fn traced(self, call: Option<&Arc<Call>>, forward: Option<ForwardSpan>) -> PendingProposal {
        let proposed = self.deadline - self.node.config().response_timeout;
        PendingProposal { traced: call.map(|call| TracedProposal { call: call.clone(), proposed, forward }), ..self }
    }

    /// Waits until the leader has applied the entry, and returns its outcome.
    ///
    /// # Errors
    /// As [`Node::commit_entry`].
    pub async fn applied(self) -> ProposeResult {
        let PendingProposal { response, node, deadline, traced, _reserved } = self;
        let mut entry = None;
        let receiving = async {
            match response {
                OutcomeReceiver::Local(response) => {
                    let response = response.await.ok();
                    if let Some(Ok(written)) = &response {
                        entry = Some(entry_id(&written.log_id));
                    }
                    local_outcome(&node, response)
                }
                // The forwarder dropped the call before sending it.
                OutcomeReceiver::Forwarded(response) => {
                    response.await.unwrap_or(Err(ProposeError::NotLeader { leader: None }))
                }
            }
        };

        let applied = select! {
            applied = receiving => applied,
            reason = node.wait_until_abandoned(deadline) => Err(ProposeError::Unknown { reason }),
        };
        if let Some(traced) = traced {
            traced.end(&node, entry, applied.as_ref().err());
        }
        applied
    }
}

fn local_outcome(node: &Node, response: Option<ClientWriteResult<TypeConfig>>) -> ProposeResult {
    match response {
        Some(Ok(response)) => Ok(AppliedEntry {
            term: response.log_id.leader_id.term,
            outcome: response.data,
            bookmark: node.monitor().bookmark(),
        }),
        // Each variant is matched here, because openraft's own conversion treats a discarded entry like one that was
        // never appended.
        Some(Err(ClientWriteError::ForwardToLeader(forward))) => {
            Err(ProposeError::NotLeader { leader: leader::leader_hint(forward) })
        }
        Some(Err(error)) => Err(ProposeError::Unknown { reason: error.to_string() }),
        // The node has stopped, and the proposal may be in its log.
        None => Err(ProposeError::Unknown { reason: node.stop_reason_or_shutdown().to_string() }),
    }
}
