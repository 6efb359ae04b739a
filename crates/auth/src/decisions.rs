//! [`CachedRules`]: caches the decisions of the policy file, because casbin evaluates its rules one by one for each
//! check.

use crate::action::Action;
use crate::rules::Rules;
use seedlog_runtime::buggify::Threshold;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// Clients choose topic names, so the cache limits their number and size.
const CACHED_MAX: Threshold = Threshold::new(10_000, "small_caches", 3);
const OBJECT_BYTES_MAX: usize = 256;

/// The rules of one policy with their cache. Both are replaced together, so a cached decision is never stale.
pub struct CachedRules {
    pub rules: Rules,
    cached: RwLock<DecisionCache>,
}

/// The cached decisions by subject, object and action. The cache is emptied when it is full.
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
        if self.len >= CACHED_MAX.get() {
            *self = DecisionCache::default();
        }

        let objects = self.decisions.entry(subject.to_owned()).or_default();
        let by_action = objects.entry(object.to_owned()).or_default();
        if by_action.iter().all(Option::is_none) {
            self.len += 1;
        }
        by_action[action as usize] = Some(allowed);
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
        let mut cached = DecisionCache::default();
        for number in 0..CACHED_MAX.get() + 5 {
            cached.insert("root", Action::Produce, &number.to_string(), true);
        }
        assert_eq!(cached.len, 5);
        assert_eq!(cached.decisions["root"].len(), 5);
    }
}
