//! Why the leader or the state machine refuses an entry. A refused entry changes nothing.

use crate::transactions::Turns;
use serde::{Deserialize, Serialize};

/// The condition that did not hold, and the current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("expected offset {expected}, the next offset is {next}")]
    ExpectedOffset { expected: u64, next: u64 },
    #[error("fencing token {}: the topic has token {current}", given.map_or("(none)".into(), |given| given.to_string()))]
    Fenced { given: Option<u64>, current: u64 },
    #[error("sequence {sequence} is too old: sequence {expected} is next")]
    SequenceTooOld { sequence: u64, expected: u64 },
    #[error("sequence {sequence} leaves a gap: sequence {expected} is next")]
    SequenceGap { sequence: u64, expected: u64 },
    #[error("epoch {epoch} is too old: the producer has epoch {current} in this partition")]
    EpochTooOld { epoch: u64, current: u64 },
    #[error("unknown producer id {id}")]
    ProducerForgotten { id: u64 },
    #[error("another producer has this id")]
    ProducerExists,
    #[error("the topic was deleted")]
    UnknownTopic,
    #[error("the topic already exists")]
    TopicExists,
    #[error("the topic is read-only: only its mirror can write to it")]
    Mirrored,
    #[error("the topic is writable, so a mirror cannot write to it")]
    NotMirrored,
    #[error(transparent)]
    Topic(#[from] BadTopic),
    #[error(transparent)]
    Group(#[from] BadGroup),
    #[error("the batch has {bytes} bytes, the topic's max.message.bytes is {max}")]
    BatchTooLarge { bytes: usize, max: usize },
    #[error(
        "the application's idempotent producers would take {bytes} bytes, its share of the leader's `memory` is {max}"
    )]
    ProducerLimit { bytes: usize, max: usize },
    #[error("expected claim number {expected}, the topic has {current}")]
    StaleClaim { expected: u32, current: u32 },
    #[error("expected end offsets that add up to {expected}, they add up to {current}")]
    EndsMoved { expected: u64, current: u64 },
    #[error("the partition was trimmed or compacted after its records were read")]
    StaleRelocation,
    #[error(transparent)]
    Transaction(#[from] BadTransaction),
    #[error(transparent)]
    Access(#[from] BadAccess),
}

impl Refusal {
    /// Whether a producer has hit a limit for which the leader frees space automatically, so that a retry can succeed.
    pub fn is_producer_limit(self) -> bool {
        matches!(
            self,
            Refusal::ProducerLimit { .. }
                | Refusal::Transaction(BadTransaction::IdLimit { .. } | BadTransaction::RangeLimit { .. })
        )
    }
}

/// Why a batch or a command of a transactional producer has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BadTransaction {
    #[error("the transactional id is unknown, or has another producer id")]
    UnknownProducer,
    #[error("the producer was fenced: it has epoch {epoch}, and its transactional id has epoch {current}")]
    Fenced { epoch: u16, current: u16 },
    #[error("the transaction is not open")]
    NotOpen,
    #[error("the producer has a transactional id, but the batch is not transactional")]
    PlainBatch,
    #[error("the topic `default` takes no transactions: its clients expect consecutive offsets")]
    DefaultTopic,
    #[error("the request may be a delayed copy from an earlier transaction; send it again")]
    OutOfTurn { turns: Turns },
    /// `index` is that of the refused entry.
    #[error("the request may be a delayed copy from an earlier epoch; send it again")]
    LateInit { index: u64 },
    #[error(
        "the application's transactional ids would take {bytes} bytes, its share of the leader's `memory` is {max}"
    )]
    IdLimit { bytes: usize, max: usize },
    #[error("the topic has {max} open or aborted transactions, which is its share of the leader's `memory`")]
    RangeLimit { max: usize },
}

/// Why a consumer group cannot be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BadGroup {
    #[error("there is no such group")]
    Unknown,
    #[error("generation {given} is not current: the group has generation {current}")]
    Generation { given: u32, current: u32 },
    #[error("the group has no member with this id")]
    UnknownMember,
    #[error("the member was fenced: another member has joined with the same instance id")]
    FencedInstance,
    #[error("the members have no assignments yet")]
    Rebalancing,
    #[error("the topic is newer than the assignments: the member must rejoin")]
    NewTopic,
    #[error("the group has members ({members} now): stop them first; a killed one stays until its session expires")]
    HasMembers { members: usize },
    #[error("an open transaction has sent offsets for the group")]
    PendingOffsets,
    #[error("the offset metadata has {bytes} bytes, the limit is {max}")]
    Metadata { bytes: usize, max: usize },
    #[error("the application has {max} groups, which is its share of the leader's `memory`")]
    TooManyGroups { max: usize },
    #[error("the group has {max} members, which is the limit")]
    TooManyMembers { max: usize },
    #[error(
        "the members and offsets of the group would take {bytes} bytes, the limit for the leader's `memory` is {max}"
    )]
    TooLarge { bytes: usize, max: usize },
    #[error("the application's groups would take {bytes} bytes, its share of the leader's `memory` is {max}")]
    AllTooLarge { bytes: usize, max: usize },
    #[error("offset {given} is lower than the committed offset {committed}, and the commit may only move forward")]
    Backward { given: i64, committed: i64 },
    /// Needs level 6.
    #[error("the member has epoch {current}, and did not have these partitions at epoch {given}")]
    MemberEpoch { given: u32, current: u32 },
    /// This and the following need level 7.
    #[error("the group is a share group, so only share consumers can use it")]
    IsShareGroup,
    #[error("the group is not a share group; delete it, or choose another name")]
    NoShareGroup,
    #[error("the share group has been reset or deleted")]
    QueueReset,
}

/// Why a topic cannot be created, changed or deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BadTopic {
    #[error("invalid topic name")]
    Name,
    #[error("the cluster has {max} topics, which is the limit for the leader's `memory`")]
    TooManyTopics { max: usize },
    #[error("the cluster would have {wanted} partitions, the limit for the leader's `memory` is {max}")]
    TooManyPartitions { wanted: u64, max: usize },
    #[error("the topic would have {wanted} partitions, the limit for one topic is {max}")]
    TooWide { wanted: u32, max: u32 },
    #[error("the cluster has used all its {} partition ids", u32::MAX)]
    NoIds,
    #[error("the topic cannot have {wanted} partitions: it needs at least {min}, and partitions cannot be removed")]
    TooFewPartitions { wanted: u32, min: u32 },
    #[error("the topic `default` always exists, and has one partition")]
    Default,
    #[error("the mirror source has {bytes} bytes, the limit is {max}")]
    MirrorSource { bytes: usize, max: usize },
    #[error("the offset is {offset}, the limit is {max}")]
    Offset { offset: u64, max: u64 },
    #[error("the values of the topic's settings have {bytes} bytes together, the limit is {max}")]
    ConfigBytes { bytes: usize, max: usize },
    #[error("min.compaction.lag.ms ({min_ms}) is larger than max.compaction.lag.ms ({max_ms})")]
    CompactionLag { min_ms: u64, max_ms: u64 },
    #[error("the name is reserved for one of Kafka's internal topics")]
    Reserved,
    #[error("the topic `default` cannot be compacted: its clients expect consecutive offsets")]
    DefaultCompacted,
    /// Needs level 7.
    #[error("a compacted topic cannot have remote.storage.enable=true, or records in tiered storage")]
    TieredAndCompacted,
}

/// Why users, ACL bindings or quotas cannot be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum BadAccess {
    #[error("another administrator has changed the users or ACLs at the same time")]
    Outdated,
    #[error("the cluster would have {wanted} users, the limit is {max}")]
    TooManyUsers { wanted: usize, max: usize },
    #[error("the cluster would have {wanted} ACLs, the limit is {max}")]
    TooManyBindings { wanted: usize, max: usize },
    #[error("the cluster would have quotas for {wanted} users and client ids, the limit is {max}")]
    TooManyQuotas { wanted: usize, max: usize },
}
