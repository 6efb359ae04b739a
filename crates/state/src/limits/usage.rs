//! How much of each limit the state uses, for metrics and warnings.

use crate::State;
use crate::limits::{StateLimits, newcomer_limit};
use crate::topics::Topic;
use derive_more::Display;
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitUsage {
    pub limit: Limit,
    /// The amount in use, excluding idle producers and transactional ids that the leader could evict.
    pub used: usize,
    /// The amount at which the leader starts to refuse requests.
    pub max: usize,
}

impl LimitUsage {
    pub fn needs_warning(&self) -> bool {
        self.used * 100 >= self.max * WARNING_PERCENT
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
    /// The use of each limit. Visits all groups and all open transactions.
    pub fn usage(&self, state: &State) -> [LimitUsage; 9] {
        let State { topics, producers, groups, .. } = state;
        let active_bytes = producers.active_bytes(self.active_since_ms(state));
        let largest_group = groups.iter().map(|(_, group)| group.reserved_bytes).max().unwrap_or(0);
        let open_bytes = open_transactions(state).map(|(_, bytes)| bytes).sum();
        [
            LimitUsage { limit: Limit::Topics, used: topics.created_topic_count(), max: self.topics },
            LimitUsage { limit: Limit::Partitions, used: topics.created_partition_count(), max: self.partitions },
            LimitUsage { limit: Limit::ProducerBytes, used: active_bytes, max: newcomer_limit(self.producer_bytes) },
            LimitUsage { limit: Limit::Groups, used: groups.len(), max: self.groups },
            LimitUsage { limit: Limit::GroupBytes, used: groups.bytes(), max: newcomer_limit(self.group_bytes) },
            LimitUsage { limit: Limit::LargestGroupBytes, used: largest_group, max: self.one_group_bytes_max() },
            LimitUsage { limit: Limit::Extents, used: topics.extent_count(), max: self.extents },
            LimitUsage { limit: Limit::TransactionBytes, used: open_bytes, max: self.new_transactional_ids_bytes() },
            LimitUsage {
                limit: Limit::TransactionRanges,
                used: topics.range_count(),
                max: newcomer_limit(self.ranges),
            },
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
