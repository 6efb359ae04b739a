//! The values that the rules of transactions share with topics, groups and refusals.

use serde::{Deserialize, Serialize};

/// One incarnation of a transactional producer. A higher epoch fences all lower ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerEpoch {
    pub id: u64,
    pub epoch: u16,
}

/// Counters that number the requests of an epoch, because Kafka's protocol does not say to which transaction a request
/// belongs. A request must name the current turn, and raises it. So a delayed copy cannot act on a later transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Turns {
    pub end: u64,
    /// A separate counter, because a client may send its offsets on another connection.
    pub offsets: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    Commit,
    Abort,
}
