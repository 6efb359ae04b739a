//! Pending offsets: the offsets that open transactions have sent for a group with TxnOffsetCommit. They become
//! committed offsets when the transaction commits, and are dropped when it aborts.

use super::commit::{CommitMode, Committer, check_metadata};
use super::{ApplyTime, Group, GroupOffset, Groups};
use crate::refusal::Refusal;
use crate::topics::{PartitionId, Topics};
use crate::transactions::TransactionEnding;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An upper bound for the extra size of a pending offset in a checkpoint, compared with a committed one.
const PENDING_BYTES: usize = 20;

/// The offsets of a consumer group that a transaction commits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionOffsets {
    pub group: String,
    /// The committing member, or `None` for clients that predate KIP-447, whose offsets are accepted without a
    /// membership check.
    pub by: Option<Committer>,
    pub offsets: BTreeMap<PartitionId, GroupOffset>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "Key")]
pub(super) struct PendingOffsetKey {
    partition: PartitionId,
    producer_id: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Pending")]
pub(super) struct PendingOffset {
    /// The entry that sent the offset. Of two offsets of a partition, the later one wins, as in Kafka.
    index: u64,
    committed: GroupOffset,
}

impl PendingOffset {
    pub fn bytes(&self) -> usize {
        PENDING_BYTES + self.committed.bytes()
    }
}

impl Groups {
    /// As [`Groups::bytes_needed_for`], for the offsets of a transaction.
    pub(crate) fn bytes_needed_for_pending(&self, sent: &TransactionOffsets) -> usize {
        let member_bytes = self.get(&sent.group).map_or(0, |group| group.members.bytes());
        let offset_bytes: usize = sent.offsets.values().map(|committed| PENDING_BYTES + committed.bytes()).sum();
        member_bytes + offset_bytes
    }

    /// Stores the offsets that the entry `index` sends for the open transaction of a producer.
    pub(crate) fn add_pending(
        &mut self,
        producer_id: u64,
        sent: TransactionOffsets,
        index: u64,
        topics: &Topics,
        now: ApplyTime,
    ) -> Result<(), Refusal> {
        check_metadata(sent.offsets.values())?;
        self.members_of(&sent.group).check_is_no_queue()?;
        if let Some(by) = &sent.by {
            self.members_of(&sent.group).check_commit(by, CommitMode::InTransaction, sent.offsets.keys(), topics)?;
            self.check_topics_are_assigned(&sent.group, by, sent.offsets.keys(), topics)?;
        }
        if sent.offsets.keys().any(|id| topics.partition(*id).is_none()) {
            return Err(Refusal::UnknownTopic);
        }

        let group = self.reserve_for_offsets(&sent.group, self.bytes_needed_for_pending(&sent), topics, now);
        for (partition, committed) in sent.offsets {
            let key = PendingOffsetKey { partition, producer_id };
            let pending = PendingOffset { index, committed };
            group.take_pending(key);
            group.offset_bytes += pending.bytes();
            group.pending.insert(key, pending);
        }
        Ok(())
    }

    /// Commits or drops the pending offsets of a producer. The group does not grow.
    pub(crate) fn end_transaction(&mut self, name: &str, producer_id: u64, ending: TransactionEnding, now: ApplyTime) {
        let Some(group) = self.by_name.get_mut(name).map(Arc::make_mut) else { return };
        let keys: Vec<PendingOffsetKey> =
            group.pending.keys().filter(|key| key.producer_id == producer_id).copied().collect();
        for key in keys {
            if let Some(PendingOffset { index, committed }) = group.take_pending(key)
                && ending == TransactionEnding::Commit
            {
                group.drop_pending(key.partition, index);
                group.set_offset(key.partition, Some(committed));
            }
        }

        group.changed_ms = now.counted_ms;
        let freed = group.release_unused_bytes(name);
        self.reserved_bytes = self.reserved_bytes.saturating_sub(freed);
    }
}

impl Group {
    /// Whether an open transaction has sent an offset for the partition.
    pub fn is_pending(&self, partition: PartitionId) -> bool {
        self.pending_in(partition).next().is_some()
    }

    /// The partitions with pending offsets, sorted. A partition can occur several times.
    pub fn pending_partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.pending.keys().map(|key| key.partition)
    }

    /// The producers that have sent the pending offsets. A producer can occur several times.
    pub(crate) fn pending_producers(&self) -> impl Iterator<Item = u64> {
        self.pending.keys().map(|key| key.producer_id)
    }

    fn pending_in(&self, partition: PartitionId) -> impl Iterator<Item = (&PendingOffsetKey, &PendingOffset)> {
        self.pending.range(
            PendingOffsetKey { partition, producer_id: 0 }..=PendingOffsetKey { partition, producer_id: u64::MAX },
        )
    }

    /// Drops the pending offsets of a partition that were sent before the entry `index`.
    pub(super) fn drop_pending(&mut self, partition: PartitionId, index: u64) {
        let older = self.pending_in(partition).filter(|(_, pending)| pending.index < index);
        let keys: Vec<PendingOffsetKey> = older.map(|(key, _)| *key).collect();
        for key in keys {
            self.take_pending(key);
        }
    }

    fn take_pending(&mut self, key: PendingOffsetKey) -> Option<PendingOffset> {
        let pending = self.pending.remove(&key)?;
        self.offset_bytes -= pending.bytes();
        Some(pending)
    }
}
