//! The errors of starting a node, proposing entries, reading the log and changing the membership.

use crate::stop::StopReason;
use seedlog_api::raft_v1 as v1;
use seedlog_log::OpenError;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::UnreadablePayload;
use seedlog_state::refusal::Refusal;
use seedlog_state::{FeatureLevel, Outcome};

/// Why a node could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error("invalid configuration: {0}")]
    Config(String),
    #[error(
        "this is a copy of the data directory of the node that runs at {rpc_addr}: the cluster would take both for one \
         node, and could lose records. Delete the copy to join as a new node. To create another cluster with these \
         records, restore a backup of the running one"
    )]
    Copied { rpc_addr: String },
    #[error(
        "the data directory belongs to a cluster with other nodes ({}), which `seedlog dev` never joins. To look at its \
         records, restore a backup, or copy them with `seedlog cluster recover`",
        others.join(", ")
    )]
    NotOnlyMember { others: Vec<String> },
    #[error("Raft did not start: {0}")]
    Raft(String),
}

impl StartError {
    pub(crate) fn raft(error: impl std::fmt::Display) -> StartError {
        StartError::Raft(error.to_string())
    }
}

/// The last known leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub node_id: NodeId,
    pub rpc_addr: String,
}

/// Why a proposal failed. Every variant except [`ProposeError::Unknown`] guarantees that it has had no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    #[error("the call contains no records")]
    Empty,
    #[error("the records total {bytes} bytes; the limit is {max}")]
    TooLarge { bytes: usize, max: usize },
    #[error(
        "the disk is full: {wanted_bytes} bytes are needed, {free_bytes} are free, and {reserve_bytes} must stay free"
    )]
    DiskFull { wanted_bytes: u64, free_bytes: u64, reserve_bytes: u64 },
    /// A condition of the call did not hold when the log applied it, or the state would exceed a limit.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A member of the cluster may not be able to read the entry.
    #[error("{reason}")]
    Unreadable { reason: String },
    #[error("this node is not the leader")]
    NotLeader { leader: Option<LeaderHint> },
    /// Earlier calls have taken the memory or filled a node's backlog for too long, or the node was paused.
    #[error("{reason}")]
    Busy { reason: String },
    /// The records may be in the log, or may still be appended.
    #[error("the outcome is unknown: {reason}")]
    Unknown { reason: String },
    #[error("{0}")]
    Stopped(StopReason),
}

impl From<UnreadablePayload> for ProposeError {
    fn from(unreadable: UnreadablePayload) -> ProposeError {
        ProposeError::Unreadable { reason: unreadable.to_string() }
    }
}

impl ProposeError {
    /// The error for an outcome that does not match the kind of entry that was proposed.
    pub fn unexpected(outcome: &Outcome) -> ProposeError {
        ProposeError::Unknown { reason: format!("the entry was applied as {outcome:?}") }
    }
}

/// Why a read of the log or of the state failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadError {
    #[error("the topic was deleted")]
    Deleted,
    #[error("offset {asked} is out of range {first}..{next}")]
    OutOfRange { asked: u64, first: u64, next: u64 },
    /// The error names the file and the position.
    #[error(transparent)]
    Log(#[from] seedlog_log::ReadError),
    /// The live repair will restore the records. Other nodes have them now.
    #[error("this node is repairing its log; try another one: {0}")]
    BeingRepaired(seedlog_log::ReadError),
    /// The records are evicted, and this node cannot use the bucket now.
    #[error("this node cannot read from tiered storage now; `seedlog status` says why")]
    TierUnavailable,
    #[error("the record at offset {offset} is missing from tiered storage, or damaged; see `seedlog tier verify`")]
    EvictedRecordLost { offset: u64 },
    #[error("this node is not the leader")]
    NotLeader { leader: Option<LeaderHint> },
    #[error("cannot reach a majority of the voters: {reason}")]
    NoQuorum { reason: String },
    #[error("{0}")]
    Stopped(StopReason),
}

/// The node stopped while a caller was waiting for it to become ready.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoppedBeforeReady(pub StopReason);

/// Why a membership change or a transfer of the leadership failed. The voters have not changed, except perhaps after
/// [`ChangeError::Unknown`]. After a refused replacement, the new node may be a learner.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error("this node is not the leader")]
    NotLeader { leader: Option<LeaderHint> },
    #[error("node {node_id} is not a member of this cluster")]
    NoMember { node_id: NodeId },
    #[error("node {node_id} is not a voter, and cannot lead")]
    NoVoter { node_id: NodeId },
    #[error("{name} ({node_id}) cannot take over the leadership: {reason}")]
    CannotLead { node_id: NodeId, name: String, reason: String },
    /// The leadership was given up, and another node than the wanted one has it now.
    #[error("node {leader} won the election instead")]
    OtherLeads { leader: NodeId },
    #[error("node {node_id} is the only voter; add another voter first")]
    LastVoter { node_id: NodeId },
    #[error("another membership change is in progress; try again later")]
    InProgress,
    #[error("node {node_id} is not a voter; only a voter can be replaced")]
    NoPlace { node_id: NodeId },
    #[error("node {node_id} is already a voter; remove the other node instead")]
    AlreadyVoter { node_id: NodeId },
    #[error("the leader cannot reach node {node_id}")]
    NotAlive { node_id: NodeId },
    #[error("node {node_id} is receiving the log and is {behind} entries behind; try again later")]
    NotCaughtUp { node_id: NodeId, behind: u64 },
    #[error(
        "the cluster would stop: only {alive} of its {voters} voters would store entries after this change, and \
         {silent} would not"
    )]
    NoLiveMajority { alive: usize, voters: usize, silent: String },
    #[error("not all nodes support feature level {level}: start a newer version of {nodes}")]
    TooOld { level: FeatureLevel, nodes: String },
    #[error("{reason}")]
    Refused { reason: String },
    /// The change may have been made, or may still be made.
    #[error("the outcome is unknown: {reason}")]
    Unknown { reason: String },
    #[error("{0}")]
    Stopped(StopReason),
}

impl ChangeError {
    /// Encodes the error for the follower that forwarded the change.
    pub(crate) fn to_failure(&self) -> v1::Failure {
        let kind = match self {
            ChangeError::Unknown { .. } => v1::FailureKind::Unspecified,
            ChangeError::NotLeader { .. } => v1::FailureKind::NotLeader,
            ChangeError::Stopped(_) => v1::FailureKind::Stopped,
            _ => v1::FailureKind::Refused,
        };
        v1::Failure { kind: kind.into(), reason: self.to_string(), ..v1::Failure::default() }
    }

    /// Decodes the leader's error. A stopped leader is reported as `NotLeader`, so that the caller tries the next one.
    pub(crate) fn from_failure(failure: v1::Failure) -> ChangeError {
        match failure.kind() {
            v1::FailureKind::NotLeader | v1::FailureKind::Stopped => ChangeError::NotLeader { leader: None },
            v1::FailureKind::Refused | v1::FailureKind::DiskFull | v1::FailureKind::Busy => {
                ChangeError::Refused { reason: failure.reason }
            }
            v1::FailureKind::Unspecified => ChangeError::Unknown { reason: failure.reason },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_learns_whether_it_can_retry_a_forwarded_change() {
        let forwarded = |error: ChangeError| ChangeError::from_failure(error.to_failure());
        assert!(matches!(forwarded(ChangeError::Stopped(StopReason::Shutdown)), ChangeError::NotLeader { .. }));
        assert!(matches!(forwarded(ChangeError::NotLeader { leader: None }), ChangeError::NotLeader { .. }));
        assert!(matches!(forwarded(ChangeError::Unknown { reason: String::new() }), ChangeError::Unknown { .. }));
        assert!(matches!(forwarded(ChangeError::NotAlive { node_id: NodeId(1) }), ChangeError::Refused { .. }));
    }
}
