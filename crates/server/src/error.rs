//! Translates the errors of the broker, Raft and the state machine into [`ApiError`], which all protocols report.
//!
//! The translation preserves whether a change may have taken effect: if so, the result is [`ApiError::OutcomeUnknown`].

use seedlog_api::ApiError;
use seedlog_api::v1::Bookmark;
use seedlog_raft::{ChangeError, ProposeError, ReadError, StopReason};
use seedlog_runtime::ids::NodeId;
use seedlog_state::refusal::{BadAccess, BadGroup, BadTopic, BadTransaction, Refusal};

/// `asked` is the node that the request named.
pub fn from_change_error(error: ChangeError, asked: Option<NodeId>, is_member: impl Fn(NodeId) -> bool) -> ApiError {
    match error {
        ChangeError::NotLeader { .. } => ApiError::NoLeader,
        ChangeError::NoMember { node_id } => ApiError::UnknownServer { id: node_id.to_string() },
        ChangeError::NoVoter { node_id } if is_member(node_id) => ApiError::NotAVoter { id: node_id.to_string() },
        ChangeError::NoVoter { node_id } => ApiError::UnknownServer { id: node_id.to_string() },
        ChangeError::LastVoter { node_id } => ApiError::LastVoter { id: node_id.to_string() },
        ChangeError::InProgress => ApiError::ChangeInProgress,
        ref refused @ (ChangeError::NoPlace { .. }
        | ChangeError::AlreadyVoter { .. }
        | ChangeError::NotAlive { .. }
        | ChangeError::CannotLead { .. }
        | ChangeError::OtherLeads { .. }
        | ChangeError::NotCaughtUp { .. }
        | ChangeError::TooOld { .. }
        | ChangeError::NoLiveMajority { .. }) => ApiError::ChangeRefused { what: refused.to_string() },
        // The leader is another node, which sends the reason as text.
        ChangeError::Refused { .. } if asked.is_some_and(|asked| !is_member(asked)) => {
            ApiError::UnknownServer { id: asked.map(|id| id.to_string()).unwrap_or_default() }
        }
        ChangeError::Refused { reason } => ApiError::ChangeRefused { what: reason },
        ChangeError::Unknown { reason } => {
            tracing::warn!(reason, "the outcome of a membership change is unknown");
            ApiError::OutcomeUnknown
        }
        // The change may have been proposed before the node stopped.
        ChangeError::Stopped(reason) => {
            tracing::warn!(%reason, "the node stopped during a membership change");
            ApiError::OutcomeUnknown
        }
    }
}

pub fn from_propose_error(error: ProposeError, topic: &str) -> ApiError {
    match error {
        ProposeError::Empty => ApiError::EmptyRequest,
        ProposeError::TooLarge { bytes, max } => ApiError::BatchTooLarge { bytes, max },
        ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes } => {
            ApiError::DiskFull { wanted_bytes, free_bytes, reserve_bytes }
        }
        ProposeError::Refused(refusal) => from_refusal(refusal, topic.to_owned()),
        ProposeError::Unreadable { reason } => ApiError::Malformed { what: reason },
        ProposeError::NotLeader { .. } => ApiError::NoLeader,
        ProposeError::Busy { reason } => ApiError::NotReady { what: reason },
        ProposeError::Unknown { reason } => {
            tracing::warn!(reason, "the outcome of a write is unknown");
            ApiError::OutcomeUnknown
        }
        ProposeError::Stopped(reason) => stopped(reason),
    }
}

fn from_refusal(refusal: Refusal, name: String) -> ApiError {
    match refusal {
        Refusal::ExpectedOffset { expected, next } => ApiError::ExpectedOffset { expected, next },
        Refusal::Fenced { given, current } => ApiError::Fenced { given, current },
        Refusal::SequenceTooOld { sequence, expected } => ApiError::SequenceTooOld { sequence, expected },
        Refusal::SequenceGap { sequence, expected } => ApiError::SequenceGap { sequence, expected },
        Refusal::EpochTooOld { epoch, current } => ApiError::EpochTooOld { epoch, current },
        Refusal::ProducerForgotten { id } => ApiError::ProducerForgotten { id },
        Refusal::ProducerLimit { bytes, max } => ApiError::ProducerLimit { bytes, max },
        Refusal::ProducerExists => ApiError::NotReady { what: "the random producer id is taken".to_owned() },
        // The topic existed when this node proposed the entry.
        Refusal::UnknownTopic => ApiError::TopicDeleted { name },
        // No request of a client proposes a relocation.
        Refusal::StaleRelocation => ApiError::Internal { what: refusal.to_string() },
        Refusal::TopicExists => ApiError::TopicExists { name },
        Refusal::Mirrored => ApiError::Mirrored { name },
        Refusal::NotMirrored => ApiError::NotMirrored { name },
        Refusal::StaleClaim { .. } | Refusal::EndsMoved { .. } => {
            ApiError::StaleClaim { name, what: refusal.to_string() }
        }
        Refusal::BatchTooLarge { bytes, max } => ApiError::BatchTooLarge { bytes, max },
        Refusal::Topic(
            bad @ (BadTopic::ConfigBytes { .. }
            | BadTopic::CompactionLag { .. }
            | BadTopic::DefaultCompacted
            | BadTopic::TieredAndCompacted),
        ) => ApiError::InvalidConfig { what: bad.to_string() },
        Refusal::Topic(bad) => ApiError::TopicRefused { what: bad.to_string() },
        Refusal::Group(BadGroup::Unknown) => ApiError::UnknownGroup { name },
        Refusal::Group(
            bad @ (BadGroup::Generation { .. }
            | BadGroup::MemberEpoch { .. }
            | BadGroup::UnknownMember
            | BadGroup::FencedInstance
            | BadGroup::NewTopic
            | BadGroup::Rebalancing),
        ) => ApiError::StaleMember { name, what: bad.to_string() },
        Refusal::Group(bad) => ApiError::GroupRefused { name, what: bad.to_string() },
        Refusal::Transaction(bad) => from_transaction_refusal(bad),
        Refusal::Access(BadAccess::Outdated) => ApiError::NotReady { what: refusal.to_string() },
        Refusal::Access(bad) => ApiError::AccessRefused { what: bad.to_string() },
    }
}

fn from_transaction_refusal(bad: BadTransaction) -> ApiError {
    let what = bad.to_string();
    match bad {
        BadTransaction::UnknownProducer => ApiError::UnknownTransaction { what },
        BadTransaction::Fenced { epoch, current } => {
            ApiError::EpochTooOld { epoch: epoch.into(), current: current.into() }
        }
        BadTransaction::DefaultTopic => ApiError::TopicRefused { what },
        BadTransaction::NotOpen
        | BadTransaction::PlainBatch
        | BadTransaction::OutOfTurn { .. }
        | BadTransaction::LateInit { .. } => ApiError::TransactionRefused { what },
        BadTransaction::IdLimit { .. } | BadTransaction::RangeLimit { .. } => ApiError::TransactionLimit { what },
    }
}

pub fn from_read_error(error: ReadError, topic: &str, bookmark: Option<Bookmark>) -> ApiError {
    match error {
        ReadError::OutOfRange { asked, first, next } => ApiError::OffsetOutOfRange { asked, first, next, bookmark },
        ReadError::Deleted => ApiError::TopicDeleted { name: topic.to_owned() },
        ReadError::NotLeader { .. } => ApiError::NoLeader,
        ReadError::NoQuorum { reason } => {
            tracing::debug!(reason, "a read got no response from a majority");
            ApiError::NoLeader
        }
        ReadError::Stopped(reason) => stopped(reason),
        ReadError::BeingRepaired(error) => ApiError::BeingRepaired { what: error.to_string() },
        ReadError::TierUnavailable => ApiError::TierUnavailable { what: error.to_string() },
        ReadError::EvictedRecordLost { .. } => ApiError::EvictedRecordLost { what: error.to_string() },
        ReadError::Log(error) => from_log_error(error),
    }
}

fn from_log_error(error: seedlog_log::ReadError) -> ApiError {
    tracing::error!(%error, "the log cannot be read");
    ApiError::Internal { what: error.to_string() }
}

pub fn malformed(what: impl ToString) -> ApiError {
    ApiError::Malformed { what: what.to_string() }
}

/// The error for a request that was rejected because the node has stopped. The client may retry on another node. If the
/// node has failed, it logs the cause elsewhere.
pub fn stopped(reason: StopReason) -> ApiError {
    match reason {
        StopReason::Shutdown | StopReason::Failed(_) => ApiError::ShuttingDown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_membership_change_names_the_reason_and_the_server() {
        let converted = |error, asked| from_change_error(error, Some(NodeId(asked)), |node_id| node_id < NodeId(10));
        let id = |node_id| NodeId(node_id).to_string();
        let no_majority = ChangeError::NoLiveMajority { alive: 1, voters: 2, silent: "node-2".to_owned() };
        let refused = |reason: &str| ChangeError::Refused { reason: reason.to_owned() };
        for (error, asked, wanted) in [
            (ChangeError::NoMember { node_id: NodeId(11) }, 11, ApiError::UnknownServer { id: id(11) }),
            (ChangeError::NoVoter { node_id: NodeId(3) }, 3, ApiError::NotAVoter { id: id(3) }),
            (ChangeError::NoVoter { node_id: NodeId(11) }, 11, ApiError::UnknownServer { id: id(11) }),
            (ChangeError::LastVoter { node_id: NodeId(1) }, 1, ApiError::LastVoter { id: id(1) }),
            (ChangeError::InProgress, 1, ApiError::ChangeInProgress),
            (no_majority.clone(), 1, ApiError::ChangeRefused { what: no_majority.to_string() }),
            (refused("no"), 1, ApiError::ChangeRefused { what: "no".into() }),
            (refused("node 000000000000000b is no member"), 11, ApiError::UnknownServer { id: id(11) }),
            (ChangeError::NotLeader { leader: None }, 1, ApiError::NoLeader),
            (ChangeError::Unknown { reason: "late".into() }, 1, ApiError::OutcomeUnknown),
            (ChangeError::Stopped(StopReason::Shutdown), 1, ApiError::OutcomeUnknown),
        ] {
            assert_eq!(converted(error.clone(), NodeId(asked).0), wanted, "{error:?}");
        }
    }
}
