//! [`Acl`]: the access control list of a running node.

use crate::action::Action;
use crate::decisions::Decisions;
use crate::identity::Identity;
use crate::object::shown;
use crate::rules::{BadPolicy, Rules};
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, Weak};

/// Says who may do what. All clones share one policy.
#[derive(Clone)]
pub struct Acl {
    shared: Arc<Shared>,
}

struct Shared {
    /// Replaced as a whole: a call is checked either with the old policy or with the new one.
    current: RwLock<Arc<Decisions>>,
    refused: AtomicU64,
    replaced: AtomicU64,
    rejected: AtomicU64,
}

/// What an [`Acl`] has counted since its start, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Calls that were refused.
    pub refused: u64,
    /// New policies that took effect.
    pub policies_replaced: u64,
    /// New policies that were invalid, so that the old one stayed in effect.
    pub policies_rejected: u64,
}

/// The error for a caller that lacks a permission.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the access control list does not allow {subject:?} the action {} on {}", listed(.actions), shown(.object))]
pub struct Refused {
    pub subject: String,
    /// Each of them would have been enough.
    pub actions: Vec<Action>,
    pub object: String,
}

fn listed(actions: &[Action]) -> String {
    actions.iter().map(|action| action.name()).collect::<Vec<_>>().join(" or ")
}

impl fmt::Debug for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acl").finish_non_exhaustive()
    }
}

impl Acl {
    /// Reads a model and a policy in casbin's format. Blocks the thread for a few milliseconds per hundred rules.
    ///
    /// # Errors
    /// The first error.
    pub fn new(model: &str, policy: &str) -> Result<Acl, BadPolicy> {
        let rules = Rules::read(model, policy)?;
        let current = RwLock::new(Arc::new(Decisions::new(rules)));
        let shared = Shared {
            current,
            refused: AtomicU64::default(),
            replaced: AtomicU64::default(),
            rejected: AtomicU64::default(),
        };
        Ok(Acl { shared: Arc::new(shared) })
    }

    /// Replaces the policy, and discards the cached decisions.
    ///
    /// # Errors
    /// The first error. Then the old policy stays in effect.
    pub fn replace(&self, model: &str, policy: &str) -> Result<(), BadPolicy> {
        match Rules::read(model, policy) {
            Ok(rules) => {
                let next = Arc::new(Decisions::new(rules));
                *self.shared.current.write().unwrap_or_else(PoisonError::into_inner) = next;
                self.shared.replaced.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
            Err(error) => {
                self.count_rejected();
                Err(error)
            }
        }
    }

    pub(crate) fn count_rejected(&self) {
        self.shared.rejected.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the policy allows `who` to do this with `object`: a topic's name, [`crate::CLUSTER`] or
    /// [`crate::ANY_TOPIC`]. Takes less than a microsecond, if the decision is cached.
    pub fn allows(&self, who: &Identity, action: Action, object: &str) -> bool {
        let decisions = self.shared.current.read().unwrap_or_else(PoisonError::into_inner).clone();
        decisions.allow(who.subject(), action, object)
    }

    /// Whether the policy allows `who` to do one of the `actions` with `object`, as [`Acl::allows`]. A refusal is
    /// counted, and is one line in the log with the target `audit`. `from` is the caller's address.
    ///
    /// # Errors
    /// If the policy allows none of them.
    pub fn check(&self, who: &Identity, actions: &[Action], object: &str, from: impl Display) -> Result<(), Refused> {
        if actions.iter().any(|action| self.allows(who, *action, object)) {
            return Ok(());
        }

        self.shared.refused.fetch_add(1, Ordering::Relaxed);
        let subject = who.subject();
        let action = listed(actions);
        tracing::warn!(target: "audit", subject, action, object, address = %from, "refused");
        Err(Refused { subject: subject.to_owned(), actions: actions.to_vec(), object: object.to_owned() })
    }

    pub fn counters(&self) -> Counters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counters {
            refused: read(&self.shared.refused),
            policies_replaced: read(&self.shared.replaced),
            policies_rejected: read(&self.shared.rejected),
        }
    }

    pub(crate) fn downgrade(&self) -> WeakAcl {
        WeakAcl { shared: Arc::downgrade(&self.shared) }
    }
}

/// Does not keep the [`Acl`] alive.
pub(crate) struct WeakAcl {
    shared: Weak<Shared>,
}

impl WeakAcl {
    pub fn upgrade(&self) -> Option<Acl> {
        self.shared.upgrade().map(|shared| Acl { shared })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MODEL;
    use crate::rules::tests::POLICY;

    #[test]
    fn a_new_policy_replaces_remembered_decisions_and_a_broken_one_changes_nothing() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        let root = Identity::new("root");
        let web = Identity::new("web");
        let allowed = || [&root, &web].map(|who| acl.allows(who, Action::Produce, ""));
        assert_eq!(allowed(), [true, false]);
        acl.replace(MODEL, "p, web, *, produce").unwrap();
        assert_eq!(allowed(), [false, true]);
        for broken in ["", "p, root", "x"] {
            acl.replace(MODEL, broken).unwrap_err();
            acl.replace(broken, POLICY).unwrap_err();
            assert_eq!(allowed(), [false, true]);
        }
        assert_eq!(acl.counters(), Counters { refused: 0, policies_replaced: 1, policies_rejected: 6 });
    }

    #[test]
    fn a_refusal_is_counted_and_tells_the_caller_what_it_may_not_do() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        assert_eq!(acl.check(&Identity::new("root"), &[Action::Admin, Action::Produce], "", "10.0.0.1:7"), Ok(()));
        for (actions, named) in [
            (&[Action::Produce][..], "produce on the topic \"orders\""),
            (&[Action::Consume, Action::Admin], "consume or admin on the topic \"orders\""),
        ] {
            let refused = acl.check(&Identity::new("nobody"), actions, "orders", "10.0.0.1:7").unwrap_err().to_string();
            assert_eq!(refused, format!("the access control list does not allow \"nobody\" the action {named}"));
        }
        assert_eq!(acl.counters().refused, 2);
    }
}
