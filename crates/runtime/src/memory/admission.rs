//! Decides which connections a node keeps. A node that is full refuses new clients, instead of closing those that work.
//!
//! Each client connection is charged to its owner, by the rule of the crate `shares`, for its file descriptor and for
//! the memory that it needs while it is idle. Clients may use three quarters of either limit. The rest is for requests
//! in progress, for unauthenticated connections such as health checks, and for the allowances of nodes and
//! administrators.

use super::Budget;
use crate::disk::open_files_max;
use crate::{Mutex, ResourceOwner};
use seedlog_shares::{Allocation, BudgetUsage, share};
use std::collections::BTreeMap;
use tokio::sync::{Semaphore, SemaphorePermit};

/// How many connections of administrators are accepted beyond their shares.
const ADMINISTRATOR_CONNECTIONS_MAX: usize = 8;
/// The allowance for each node of the largest possible cluster. It includes connections that a node has lost without
/// closing them.
const CONNECTIONS_PER_NODE_MAX: usize = 8;
/// Connections leave a quarter of the file descriptors free, plus this number.
const RESERVED_DESCRIPTORS: usize = 24;

/// How many connections the process's limit on open files allows.
pub(crate) fn connections_max() -> usize {
    let files_max = open_files_max().ok().and_then(|max| usize::try_from(max).ok()).unwrap_or(usize::MAX);
    (files_max - files_max / 4).saturating_sub(RESERVED_DESCRIPTORS).max(8)
}

/// The owner of a new connection has used up its share.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{owner} has {open} connections to this node, and its share of the node's {resource} allows {max}")]
pub struct TooManyConnections {
    owner: ResourceOwner,
    resource: &'static str,
    open: usize,
    max: usize,
}

/// What some connections use, or may use.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ConnectionUsage {
    pub descriptors: usize,
    pub idle_bytes: usize,
}

/// What the connections of each owner use.
pub struct ConnectionShares {
    pub descriptors: BudgetUsage<ResourceOwner>,
    /// The memory that the connections need while they are idle.
    pub idle_bytes: BudgetUsage<ResourceOwner>,
}

#[derive(Debug)]
pub(super) struct ConnectionAdmission {
    clients: Mutex<ClientUsage>,
    administrators: Semaphore,
    nodes: Semaphore,
}

#[derive(Debug, Default)]
struct ClientUsage {
    total: ConnectionUsage,
    by_owner: BTreeMap<ResourceOwner, ConnectionUsage>,
}

/// Counts a connection as admitted until it is dropped.
#[derive(Debug)]
pub(super) enum ConnectionPermit {
    Share { admission: &'static ConnectionAdmission, owner: ResourceOwner, idle_bytes: usize },
    Allowance { _permit: SemaphorePermit<'static> },
}

impl Default for ConnectionAdmission {
    fn default() -> ConnectionAdmission {
        ConnectionAdmission {
            clients: Mutex::default(),
            administrators: Semaphore::new(ADMINISTRATOR_CONNECTIONS_MAX),
            nodes: Semaphore::new(Budget::current().nodes_max() * CONNECTIONS_PER_NODE_MAX),
        }
    }
}

impl ConnectionAdmission {
    /// Admits a connection that needs `idle_bytes`. `limits` are those for all connections of the node.
    pub fn admit_client(
        &'static self,
        owner: ResourceOwner,
        idle_bytes: usize,
        limits: ConnectionUsage,
    ) -> Result<ConnectionPermit, TooManyConnections> {
        let ClientUsage { total, by_owner } = &mut *self.clients.lock();
        let own = by_owner.get(&owner).copied().unwrap_or_default();
        let share_of =
            |limit: usize, held_by_others| share(budget_for_clients(limit), held_by_others, Allocation::NewObject);

        let open = own.descriptors;
        let max = share_of(limits.descriptors, total.descriptors - own.descriptors);
        if open >= max {
            return Err(TooManyConnections { owner, resource: "open files", open, max });
        }
        let bytes_max = share_of(limits.idle_bytes, total.idle_bytes - own.idle_bytes);
        if own.idle_bytes + idle_bytes > bytes_max {
            let max = open.min(bytes_max / idle_bytes.max(1));
            return Err(TooManyConnections { owner, resource: "memory", open, max });
        }

        for usage in [total, by_owner.entry(owner.clone()).or_default()] {
            usage.descriptors += 1;
            usage.idle_bytes += idle_bytes;
        }
        Ok(ConnectionPermit::Share { admission: self, owner, idle_bytes })
    }

    /// `limits` are those for all connections of the node.
    pub fn shares(&self, limits: ConnectionUsage) -> ConnectionShares {
        let clients = self.clients.lock();
        let usage_of = |amount: fn(&ConnectionUsage) -> usize| BudgetUsage {
            budget: budget_for_clients(amount(&limits)),
            allocation: Allocation::NewObject,
            holdings: clients.by_owner.iter().map(|(owner, usage)| (owner.clone(), amount(usage))).collect(),
        };
        ConnectionShares { descriptors: usage_of(|it| it.descriptors), idle_bytes: usage_of(|it| it.idle_bytes) }
    }

    pub fn admit_administrator(&'static self) -> Option<ConnectionPermit> {
        Some(ConnectionPermit::Allowance { _permit: self.administrators.try_acquire().ok()? })
    }

    pub fn admit_node(&'static self) -> Option<ConnectionPermit> {
        Some(ConnectionPermit::Allowance { _permit: self.nodes.try_acquire().ok()? })
    }
}

fn budget_for_clients(limit: usize) -> usize {
    limit / 4 * 3
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let ConnectionPermit::Share { admission, owner, idle_bytes } = self else { return };
        let ClientUsage { total, by_owner } = &mut *admission.clients.lock();
        let own = by_owner.get_mut(owner).expect("the owner has this connection");
        for usage in [total, &mut *own] {
            usage.descriptors -= 1;
            usage.idle_bytes -= *idle_bytes;
        }
        if own.descriptors == 0 {
            by_owner.remove(owner);
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn each_limit_gives_one_owner_most_of_the_connections_and_leaves_some_for_the_next() {
        let cases = [
            (ConnectionUsage { descriptors: 256, idle_bytes: usize::MAX }, "open files"),
            (ConnectionUsage { descriptors: usize::MAX, idle_bytes: 256_000 }, "memory"),
        ];
        for (limits, resource) in cases {
            let admission = &*Box::leak(Box::<ConnectionAdmission>::default());
            let admit = |name: &str| admission.admit_client(ResourceOwner::Principal(name.into()), 1000, limits);
            let greedy = Vec::from_iter(std::iter::from_fn(|| admit("greedy").ok()));
            assert_eq!(
                admit("greedy").unwrap_err().to_string(),
                format!(
                    r#""greedy" has 144 connections to this node, and its share of the node's {resource} allows 144"#
                )
            );
            let modest = Vec::from_iter(std::iter::from_fn(|| admit("modest").ok()));
            assert_eq!(modest.len(), 28);

            drop((greedy, modest));
            let clients = admission.clients.lock();
            assert_eq!((clients.total.descriptors, clients.total.idle_bytes, clients.by_owner.len()), (0, 0, 0));
        }
    }
}
