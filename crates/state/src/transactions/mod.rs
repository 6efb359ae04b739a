//! Kafka transactions. One entry ends a transaction for all its partitions and group offsets, so there is no
//! coordinator and no second phase. docs/internals/transactions.md has the design.
//!
//! This file has what the state machine remembers of each transactional id. `apply.rs` has the rules.

mod apply;
mod change;
mod eviction;
pub(crate) mod ranges;
mod terms;

pub use ranges::{TransactionRanges, TransactionStart};

pub use change::{TransactionChange, TransactionProgress};
pub use terms::{ProducerEpoch, TransactionEnding, Turns};

use crate::codec;
use crate::invariants::{BrokenInvariant, require};
use crate::producers::{PRODUCER_BYTES, Producers};
use crate::topics::PartitionId;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Upper bounds for the fixed overhead in a checkpoint of a transactional id, and of each group in its open
/// transaction.
const ID_BYTES: usize = 128;
const GROUP_BYTES: usize = 8;

/// All transactional ids.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Transactions {
    #[serde(with = "codec::map")]
    by_name: OrdMap<Arc<str>, Arc<TransactionalProducer>>,
    /// The last batches of each id in its current epoch. They go with their id, so their time of activity is always 0.
    sequences: Producers,
    // The following fields are derived from the others.
    #[serde(skip)]
    names: OrdMap<u64, Arc<str>>,
    #[serde(skip)]
    open: OrdSet<Arc<str>>,
    /// The sum of [`TransactionalProducer::bytes`].
    #[serde(skip)]
    id_bytes: usize,
}

/// The state of one transactional id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Transactional")]
pub struct TransactionalProducer {
    /// Only this producer may write.
    pub producer: ProducerEpoch,
    /// The previous epoch, if it ended by the producer's own request or by a timeout. Its holder may still obtain the
    /// current epoch with `Init` (KIP-360).
    previous: Option<ProducerEpoch>,
    /// The leader aborts a transaction that stays open for longer.
    pub timeout_ms: u32,
    pub status: TransactionStatus,
    turns: Turns,
    /// The index of the last `Init` that raised the epoch.
    init_index: u64,
    /// The index of the last command that changed this id, and the sum of the time counts then.
    changed_index: u64,
    changed_ms: u64,
    /// The number of transactions that have begun.
    transactions: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionStatus {
    /// No transaction has begun in this epoch.
    Empty,
    Open(OpenTransaction),
    /// How the last transaction ended.
    Ended(TransactionEnding),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTransaction {
    /// The index of the entry that began the transaction. It identifies the transaction.
    pub index: u64,
    /// The append time of this entry, in milliseconds since 1970.
    pub began_ms: u64,
    /// The partitions in which the transaction has written records.
    pub partitions: BTreeSet<PartitionId>,
    /// The groups for which it has sent offsets.
    pub groups: BTreeSet<String>,
}

impl TransactionalProducer {
    pub fn open(&self) -> Option<&OpenTransaction> {
        match &self.status {
            TransactionStatus::Open(open) => Some(open),
            TransactionStatus::Empty | TransactionStatus::Ended(_) => None,
        }
    }

    fn open_mut(&mut self) -> Option<&mut OpenTransaction> {
        match &mut self.status {
            TransactionStatus::Open(open) => Some(open),
            TransactionStatus::Empty | TransactionStatus::Ended(_) => None,
        }
    }

    /// The bytes charged for this id. The partitions of its open transaction are charged in
    /// [`Transactions::sequences`].
    fn bytes(&self, name: &str) -> usize {
        let groups = self.open().into_iter().flat_map(|open| &open.groups);
        let group_bytes: usize = groups.map(|group| GROUP_BYTES + group.len()).sum();
        ID_BYTES + name.len() + group_bytes
    }
}

impl Transactions {
    pub fn get(&self, name: &str) -> Option<&TransactionalProducer> {
        self.by_name.get(name).map(|it| &**it)
    }

    /// The transactional id that has this producer id now.
    pub fn name_of(&self, producer_id: u64) -> Option<&Arc<str>> {
        self.names.get(&producer_id)
    }

    /// Sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &TransactionalProducer)> {
        self.by_name.iter().map(|(name, it)| (&**name, &**it))
    }

    /// The ids with an open transaction, sorted by name.
    pub fn open(&self) -> impl Iterator<Item = (&str, &TransactionalProducer, &OpenTransaction)> {
        self.open.iter().filter_map(|name| {
            let transactional = self.get(name)?;
            Some((&**name, transactional, transactional.open()?))
        })
    }

    /// The number of transactional ids.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The last batches of the transactional producers.
    pub fn sequences(&self) -> &Producers {
        &self.sequences
    }

    /// The bytes charged for all ids and their sequences, which is an upper bound for their size in a checkpoint.
    pub fn bytes(&self) -> usize {
        self.id_bytes + self.sequences.bytes()
    }

    /// The part of [`Transactions::bytes`] that this id takes.
    pub(crate) fn bytes_of(&self, name: &str) -> usize {
        self.get(name).map_or(0, |it| it.bytes(name) + self.sequences.bytes_of(it.producer.id))
    }

    /// The bytes that a change would add.
    pub(crate) fn growth_bytes(&self, name: &str, change: &TransactionChange) -> usize {
        match (self.get(name), change) {
            (None, TransactionChange::Init { .. }) => ID_BYTES + name.len() + PRODUCER_BYTES,
            (Some(_), TransactionChange::Offsets { offsets, .. }) => GROUP_BYTES + offsets.group.len(),
            _ => 0,
        }
    }

    /// Stores the state of an id, and updates the derived fields. A new epoch resets the producer's sequences.
    fn store(&mut self, name: &str, new: TransactionalProducer) {
        let (name, old_producer) = match self.by_name.get_key_value(name) {
            Some((name, old)) => {
                self.id_bytes -= old.bytes(name);
                (name.clone(), Some(old.producer))
            }
            None => (name.into(), None),
        };

        if old_producer != Some(new.producer) {
            if let Some(old) = old_producer {
                self.names.remove(&old.id);
                self.sequences.remove(old.id);
            }
            self.names.insert(new.producer.id, name.clone());
            self.sequences.register(new.producer.id, 0).expect("`init` has checked that the producer id is free");
        }
        if new.open().is_some() {
            self.open.insert(name.clone());
        } else {
            self.open.remove(&name);
        }
        self.id_bytes += new.bytes(&name);
        self.by_name.insert(name, new.into());
    }

    /// Forgets the transactional ids of these producers, except those that have an open transaction or have changed
    /// after the entry `seen_index`.
    pub(crate) fn forget(&mut self, producer_ids: &[u64], seen_index: u64) {
        for producer_id in producer_ids {
            let Some(name) = self.names.get(producer_id).cloned() else { continue };
            let idle = &self.by_name[&name];
            if idle.open().is_none() && idle.changed_index <= seen_index {
                self.id_bytes -= idle.bytes(&name);
                self.by_name.remove(&name);
                self.names.remove(producer_id);
                self.sequences.remove(*producer_id);
            }
        }
    }

    /// The `deleted` partitions, which are sorted, drop out of their transactions. `next_id` is the id of the next new
    /// partition.
    pub(crate) fn remove_partitions(&mut self, deleted: &[PartitionId], next_id: PartitionId) {
        self.sequences.remove_partitions(deleted, next_id);
        for name in &self.open {
            if let Some(open) = Arc::make_mut(&mut self.by_name[name]).open_mut() {
                open.partitions.retain(|id| deleted.binary_search(id).is_err());
            }
        }
    }

    pub(crate) fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        self.sequences.check_invariants()?;
        let stored = Transactions {
            by_name: self.by_name.clone(),
            sequences: self.sequences.without_derived(),
            ..Transactions::default()
        };
        let recomputed = stored.with_derived().ok_or(BrokenInvariant("each transactional id has its own producer"))?;
        require(*self == recomputed, "the indexes and the byte counter of the transactional ids are up to date")
    }

    /// Computes the fields that a checkpoint does not store. Returns `None` if the decoded ids are inconsistent.
    pub(crate) fn with_derived(mut self) -> Option<Transactions> {
        self.sequences = self.sequences.with_derived();
        for (name, it) in &self.by_name {
            let is_shared = self.names.insert(it.producer.id, name.clone()).is_some();
            if is_shared || !self.sequences.contains(it.producer.id) {
                return None;
            }
            if it.open().is_some() {
                self.open.insert(name.clone());
            }
            self.id_bytes += it.bytes(name);
        }
        (self.sequences.len() == self.by_name.len()).then_some(self)
    }
}

#[cfg(test)]
mod tests;
