//! Chooses the transactional ids that the leader forgets, because they are idle or because space is short.
//!
//! Evicting the least recently used ids would not work well. Flink uses a new id for each subtask and checkpoint, such
//! as `job-3-1742`. These would push out the id of an idle Kafka Connect task, which then fails until it is restarted.
//!
//! Instead, ids that differ only in a trailing number form a *family*, and the largest family loses its oldest id
//! first. An id that has had several transactions is evidently being reused, and counts as a family of its own.

use super::{TransactionalProducer, Transactions};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// An id without an open transaction.
struct EvictionCandidate<'a> {
    name: &'a str,
    state: &'a TransactionalProducer,
    /// The size that the id's family will have when this id is its oldest remaining member.
    family_size: usize,
}

impl Transactions {
    /// The producer ids of the transactional ids that have not changed since the sum of the time counts was `since_ms`.
    pub(crate) fn idle_since(&self, since_ms: u64) -> impl Iterator<Item = u64> {
        let idle = self.by_name.values().filter(move |it| it.open().is_none() && it.changed_ms < since_ms);
        idle.map(|it| it.producer.id)
    }

    /// The producer ids of the transactional ids to forget, in order, so that at most `bytes_max` remain.
    pub(crate) fn evictions(&self, bytes_max: usize) -> Vec<u64> {
        let closed = self.iter().filter(|(_, state)| state.open().is_none());
        let mut candidates: Vec<EvictionCandidate<'_>> =
            closed.map(|(name, state)| EvictionCandidate { name, state, family_size: 1 }).collect();

        candidates.sort_by_key(|it| Reverse(it.state.changed_index));
        let mut sizes = BTreeMap::new();
        for candidate in candidates.iter_mut().filter(|it| it.state.transactions <= 1) {
            let family = candidate.name.trim_end_matches(|c: char| c.is_ascii_digit());
            let size = sizes.entry(family).or_insert(0);
            *size += 1;
            candidate.family_size = *size;
        }
        candidates.sort_by_key(|it| (Reverse(it.family_size), it.state.changed_index));

        let mut bytes = self.bytes();
        let mut evicted = Vec::new();
        for candidate in candidates {
            if bytes <= bytes_max {
                break;
            }
            bytes -= self.bytes_of(candidate.name);
            evicted.push(candidate.state.producer.id);
        }
        evicted
    }
}
