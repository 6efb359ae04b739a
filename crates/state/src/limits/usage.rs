//! How much of each limit the state uses, for metrics and warnings.

use crate::State;
use crate::limits::{StateLimits, for_newcomers};
use crate::topics::Topic;
use derive_more::Display;
use std::cmp::Reverse;
use std::sync::Arc;

/// From this share of a limit on, operators get a warning.
const WARNING_PERCENT: usize = 80;

/// The text of a variant is its label in metrics.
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
pub struct Usage {
    pub limit: Limit,
    /// Without the producers and transactional ids that may be forgotten.
    pub used: usize,
    /// Where refusals begin.
    pub max: usize,
}

impl Usage {
    pub fn needs_warning(&self) -> bool {
        self.used * 100 >= self.max * WARNING_PERCENT
    }
}

/// Takes a part of a limit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum User {
    Topic(Arc<str>),
    Group(String),
    Producer(u64),
    TransactionalId(String),
}

impl StateLimits {
    /// The use of each limit. Visits all groups and all open transactions.
    pub fn usage(&self, state: &State) -> [Usage; 9] {
        let State { topics, producers, groups, .. } = state;
        let active_bytes = producers.active_bytes(self.active_since_ms(state));
        let largest_group = groups.iter().map(|(_, group)| group.reserved_bytes).max().unwrap_or(0);
        let open_bytes = open_transactions(state).map(|(_, bytes)| bytes).sum();
        [
            Usage { limit: Limit::Topics, used: topics.created_topics(), max: self.topics },
            Usage { limit: Limit::Partitions, used: topics.created_partitions(), max: self.partitions },
            Usage { limit: Limit::ProducerBytes, used: active_bytes, max: for_newcomers(self.producer_bytes) },
            Usage { limit: Limit::Groups, used: groups.len(), max: self.groups },
            Usage { limit: Limit::GroupBytes, used: groups.bytes(), max: for_newcomers(self.group_bytes) },
            Usage { limit: Limit::LargestGroupBytes, used: largest_group, max: self.one_group_bytes() },
            Usage { limit: Limit::Extents, used: topics.extents(), max: self.extents },
            Usage { limit: Limit::TransactionBytes, used: open_bytes, max: self.new_transactional_ids_bytes() },
            Usage { limit: Limit::TransactionRanges, used: topics.ranges(), max: for_newcomers(self.ranges) },
        ]
    }

    /// The `count` largest users of a limit with their amounts, the largest first. Empty if all users count the same.
    pub fn largest_users(&self, state: &State, limit: Limit, count: usize) -> Vec<(User, usize)> {
        let by_topic = |amount: &dyn Fn(&Topic) -> usize| {
            let amounts = state.topics.iter().map(|topic| (&topic.name, amount(topic)));
            largest(amounts, count, |name| User::Topic(name.clone()))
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
                largest(open_transactions(state), count, |name| User::TransactionalId(name.to_owned()))
            }
            Limit::ProducerBytes => largest(state.producers.active(self.active_since_ms(state)), count, User::Producer),
            Limit::GroupBytes | Limit::LargestGroupBytes => {
                let amounts = state.groups.iter().map(|(name, group)| (name, group.reserved_bytes));
                largest(amounts, count, |name| User::Group(name.to_owned()))
            }
        }
    }
}

/// The transactional ids with an open transaction, and their bytes.
fn open_transactions(state: &State) -> impl Iterator<Item = (&str, usize)> {
    state.transactions.open().map(|(name, ..)| (name, state.transactions.bytes_of(name)))
}

fn largest<K>(amounts: impl Iterator<Item = (K, usize)>, count: usize, user: impl Fn(K) -> User) -> Vec<(User, usize)> {
    let mut amounts: Vec<_> = amounts.filter(|(_, amount)| *amount > 0).collect();
    amounts.sort_by_key(|(_, amount)| Reverse(*amount));
    amounts.into_iter().take(count).map(|(key, amount)| (user(key), amount)).collect()
}
