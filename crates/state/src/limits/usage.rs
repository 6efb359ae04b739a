//! How much of each limit the state uses, for metrics and warnings.

use crate::State;
use crate::limits::StateLimits;
use crate::owners::{Holdings, Owner};
use crate::topics::Topic;
use derive_more::Display;
use seedlog_shares::{Allocation, capacity, share};
use std::cmp::Reverse;
use std::sync::Arc;

/// The usage, in percent of a limit, at which operators are warned.
const WARNING_PERCENT: usize = 80;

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

/// The use of a limit, or of the largest owner's share of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitUsage {
    pub limit: Limit,
    /// The amount in use, excluding idle producers and transactional ids that the leader could evict.
    pub used: usize,
    /// The amount at which the leader starts to refuse requests.
    pub max: usize,
    /// `None` if the amounts are those of the whole cluster.
    pub owner: Option<Owner>,
}

impl LimitUsage {
    pub fn needs_warning(&self) -> bool {
        self.used * 100 >= self.max * WARNING_PERCENT
    }

    fn unshared(limit: Limit, used: usize, max: usize) -> LimitUsage {
        LimitUsage { limit, used, max, owner: None }
    }

    /// The use by the largest owner or by all owners together, whichever is closer to a refusal.
    fn shared(limit: Limit, holdings: &Holdings, budget: usize, allocation: Allocation) -> LimitUsage {
        let all = LimitUsage::unshared(limit, holdings.total(), capacity(budget, allocation));
        let Some((owner, used)) = holdings.largest().filter(|_| all.used < all.max) else { return all };
        let max = share(budget, all.used - used, allocation);
        let is_closer = used as u128 * all.max as u128 >= all.used as u128 * max as u128;
        if is_closer { LimitUsage { limit, used, max, owner: Some(owner.clone()) } } else { all }
    }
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
    pub fn usage(&self, state: &State) -> [LimitUsage; 9] {
        let State { topics, groups, ownership, .. } = state;
        let active_producers = state.count_producer_bytes(self.active_since_ms(state));
        let largest_group = groups.iter().map(|(_, group)| group.reserved_bytes).max().unwrap_or(0);
        let open_ids = state.count_transaction_bytes(state.transactions.open().map(|(name, ..)| name));
        let shared = |limit, holdings, budget| LimitUsage::shared(limit, holdings, budget, Allocation::NewObject);
        [
            LimitUsage::unshared(Limit::Topics, topics.created_topic_count(), self.topics),
            LimitUsage::unshared(Limit::Partitions, topics.created_partition_count(), self.partitions),
            shared(Limit::ProducerBytes, &active_producers, self.producer_bytes),
            shared(Limit::Groups, &ownership.groups, self.groups),
            shared(Limit::GroupBytes, &ownership.group_bytes, self.group_bytes),
            LimitUsage::unshared(Limit::LargestGroupBytes, largest_group, self.one_group_bytes_max()),
            LimitUsage::unshared(Limit::Extents, topics.extent_count(), self.extents),
            shared(Limit::TransactionBytes, &open_ids, self.transaction_bytes),
            LimitUsage::shared(Limit::TransactionRanges, topics.range_holdings(), self.ranges, Allocation::Growth),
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
