//! [`CachedRules`]: caches the decisions of the policy file, because an evaluation takes a few microseconds, and each
//! read and write needs one.

use crate::action::Action;
use crate::rules::Rules;
use seedlog_runtime::buggify::Threshold;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::{PoisonError, RwLock};

/// Clients choose topic names, so the cache limits their number and size.
const CACHED_MAX: Threshold = Threshold::new(10_000, "small_caches", 3);
const OBJECT_BYTES_MAX: usize = 256;

/// The rules of one policy with their cache. Both are replaced together, so a cached decision is never stale.
pub struct CachedRules {
    pub rules: Rules,
    cached: RwLock<DecisionCache>,
}

/// The cached decisions by subject, object and action.
#[derive(Default)]
struct DecisionCache {
    decisions: BTreeMap<String, BTreeMap<String, [Option<bool>; Action::ALL.len()]>>,
    /// The number of (subject, object) pairs.
    len: usize,
}

impl CachedRules {
    pub fn new(rules: Rules) -> CachedRules {
        CachedRules { rules, cached: RwLock::default() }
    }

    pub fn allow(&self, subject: &str, action: Action, object: &str) -> bool {
        let cached = self.cached.read().unwrap_or_else(PoisonError::into_inner).get(subject, action, object);
        cached.unwrap_or_else(|| self.evaluate_and_cache(subject, action, object))
    }

    fn evaluate_and_cache(&self, subject: &str, action: Action, object: &str) -> bool {
        let allowed = self.rules.allow(subject, action, object);
        if object.len() <= OBJECT_BYTES_MAX {
            self.cached.write().unwrap_or_else(PoisonError::into_inner).insert(subject, action, object, allowed);
        }
        allowed
    }
}

impl DecisionCache {
    fn get(&self, subject: &str, action: Action, object: &str) -> Option<bool> {
        self.decisions.get(subject)?.get(object)?[action as usize]
    }

    fn insert(&mut self, subject: &str, action: Action, object: &str, allowed: bool) {
        let objects = self.decisions.entry(subject.to_owned()).or_default();
        let by_action = objects.entry(object.to_owned()).or_default();
        if by_action.iter().all(Option::is_none) {
            self.len += 1;
        }
        by_action[action as usize] = Some(allowed);

        if self.len > CACHED_MAX.get() {
            self.evict_one(subject, object);
        }
    }

    /// Makes room for a new pair, at the cost of a subject that has at least an even share of the cache.
    fn evict_one(&mut self, subject: &str, object: &str) {
        let share = self.len / self.decisions.len();
        let has_share = |name: &&str| self.decisions[*name].len() >= share.max(if *name == subject { 2 } else { 1 });
        let victim = [subject].into_iter().chain(self.decisions.keys().map(String::as_str)).find(has_share);
        let victim = victim.expect("not all subjects are below the average").to_owned();
        let objects = self.decisions.get_mut(&victim).expect("it was found");

        // Listings go through the objects in ascending order, so the preceding one is needed last.
        let preceding = objects.range::<str, _>((Unbounded, Excluded(object))).next_back();
        let (evicted, _) = preceding.or(objects.last_key_value()).expect("no subject is without objects");
        objects.remove(&evicted.clone());
        if objects.is_empty() {
            self.decisions.remove(&victim);
        }
        self.len -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MODEL;
    use crate::rules::tests::POLICY;

    #[test]
    fn remembered_decisions_are_those_of_the_rules_and_their_number_is_limited() {
        let decisions = CachedRules::new(Rules::read(MODEL, POLICY).unwrap());
        for round in 0..2 {
            for action in Action::ALL {
                for subject in ["root", "nobody"] {
                    let wanted = decisions.rules.allow(subject, action, "orders");
                    assert_eq!(decisions.allow(subject, action, "orders"), wanted, "{subject} {action}, round {round}");
                }
            }
        }
        assert_eq!(decisions.cached.read().unwrap().len, 2);
        assert!(decisions.allow("root", Action::Produce, &"n".repeat(OBJECT_BYTES_MAX + 1)));
        assert_eq!(decisions.cached.read().unwrap().len, 2);
    }

    #[test]
    fn a_full_cache_keeps_most_of_repeated_listings_and_the_entries_of_a_modest_subject() {
        let mut cached = DecisionCache::default();
        cached.insert("modest", Action::Produce, "orders", true);
        let mut list_all = || {
            let mut misses = 0;
            for subject in (0..12).map(|number| format!("app{number}")) {
                for topic in (0..900).map(|number| format!("t{number:03}")) {
                    if cached.get(&subject, Action::Consume, &topic).is_none() {
                        cached.insert(&subject, Action::Consume, &topic, false);
                        misses += 1;
                    }
                }
            }
            misses
        };
        let misses = [(); 4].map(|()| list_all());
        assert!(misses[1..].iter().all(|count| *count < 12 * 900 / 5), "{misses:?}");
        assert_eq!(cached.get("modest", Action::Produce, "orders"), Some(true));

        for number in 0..2 * CACHED_MAX.get() {
            cached.insert(&number.to_string(), Action::Produce, "orders", true);
        }
        assert_eq!(cached.decisions.values().map(BTreeMap::len).sum::<usize>(), CACHED_MAX.get());
    }
}
