//! Admission control: limits the size of the replicated state, which every node keeps in memory.
//!
//! The limits depend on the leader's memory, so the leader checks them before it proposes an entry. The state machine
//! never does, because all nodes must compute the same state regardless of their memory.
//!
//! Producers, groups, transactional ids and transaction ranges are charged to an [owner](crate::owners), and each owner
//! gets a share of the limit by the rule of [`seedlog_shares`]. Only growth is refused, so a leader with less memory
//! keeps what already exists.

mod admission;
mod growth;
pub(crate) mod usage;

pub use growth::StateGrowth;
pub use usage::{Limit, LimitUsage, LimitUser};

use crate::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES};
use crate::{Command, State};
use seedlog_shares::cleanup_threshold;

/// The maximum size of one group, chosen so that any change of it fits into a message of 8 MiB.
pub const GROUP_BYTES_MAX: usize = 8_000_000;

/// The maximum count or size of each part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateLimits {
    /// The topic `default` and its partition do not count.
    pub topics: usize,
    pub partitions: usize,
    /// The limit for [`Producers::bytes`](crate::producers::Producers::bytes).
    pub producer_bytes: usize,
    /// A producer can be forgotten when the sum of the time counts has grown by more than this since its last batch.
    pub producer_idle_ms: u64,
    pub groups: usize,
    /// The limit for [`Groups::bytes`](crate::groups::Groups::bytes).
    pub group_bytes: usize,
    pub extents: usize,
    /// How many distinct dirty keys one compaction pass covers.
    pub compaction_keys: usize,
    /// The limit for [`Transactions::bytes`](crate::transactions::Transactions::bytes).
    pub transaction_bytes: usize,
    /// A transactional id is forgotten when the sum of the time counts has grown by more than this since its last use.
    pub transactional_id_idle_ms: u64,
    /// The limit for [`Topics::range_count`](crate::topics::Topics::range_count).
    pub ranges: usize,
}

impl StateLimits {
    /// The most bytes of one group.
    pub fn one_group_bytes_max(&self) -> usize {
        (self.group_bytes / 4).min(GROUP_BYTES_MAX)
    }

    /// The producers whose transactional ids have been idle for too long. Visits all ids.
    pub fn idle_transactional_ids(&self, state: &State) -> Vec<u64> {
        let since_ms = state.ages.counted_ms().saturating_sub(self.transactional_id_idle_ms);
        state.transactions.idle_since(since_ms).collect()
    }

    /// Returns the producer ids of the transactional ids to evict to make room for new ones.
    pub fn evicted_transactional_ids(&self, state: &State) -> Vec<u64> {
        state.transactional_id_evictions(self.transaction_bytes)
    }

    /// Above this number of ranges, the leader removes the batches of aborted transactions.
    pub fn range_cleaning_threshold(&self) -> usize {
        self.ranges / 20
    }

    /// Returns the command that forgets the least recently active producers, if an owner is close to its share. An
    /// extra sixteenth of the limit is freed, so that this happens infrequently.
    ///
    /// A producer that may still retry a batch is never forgotten, because the batch would then be appended twice.
    pub fn forget_producers_command(&self, state: &State) -> Option<Command> {
        let total = state.producers.bytes();
        let (_, largest) = state.ownership.producer_bytes.largest()?;
        let with_new_producer = largest + PRODUCER_BYTES + PRODUCER_ROW_BYTES;
        let excess = with_new_producer.saturating_sub(cleanup_threshold(self.producer_bytes, total - largest));
        if excess == 0 {
            return None;
        }
        let kept_bytes = total.saturating_sub(excess + self.producer_bytes / 16);
        let before_ms = state.producers.idle_cutoff_ms(kept_bytes, self.active_since_ms(state))?;
        Some(Command::ForgetProducers { before_ms })
    }

    /// A producer that was active at this counted time or later may still retry a batch.
    pub(crate) fn active_since_ms(&self, state: &State) -> u64 {
        state.ages.counted_ms().saturating_sub(self.producer_idle_ms)
    }
}

#[cfg(test)]
mod tests;
