//! An ACL binding, as Kafka defines it (KIP-11, KIP-290). Unlike Kafka, seedlog has no host filters.

use super::names::{check_name, check_principal_name};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The name of the only resource of the type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// Kafka's permission type. A binding that denies overrides all that allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Deny = 2,
    Allow = 3,
}

impl Effect {
    pub const ALL: [Effect; 2] = [Effect::Deny, Effect::Allow];
}

/// A principal, one operation, and the resources on which it is allowed or denied.
///
/// Do not reorder the fields: range lookups rely on the derived sort order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Binding {
    pub principal: Principal,
    pub resource_type: ResourceType,
    /// Whether the binding applies to all names that begin with `name`.
    pub is_prefix: bool,
    /// `*` means all resources of the type, unless it is a prefix.
    pub name: String,
    pub operation: Operation,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Principal {
    /// `User:*`: each authenticated client.
    Everyone,
    /// `User:NAME`
    User(String),
    /// `User:CN=SUBJECT`
    Certificate(String),
}

/// The discriminants are the codes in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ResourceType {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
}

/// The discriminants are the codes in Kafka's protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Operation {
    All = 2,
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
}

impl Binding {
    /// Returns the smallest literal binding with these fields, for use as the lower bound of a range lookup.
    pub(super) fn first_for(principal: &Principal, resource_type: ResourceType, name: &str) -> Binding {
        let principal = principal.clone();
        Binding { principal, resource_type, is_prefix: false, name: name.to_owned(), operation: Operation::ALL[0] }
    }

    pub(super) fn has_pattern_of(&self, other: &Binding) -> bool {
        self.resource_type == other.resource_type
            && self.is_prefix == other.is_prefix
            && self.name == other.name
            && self.principal == other.principal
    }

    /// Whether the binding applies to the resource of its type that has this name.
    pub fn covers(&self, name: &str) -> bool {
        if self.is_prefix { name.starts_with(&self.name) } else { self.name == name || self.name == "*" }
    }

    /// # Errors
    /// Why the binding cannot be stored.
    pub fn check(&self) -> Result<(), String> {
        check_name("resource name", &self.name)?;
        if self.resource_type == ResourceType::Cluster && self.name != CLUSTER_NAME {
            return Err(format!("the name of the cluster is {:?}, expected {CLUSTER_NAME:?}", self.name));
        }
        Ok(())
    }
}

impl fmt::Display for Binding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = if self.is_prefix { "PREFIXED" } else { "LITERAL" };
        write!(f, "{} {:?} on {:?}:{pattern}:{}", self.principal, self.operation, self.resource_type, self.name)
    }
}

impl FromStr for Principal {
    type Err = String;

    fn from_str(text: &str) -> Result<Principal, String> {
        let Some(name) = text.strip_prefix("User:") else {
            return Err(format!("the principal is \"{text:.64}\", expected User:NAME, User:CN=NAME or User:*"));
        };
        if name == "*" {
            return Ok(Principal::Everyone);
        }
        let Some(subject) = name.strip_prefix("CN=") else {
            check_principal_name(name)?;
            return Ok(Principal::User(name.to_owned()));
        };

        check_name("certificate name", subject)?;
        // Kafka compares the whole distinguished name. Here, such a principal would match nothing.
        match subject.split_once(',') {
            Some((common_name, rest)) if rest.contains('=') => {
                Err(format!("the principal {text:?} has more than a common name, expected User:CN={common_name}"))
            }
            _ => Ok(Principal::Certificate(subject.to_owned())),
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Principal::Everyone => f.write_str("User:*"),
            Principal::User(name) => write!(f, "User:{name}"),
            Principal::Certificate(subject) => write!(f, "User:CN={subject}"),
        }
    }
}

impl ResourceType {
    pub const ALL: [ResourceType; 4] = [Self::Topic, Self::Group, Self::Cluster, Self::TransactionalId];

    /// # Errors
    /// If no type has this number.
    pub fn with_number(number: i32) -> Result<ResourceType, String> {
        let found = ResourceType::ALL.into_iter().find(|it| *it as i32 == number);
        found.ok_or_else(|| {
            format!("the resource type is {number}, expected 2 (topic), 3 (group), 4 (cluster) or 5 (transactional id)")
        })
    }
}

impl Operation {
    pub const ALL: [Operation; 11] = [
        Self::All,
        Self::Read,
        Self::Write,
        Self::Create,
        Self::Delete,
        Self::Alter,
        Self::Describe,
        Self::ClusterAction,
        Self::DescribeConfigs,
        Self::AlterConfigs,
        Self::IdempotentWrite,
    ];

    /// # Errors
    /// If no operation has this number.
    pub fn with_number(number: i32) -> Result<Operation, String> {
        let found = Operation::ALL.into_iter().find(|it| *it as i32 == number);
        found.ok_or_else(|| format!("the operation is {number}, expected 2 (All) to 12 (IdempotentWrite)"))
    }

    /// Whether a binding with this operation denies `wanted`. Unlike a grant, a denial implies no other operation.
    pub fn forbids(self, wanted: Operation) -> bool {
        self == Self::All || self == wanted
    }

    /// Whether a binding with this operation allows `wanted`.
    pub fn includes(self, wanted: Operation) -> bool {
        match (self, wanted) {
            (Self::All, _) => true,
            (Self::Read | Self::Write | Self::Delete | Self::Alter, Self::Describe) => true,
            (Self::AlterConfigs, Self::DescribeConfigs) => true,
            _ => self == wanted,
        }
    }
}
