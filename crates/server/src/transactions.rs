//! Describes open transactions, as far as the caller may see them.

use crate::service::Service;
use seedlog_api::v1::{BlockingTransaction, TransactionTopic};
use seedlog_runtime::clock;
use seedlog_state::State;
use seedlog_state::topics::TopicId;
use seedlog_state::transactions::OpenTransaction;
use std::collections::BTreeMap;

/// The most transactions in the description of a topic.
const BLOCKING_TRANSACTIONS_MAX: usize = 1000;

/// The oldest open transaction of each partition of a topic, in the applied state of this node.
pub fn blocking_transactions(service: &Service, topic: TopicId) -> Vec<BlockingTransaction> {
    let state = service.monitor().state();
    let partitions = state.topics.get(topic).into_iter().flat_map(|topic| topic.partitions.iter());

    // One transaction can hold back thousands of partitions, and its id can be long.
    let mut by_name: BTreeMap<&str, BlockingTransaction> = BTreeMap::new();
    for (number, id) in (0..).zip(partitions) {
        if let Some(start) = state.topics.ranges_of(*id).and_then(|ranges| ranges.oldest_open())
            && let Some(name) = state.transactions.name_of(start.producer_id)
            && let Some(transactional) = state.transactions.get(name)
            && let Some(open) = transactional.open()
        {
            let blocking = by_name.entry(name).or_insert_with(|| BlockingTransaction {
                transactional_id: if service.may_see_transaction(name) { name.to_string() } else { String::new() },
                age_ms: age_ms(open),
                timeout_ms: transactional.timeout_ms,
                partitions: Vec::new(),
            });
            blocking.partitions.push(number);
        }
    }

    let mut oldest: Vec<BlockingTransaction> = by_name.into_values().collect();
    oldest.sort_by_key(|blocking| std::cmp::Reverse(blocking.age_ms));
    oldest.truncate(BLOCKING_TRANSACTIONS_MAX);
    oldest
}

/// How long the transaction has been open. Its start comes from the leader's clock, so clock skew affects the result.
pub(crate) fn age_ms(open: &OpenTransaction) -> u64 {
    clock::wall_ms().saturating_sub(open.began_ms)
}

/// The partitions in which a transaction has written, as far as the caller may see their topics. Sorted by name.
pub(crate) fn topics_of(service: &Service, state: &State, open: &OpenTransaction) -> Vec<TransactionTopic> {
    let mut by_name: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    for id in &open.partitions {
        if let Some(partition) = state.topics.partition(*id)
            && let Some(topic) = state.topics.get(partition.topic)
            && let Ok(number) = topic.partitions.binary_search(id)
        {
            by_name.entry(&topic.name).or_default().push(number as u32);
        }
    }

    let visible = by_name.into_iter().filter(|(name, _)| service.may_see_topic(name));
    visible.map(|(name, partitions)| TransactionTopic { name: name.to_owned(), partitions }).collect()
}
