//! The cluster's feature level, see [`FeatureLevel`]. The committed membership says which level each member supports,
//! so a member that is down counts with the level that it last reported.

use super::change::ChangeLock;
use crate::error::{ChangeError, ProposeError, ReadError};
use crate::membership::Membership;
use crate::monitor::status::{Member, broker_id};
use crate::node::Node;
use crate::propose::admission::EntryRequirements;
use crate::types::{Payload, Peer, RaftEntry};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::change_request::Change;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{clock, select};
use seedlog_state::entry::{DecodedPayload, UnreadablePayload};
use seedlog_state::{Command, FeatureLevel, Outcome};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// After this time, the outcome of raising the level counts as unknown. Together with the waits for the lock and for
/// the current level, this must not exceed the timeout of a forwarding node.
const RAISE_TIMEOUT: Duration = Duration::from_secs(5);

/// This node is too old for its cluster.
#[derive(Debug, thiserror::Error)]
#[error("the cluster has feature level {level}, and this node supports only level {supported}: start a newer version")]
pub struct UnsupportedLevel {
    level: FeatureLevel,
    supported: FeatureLevel,
}

/// Why this node cannot read an entry of its leader.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnreadableEntry {
    #[error(transparent)]
    Payload(#[from] UnreadablePayload),
    #[error(transparent)]
    Level(#[from] UnsupportedLevel),
}

impl Membership {
    /// Raises the cluster's feature level to the newest one that a member supports, and returns it.
    ///
    /// # Errors
    /// [`ChangeError::TooOld`] if another member does not support this level.
    pub async fn raise_level(&self) -> Result<FeatureLevel, ChangeError> {
        self.ask_leader(Change::RaiseLevel(v1::RaiseLevel {})).await?;
        // The level is raised, so a failed read must not look like a refusal.
        let applied = self.node.linearize().await;
        applied.map(|applied| applied.level).map_err(|error| ChangeError::Unknown { reason: error.to_string() })
    }

    /// The leader's side of [`Membership::raise_level`].
    pub(crate) async fn raise_level_here(&self) -> Result<(), ChangeError> {
        let _lock = self.lock_changes().await?;
        // If this node leads in a later term when the command is in the log, the command is void.
        let term = self.node.monitor().status().term;
        // An earlier command may have been void, so a level that was only proposed does not count.
        let current = self.node.linearize().await.map_err(unconfirmed_leader_error)?.level;
        let mut members = self.node.monitor().status().members;
        // The membership may still have an older level for this node.
        for member in members.iter_mut().filter(|member| member.node_id == self.node.config().node_id) {
            member.level = self.node.config().level;
        }

        let level = members.iter().map(|member| member.level).max().unwrap_or_default();
        let lacking = members.iter().filter(|member| member.level < level).map(Member::description);
        let lacking: Vec<String> = lacking.collect();
        if !lacking.is_empty() {
            return Err(ChangeError::TooOld { level, nodes: lacking.join(", ") });
        }
        if level <= current {
            return Ok(());
        }

        // The command may take effect even if this call fails.
        self.node.group.membership.level_proposed.fetch_max(level.0, Ordering::Relaxed);
        let raising = self.node.write_without_admission(Command::RaiseLevel { term, level });
        let unknown = |reason: String| ChangeError::Unknown { reason };
        let raised = select! {
            reason = self.node.stopped() => return Err(unknown(reason.to_string())),
            raised = clock::timeout(RAISE_TIMEOUT, raising) => raised,
        };

        let written = raised.map_err(|late| unknown(late.to_string()))?;
        let outcome = written.map_err(|error| self.change_error(error))?;
        match outcome {
            Outcome::LevelRaised { level } => {
                tracing::info!("the cluster has feature level {level}");
                Ok(())
            }
            _ => Err(ChangeError::NotLeader { leader: None }),
        }
    }

    /// Notes in the membership that a member has this name and supports this level. Works only on the leader.
    ///
    /// # Errors
    /// As [`Membership::change_voters`].
    pub async fn update_member(&self, node_id: NodeId, name: String, level: FeatureLevel) -> Result<(), ChangeError> {
        let lock = self.try_lock_changes()?;
        let known = {
            let metrics = self.node.raft().metrics();
            let seen = metrics.borrow_watched();
            seen.membership_config.membership().get_node(&node_id).cloned()
        };
        let peer = Peer { name, level, ..known.ok_or(ChangeError::NoMember { node_id })? };
        self.change_nodes(&lock, ChangeMembers::SetNodes(BTreeMap::from([(node_id, peer)]))).await
    }

    /// Checks that a node can become a member: its feature level suffices, its Kafka broker id is unused, and it
    /// responds.
    ///
    /// # Errors
    /// If a node that supports this level cannot become a member, or if the node does not respond. With TLS, the second
    /// case includes a node whose certificate does not allow it to be one.
    pub(super) async fn check_may_join(
        &self,
        lock: &ChangeLock<'_>,
        node_id: NodeId,
        peer: &Peer,
    ) -> Result<(), ChangeError> {
        let level = self.settled_level(lock).await?.max(FeatureLevel::PEER_MIN);
        let joining = || format!("{} ({node_id}, level {})", peer.name, peer.level);
        if peer.level < level {
            return Err(ChangeError::TooOld { level, nodes: joining() });
        }

        let mut others = self.node.monitor().status().members.into_iter().filter(|it| it.node_id != node_id);
        if let Some(other) = others.find(|other| broker_id(other.node_id) == broker_id(node_id)) {
            let advice = "start the new node with an empty data directory, so that it gets a new id";
            let reason = format!("{} has the same Kafka broker id as {}; {advice}", joining(), other.description());
            return Err(ChangeError::Refused { reason });
        }

        // Any call shows whether the node responds.
        if let Err(status) = self.node.peers().free_record_bytes(node_id, &peer.rpc_addr).await {
            let Peer { name, rpc_addr, .. } = peer;
            let reason = format!("{name} ({node_id}) does not respond at {rpc_addr}: {}", status.message());
            return Err(ChangeError::Refused { reason });
        }
        Ok(())
    }

    /// The cluster's level, or the one to which this leader may just be raising it.
    async fn settled_level(&self, _: &ChangeLock<'_>) -> Result<FeatureLevel, ChangeError> {
        let applied = self.node.linearize().await.map_err(unconfirmed_leader_error)?;
        Ok(applied.level.max(FeatureLevel(self.node.group.membership.level_proposed.load(Ordering::Relaxed))))
    }

    /// Returns the cluster's level once it is above `level`, or `None` if the node stops.
    pub async fn level_above(&self, level: FeatureLevel) -> Option<FeatureLevel> {
        select! {
            applied = self.node.progress().wait_for(|applied| applied.level > level) => Some(applied.level),
            _ = self.node.stopped() => None,
        }
    }

    /// Checks an entry or a snapshot from the leader. A node that is too old for its cluster stops.
    ///
    /// # Errors
    /// If this node does not support `level`.
    pub fn supports_level(&self, level: FeatureLevel) -> Result<(), UnsupportedLevel> {
        let supported = self.node.config().level;
        if level <= supported {
            return Ok(());
        }

        let unsupported = UnsupportedLevel { level, supported };
        self.node.fail(&unsupported);
        Err(unsupported)
    }
}

impl Node {
    /// Refuses an entry that a member of the cluster may not be able to read. Each entry passes here before this node
    /// proposes or forwards it.
    pub(crate) fn check_level(&self, needed: FeatureLevel) -> Result<(), ProposeError> {
        let level = self.progress().now().level;
        if needed <= level {
            return Ok(());
        }
        let advice = "upgrade all nodes, and run `seedlog cluster raise-level`";
        let reason = format!("this needs feature level {needed}, and the cluster has level {level}: {advice}");
        Err(ProposeError::Unreadable { reason })
    }

    /// Checks that this node can read the entries received from the leader, and returns the requirements of each.
    ///
    /// # Errors
    /// If this node cannot read one of the entries.
    pub(crate) fn check_entries(&self, entries: &[RaftEntry]) -> Result<Vec<EntryRequirements>, UnreadableEntry> {
        let check = |entry: &RaftEntry| -> Result<EntryRequirements, UnreadableEntry> {
            let Payload::Normal(proposal) = &entry.payload else {
                return Ok(EntryRequirements::of(&DecodedPayload::Other));
            };
            let decoded = DecodedPayload::of(proposal.kind(), &proposal.payload)?;
            let requirements = EntryRequirements::of(&decoded);
            self.membership().supports_level(requirements.level)?;
            Ok(requirements)
        };
        entries.iter().map(check).collect()
    }
}

/// Converts a failure to confirm the leadership. Nothing has been changed at that point.
pub(super) fn unconfirmed_leader_error(error: ReadError) -> ChangeError {
    match error {
        ReadError::Stopped(reason) => ChangeError::Stopped(reason),
        _ => ChangeError::NotLeader { leader: None },
    }
}
