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

use crate::error::ProduceError;
use crate::leader::{self, AttemptError, Leading};
use crate::node::Node;
use crate::peer::budget::payload_bytes_max;
use crate::peer::{Applied, AppliedEntry};
use crate::propose::admission::Draft;
use crate::propose::backlog::Place;
use crate::propose::responder::Responder;
use crate::stop::StopReason;
use crate::storage::disk_space::{Full, Reservation};
use crate::storage::reserve::Purpose;
use crate::storage::reserved::Reserved;
use crate::telemetry::{Forward, Traced, to_leader};
use crate::types::{Proposal, TypeConfig, WriteError, entry_id};
use futures_util::future::BoxFuture;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;
use seedlog_state::{Command, Outcome};
use seedlog_trace::Call;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// The most disk space that an entry needs beside its records: the headers of batch and frame, padding, an index row
/// and the call's conditions. The space check counts it, because many tiny records need more space than their bytes.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 296;

/// The memory for uncommitted commands that free disk space. It is their own, so that they never wait behind records.
const FREEING_BYTES_MAX: usize = 1 << 20;

/// A proposed entry. Dropping this value does not withdraw the entry.
pub struct Pending {
    response: Response,
    node: Node,
    /// After this time the outcome counts as unknown.
    deadline: Instant,
    traced: Option<Traced>,
    /// The entry has the same reservation.
    _reserved: Reserved,
}

enum Response {
    Local(OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>),
    /// The leader responds to a forwarded call.
    Forwarded(oneshot::Receiver<Applied>),
}

/// What an entry holds before it is proposed or forwarded.
struct Permits {
    memory: OwnedSemaphorePermit,
    /// `None` if the entry bypasses the backlog.
    place: Option<Place>,
}

impl Node {
    /// Proposes a command, and returns what the log did with it.
    ///
    /// # Errors
    /// As [`Node::persist`].
    pub async fn submit_command(&self, command: Command) -> Result<Outcome, ProduceError> {
        Ok(self.commit_command(command).await?.outcome)
    }

    /// As [`Node::submit_command`], with the term and the bookmark.
    pub fn commit_command(&self, command: Command) -> BoxFuture<'_, Applied> {
        Box::pin(async move {
            let draft = Draft::from(command);
            let applied = self.persist(None, &draft).await;
            if applied.is_err() && self.check_fresh(&draft).is_err() {
                // Some clients retry only a few times. Their next attempt must not look stale, too.
                self.monitor().recovered_from_pause().await;
            }
            let applied = applied?;
            match applied.outcome {
                Outcome::Refused(refusal) => Err(refusal.into()),
                _ => Ok(applied),
            }
        })
    }

    /// Proposes the entry to one leader after another, as long as it is certain that none has appended it.
    /// Returns when the entry is committed and applied.
    ///
    /// # Errors
    /// Every error except [`ProduceError::Unknown`] guarantees that nothing was appended.
    pub async fn persist(&self, call: Option<&Arc<Call>>, draft: &Draft) -> Applied {
        let deadline = clock::now() + self.config().leader_wait_max;
        self.call_leader(deadline, |leading| async move {
            let applied = match self.submit(&leading, call, draft).await {
                Ok(pending) => pending.applied().await,
                Err(refused) => Err(refused),
            };

            // With a stalled disk, this node may not learn of its successor for a long time.
            let is_stalled_leader = leading == Leading::ThisNode && self.monitor().check_disk().is_err();
            let is_stuck = is_stalled_leader || self.monitor().is_removed();
            applied.map_err(|error| match error {
                ProduceError::NotLeader { .. } if !is_stuck => AttemptError::Retriable(error),
                _ => AttemptError::Final(error),
            })
        })
        .await
    }

    /// Proposes the entry to the current leader, and neither waits for the outcome nor tries again. The entries that one
    /// task proposes in turn keep their order.
    ///
    /// # Errors
    /// As [`Node::persist`].
    pub async fn propose(&self, call: Option<&Arc<Call>>, draft: &Draft) -> Result<Pending, ProduceError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let leading = self.leader(deadline).await;
        self.submit(&leading, call, draft).await
    }

    /// Commits a command that this node issues as the leader: its run id, a time count or a new feature level.
    ///
    /// These commands skip admission. They are tiny, no client can flood the log with them, and the cluster needs them
    /// even when the memory or the disk is full. They are never forwarded, and leave the log's append time as it is.
    pub(crate) async fn write_without_admission(&self, command: Command) -> Result<Outcome, WriteError> {
        let proposal = Proposal::new(true, 0, command.encode().into());
        Ok(self.raft().client_write(proposal).await?.data)
    }

    /// Commits that the monotonic clock of this node has run for `elapsed` while it led in `term`.
    ///
    /// # Errors
    /// If the time count may be missing in the log.
    pub fn commit_time_count(&self, term: u64, elapsed: Duration) -> BoxFuture<'_, Result<(), ProduceError>> {
        let command = Command::CountTime { term, ms: elapsed.as_millis() as u64 };
        Box::pin(async move {
            match clock::timeout(self.config().response_timeout, self.write_without_admission(command)).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(error)) => Err(ProduceError::Unknown { reason: error.to_string() }),
                Err(late) => Err(ProduceError::Unknown { reason: late.to_string() }),
            }
        })
    }

    async fn submit(
        &self,
        leading: &Leading,
        call: Option<&Arc<Call>>,
        draft: &Draft,
    ) -> Result<Pending, ProduceError> {
        self.check_running()?;
        let leader = match leading {
            Leading::ThisNode => return self.propose_here(call, draft).await,
            Leading::OtherNode(leader) if !self.monitor().is_removed() => leader,
            Leading::OtherNode(_) | Leading::Unknown => return Err(ProduceError::NotLeader { leader: None }),
        };

        let Permits { memory, place } = self.admit(draft).await?;
        self.check_fresh(draft)?;
        let reserved = Reserved::new(Some(memory), None);
        let (forward, trace) = call.map(|call| to_leader(self, leader.node_id, call)).unzip();
        let response = self.group.proposer.forwarder.submit(leader, trace, draft, reserved.clone(), place);
        Ok(self.pending(Response::Forwarded(response), reserved).traced(call, forward))
    }

    /// Proposes an entry on this node, which does not forward it.
    pub async fn propose_here(&self, call: Option<&Arc<Call>>, draft: &Draft) -> Result<Pending, ProduceError> {
        if self.monitor().check_disk().is_err() {
            // This node is about to transfer the leadership. New entries would only take memory.
            return Err(ProduceError::NotLeader { leader: None });
        }

        // Entries without a purpose add no data. A node that has lost entries needs one of them before it can vote.
        if draft.admission().purpose.is_some() && self.awaited_founders().is_some() {
            return Err(ProduceError::NotLeader { leader: None });
        }

        let has_begun_run = *self.group.proposer.has_begun_run.borrow();
        if !has_begun_run && draft.decoded.changes_history() {
            Box::pin(self.wait_for_run()).await?;
        }

        // A former leader must not wait here. Its backlog may hold calls that it has forwarded to the new leader, while
        // the backlog of that node holds this call.
        let Permits { memory, place } = select! {
            permits = self.admit(draft) => permits?,
            () = self.leader_differs(&Leading::ThisNode) => {
                return Err(ProduceError::NotLeader { leader: self.monitor().leader_elsewhere() });
            }
        };
        let pending = self.append(draft, memory, place).await?;
        Ok(pending.traced(call, None))
    }

    async fn enter_backlog(&self, payload: &[u8], deadline: Instant) -> Result<Place, ProduceError> {
        let backlog = &self.group.proposer.backlog;
        let bytes = payload.len() + ENTRY_OVERHEAD_BYTES;
        match clock::timeout(deadline - clock::now(), backlog.enter(bytes)).await {
            Ok(place) => Ok(place),
            Err(_) if self.monitor().is_ready() => Err(ProduceError::Busy {
                reason: format!(
                    "this node is waiting for the disks or the network to commit {} bytes",
                    backlog.bytes()
                ),
            }),
            Err(_) => Err(ProduceError::NotLeader { leader: None }),
        }
    }

    /// Reserves the memory of an entry and its share of the backlog, before the entry is proposed or forwarded.
    async fn admit(&self, draft: &Draft) -> Result<Permits, ProduceError> {
        let deadline = clock::now() + self.config().leader_wait_max;
        let memory = self.reserve_memory(draft).await?;

        // A command that frees disk space does not wait behind records. Nor does an entry that full disks will refuse.
        let frees = draft.admission().purpose != Some(Purpose::Records);
        if frees || self.monitor().blocked_by_full_disks().is_some() {
            return Ok(Permits { memory, place: None });
        }

        let place = self.enter_backlog(&draft.payload, deadline).await?;
        Ok(Permits { memory, place: Some(place) })
    }

    async fn reserve_memory(&self, draft: &Draft) -> Result<OwnedSemaphorePermit, ProduceError> {
        self.check_level(draft.admission().level)?;

        // The other nodes could never get a larger entry.
        let bytes = draft.payload.len();
        let max = payload_bytes_max();
        if bytes > max {
            return Err(ProduceError::TooLarge { bytes, max });
        }

        let proposer = &self.group.proposer;
        let (memory, max) = if draft.admission().may_use_reserve() {
            (&proposer.freeing, FREEING_BYTES_MAX)
        } else {
            (&proposer.in_flight, self.config().in_flight_bytes_max)
        };

        let permits = (bytes + ENTRY_OVERHEAD_BYTES).min(max) as u32;
        let longest = self.config().leader_wait_max;
        match clock::timeout(longest, memory.clone().acquire_many_owned(permits)).await {
            Ok(Ok(memory)) => Ok(memory),
            Ok(Err(_closed)) => Err(ProduceError::Stopped(self.stop_reason_or_shutdown())),
            Err(_late) => {
                let reason =
                    format!("the memory for pending requests ({max} bytes) has been exhausted for {longest:?}");
                Err(ProduceError::Busy { reason })
            }
        }
    }

    async fn append(
        &self,
        draft: &Draft,
        mut memory: OwnedSemaphorePermit,
        place: Option<Place>,
    ) -> Result<Pending, ProduceError> {
        let growth = self.admit_growth(&draft.decoded).await?;
        let payload = draft.payload.clone();
        let disk_bytes = (payload.len() + ENTRY_OVERHEAD_BYTES) as u64;
        let disk_space = match self.disk_purpose(draft) {
            Some(purpose) => Some(self.reserve_disk(purpose, disk_bytes).await?),
            None => None,
        };
        self.check_running()?;
        self.check_fresh(draft)?;

        if draft.admission().purpose != Some(Purpose::Freeing) {
            self.group.proposer.client_bytes.fetch_add(payload.len() as u64, Ordering::Relaxed);
        }
        let (responder, response) = Responder::new_pair(memory.split(ENTRY_OVERHEAD_BYTES), place, growth);
        let reserved = Reserved::new(Some(memory), disk_space);
        let proposal = Proposal {
            command: draft.is_command(),
            time_ms: self.append_time_ms(),
            payload,
            reserved: reserved.clone(),
        };
        match self.raft().client_write_ff(proposal, Some(responder)).await {
            Ok(()) => Ok(self.pending(Response::Local(response), reserved)),
            // openraft did not accept the proposal.
            Err(fatal) => Err(ProduceError::Stopped(self.stopped_by(&fatal))),
        }
    }

    /// A client can repeat the end of a transaction without end. So it may use the reserve only while there is
    /// something to end.
    fn disk_purpose(&self, draft: &Draft) -> Option<Purpose> {
        let is_open = |name| self.applied().state.transactions.get(name).is_some_and(|it| it.open().is_some());
        match draft.transactional_id() {
            Some(name) if !is_open(name) => Some(Purpose::Records),
            _ => draft.admission().purpose,
        }
    }

    /// Reserves space on this leader's disk, if the followers that it needs have space, too.
    async fn reserve_disk(&self, purpose: Purpose, bytes: u64) -> Result<Reservation, ProduceError> {
        if let Some(NoSpace { wanted_bytes, free_bytes, reserve_bytes, .. }) = self.monitor().blocked_by_full_disks() {
            match purpose {
                // The records could not be committed, and a trim would wait behind them.
                Purpose::Records => return Err(ProduceError::DiskFull { wanted_bytes, free_bytes, reserve_bytes }),
                Purpose::TopicChange | Purpose::Trim if purpose.room_bytes(free_bytes, reserve_bytes) <= bytes => {
                    let reserve_bytes = purpose.kept_bytes(reserve_bytes);
                    return Err(ProduceError::DiskFull { wanted_bytes: bytes, free_bytes, reserve_bytes });
                }
                // The relocation has chosen its size by the followers' room.
                _ => {}
            }
        }
        match self.disk_space().reserve(purpose, bytes).await {
            Ok(reservation) => Ok(reservation),
            Err(Full { wanted_bytes, free_bytes, reserve_bytes }) => {
                if purpose == Purpose::Records {
                    self.group.proposer.disk_full_refusals.send_modify(|count| *count += 1);
                }
                Err(ProduceError::DiskFull { wanted_bytes, free_bytes, reserve_bytes })
            }
        }
    }

    fn pending(&self, response: Response, reserved: Reserved) -> Pending {
        let deadline = clock::now() + self.config().response_timeout;
        Pending { response, node: self.clone(), deadline, traced: None, _reserved: reserved }
    }

    /// Returns, with the reason, when a caller should wait no longer for an entry. The entry may still be committed.
    async fn gives_up(&self, deadline: Instant) -> String {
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

    pub(crate) fn check_fresh(&self, draft: &Draft) -> Result<(), ProduceError> {
        if draft.must_be_fresh() {
            self.check_request_is_fresh()?;
        }
        Ok(())
    }

    fn check_running(&self) -> Result<(), ProduceError> {
        self.stop_reason().map_or(Ok(()), |reason| Err(ProduceError::Stopped(reason)))
    }

    fn stop_reason_or_shutdown(&self) -> StopReason {
        self.stop_reason().unwrap_or(StopReason::Shutdown)
    }
}

impl Pending {
    /// The same proposal, which belongs to `call`.
    fn traced(self, call: Option<&Arc<Call>>, forward: Option<Forward>) -> Pending {
        let proposed = self.deadline - self.node.config().response_timeout;
        Pending { traced: call.map(|call| Traced { call: call.clone(), proposed, forward }), ..self }
    }

    /// The entry's term and its outcome.
    pub async fn applied(self) -> Applied {
        let Pending { response, node, deadline, traced, _reserved } = self;
        let mut entry = None;
        let receiving = async {
            match response {
                Response::Local(response) => {
                    let response = response.await.ok();
                    if let Some(Ok(written)) = &response {
                        entry = Some(entry_id(&written.log_id));
                    }
                    local_outcome(&node, response)
                }
                // The forwarder dropped the call before sending it.
                Response::Forwarded(response) => {
                    response.await.unwrap_or(Err(ProduceError::NotLeader { leader: None }))
                }
            }
        };

        let applied = select! {
            applied = receiving => applied,
            reason = node.gives_up(deadline) => Err(ProduceError::Unknown { reason }),
        };
        if let Some(traced) = traced {
            traced.end(&node, entry, applied.as_ref().err());
        }
        applied
    }
}

fn local_outcome(node: &Node, response: Option<ClientWriteResult<TypeConfig>>) -> Applied {
    match response {
        Some(Ok(response)) => Ok(AppliedEntry {
            term: response.log_id.leader_id.term,
            outcome: response.data,
            bookmark: node.monitor().bookmark(),
        }),
        // Each variant is matched here, because openraft's own conversion treats a discarded entry like one that was
        // never appended.
        Some(Err(ClientWriteError::ForwardToLeader(forward))) => {
            Err(ProduceError::NotLeader { leader: leader::hint(forward) })
        }
        Some(Err(error)) => Err(ProduceError::Unknown { reason: error.to_string() }),
        // The node has stopped, and the proposal may be in its log.
        None => Err(ProduceError::Unknown { reason: node.stop_reason_or_shutdown().to_string() }),
    }
}
