//! A node serves a user only if a state that the node has applied allows it. A node may lag, but it refuses a password
//! only if the cluster does, so a login after an acknowledged `user add` is never refused.
//!
//! The workload also demands that tails and connections end within a second after their node has applied a revocation,
//! and that a node which has long reached no majority only tells users to try again.
//!
//! This file does not depend on the simulation: [`AccessAttempt`] gets the states of the model and returns what is
//! wrong.

use crate::model::access::{AccessState, Login, RequiredPermission, UserKey, grants};
use seedlog_state::access::Binding;

/// What a node has decided. An error after which a client tries again is no decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessDecision {
    Allowed,
    Denied,
    LoginFailed,
}

/// A request of a user. Each list of states ends when the response arrives, and has the oldest state first.
pub struct AccessAttempt<'a> {
    pub login: &'a Login,
    /// `None` if the request only logs in.
    pub need: Option<RequiredPermission>,
    /// What the policy file allows to users.
    pub policy_file_rules: &'a [Binding],
    pub committed_since_login: Vec<&'a AccessState>,
    pub applied_since_login: Vec<&'a AccessState>,
    pub applied_since_request: Vec<&'a AccessState>,
}

impl AccessAttempt<'_> {
    /// # Errors
    /// If no state explains the decision.
    pub fn check(&self, decision: AccessDecision) -> Result<(), String> {
        let keys: Vec<&UserKey> =
            self.applied_since_login.iter().filter_map(|state| state.key_of(self.login)).collect();
        if decision == AccessDecision::LoginFailed {
            let refuses = |state: &AccessState| {
                state.key_of(self.login).is_none() || keys.iter().any(|key| !state.keys.contains(key))
            };
            return expect_any(&self.committed_since_login, refuses, "the password is valid in the cluster");
        }

        expect_any(&self.applied_since_login, |_| !keys.is_empty(), "the password is wrong on the node")?;
        let is_allowed = decision == AccessDecision::Allowed;
        let agrees = |state: &AccessState| keys.iter().any(|key| self.is_allowed(state, key) == is_allowed);
        expect_any(&self.applied_since_request, agrees, "the node's users and ACLs say the opposite")
    }

    fn is_allowed(&self, state: &AccessState, key: &UserKey) -> bool {
        let policy_file_allows = |need| self.policy_file_rules.iter().any(|rule| grants(rule, &key.user, need));
        state.keys.contains(key)
            && self.need.is_none_or(|need| {
                (policy_file_allows(need) || state.allows(&key.user, need)) && !state.denies(&key.user, need)
            })
    }
}

fn expect_any(states: &[&AccessState], explains: impl Fn(&AccessState) -> bool, otherwise: &str) -> Result<(), String> {
    if states.iter().any(|state| explains(state)) {
        return Ok(());
    }
    let entries: Vec<String> = states.iter().map(|state| format!("entry {}", state.index)).collect();
    Err(format!("{otherwise} after {}", entries.join(" and ")))
}

#[cfg(test)]
mod tests {
    use super::AccessDecision::{Allowed, Denied, LoginFailed};
    use super::*;
    use seedlog_auth::Password;
    use seedlog_state::access::{Mechanism, Operation, Principal, ResourceType};

    const READ: RequiredPermission =
        RequiredPermission { operation: Operation::Read, resource_type: ResourceType::Topic, name: "orders" };

    /// The user `alice` has this password, and may read the topics that begin with `or`.
    fn state(password: &str) -> AccessState {
        let user = "alice".to_owned();
        let credential = Password::new(user.clone(), password.into()).unwrap().credential(Mechanism::Sha256, b"s", 1);
        let binding = Binding {
            principal: Principal::User(user.clone()),
            resource_type: ResourceType::Topic,
            is_prefix: true,
            name: "or".to_owned(),
            operation: Operation::Read,
        };
        AccessState {
            index: 1,
            keys: vec![UserKey { user, credential }],
            bindings: [binding].into(),
            denials: [].into(),
        }
    }

    /// The decisions that are right for the password `mine`. The node has had the passwords `applied` since the login,
    /// and only the last one since the request.
    fn right(need: RequiredPermission, applied: &[&str], committed: &str) -> Vec<AccessDecision> {
        let applied: Vec<AccessState> = applied.iter().copied().map(state).collect();
        let committed = state(committed);
        let attempt = AccessAttempt {
            login: &Login { user: "alice", password: "mine".to_owned(), mechanism: None },
            need: Some(need),
            policy_file_rules: &[],
            committed_since_login: vec![&committed],
            applied_since_login: applied.iter().collect(),
            applied_since_request: applied.last().into_iter().collect(),
        };
        [Allowed, Denied, LoginFailed].into_iter().filter(|decision| attempt.check(*decision).is_ok()).collect()
    }

    #[test]
    fn canaries_a_binding_that_grants_more_or_less_than_it_says() {
        let decisions = |need| right(need, &["mine"], "mine");
        assert_eq!(decisions(READ), [Allowed]);
        assert_eq!(decisions(RequiredPermission { operation: Operation::Describe, ..READ }), [Allowed]);
        assert_eq!(decisions(RequiredPermission { operation: Operation::Write, ..READ }), [Denied]);
        assert_eq!(decisions(RequiredPermission { resource_type: ResourceType::Group, ..READ }), [Denied]);
        assert_eq!(decisions(RequiredPermission { name: "o", ..READ }), [Denied]);
    }

    #[test]
    fn canary_a_denial_covers_its_operation_and_none_that_this_implies() {
        let mut state = state("mine");
        state.denials = state.bindings.clone();
        assert!(state.denies("alice", READ) && !state.denies("bob", READ));
        assert!(!state.denies("alice", RequiredPermission { operation: Operation::Describe, ..READ }));
    }

    #[test]
    fn canaries_a_password_and_a_session_that_outlive_a_change() {
        assert_eq!(right(READ, &["new"], "new"), [LoginFailed]);
        assert_eq!(right(READ, &["mine", "new"], "new"), [Denied, LoginFailed]);
    }

    #[test]
    fn a_lagging_node_may_accept_the_old_password_and_must_not_refuse_the_new_one() {
        assert_eq!(right(READ, &["mine"], "new"), [Allowed, LoginFailed]);
        assert_eq!(right(READ, &["old"], "mine"), []);
    }
}
