//! Evictions in the model, and the rule for deleting objects. Clients must not notice an eviction, so all other checks
//! apply to evicted records unchanged.

use super::{Mismatch, Model, Partition, Removal};
use crate::bucket::ObjectName;
use seedlog_log::WrittenEntry;
use seedlog_state::tier::TierChange;

impl Partition {
    /// The first offset that the nodes must have on their disks.
    pub fn local_start(&self) -> u64 {
        self.start().max(self.evicted_end)
    }

    pub fn is_evicted(&self, offset: u64) -> bool {
        offset < self.evicted_end
    }
}

impl Model {
    /// The leader chooses what to evict, so the model follows the nodes. Reads show whether the bucket has it.
    pub(super) fn change_tier(&mut self, change: &TierChange, written: &WrittenEntry) -> Result<(), Mismatch> {
        match change {
            TierChange::Add(_) => self.rare_states.push("uploaded"),
            TierChange::Rewind { partition, newest } => {
                let topics = &written.state.topics;
                let is_forgotten = |state| topics.tiered_end(state) < newest.end_offset;
                if topics.partition(*partition).is_some_and(is_forgotten) {
                    self.rare_states.push("uploaded_again");
                    self.has_uploaded_again = true;
                }
            }
            _ => {}
        }
        if !change.frees_space() {
            self.events.push(format!("changes the tier: {change:?}"));
            return Ok(());
        }

        let removal = Removal { index: written.entry.id.index, counted_ms: self.counted_ms };
        for state in written.state.topics.partitions() {
            let partition = self.partitions.entry(state.id).or_default();
            let evicted = partition.local_start()..state.local_start();
            if evicted.is_empty() {
                continue;
            }
            if evicted.end > partition.stable_end() {
                return Err(partition.mismatch("tier", partition.stable_end(), "is evicted, but is not stable"));
            }
            self.events.push(format!("evicts offsets {evicted:?} of {}", partition.name));
            self.rare_states.push("evicted");
            partition.evicted_end = evicted.end;
            for (_, aborted) in partition.records.range_mut(evicted).filter(|(_, it)| it.is_aborted()) {
                aborted.removal.get_or_insert(removal);
                self.rare_states.push("aborted_record_evicted");
            }
        }
        Ok(())
    }

    /// Since when no client can ask for the records of this object.
    pub fn unneeded_since_ns(&self, ObjectName { partition, end_offset }: ObjectName) -> Option<u64> {
        let partition = self.partitions.get(&partition)?;
        partition.offsets.holds_since(|offsets| offsets.start >= end_offset).or(partition.deleted_ns)
    }

    /// A backup that is younger than the delay must stay readable. A node's clock may run a quarter too fast.
    ///
    /// # Errors
    /// If the object was needed too recently.
    pub fn check_deletion(&self, object: ObjectName, at_ns: u64, delay_ms: u64) -> Result<(), String> {
        match self.unneeded_since_ns(object).map(|since_ns| at_ns.saturating_sub(since_ns) / 1_000_000) {
            Some(age_ms) if age_ms >= delay_ms / 5 * 4 => Ok(()),
            Some(age_ms) => {
                Err(format!("{object:?} is deleted {age_ms} ms after its trim; the delay is {delay_ms} ms"))
            }
            None => Err(format!("{object:?} is deleted, but is not trimmed")),
        }
    }
}
