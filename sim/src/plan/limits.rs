//! Tiny limits for the state of the log, so that a run of a few seconds reaches them.

use seedlog_state::State;
use serde::{Deserialize, Serialize};

/// The limits that a plan lowers. A value of 0 keeps the limit of a real node, which no run reaches.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    pub producer_bytes: usize,
    /// With `producer_bytes`: a producer may be forgotten after this counted time. With 0, also between two of its
    /// batches.
    pub producer_idle_ms: u64,
    /// The number of groups. With this limit or the next, only the workload that has set it can work with groups.
    pub groups: usize,
    pub group_bytes: usize,
    /// Whether the limits leave room for exactly the topics and partitions of the plan.
    pub exact_topics: bool,
    pub extents: usize,
    /// The keys in the map of a compaction pass.
    pub compaction_keys: usize,
    /// The open and aborted transactions of all partitions.
    pub ranges: usize,
    pub transaction_bytes: usize,
}

impl Limits {
    /// Checks that the state is within twice its limits. It may exceed the limits themselves, because a new leader does
    /// not know which entries its predecessor has admitted.
    ///
    /// # Errors
    /// Names a limit that the state exceeds by more.
    pub fn check(&self, state: &State) -> Result<(), String> {
        let within = |what, used: usize, limit: usize| match limit {
            1.. if used > 2 * limit => Err(format!("the log has {used} {what}, and the limit is {limit}")),
            _ => Ok(()),
        };
        within("bytes of producers", state.producers.bytes(), self.producer_bytes)?;
        within("ranges", state.topics.range_count(), self.ranges)?;
        within("bytes of transactional ids", state.transactions.bytes(), self.transaction_bytes)?;
        within("groups", state.groups.len(), self.groups)?;
        within("bytes of groups", state.groups.bytes(), self.group_bytes)
    }
}
