//! The kinds of fault, their default rates, and the requests that they apply to.

use crate::commands::dev::kafka_frame::KafkaRequest;
use clap::ValueEnum;
use seedlog_kafka::Api;
use seedlog_kafka::messages::{
    ConsumerGroupHeartbeatRequest, EndTxnRequest, JOIN_EPOCH, OffsetCommitRequest, TxnOffsetCommitRequest,
};
use std::fmt;

/// If a request draws several kinds, the first one wins. Add new kinds at the end, so that seeds keep their faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FaultKind {
    /// Abort a transaction just before its commit, as its timeout would
    TransactionTimeout,
    /// Remove a consumer from its group just before it commits, as its session timeout would
    ExpireMember,
    /// Start a rebalance of a consumer's group
    Rebalance,
    /// Carry out a write or a commit, and close the connection instead of responding
    LostResponse,
    /// Refuse a request with an error that clients should retry
    RetriableError,
    /// Close the connection before a request arrives
    Disconnect,
    /// Delay a response by up to a second
    Delay,
    /// Kill the leader, and restart it after 2 s; needs --nodes
    KillLeader,
    /// Pause the leader for 3 s; needs --nodes
    PauseLeader,
}

/// A member of a consumer group.
pub struct Member {
    pub group: String,
    pub id: String,
}

impl FaultKind {
    pub fn all() -> impl Iterator<Item = FaultKind> {
        FaultKind::value_variants().iter().copied()
    }

    /// The probability for each request that the kind applies to. It is higher where such requests are rare.
    pub fn default_rate(self) -> f64 {
        match self {
            FaultKind::Rebalance => 0.1,
            FaultKind::TransactionTimeout => 0.05,
            FaultKind::ExpireMember => 0.03,
            FaultKind::LostResponse | FaultKind::RetriableError | FaultKind::Delay => 0.02,
            FaultKind::Disconnect => 0.01,
            FaultKind::KillLeader | FaultKind::PauseLeader => 0.005,
        }
    }

    pub fn needs_cluster(self) -> bool {
        matches!(self, FaultKind::KillLeader | FaultKind::PauseLeader)
    }

    /// Logins and administration get no faults, so that the setup of a test works.
    pub fn applies_to(self, request: &KafkaRequest<'_>) -> bool {
        let api = request.api;
        let is_write = matches!(api, Api::Produce | Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn);
        let is_heartbeat = api == Api::Heartbeat || heartbeat_member(request).is_some();
        let is_routine = is_write
            || is_heartbeat
            || matches!(api, Api::Fetch | Api::InitProducerId | Api::AddPartitionsToTxn | Api::AddOffsetsToTxn);
        match self {
            FaultKind::TransactionTimeout => request.decode().is_some_and(|end: EndTxnRequest| end.committed),
            FaultKind::ExpireMember => committing_member(request).is_some(),
            FaultKind::Rebalance => is_heartbeat,
            FaultKind::LostResponse => is_write && request.expects_response(),
            FaultKind::RetriableError | FaultKind::Delay => is_routine && request.expects_response(),
            FaultKind::Disconnect => is_routine,
            FaultKind::KillLeader | FaultKind::PauseLeader => is_write,
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no kind is hidden").get_name())
    }
}

/// The sender of a commit, unless it has assigned its partitions itself.
pub fn committing_member(request: &KafkaRequest<'_>) -> Option<Member> {
    let plain = request.decode().map(|it: OffsetCommitRequest| Member { group: it.group, id: it.member_id });
    let transactional = request.decode().map(|it: TxnOffsetCommitRequest| Member { group: it.group, id: it.member_id });
    plain.or(transactional).filter(|member| !member.id.is_empty())
}

/// The sender of a heartbeat of the consumer protocol, unless it joins or leaves.
pub fn heartbeat_member(request: &KafkaRequest<'_>) -> Option<Member> {
    let heartbeat: ConsumerGroupHeartbeatRequest = request.decode()?;
    (heartbeat.member_epoch > JOIN_EPOCH).then_some(Member { group: heartbeat.group, id: heartbeat.member_id })
}
