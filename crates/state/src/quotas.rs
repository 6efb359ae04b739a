//! The byte-rate quotas of clients, with Kafka's entities and precedence (KIP-55). They need feature level 6.
//!
//! The state only stores the quotas. Each node enforces them for its own connections.

use crate::codec;
use crate::refusal::BadAccess;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The most entities that can have quotas.
pub const QUOTA_ENTITIES_MAX: usize = 10_000;
/// The maximum length of a user name or client id in a quota.
pub const QUOTA_NAME_BYTES_MAX: usize = 255;
/// A typical size of an entity with its quotas in a checkpoint.
const ENTITY_BYTES_TYPICAL: usize = 32;

/// All quotas of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Quotas {
    /// Each entity has at least one rate.
    #[serde(with = "codec::map")]
    by_entity: OrdMap<QuotaEntity, ByteRates>,
}

/// The clients to which a quota applies. At least one field is set.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QuotaEntity {
    pub user: Option<EntityName>,
    pub client_id: Option<EntityName>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum EntityName {
    /// Applies to each name that has no quota of its own.
    Default,
    Named(String),
}

/// The limits of one entity, in bytes per second and node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ByteRates {
    pub producer: Option<u64>,
    pub consumer: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QuotaKind {
    Producer,
    Consumer,
}

/// Sets or removes one quota.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaChange {
    pub entity: QuotaEntity,
    pub kind: QuotaKind,
    /// At least 1. `None` removes the quota.
    pub bytes_per_s: Option<u64>,
}

/// The quota that applies to a client. Clients share it if they agree in the names that it is counted by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedQuota {
    pub bytes_per_s: u64,
    pub is_by_user: bool,
    pub is_by_client_id: bool,
}

impl QuotaKind {
    pub const ALL: [QuotaKind; 2] = [QuotaKind::Producer, QuotaKind::Consumer];

    /// The name of the quota in Kafka.
    pub fn key(self) -> &'static str {
        match self {
            QuotaKind::Producer => "producer_byte_rate",
            QuotaKind::Consumer => "consumer_byte_rate",
        }
    }
}

impl ByteRates {
    pub fn get(self, kind: QuotaKind) -> Option<u64> {
        match kind {
            QuotaKind::Producer => self.producer,
            QuotaKind::Consumer => self.consumer,
        }
    }

    fn set(&mut self, kind: QuotaKind, bytes_per_s: Option<u64>) {
        match kind {
            QuotaKind::Producer => self.producer = bytes_per_s,
            QuotaKind::Consumer => self.consumer = bytes_per_s,
        }
    }
}

impl QuotaEntity {
    /// # Errors
    /// Says why no quota can have this entity.
    pub fn check(&self) -> Result<(), String> {
        if self.user.is_none() && self.client_id.is_none() {
            return Err("a quota needs a user, a client id, or both".to_owned());
        }
        for (what, name) in [("user name", &self.user), ("client id", &self.client_id)] {
            if let Some(EntityName::Named(name)) = name
                && !(1..=QUOTA_NAME_BYTES_MAX).contains(&name.len())
            {
                return Err(format!("the {what} has {} bytes, expected 1 to {QUOTA_NAME_BYTES_MAX}", name.len()));
            }
        }
        Ok(())
    }
}

impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |what: &str, name: &EntityName| match name {
            EntityName::Default => format!("the default {what}"),
            EntityName::Named(name) => format!("{what} {name:?}"),
        };
        let user = self.user.iter().map(|name| describe("user", name));
        let client_id = self.client_id.iter().map(|name| describe("client id", name));
        f.write_str(&Vec::from_iter(user.chain(client_id)).join(" with "))
    }
}

impl Quotas {
    pub fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    /// Sorted by user, and then by client id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&QuotaEntity, &ByteRates)> {
        self.by_entity.iter()
    }

    /// Finds the most specific quota for a client. The user counts for more than the client id, and for each of them, a
    /// name counts for more than the default.
    pub fn applied_to(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<AppliedQuota> {
        let choices = |name: &str| [Some(EntityName::Named(name.to_owned())), Some(EntityName::Default), None];
        for user in choices(user) {
            let mut entity = QuotaEntity { user, client_id: None };
            for client_id in choices(client_id) {
                entity.client_id = client_id;
                if let Some(bytes_per_s) = self.by_entity.get(&entity).and_then(|rates| rates.get(kind)) {
                    let is_by_user = entity.user.is_some();
                    return Some(AppliedQuota { bytes_per_s, is_by_user, is_by_client_id: entity.client_id.is_some() });
                }
            }
        }
        None
    }

    /// Applies all `changes`, or none.
    pub(crate) fn updated(&self, changes: Vec<QuotaChange>) -> Result<Quotas, BadAccess> {
        let mut by_entity = self.by_entity.clone();
        for QuotaChange { entity, kind, bytes_per_s } in changes {
            let mut rates = by_entity.remove(&entity).unwrap_or_default();
            rates.set(kind, bytes_per_s);
            if rates != ByteRates::default() {
                by_entity.insert(entity, rates);
            }
        }
        if by_entity.len() > QUOTA_ENTITIES_MAX {
            return Err(BadAccess::TooManyQuotas { wanted: by_entity.len(), max: QUOTA_ENTITIES_MAX });
        }
        Ok(Quotas { by_entity })
    }

    pub(crate) fn estimated_bytes(&self) -> usize {
        self.by_entity.len() * ENTITY_BYTES_TYPICAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(user: Option<&str>, client_id: Option<&str>, bytes_per_s: Option<u64>) -> QuotaChange {
        let name = |name: &str| if name == "*" { EntityName::Default } else { EntityName::Named(name.to_owned()) };
        let entity = QuotaEntity { user: user.map(name), client_id: client_id.map(name) };
        QuotaChange { entity, kind: QuotaKind::Producer, bytes_per_s }
    }

    #[test]
    fn the_most_specific_quota_applies_in_the_order_of_kafka() {
        let order = [
            (Some("ann"), Some("app")),
            (Some("ann"), Some("*")),
            (Some("ann"), None),
            (Some("*"), Some("app")),
            (Some("*"), Some("*")),
            (Some("*"), None),
            (None, Some("app")),
            (None, Some("*")),
        ];
        let all = order.iter().zip(1..).map(|((user, client_id), rate)| change(*user, *client_id, Some(rate)));
        let mut quotas = Quotas::default().updated(all.collect()).unwrap();
        assert_eq!(quotas.applied_to(QuotaKind::Consumer, "ann", "app"), None);

        for ((user, client_id), bytes_per_s) in order.into_iter().zip(1..) {
            let expected =
                AppliedQuota { bytes_per_s, is_by_user: user.is_some(), is_by_client_id: client_id.is_some() };
            assert_eq!(quotas.applied_to(QuotaKind::Producer, "ann", "app"), Some(expected));
            quotas = quotas.updated(vec![change(user, client_id, None)]).unwrap();
        }
        assert!(quotas.is_empty());
    }

    #[test]
    fn the_number_of_entities_is_limited() {
        let changes = (0..=QUOTA_ENTITIES_MAX).map(|it| change(Some(&it.to_string()), None, Some(1))).collect();
        assert_eq!(Quotas::default().updated(changes), Err(BadAccess::TooManyQuotas { wanted: 10_001, max: 10_000 }));
    }
}
