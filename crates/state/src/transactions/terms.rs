//! Small value types of transactions that the modules for topics, groups and refusals also use.

use serde::{Deserialize, Serialize};

/// One incarnation of a transactional producer. A higher epoch fences all lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerEpoch {
    pub id: u64,
    pub epoch: u16,
}

/// Sequence numbers that protect a transaction from delayed requests.
///
/// Kafka's protocol does not say to which transaction a request belongs, so a delayed copy could act on a later one. To
/// prevent this, each command carries the current *turn*, and increments it on success. Turns restart in each epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Turns {
    /// The turn of the next EndTxn request.
    pub end: u64,
    /// The turn of the next TxnOffsetCommit request, which is counted separately because it may use another connection.
    pub offsets: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Ending")]
pub enum TransactionEnding {
    Commit,
    Abort,
}
