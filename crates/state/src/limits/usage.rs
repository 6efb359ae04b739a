//! How much of each limit the state uses, for metrics and warnings.

use crate::State;
use crate::limits::StateLimits;
use crate::owners::{Holdings, Owner};
use crate::topics::Topic;
use derive_more::Display;
use seedlog_shares::{Allocation, BudgetUsage, ShareUsage};
use std::cmp::Reverse;
use std::sync::Arc;

/// Identifies a limit. Its `Display` text is the label in metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Display)]
#[display(rename_all = "snake_case")]
pub enum Limit {
    Topics,
    Partitions,
    ProducerBytes,
    Groups,
    GroupBytes,
    LargestGroupBytes,
    Extents,
    TransactionBytes,
    TransactionRanges,
}

/// The use of a limit, or of the largest owner's share of it. Idle producers and transactional ids that the leader
/// could evict do not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitUsage {
    pub limit: Limit,
    pub share: ShareUsage<Owner>,
}

/// An object that counts against a limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LimitUser {
    Topic(Arc<str>),
    Group(String),
    Producer(u64),
    TransactionalId(String),
}

impl StateLimits {
    /// The use of each limit. Visits all producers, groups and open transactions.
    pub fn usage(&self, state: &State) -> Vec<LimitUsage> {
        let State { topics, groups, .. } = state;
        let largest_group = groups.iter().map(|(_, group)| group.reserved_bytes).max().unwrap_or(0);
        let unshared = |limit, used, max| LimitUsage { limit, share: ShareUsage { owner: None, used, max } };
        let mut all = vec![
            unshared(Limit::Topics, topics.created_topic_count(), self.topics),
            unshared(Limit::Partitions, topics.created_partition_count(), self.partitions),
            unshared(Limit::LargestGroupBytes, largest_group, self.one_group_bytes_max()),
            unshared(Limit::Extents, topics.extent_count(), self.extents),
        ];
        for (limit, usage) in self.usage_by_owner(state) {
            all.push(LimitUsage { limit, share: usage.closest_to_refusal().map_owner(Owner::clone) });
        }
        all
    }

    /// What each owner holds of the limits that have shares. Visits all producers and open transactions.
    pub fn usage_by_owner(&self, state: &State) -> [(Limit, BudgetUsage<Owner>); 5] {
        let State { topics, ownership, .. } = state;
        let active_producers = state.count_producer_bytes(self.active_since_ms(state));
        let open_ids = state.count_transaction_bytes(state.transactions.open().map(|(name, ..)| name));
        let usage = |holdings: &Holdings, budget, allocation| BudgetUsage {
            budget,
            allocation,
            holdings: holdings.iter().map(|(owner, amount)| (owner.clone(), amount)).collect(),
        };
        [
            (Limit::ProducerBytes, usage(&active_producers, self.producer_bytes, Allocation::NewObject)),
            (Limit::Groups, usage(&ownership.groups, self.groups, Allocation::NewObject)),
            (Limit::GroupBytes, usage(&ownership.group_bytes, self.group_bytes, Allocation::NewObject)),
            (Limit::TransactionBytes, usage(&open_ids, self.transaction_bytes, Allocation::NewObject)),
            (Limit::TransactionRanges, usage(topics.range_holdings(), self.ranges, Allocation::Growth)),
        ]
    }

    /// Returns the `count` largest users of a limit with their amounts, largest first. The list is empty for limits
    /// that merely count topics or groups.
    pub fn largest_users(&self, state: &State, limit: Limit, count: usize) -> Vec<(LimitUser, usize)> {
        let by_topic = |amount: &dyn Fn(&Topic) -> usize| {
            let amounts = state.topics.iter().map(|topic| (&topic.name, amount(topic)));
            largest(amounts, count, |name| LimitUser::Topic(name.clone()))
        };
        match limit {
            Limit::Topics | Limit::Groups => Vec::new(),
            Limit::Partitions => by_topic(&|topic| topic.partitions.len()),
            Limit::Extents => by_topic(&|topic| {
                topic.partitions.iter().filter_map(|id| state.topics.extents_of(*id)).map(|it| it.list.len()).sum()
            }),
            Limit::TransactionRanges => by_topic(&|topic| {
                topic.partitions.iter().filter_map(|id| state.topics.ranges_of(*id)).map(|ranges| ranges.len()).sum()
            }),
            Limit::TransactionBytes => {
                largest(open_transactions(state), count, |name| LimitUser::TransactionalId(name.to_owned()))
            }
            Limit::ProducerBytes => {
                largest(state.producers.active(self.active_since_ms(state)), count, LimitUser::Producer)
            }
            Limit::GroupBytes | Limit::LargestGroupBytes => {
                let amounts = state.groups.iter().map(|(name, group)| (name, group.reserved_bytes));
                largest(amounts, count, |name| LimitUser::Group(name.to_owned()))
            }
        }
    }
}

/// The transactional ids with an open transaction, and their bytes.
fn open_transactions(state: &State) -> impl Iterator<Item = (&str, usize)> {
    state.transactions.open().map(|(name, ..)| (name, state.transactions.bytes_of(name)))
}

fn largest<K>(
    amounts: impl Iterator<Item = (K, usize)>,
    count: usize,
    user: impl Fn(K) -> LimitUser,
) -> Vec<(LimitUser, usize)> {
    let mut amounts: Vec<_> = amounts.filter(|(_, amount)| *amount > 0).collect();
    amounts.sort_by_key(|(_, amount)| Reverse(*amount));
    amounts.into_iter().take(count).map(|(key, amount)| (user(key), amount)).collect()
}
