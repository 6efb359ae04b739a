//! Changes the membership and transfers the leadership. Any node accepts the request and forwards it to the leader,
//! which makes one change at a time. A success means that the change is committed.

use super::joint::joint_membership;
use super::replace::voters;
use crate::audit::DestructiveAction;
use crate::error::ChangeError;
use crate::leader::{AttemptError, KnownLeader};
use crate::membership::Membership;
use crate::types::{Payload, Peer, StoredMembership, TypeConfig, WriteError};
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, Precondition, RaftMetrics, RaftState};
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::change_request::Change;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::{clock, select};
use seedlog_state::FeatureLevel;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::MutexGuard;

/// A change needs a majority. After this time, its outcome counts as unknown.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a change waits for another change to finish. Together with [`CHANGE_TIMEOUT`], this is not longer than a
/// forwarding node waits.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a request looks for a leader that accepts it.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(5);

/// The right to change the membership. A change of voters takes two log entries. Without this lock, another task could
/// see only the first entry, and try to finish a change that is not abandoned.
pub(crate) struct ChangeLock<'a>(
    #[expect(dead_code, reason = "held for as long as the change takes")] MutexGuard<'a, ()>,
);

impl Membership {
    /// Adds a learner. Works only on the leader.
    ///
    /// # Errors
    /// [`ChangeError::Refused`] if this node has no memory for a further member. A node that has the name of a member
    /// replaces it, and does not count. Other variants of [`ChangeError`] as usual.
    pub async fn add_learner(&self, node_id: NodeId, peer: Peer) -> Result<(), ChangeError> {
        let lock = self.try_lock_changes()?;
        let members = self.node.monitor().status().members;
        let budget = Budget::current();
        if members.len() >= budget.nodes_max() && members.iter().all(|member| member.name != peer.name) {
            let count = members.len();
            let mib = budget.bytes() >> 20;
            let nodes_max = budget.nodes_max();
            let reason = format!(
                "the cluster has {count} nodes, and the {mib} MiB of its leader allow {nodes_max}: remove a node, or raise \
                 --memory"
            );
            return Err(ChangeError::Refused { reason });
        }
        self.add_learner_locked(&lock, node_id, peer).await
    }

    /// Makes the members in `add` voters and removes the voters in `remove`, in one change. If both are empty, finishes
    /// a change that is half done. Works only on the leader.
    ///
    /// The arguments are a difference and not the whole set, because another change may happen between the caller's
    /// look at the membership and this call.
    ///
    /// # Errors
    /// [`ChangeError::InProgress`], at once, while this node makes another change: the caller's view of the membership
    /// may be wrong after that change. Other variants of [`ChangeError`] as usual.
    pub async fn change_voters(&self, add: BTreeSet<NodeId>, remove: BTreeSet<NodeId>) -> Result<(), ChangeError> {
        self.change_voters_locked(&self.try_lock_changes()?, add, remove).await
    }

    /// Removes a voter or a learner. Works only on the leader, and does not wait for another change.
    ///
    /// # Errors
    /// As [`Membership::change_voters`].
    pub async fn remove_at_once(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.remove_locked(&self.try_lock_changes()?, node_id).await
    }

    /// Asks the leader to remove a voter or a learner. The leader finishes its current change first.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn remove_member(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.ask_leader(Change::Remove(node_id.0)).await
    }

    /// Transfers the leadership to the voter `to`, or to the voter with the longest log.
    ///
    /// # Errors
    /// [`ChangeError`].
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<(), ChangeError> {
        let furthest = Change::TransferToFurthest(v1::Furthest {});
        self.ask_leader(to.map_or(furthest, |to| Change::Transfer(to.0))).await
    }

    /// Asks the leader for a change. Tries again as long as it is certain that no node has made the change.
    pub(crate) fn ask_leader(&self, change: Change) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            let actions = self.node.audit(vec![DestructiveAction::of_change(&change, &self.node)]);
            let attempt = |known_leader| self.attempt_change(known_leader, change.clone());
            let changed = self.node.call_leader(clock::now() + LEADER_WAIT_MAX, attempt).await;
            actions
                .end(&changed, |error| !matches!(error, ChangeError::Unknown { .. } | ChangeError::OtherLeads { .. }));
            changed
        })
    }

    async fn attempt_change(&self, known_leader: KnownLeader, change: Change) -> Result<(), AttemptError<ChangeError>> {
        self.node.check_request_is_fresh().map_err(|stale| AttemptError::Final(stale.into()))?;
        let done = match &known_leader {
            KnownLeader::ThisNode => self.change_here(change).await,
            KnownLeader::OtherNode(leader) => self.node.peers().change(leader, change).await,
            // There was no leader in time, or this node has stopped.
            KnownLeader::Unknown => return Err(AttemptError::Final(ChangeError::NotLeader { leader: None })),
        };
        done.map_err(|error| match error {
            ChangeError::NotLeader { .. } => AttemptError::Retriable(error),
            _ => AttemptError::Final(error),
        })
    }

    /// Makes the change on this node, which must be the leader.
    pub(crate) async fn change_here(&self, change: Change) -> Result<(), ChangeError> {
        self.node.check_request_is_fresh()?;
        match change {
            Change::Remove(node_id) => self.remove_locked(&self.lock_changes().await?, NodeId(node_id)).await,
            Change::Transfer(node_id) => self.transfer_here(Some(NodeId(node_id))).await,
            Change::TransferToFurthest(v1::Furthest {}) => self.transfer_here(None).await,
            Change::RaiseLevel(v1::RaiseLevel {}) => self.raise_level_here().await,
            Change::Replace(v1::Replace { old, new, rpc_addr, name, feature_level }) => {
                let level = FeatureLevel(feature_level).max(FeatureLevel::FIRST);
                let non_member = (!rpc_addr.is_empty()).then_some(Peer { name, rpc_addr, level });
                self.replace_here(NodeId(old), NodeId(new), non_member).await
            }
        }
    }

    async fn remove_locked(&self, lock: &ChangeLock<'_>, node_id: NodeId) -> Result<(), ChangeError> {
        let status = self.node.monitor().status();
        let Some(member) = status.members.iter().find(|member| member.node_id == node_id) else {
            return Err(ChangeError::NoMember { node_id });
        };
        if !member.voter {
            return self.change_nodes(lock, ChangeMembers::RemoveNodes(BTreeSet::from([node_id]))).await;
        }

        let mut others = voters(&status);
        others.remove(&node_id);
        if others.is_empty() {
            return Err(ChangeError::LastVoter { node_id });
        }
        self.wait_for_live_majority(&others).await?;
        self.change_voters_locked(lock, BTreeSet::new(), BTreeSet::from([node_id])).await
    }

    pub(crate) async fn add_learner_locked(
        &self,
        lock: &ChangeLock<'_>,
        node_id: NodeId,
        peer: Peer,
    ) -> Result<(), ChangeError> {
        self.check_may_join(lock, node_id, &peer).await?;
        self.change_nodes(lock, ChangeMembers::AddNodes(BTreeMap::from([(node_id, peer)]))).await
    }

    pub(crate) async fn change_voters_locked(
        &self,
        lock: &ChangeLock<'_>,
        add: BTreeSet<NodeId>,
        remove: BTreeSet<NodeId>,
    ) -> Result<(), ChangeError> {
        let current = self.membership_to_change(lock).await?;
        let joint = joint_membership(current.membership(), &add, &remove)?;
        let raft = self.node.raft();
        let both_entries = async {
            if let Some(joint) = joint {
                let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *current.log_id() };
                raft.append_membership(joint, Payload::Blank, [unchanged]).await?;
            }
            let change = vec![ChangeMembers::AddVoterIds(add), ChangeMembers::RemoveVoters(remove)];
            // `false`: a removed voter leaves the cluster and does not stay as a learner.
            raft.change_membership(ChangeMembers::Batch(change), false).await
        };
        self.commit_change(both_entries).await
    }

    /// Waits until this node makes no other change, and until the previous leader's last change is committed.
    pub(crate) async fn lock_changes(&self) -> Result<ChangeLock<'_>, ChangeError> {
        let locked = async {
            let lock = self.node.group.membership.change_lock.lock().await;
            self.wait_for_last_change().await;
            ChangeLock(lock)
        };
        clock::timeout(LOCK_WAIT_MAX, locked).await.map_err(|_| ChangeError::InProgress)
    }

    /// Returns when the newest membership and an entry of this leader's term are committed, or when this node does not
    /// lead. openraft refuses every change before that.
    async fn wait_for_last_change(&self) {
        // The metrics serve only as a wake-up signal. They may not show yet that this node leads, even when other nodes
        // already know it.
        let mut metrics_watch = self.node.raft().metrics();
        let is_settled = |state: &RaftState<TypeConfig>| {
            let memberships = &state.membership_state;
            let is_membership_committed = memberships.committed().log_id() == memberships.effective().log_id();
            let committed_term = state.cluster_committed().map(|id| id.leader_id.term);
            let has_committed_in_term = committed_term == Some(state.vote_ref().leader_id.term);
            !state.server_state.is_leader() || (is_membership_committed && has_committed_in_term)
        };

        // Querying the state changes the other metrics, so waking up for those would be a busy loop.
        let relevant = |metrics: &RaftMetrics<TypeConfig>| (metrics.current_leader, metrics.last_applied);
        loop {
            let seen = relevant(&metrics_watch.borrow_watched());
            if !matches!(self.node.raft().with_raft_state(is_settled).await, Ok(false)) {
                return;
            }

            while relevant(&metrics_watch.borrow_watched()) == seen {
                if metrics_watch.changed().await.is_err() {
                    return;
                }
            }
        }
    }

    pub(super) fn try_lock_changes(&self) -> Result<ChangeLock<'_>, ChangeError> {
        if self.node.pending_founding_level().is_some() {
            return Err(ChangeError::InProgress);
        }
        self.node.group.membership.change_lock.try_lock().map(ChangeLock).map_err(|_| ChangeError::InProgress)
    }

    /// Adds, updates or removes members, and leaves the voters as they are.
    pub(super) async fn change_nodes(
        &self,
        lock: &ChangeLock<'_>,
        change: ChangeMembers<NodeId, Peer>,
    ) -> Result<(), ChangeError> {
        self.membership_to_change(lock).await?;
        self.commit_change(self.node.raft().change_membership(change, false)).await
    }

    /// Returns the newest membership, if it contains this node.
    ///
    /// openraft lets a removed leader lead for a moment longer. In this time, the node must not change the membership:
    /// openraft would panic, or add the change to a log that is no longer the node's own.
    async fn membership_to_change(&self, _: &ChangeLock<'_>) -> Result<Arc<StoredMembership>, ChangeError> {
        let me = self.node.config().node_id;
        let newest = self.node.raft().with_raft_state(|state| state.membership_state.effective().clone());
        // If the disk stalls, openraft does not respond.
        match clock::timeout(LOCK_WAIT_MAX, newest).await {
            Ok(Ok(newest)) if newest.membership().get_node(&me).is_some() => Ok(newest),
            Ok(Ok(_)) | Err(_) => Err(ChangeError::NotLeader { leader: None }),
            Ok(Err(fatal)) => Err(self.change_error(RaftError::Fatal(fatal))),
        }
    }

    /// Runs `change` until it is committed, for at most [`CHANGE_TIMEOUT`].
    async fn commit_change<T>(&self, change: impl Future<Output = Result<T, WriteError>>) -> Result<(), ChangeError> {
        let changed = select! {
            // The change may already be on its way.
            reason = self.node.stopped() => return Err(ChangeError::Unknown { reason: reason.to_string() }),
            changed = clock::timeout(CHANGE_TIMEOUT, change) => changed,
        };
        match changed {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(self.change_error(error)),
            Err(late) => Err(ChangeError::Unknown { reason: late.to_string() }),
        }
    }

    pub(super) fn change_error(&self, error: WriteError) -> ChangeError {
        match error {
            RaftError::Fatal(fatal) => ChangeError::Unknown { reason: self.node.stopped_by(&fatal).to_string() },
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                ChangeError::NotLeader { leader: crate::leader::leader_hint(forward) }
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_))) => {
                ChangeError::InProgress
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(refused)) => {
                ChangeError::Refused { reason: refused.to_string() }
            }
            RaftError::APIError(unknown) => ChangeError::Unknown { reason: unknown.to_string() },
        }
    }
}
