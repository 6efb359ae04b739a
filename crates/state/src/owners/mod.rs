//! Tracks who owns the producers, groups and transactional ids, so that the leader can keep each [`Owner`] within its
//! share of the [limits](crate::limits).
//!
//! From feature level 6 on, an entry that can create such an object names the authenticated client that sent it. The
//! state stores only these *creators*. The amount of each owner is derived from the objects, so all replicas agree on
//! it, and it survives a leader change. Ownership never affects the outcome of an entry.

mod owner;

pub use owner::{Holdings, Owner, PrincipalId};

use crate::invariants::{BrokenInvariant, require};
use crate::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES};
use crate::topics::PartitionId;
use crate::transactions::TransactionChange;
use crate::{Command, State};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The creators of the objects, and the amount that each owner holds.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ownership {
    producer_creators: OrdMap<u64, PrincipalId>,
    group_creators: OrdMap<Arc<str>, PrincipalId>,
    transactional_id_creators: OrdMap<Arc<str>, PrincipalId>,
    /// Divides [`Producers::bytes`](crate::producers::Producers::bytes).
    pub producer_bytes: Holdings,
    /// Divides [`Groups::len`](crate::groups::Groups::len).
    pub groups: Holdings,
    /// Divides [`Groups::bytes`](crate::groups::Groups::bytes).
    pub group_bytes: Holdings,
    /// Divides [`Transactions::bytes`](crate::transactions::Transactions::bytes).
    pub transaction_bytes: Holdings,
}

/// The section of a checkpoint that stores the creators. Each list has one element for each object, in the order of the
/// objects' own section.
#[derive(Serialize, Deserialize)]
pub(crate) struct CreatorsSection {
    producers: Vec<Option<PrincipalId>>,
    groups: Vec<Option<PrincipalId>>,
    transactional_ids: Vec<Option<PrincipalId>>,
}

/// An object that an entry may create, resize or remove, with its size in bytes before the entry. A missing object has
/// the size 0.
pub(crate) struct ObjectBefore {
    object: OwnedObject,
    bytes: usize,
}

enum OwnedObject {
    /// The entry may also give the producer a row for `partition`.
    Producer {
        id: u64,
        partition: Option<PartitionId>,
    },
    Group(Arc<str>),
    TransactionalId(Arc<str>),
}

impl State {
    /// The owner of the group `name`. If the group does not exist, the owner that it would get from `principal`.
    pub fn group_owner(&self, name: &str, principal: Option<PrincipalId>) -> Owner {
        let exists = self.groups.get(name).is_some();
        Owner::of_name(name, if exists { self.ownership.group_creators.get(name).copied() } else { principal })
    }

    /// As [`State::group_owner`], for a transactional id.
    pub fn transactional_id_owner(&self, name: &str, principal: Option<PrincipalId>) -> Owner {
        let exists = self.transactions.get(name).is_some();
        let creator = if exists { self.ownership.transactional_id_creators.get(name).copied() } else { principal };
        Owner::of_name(name, creator)
    }

    /// The creator of a producer, or `principal` if the producer does not exist.
    pub fn producer_creator(&self, id: u64, principal: Option<PrincipalId>) -> Option<PrincipalId> {
        if self.producers.contains(id) { self.ownership.producer_creators.get(&id).copied() } else { principal }
    }

    /// The owner of a producer's sequence row for `partition`.
    pub(crate) fn row_owner(&self, creator: Option<PrincipalId>, partition: PartitionId) -> Owner {
        let topic = || self.topics.partition(partition).map_or(Owner::Anonymous, |it| Owner::Topic(it.topic));
        creator.map_or_else(topic, Owner::Principal)
    }

    /// The bytes of each owner for the producers that have been active since the counted time `since_ms`. Visits all
    /// producers.
    pub(crate) fn count_producer_bytes(&self, since_ms: u64) -> Holdings {
        let mut holdings = Holdings::default();
        for (id, bytes) in self.producers.active(since_ms) {
            if let Some(creator) = self.producer_creator(id, None) {
                holdings.add(&Owner::Principal(creator), bytes);
                continue;
            }
            holdings.add(&Owner::Anonymous, PRODUCER_BYTES);
            let owners: Vec<Owner> = self.producers.partitions_of(id).map(|it| self.row_owner(None, it)).collect();
            for same_topic in owners.chunk_by(Owner::eq) {
                holdings.add(&same_topic[0], same_topic.len() * PRODUCER_ROW_BYTES);
            }
        }
        holdings
    }

    /// The objects that `command` names, or changes through the transaction that it names.
    pub(crate) fn objects_of_command(&self, command: &Command) -> Vec<ObjectBefore> {
        let mut objects = Vec::new();
        match command {
            Command::RegisterProducer { id } => objects.push(OwnedObject::Producer { id: *id, partition: None }),
            Command::Group { name, .. } | Command::Queue { name, .. } => {
                objects.push(OwnedObject::Group(name.as_str().into()))
            }
            Command::Transaction { name, change } => {
                objects.push(OwnedObject::TransactionalId(name.as_str().into()));
                if let TransactionChange::Offsets { offsets, .. } = change {
                    objects.push(OwnedObject::Group(offsets.group.as_str().into()));
                } else if let Some(open) = self.transactions.get(name).and_then(|it| it.open()) {
                    objects.extend(open.groups.iter().map(|group| OwnedObject::Group(group.as_str().into())));
                }
            }
            // Evictions are frequent while an application abandons its ids, so they must not cause a recount.
            Command::ForgetTransactionalIds { producer_ids, .. } => {
                let names: BTreeSet<_> = producer_ids.iter().filter_map(|id| self.transactions.name_of(*id)).collect();
                objects.extend(names.into_iter().cloned().map(OwnedObject::TransactionalId));
            }
            _ => {}
        }
        objects.into_iter().map(|object| self.measure(object)).collect()
    }

    /// The object that grows when a batch of this producer is appended. `None` for most batches.
    pub(crate) fn object_of_batch(&self, id: u64, partition: PartitionId) -> Option<ObjectBefore> {
        if self.sequences_of(id).growth_bytes(id, partition) == 0 {
            return None;
        }
        Some(self.measure(match self.transactions.name_of(id) {
            Some(name) => OwnedObject::TransactionalId(name.clone()),
            None => OwnedObject::Producer { id, partition: Some(partition) },
        }))
    }

    fn measure(&self, object: OwnedObject) -> ObjectBefore {
        ObjectBefore { bytes: self.bytes_of(&object), object }
    }

    fn bytes_of(&self, object: &OwnedObject) -> usize {
        match object {
            OwnedObject::Producer { id, .. } => self.producers.bytes_of(*id),
            OwnedObject::Group(name) => self.groups.get(name).map_or(0, |group| group.reserved_bytes),
            OwnedObject::TransactionalId(name) => self.transactions.bytes_of(name),
        }
    }

    /// Charges the change of an object to its owner, after an entry of `principal` has been applied.
    pub(crate) fn charge_owner(&mut self, before: ObjectBefore, principal: Option<PrincipalId>) {
        let old = before.bytes;
        let new = self.bytes_of(&before.object);
        if old == new {
            return;
        }

        // Only the entry that creates an object gives it a creator.
        let new_creator = if old == 0 { principal } else { None };
        match before.object {
            OwnedObject::Producer { id, partition } => {
                let creator = new_creator.or(self.producer_creator(id, None));
                let row_owner = partition.map(|partition| self.row_owner(creator, partition));
                let ownership = Arc::make_mut(&mut self.ownership);
                ownership.producer_creators.extend(new_creator.map(|creator| (id, creator)));
                if old == 0 {
                    ownership.producer_bytes.add(&creator.map_or(Owner::Anonymous, Owner::Principal), PRODUCER_BYTES);
                }
                if let Some(owner) = row_owner {
                    ownership.producer_bytes.add(&owner, PRODUCER_ROW_BYTES);
                }
            }
            OwnedObject::Group(name) => {
                let ownership = Arc::make_mut(&mut self.ownership);
                ownership.group_creators.extend(new_creator.map(|creator| (name.clone(), creator)));
                let owner = Owner::of_name(&name, ownership.group_creators.get(&name).copied());
                ownership.group_bytes.replace(&owner, old, new);
                ownership.groups.replace(&owner, usize::from(old > 0), usize::from(new > 0));
                if new == 0 {
                    ownership.group_creators.remove(&name);
                }
            }
            OwnedObject::TransactionalId(name) => {
                let ownership = Arc::make_mut(&mut self.ownership);
                ownership.transactional_id_creators.extend(new_creator.map(|creator| (name.clone(), creator)));
                let owner = Owner::of_name(&name, ownership.transactional_id_creators.get(&name).copied());
                ownership.transaction_bytes.replace(&owner, old, new);
                if new == 0 {
                    ownership.transactional_id_creators.remove(&name);
                }
            }
        }
    }

    /// Updates the ownership after a command that may shrink or remove objects without naming them, such as an expiry
    /// or the deletion of a topic. These commands are rare, so each table that has shrunk is simply counted again.
    pub(crate) fn recount_shrunk_tables(&mut self) {
        if self.ownership.producer_bytes.total() != self.producers.bytes() {
            self.recount_producers();
        }
        if self.ownership.group_bytes.total() != self.groups.bytes() {
            self.recount_groups();
        }
        if self.ownership.transaction_bytes.total() != self.transactions.bytes() {
            self.recount_transactional_ids();
        }
    }

    fn recount_producers(&mut self) {
        let producer_bytes = self.count_producer_bytes(0);
        let ownership = Arc::make_mut(&mut self.ownership);
        ownership.producer_bytes = producer_bytes;
        retain_creators(&mut ownership.producer_creators, |id| self.producers.contains(*id));
    }

    fn recount_groups(&mut self) {
        let mut groups = Holdings::default();
        let mut group_bytes = Holdings::default();
        for (name, group) in self.groups.iter() {
            let owner = self.group_owner(name, None);
            groups.add(&owner, 1);
            group_bytes.add(&owner, group.reserved_bytes);
        }

        let ownership = Arc::make_mut(&mut self.ownership);
        ownership.groups = groups;
        ownership.group_bytes = group_bytes;
        retain_creators(&mut ownership.group_creators, |name| self.groups.get(name).is_some());
    }

    fn recount_transactional_ids(&mut self) {
        let names = self.transactions.iter().map(|(name, _)| name);
        let transaction_bytes = self.count_transaction_bytes(names);
        let ownership = Arc::make_mut(&mut self.ownership);
        ownership.transaction_bytes = transaction_bytes;
        retain_creators(&mut ownership.transactional_id_creators, |name| self.transactions.get(name).is_some());
    }

    /// The bytes of each owner for these transactional ids.
    pub(crate) fn count_transaction_bytes<'a>(&self, names: impl Iterator<Item = &'a str>) -> Holdings {
        names.map(|name| (self.transactional_id_owner(name, None), self.transactions.bytes_of(name))).collect()
    }

    pub(crate) fn creators_section(&self) -> CreatorsSection {
        let Ownership { producer_creators, group_creators, transactional_id_creators, .. } = &*self.ownership;
        let transactional_ids = self.transactions.iter().map(|(name, _)| transactional_id_creators.get(name).copied());
        CreatorsSection {
            producers: self.producers.ids().map(|id| producer_creators.get(&id).copied()).collect(),
            groups: self.groups.iter().map(|(name, _)| group_creators.get(name).copied()).collect(),
            transactional_ids: transactional_ids.collect(),
        }
    }

    /// Computes the ownership of a decoded state. A checkpoint of level 5 has no `creators`. Returns `None` if they do
    /// not match the objects.
    pub(crate) fn with_ownership(mut self, creators: Option<CreatorsSection>) -> Option<State> {
        let mut ownership = Ownership::default();
        if let Some(creators) = creators {
            let groups = self.groups.iter().map(|(name, _)| name);
            let transactional_ids = self.transactions.iter().map(|(name, _)| name);
            ownership.producer_creators = match_creators(self.producers.ids(), creators.producers)?;
            ownership.group_creators = match_creators(groups, creators.groups)?;
            ownership.transactional_id_creators = match_creators(transactional_ids, creators.transactional_ids)?;
        }

        self.ownership = ownership.into();
        self.recount_producers();
        self.recount_groups();
        self.recount_transactional_ids();
        Some(self)
    }

    pub(crate) fn check_ownership(&self) -> Result<(), BrokenInvariant> {
        let recounted = self.clone().with_ownership(Some(self.creators_section()));
        let is_exact = recounted.is_some_and(|recounted| recounted.ownership == self.ownership);
        require(is_exact, "the amount of each owner equals the sum of its objects")
    }
}

fn retain_creators<K: Ord + Clone>(creators: &mut OrdMap<K, PrincipalId>, exists: impl Fn(&K) -> bool) {
    for key in creators.clone().keys().filter(|key| !exists(key)) {
        creators.remove(key);
    }
}

/// Pairs each key with the creator at the same position. `None` if the lists differ in length.
fn match_creators<K: Ord + Clone>(
    keys: impl ExactSizeIterator<Item = impl Into<K>>,
    creators: Vec<Option<PrincipalId>>,
) -> Option<OrdMap<K, PrincipalId>> {
    if keys.len() != creators.len() {
        return None;
    }
    Some(keys.zip(creators).filter_map(|(key, creator)| Some((key.into(), creator?))).collect())
}
