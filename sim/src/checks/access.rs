//! A node serves a user only if a state that the node has applied allows it. A node may lag, but it refuses a password
//! only if the cluster does, so a login after an acknowledged `user add` is never refused.
//!
//! This file does not depend on the simulation: [`Attempt`] gets the states of the model and returns what is wrong.

use crate::model::access::{Access, Key, Login, Need, grants};
use seedlog_state::access::Binding;

/// What a node has decided. An error after which a client tries again is no decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Allowed,
    Denied,
    LoginFailed,
}

/// A request of a user. Each list of states ends when the response arrives, and has the oldest state first.
pub struct Attempt<'a> {
    pub login: &'a Login,
    /// `None` if the request only logs in.
    pub need: Option<Need>,
    /// What the policy file allows to users.
    pub in_the_files: &'a [Binding],
    pub committed_since_login: Vec<&'a Access>,
    pub applied_since_login: Vec<&'a Access>,
    pub applied_since_request: Vec<&'a Access>,
}

impl Attempt<'_> {
    /// # Errors
    /// If no state explains the decision.
    pub fn check(&self, decision: Decision) -> Result<(), String> {
        let keys: Vec<&Key> = self.applied_since_login.iter().filter_map(|state| state.key_of(self.login)).collect();
        if decision == Decision::LoginFailed {
            let refuses =
                |state: &Access| state.key_of(self.login).is_none() || keys.iter().any(|key| !state.keys.contains(key));
            return expect_any(&self.committed_since_login, refuses, "the password is valid in the cluster");
        }

        expect_any(&self.applied_since_login, |_| !keys.is_empty(), "the password is wrong on the node")?;
        let is_allowed = decision == Decision::Allowed;
        let agrees = |state: &Access| keys.iter().any(|key| self.is_allowed(state, key) == is_allowed);
        expect_any(&self.applied_since_request, agrees, "the node's users and ACLs say the opposite")
    }

    fn is_allowed(&self, state: &Access, key: &Key) -> bool {
        let is_in_the_files = |need| self.in_the_files.iter().any(|rule| grants(rule, &key.user, need));
        state.keys.contains(key) && self.need.is_none_or(|need| is_in_the_files(need) || state.allows(&key.user, need))
    }
}

fn expect_any(states: &[&Access], explains: impl Fn(&Access) -> bool, otherwise: &str) -> Result<(), String> {
    if states.iter().any(|state| explains(state)) {
        return Ok(());
    }
    let entries: Vec<String> = states.iter().map(|state| format!("entry {}", state.index)).collect();
    Err(format!("{otherwise} after {}", entries.join(" and ")))
}

#[cfg(test)]
mod tests {
    use super::Decision::{Allowed, Denied, LoginFailed};
    use super::*;
    use seedlog_auth::Password;
    use seedlog_state::access::{Mechanism, Operation, Principal, ResourceType};

    const READ: Need = Need { operation: Operation::Read, resource_type: ResourceType::Topic, name: "orders" };

    /// The user `alice` has this password, and may read the topics that begin with `or`.
    fn state(password: &str) -> Access {
        let user = "alice".to_owned();
        let credential = Password::new(user.clone(), password.into()).unwrap().credential(Mechanism::Sha256, b"s", 1);
        let binding = Binding {
            principal: Principal::User(user.clone()),
            resource_type: ResourceType::Topic,
            is_prefix: true,
            name: "or".to_owned(),
            operation: Operation::Read,
        };
        Access { index: 1, keys: vec![Key { user, credential }], bindings: [binding].into() }
    }

    /// The decisions that are right for the password `mine`. The node has had the passwords `applied` since the login,
    /// and only the last one since the request.
    fn right(need: Need, applied: &[&str], committed: &str) -> Vec<Decision> {
        let applied: Vec<Access> = applied.iter().copied().map(state).collect();
        let committed = state(committed);
        let attempt = Attempt {
            login: &Login { user: "alice", password: "mine".to_owned(), mechanism: None },
            need: Some(need),
            in_the_files: &[],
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
        assert_eq!(decisions(Need { operation: Operation::Describe, ..READ }), [Allowed]);
        assert_eq!(decisions(Need { operation: Operation::Write, ..READ }), [Denied]);
        assert_eq!(decisions(Need { resource_type: ResourceType::Group, ..READ }), [Denied]);
        assert_eq!(decisions(Need { name: "o", ..READ }), [Denied]);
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
