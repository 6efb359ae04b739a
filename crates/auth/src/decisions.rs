//! [`Decisions`]: rules together with what they decided before.

use crate::action::Action;
use crate::rules::Rules;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// Clients choose the names of topics, so the number and the size of the remembered ones are limited.
const REMEMBERED_MAX: usize = 10_000;
const OBJECT_BYTES_MAX: usize = 256;

/// A new policy gets new `Decisions`. So no decision outlives its policy.
pub struct Decisions {
    rules: Rules,
    remembered: RwLock<Remembered>,
}

/// By subject, then by object.
#[derive(Default)]
struct Remembered {
    decisions: BTreeMap<String, BTreeMap<String, [Option<bool>; Action::ALL.len()]>>,
    len: usize,
}

impl Decisions {
    pub fn new(rules: Rules) -> Decisions {
        Decisions { rules, remembered: RwLock::default() }
    }

    pub fn allow(&self, subject: &str, action: Action, object: &str) -> bool {
        let remembered = self.remembered.read().unwrap_or_else(PoisonError::into_inner).get(subject, action, object);
        remembered.unwrap_or_else(|| self.decide(subject, action, object))
    }

    fn decide(&self, subject: &str, action: Action, object: &str) -> bool {
        let allowed = self.rules.allow(subject, action, object);
        if object.len() <= OBJECT_BYTES_MAX {
            self.remembered.write().unwrap_or_else(PoisonError::into_inner).insert(subject, action, object, allowed);
        }
        allowed
    }
}

impl Remembered {
    fn get(&self, subject: &str, action: Action, object: &str) -> Option<bool> {
        self.decisions.get(subject)?.get(object)?[action as usize]
    }

    fn insert(&mut self, subject: &str, action: Action, object: &str, allowed: bool) {
        if self.len >= REMEMBERED_MAX {
            *self = Remembered::default();
        }
        let objects = self.decisions.entry(subject.to_owned()).or_default();
        let of_object = objects.entry(object.to_owned()).or_default();
        self.len += usize::from(of_object.iter().all(Option::is_none));
        of_object[action as usize] = Some(allowed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MODEL;
    use crate::rules::tests::POLICY;

    #[test]
    fn remembered_decisions_are_those_of_the_rules_and_their_number_is_limited() {
        let decisions = Decisions::new(Rules::read(MODEL, POLICY).unwrap());
        for round in 0..2 {
            for action in Action::ALL {
                for subject in ["root", "nobody"] {
                    let wanted = decisions.rules.allow(subject, action, "orders");
                    assert_eq!(decisions.allow(subject, action, "orders"), wanted, "{subject} {action}, round {round}");
                }
            }
        }
        assert_eq!(decisions.remembered.read().unwrap().len, 2);
        assert!(decisions.allow("root", Action::Produce, &"n".repeat(OBJECT_BYTES_MAX + 1)));
        assert_eq!(decisions.remembered.read().unwrap().len, 2);
        let mut remembered = Remembered::default();
        for number in 0..REMEMBERED_MAX + 5 {
            remembered.insert("root", Action::Produce, &number.to_string(), true);
        }
        assert_eq!(remembered.len, 5);
        assert_eq!(remembered.decisions["root"].len(), 5);
    }
}
