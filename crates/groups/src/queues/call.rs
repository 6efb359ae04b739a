//! What a node asks the leader for a member of a share group. Between nodes, a call is [`QUEUE_CALL`] and then its
//! encoding in postcard. Needs level 7.

use seedlog_state::topics::PartitionId;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// Follows the kinds of [`crate::Request`].
const QUEUE_CALL: u8 = 5;

/// A random number that the node of the connection chooses.
pub type SessionId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCall {
    pub group: String,
    pub request: QueueRequest,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueueRequest {
    Heartbeat {
        member_id: String,
    },
    /// It must not be repeated. After an unknown outcome, the node ends the session.
    Exchange(SessionId, Exchange),
}

/// The leader handles the fields in this order.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Exchange {
    /// Offsets in which a read has found no record. They can extend beyond the session's locks.
    pub gaps: Vec<(PartitionId, Range<u64>)>,
    /// Locked offsets that the node has not sent. They do not count as delivered.
    pub unsent: Vec<(PartitionId, Range<u64>)>,
    pub acknowledgements: Vec<(PartitionId, Vec<Acknowledgement>)>,
    pub end: Option<SessionEnd>,
    pub acquisition: Option<Acquisition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub offsets: Range<u64>,
    pub kind: AckType,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AckType {
    Accept,
    Release,
    Reject,
    Renew,
}

/// Who has ended a session. Its remaining deliveries count as failed only if the member has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionEnd {
    ByMember,
    ByNode,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acquisition {
    pub member_id: String,
    /// In the order in which they are tried.
    pub partitions: Vec<PartitionId>,
    pub records_max: usize,
    /// How long the call may wait for records. One with acknowledgements does not.
    pub wait: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct QueueReply {
    /// One for each partition in [`Exchange::acknowledgements`].
    pub outcomes: Vec<AckOutcome>,
    /// Ascending within each partition.
    pub grants: Vec<Grant>,
    /// The grants come from the state after this reply's acknowledgements were committed, so its sender still led.
    pub is_confirmed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AckOutcome {
    /// The acknowledgements are committed.
    Done,
    /// The session lacks the lock of a record, so none of the partition's acknowledgements has an effect.
    NotLocked,
    /// The leader keeps trying to commit them.
    Unknown,
}

/// Newly locked offsets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    pub partition: PartitionId,
    pub offsets: Range<u64>,
    /// Including this one.
    pub deliveries: u8,
}

impl QueueCall {
    pub fn may_wait(&self) -> bool {
        matches!(self.request, QueueRequest::Exchange(..))
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![QUEUE_CALL]).expect("numbers, strings and lists always encode")
    }

    /// `None` for a request of a consumer group, too.
    pub fn decode(bytes: &[u8]) -> Option<QueueCall> {
        postcard::from_bytes(bytes.strip_prefix(&[QUEUE_CALL])?).ok()
    }
}

impl QueueReply {
    pub(super) fn without_group(call: &QueueCall) -> QueueReply {
        let QueueRequest::Exchange(_, exchange) = &call.request else { return QueueReply::default() };
        QueueReply { outcomes: vec![AckOutcome::NotLocked; exchange.acknowledgements.len()], ..QueueReply::default() }
    }

    pub fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("numbers and lists always encode")
    }

    pub fn decode(bytes: &[u8]) -> Option<QueueReply> {
        postcard::from_bytes(bytes).ok()
    }
}
