//! The kinds of fault, their rates, and the requests that they apply to.

use crate::commands::dev::kafka_frame::KafkaRequest;
use clap::ValueEnum;
use clap::builder::PossibleValue;
use seedlog_kafka::Api;
use seedlog_kafka::messages::{
    ConsumerGroupHeartbeatRequest, EndTxnRequest, HeartbeatRequest, JOIN_EPOCH, OffsetCommitRequest,
    TxnOffsetCommitRequest,
};
use std::fmt;
use std::sync::LazyLock;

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
    /// Refuse one write with an error that clients should retry, and let the next ones succeed before it
    OvertakenWrite,
    /// Remove a consumer from its group between two commits, as its session timeout would
    LostPartitions,
    /// Close all connections for 10 s; not in `default`
    Outage,
    /// Refuse a write with an error that clients do not retry; not in `default`
    RefusedWrite,
    /// Kill the command just before or after a commit, and start it again; not in `default`
    KillCommand,
}

/// A value of `--faults`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultChoice {
    Default,
    Kind(FaultKind),
}

/// What some kinds of fault need.
#[derive(Clone, Copy)]
pub struct Setup {
    pub is_cluster: bool,
    pub has_command: bool,
}

/// The requests that a kind of fault applies to.
#[derive(Clone, Copy)]
enum Target {
    /// All routine requests of producers and consumers.
    Routine,
    /// Produce requests, offset commits and the ends of transactions.
    Writes,
    Produces,
    Commits,
    MemberCommits,
    TransactionCommits,
    Heartbeats,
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

    /// The probability for each request that the kind applies to, in a long run. It is higher where such requests are
    /// rare.
    pub fn lasting_rate(self) -> f64 {
        match self {
            FaultKind::Rebalance => 0.1,
            FaultKind::TransactionTimeout => 0.05,
            FaultKind::ExpireMember | FaultKind::LostPartitions => 0.03,
            FaultKind::LostResponse | FaultKind::RetriableError | FaultKind::Delay | FaultKind::OvertakenWrite => 0.02,
            FaultKind::Disconnect | FaultKind::RefusedWrite => 0.01,
            FaultKind::KillLeader | FaultKind::PauseLeader | FaultKind::Outage | FaultKind::KillCommand => 0.005,
        }
    }

    /// A correct application may have to give up after the other kinds, or may not be made for a restart.
    pub fn is_default(self) -> bool {
        !matches!(self, FaultKind::Outage | FaultKind::RefusedWrite | FaultKind::KillCommand)
    }

    pub fn needs_cluster(self) -> bool {
        matches!(self, FaultKind::KillLeader | FaultKind::PauseLeader)
    }

    fn target(self) -> Target {
        match self {
            FaultKind::RetriableError | FaultKind::Delay | FaultKind::Disconnect => Target::Routine,
            FaultKind::LostResponse | FaultKind::KillLeader | FaultKind::PauseLeader => Target::Writes,
            FaultKind::OvertakenWrite | FaultKind::Outage | FaultKind::RefusedWrite => Target::Produces,
            FaultKind::KillCommand => Target::Commits,
            FaultKind::ExpireMember => Target::MemberCommits,
            FaultKind::TransactionTimeout => Target::TransactionCommits,
            FaultKind::Rebalance | FaultKind::LostPartitions => Target::Heartbeats,
        }
    }

    /// The requests that the kind applies to, in words.
    pub fn target_text(self) -> &'static str {
        match self.target() {
            Target::Routine => "the requests of producers and consumers",
            Target::Writes => "produce requests and commits",
            Target::Produces => "produce requests",
            Target::Commits => "commits",
            Target::MemberCommits => "the offset commits of group members",
            Target::TransactionCommits => "the commits of transactions",
            Target::Heartbeats => "the heartbeats of group members",
        }
    }

    /// Logins and administration get no faults, so that the setup of a test works.
    pub fn applies_to(self, request: &KafkaRequest<'_>) -> bool {
        let api = request.api;
        let is_write = matches!(
            api,
            Api::Produce | Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn | Api::ShareAcknowledge
        );
        let is_heartbeat = || heartbeat_member(request).is_some();
        let commits_transaction = || request.decode().is_some_and(|end: EndTxnRequest| end.committed);
        let is_target = match self.target() {
            Target::Routine => {
                is_write
                    || is_heartbeat()
                    || matches!(api, Api::Fetch | Api::InitProducerId | Api::AddPartitionsToTxn | Api::AddOffsetsToTxn)
                    || matches!(api, Api::ShareFetch | Api::ShareGroupHeartbeat)
            }
            Target::Writes => is_write,
            Target::Produces => api == Api::Produce,
            Target::Commits => api == Api::OffsetCommit || commits_transaction(),
            Target::MemberCommits => committing_member(request).is_some(),
            Target::TransactionCommits => commits_transaction(),
            Target::Heartbeats => is_heartbeat(),
        };
        let needs_response = !(matches!(self, FaultKind::Disconnect | FaultKind::Outage) || self.needs_cluster());
        is_target && (request.expects_response() || !needs_response)
    }
}

impl Setup {
    /// # Errors
    /// What the kind needs.
    pub fn check_allows(self, kind: FaultKind) -> Result<(), String> {
        if kind.needs_cluster() && !self.is_cluster {
            return Err(format!("the fault {kind} needs --nodes 3 or 5"));
        }
        if kind == FaultKind::KillCommand && !self.has_command {
            return Err(format!("the fault {kind} needs a command after --"));
        }
        Ok(())
    }
}

impl FaultChoice {
    pub fn kind(&self) -> Option<FaultKind> {
        match self {
            FaultChoice::Default => None,
            FaultChoice::Kind(kind) => Some(*kind),
        }
    }
}

impl ValueEnum for FaultChoice {
    fn value_variants<'a>() -> &'a [FaultChoice] {
        static ALL: LazyLock<Vec<FaultChoice>> = LazyLock::new(|| {
            [FaultChoice::Default].into_iter().chain(FaultKind::all().map(FaultChoice::Kind)).collect()
        });
        &ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        match self {
            FaultChoice::Default => {
                Some(PossibleValue::new("default").help("The kinds with which a correct application always succeeds"))
            }
            FaultChoice::Kind(kind) => kind.to_possible_value(),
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

/// The sender of a heartbeat, unless it joins or leaves.
pub fn heartbeat_member(request: &KafkaRequest<'_>) -> Option<Member> {
    let classic = request.decode().map(|it: HeartbeatRequest| Member { group: it.group, id: it.member_id });
    let modern = request.decode().filter(|it: &ConsumerGroupHeartbeatRequest| it.member_epoch > JOIN_EPOCH);
    classic.or(modern.map(|it| Member { group: it.group, id: it.member_id }))
}
