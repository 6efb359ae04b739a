//! Chooses the transactional ids that the leader forgets, because they are idle or because space is short.
//!
//! When space is short, only the largest owner loses ids. Within that owner, evicting the least recently used ids would
//! not work well. Flink uses a new id for each subtask and checkpoint, such as `job-3-1742`. These would push out the id
//! of an idle Kafka Connect task, which then fails until it is restarted.
//!
//! Instead, ids with the same [stem](name_stem) form a *family*, and the largest family loses its oldest id first. All
//! ids that are alone with their stem form one family, because some applications use random names without digits. An id
//! that has had several transactions is evidently being reused, and counts as a family of its own.

use super::{TransactionalProducer, Transactions};
use crate::State;
use crate::owners::{Holdings, Owner};
use seedlog_shares::{cleanup_threshold, name_stem};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Eviction begins while this much room is left for a new id, so that it also precedes refusals in a tiny budget.
const NEW_ID_BYTES: usize = 256;
/// An eviction frees this fraction more than it must, so that evictions are infrequent.
const HEADROOM_DIVISOR: usize = 6;

struct EvictionCandidate<'a> {
    state: &'a TransactionalProducer,
    bytes: usize,
    owner: Owner,
    family: &'a str,
    /// The size that the id's family will have when this id is its oldest remaining member.
    family_size: usize,
}

impl Transactions {
    /// The producer ids of the transactional ids that have not changed since the sum of the time counts was `since_ms`.
    pub(crate) fn idle_since(&self, since_ms: u64) -> impl Iterator<Item = u64> {
        let idle = self.by_name.values().filter(move |it| it.open().is_none() && it.changed_ms < since_ms);
        idle.map(|it| it.producer.id)
    }
}

impl State {
    /// The producer ids of the transactional ids to forget, in order, if the largest owner holds too much of `budget`,
    /// which is in bytes.
    pub(crate) fn transactional_id_evictions(&self, budget: usize) -> Vec<u64> {
        let total = self.transactions.bytes();
        if total + NEW_ID_BYTES <= cleanup_threshold(budget, 0) {
            return Vec::new();
        }

        let mut candidates = self.eviction_candidates();
        let holdings: Holdings = candidates.iter().map(|it| (it.owner.clone(), it.bytes)).collect();
        let Some((owner, mut bytes)) = holdings.largest() else { return Vec::new() };
        let threshold = cleanup_threshold(budget, total - bytes).saturating_sub(NEW_ID_BYTES);
        if bytes <= threshold {
            return Vec::new();
        }

        candidates.retain(|it| it.owner == *owner && it.state.open().is_none());
        sort_for_eviction(&mut candidates);
        let mut evicted = Vec::new();
        for candidate in candidates {
            if bytes <= threshold - threshold / HEADROOM_DIVISOR {
                break;
            }
            bytes -= candidate.bytes;
            evicted.push(candidate.state.producer.id);
        }
        evicted
    }

    /// All transactional ids. For those without a principal, the family takes the place of the owner.
    fn eviction_candidates(&self) -> Vec<EvictionCandidate<'_>> {
        let mut stem_counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (name, _) in self.transactions.iter() {
            *stem_counts.entry(name_stem(name)).or_default() += 1;
        }

        let mut candidates = Vec::new();
        for (name, state) in self.transactions.iter() {
            let stem = name_stem(name);
            let family = if stem_counts[stem] > 1 { stem } else { "" };
            let owner = match self.transactional_id_owner(name, None) {
                Owner::NameStem(_) => Owner::NameStem(family.into()),
                principal => principal,
            };
            let bytes = self.transactions.bytes_of(name);
            candidates.push(EvictionCandidate { state, bytes, owner, family, family_size: 1 });
        }
        candidates
    }
}

fn sort_for_eviction(candidates: &mut [EvictionCandidate<'_>]) {
    candidates.sort_by_key(|it| Reverse(it.state.changed_index));
    let mut sizes = BTreeMap::new();
    for candidate in candidates.iter_mut().filter(|it| it.state.transactions <= 1) {
        let size = sizes.entry(candidate.family).or_insert(0);
        *size += 1;
        candidate.family_size = *size;
    }
    candidates.sort_by_key(|it| (Reverse(it.family_size), it.state.changed_index));
}
