//! What must hold for the state after every entry.
//!
//! Tests and the simulation call [`State::check_invariants`]. A node never does: it takes time in proportion to the
//! state, and an assertion that an entry can trigger would stop every replica, again at each restart.

use crate::State;
use crate::topics::PartitionId;
use std::collections::BTreeSet;

/// Names an invariant that does not hold. This is always a bug in seedlog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("broken invariant: {0}")]
pub struct BrokenInvariant(pub &'static str);

/// # Errors
/// The `invariant`, unless it `holds`.
pub fn require(holds: bool, invariant: &'static str) -> Result<(), BrokenInvariant> {
    if holds { Ok(()) } else { Err(BrokenInvariant(invariant)) }
}

impl State {
    /// Checks each part of the state, and the references between the parts.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        require(self.ages.is_consistent(), "the ages of records follow their order in the log")?;
        self.topics.check_invariants()?;
        self.producers.check_invariants()?;
        self.transactions.check_invariants()?;
        self.groups.check_invariants(&self.topics)?;
        self.check_open_transactions()?;
        self.check_ownership()
    }

    fn check_open_transactions(&self) -> Result<(), BrokenInvariant> {
        let mut known_to_transactions: BTreeSet<(u64, PartitionId)> = BTreeSet::new();
        let mut offset_senders: BTreeSet<(u64, &str)> = BTreeSet::new();
        for (_, owner, open) in self.transactions.open() {
            let producer_id = owner.producer.id;
            known_to_transactions.extend(open.partitions.iter().map(|partition| (producer_id, *partition)));
            offset_senders.extend(open.groups.iter().map(|group| (producer_id, group.as_str())));
        }

        let mut known_to_partitions = BTreeSet::new();
        for (partition, ranges) in self.topics.with_ranges() {
            known_to_partitions.extend(ranges.open().map(|start| (start.producer_id, partition.id)));
        }
        require(
            known_to_transactions == known_to_partitions,
            "open transactions and their partitions know each other",
        )?;

        for (name, group) in self.groups.iter() {
            let are_open = group.pending_producers().all(|producer_id| offset_senders.contains(&(producer_id, name)));
            require(are_open, "each pending offset belongs to an open transaction")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
