//! [`Owner`]: the application to which a part of the state is charged, and [`Holdings`], the amount of each owner.

use crate::topics::TopicId;
use crc_fast::CrcAlgorithm;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// Identifies an authenticated client in entries and checkpoints: the CRC-64/NVME of its subject, little endian.
///
/// The id only decides whose share an object uses. It grants no permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PrincipalId(pub [u8; 8]);

impl PrincipalId {
    /// `subject` is the name of a certificate, or `user:NAME`.
    pub fn of(subject: &str) -> PrincipalId {
        PrincipalId(crc_fast::checksum(CrcAlgorithm::Crc64Nvme, subject.as_bytes()).to_le_bytes())
    }
}

impl fmt::Display for PrincipalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", u64::from_le_bytes(self.0))
    }
}

/// Who is charged for an object. It is the authenticated client that created the object, if there is one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    Principal(PrincipalId),
    /// Owns the transaction ranges of its partitions, and their sequence rows for producers without a principal.
    Topic(TopicId),
    /// Owns the groups or transactional ids without a principal whose names have this
    /// [stem](seedlog_shares::name_stem).
    NameStem(Arc<str>),
    /// Owns the registrations of all producers without a principal.
    Anonymous,
}

impl Owner {
    /// The owner of the group or transactional id `name`.
    pub(crate) fn of_name(name: &str, creator: Option<PrincipalId>) -> Owner {
        creator.map_or_else(|| Owner::NameStem(seedlog_shares::name_stem(name).into()), Owner::Principal)
    }
}

/// How much of one resource each owner holds. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Holdings {
    /// Has no owner whose amount is 0.
    by_owner: OrdMap<Owner, usize>,
    total: usize,
}

impl Holdings {
    pub fn total(&self) -> usize {
        self.total
    }

    pub fn held_by(&self, owner: &Owner) -> usize {
        self.by_owner.get(owner).copied().unwrap_or(0)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Owner, usize)> {
        self.by_owner.iter().map(|(owner, amount)| (owner, *amount))
    }

    /// The owner that holds the most, and its amount. Visits all owners.
    pub fn largest(&self) -> Option<(&Owner, usize)> {
        self.iter().max_by_key(|(_, amount)| *amount)
    }

    pub(crate) fn add(&mut self, owner: &Owner, amount: usize) {
        self.replace(owner, 0, amount);
    }

    pub(crate) fn remove(&mut self, owner: &Owner, amount: usize) {
        self.replace(owner, amount, 0);
    }

    /// Notes that an object of `owner` has changed its size from `old` to `new`.
    pub(crate) fn replace(&mut self, owner: &Owner, old: usize, new: usize) {
        if old == new {
            return;
        }
        self.total = self.total + new - old;
        match self.held_by(owner) + new - old {
            0 => self.by_owner.remove(owner),
            amount => self.by_owner.insert(owner.clone(), amount),
        };
    }

    pub(crate) fn add_all(&mut self, other: &Holdings) {
        for (owner, amount) in other.iter() {
            self.add(owner, amount);
        }
    }

    pub(crate) fn remove_all(&mut self, other: &Holdings) {
        for (owner, amount) in other.iter() {
            self.remove(owner, amount);
        }
    }
}

impl FromIterator<(Owner, usize)> for Holdings {
    fn from_iter<I: IntoIterator<Item = (Owner, usize)>>(amounts: I) -> Holdings {
        let mut holdings = Holdings::default();
        for (owner, amount) in amounts {
            holdings.add(&owner, amount);
        }
        holdings
    }
}
