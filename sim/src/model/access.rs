//! The model of access control: the users and ACL bindings after each committed entry, and what they allow. The only
//! logic that it shares with the nodes is the derivation of a key from a password.

use super::Model;
use seedlog_auth::Password;
use seedlog_state::access::{
    self, AccessChange, Binding, Credential, Effect, Mechanism, Operation, Principal, ResourceType,
};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessState {
    /// The entry that has led to this state.
    pub index: u64,
    /// Oldest first.
    pub keys: Vec<UserKey>,
    pub bindings: BTreeSet<Binding>,
    pub denials: BTreeSet<Binding>,
}

/// A stored credential of a user. A login remains valid as long as the key that it matched exists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserKey {
    pub user: String,
    pub credential: Credential,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    pub user: &'static str,
    pub password: String,
    /// `None` for PLAIN and Basic.
    pub mechanism: Option<Mechanism>,
}

/// The permission that a request needs.
#[derive(Debug, Clone, Copy)]
pub struct RequiredPermission {
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub name: &'static str,
}

impl AccessState {
    /// Whether a node that was in `earlier_states` has had a key for this login, and has applied the removal of each.
    pub fn has_revoked(&self, login: &Login, earlier_states: &[&AccessState]) -> bool {
        // A restart may take the node back to a state before the key was set, which revokes nothing.
        let applied = earlier_states.iter().filter(|state| state.index <= self.index);
        let keys: Vec<_> = applied.filter_map(|state| state.key_of(login)).collect();
        !keys.is_empty() && keys.iter().all(|key| !self.keys.contains(key))
    }

    /// The key that the login matches. PLAIN and Basic use the newest key of the user.
    pub fn key_of(&self, login: &Login) -> Option<&UserKey> {
        let is_usable = |key: &&UserKey| login.mechanism.is_none_or(|mechanism| mechanism == key.credential.mechanism);
        let key = self.keys.iter().filter(is_usable).rfind(|key| key.user == login.user)?;
        let password = Password::new(login.user.to_owned(), login.password.clone().into_bytes()).ok()?;
        password.matches(&key.credential).then_some(key)
    }

    pub fn users(&self) -> BTreeSet<String> {
        self.keys.iter().map(|key| key.user.clone()).collect()
    }

    pub fn allows(&self, user: &str, need: RequiredPermission) -> bool {
        self.bindings.iter().any(|binding| grants(binding, user, need))
    }

    /// A denial covers only its own operation, or all.
    pub fn denies(&self, user: &str, need: RequiredPermission) -> bool {
        let mut denials = self.denials.iter().filter(|it| [Operation::All, need.operation].contains(&it.operation));
        denials.any(|denial| grants(denial, user, need))
    }

    pub fn bindings(&self, effect: Effect) -> &BTreeSet<Binding> {
        if effect == Effect::Deny { &self.denials } else { &self.bindings }
    }

    pub fn change(&mut self, change: AccessChange) {
        match change {
            AccessChange::SetCredential { user, credential } => {
                self.remove_key(&user, credential.mechanism);
                self.keys.push(UserKey { user, credential });
            }
            AccessChange::DeleteCredential { user, mechanism } => self.remove_key(&user, mechanism),
            AccessChange::AddBinding(binding) => _ = self.bindings.insert(binding),
            AccessChange::RemoveBinding(binding) => _ = self.bindings.remove(&binding),
            AccessChange::AddDenial(binding) => _ = self.denials.insert(binding),
            AccessChange::RemoveDenial(binding) => _ = self.denials.remove(&binding),
        }
    }

    fn remove_key(&mut self, user: &str, mechanism: Mechanism) {
        self.keys.retain(|key| key.user != user || key.credential.mechanism != mechanism);
    }
}

/// Whether the binding gives the user this permission, by the rules of Kafka's authorizer.
pub fn grants(binding: &Binding, user: &str, need: RequiredPermission) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let is_for_user = match &binding.principal {
        Principal::Everyone => true,
        Principal::User(name) => name == user,
        Principal::Certificate(_) => false,
    };
    let has_name = if binding.is_prefix {
        need.name.starts_with(&binding.name)
    } else {
        [need.name, "*"].contains(&binding.name.as_str())
    };
    let sufficient: &[Operation] = match need.operation {
        Describe => &[All, Describe, Read, Write, Delete, Alter],
        DescribeConfigs => &[All, DescribeConfigs, AlterConfigs],
        other => &[All, other],
    };
    is_for_user && binding.resource_type == need.resource_type && has_name && sufficient.contains(&binding.operation)
}

impl Model {
    pub(super) fn change_access(&mut self, changes: Vec<AccessChange>, index: u64) {
        let mut next = AccessState { index, ..self.access.now().clone() };
        for change in changes {
            self.events.push(describe(&change));
            next.change(change);
        }
        self.access.set(self.now_ns, next);
    }

    pub(super) fn compare_access(&self, actual: &access::Access) -> Result<(), String> {
        let expected = self.access.now();
        let has_key =
            |key: &UserKey| actual.user(&key.user).is_some_and(|keys| keys.iter().any(|it| *it == key.credential));
        let key_count: usize = actual.users().map(|(_, keys)| keys.iter().count()).sum();
        let has_same_keys = key_count == expected.keys.len() && expected.keys.iter().all(has_key);
        if has_same_keys && Effect::ALL.iter().all(|it| actual.bindings(*it).iter().eq(expected.bindings(*it))) {
            return Ok(());
        }
        Err(format!("the nodes have {actual:?}, expected {expected:?}"))
    }

    /// The states that the node has had from `at_ns` until now, oldest first. A restart may take a node back.
    pub fn access_states_since(&self, node: u32, at_ns: u64) -> Vec<&AccessState> {
        let ends = || self.applied.get(&node).into_iter().flat_map(|applied| applied.since(at_ns));
        let oldest = ends().min().map_or(0, |end| end.saturating_sub(1));
        let newest = ends().max().map_or(0, |end| end.saturating_sub(1));

        let mut states: Vec<&AccessState> = self.access.since(0).filter(|state| state.index <= newest).collect();
        let replaced = states.partition_point(|state| state.index <= oldest) - 1;
        states.split_off(replaced)
    }
}

fn describe(change: &AccessChange) -> String {
    match change {
        AccessChange::SetCredential { user, credential } => {
            format!("sets {} of user {user}", credential.mechanism.name())
        }
        AccessChange::DeleteCredential { user, mechanism } => format!("deletes {} of user {user}", mechanism.name()),
        AccessChange::AddBinding(binding) => format!("adds the ACL {binding}"),
        AccessChange::RemoveBinding(binding) => format!("removes the ACL {binding}"),
        AccessChange::AddDenial(binding) => format!("denies {binding}"),
        AccessChange::RemoveDenial(binding) => format!("no longer denies {binding}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seed 1993840943: a node that starts with a new disk lacks a valid password until it has caught up.
    #[test]
    fn a_node_that_catches_up_has_revoked_no_login() {
        let login = Login { user: "ann", password: "secret".to_owned(), mechanism: None };
        let password = Password::new("ann".to_owned(), b"secret".to_vec()).unwrap();
        let key = UserKey { user: "ann".to_owned(), credential: password.credential(Mechanism::ALL[0], b"salt", 1) };
        let with_key = AccessState { index: 5, keys: vec![key], ..AccessState::default() };
        let without_key = |index| AccessState { index, ..AccessState::default() };
        assert!(!without_key(4).has_revoked(&login, &[&with_key]));
        assert!(!with_key.has_revoked(&login, &[&with_key]));
        assert!(without_key(6).has_revoked(&login, &[&with_key]));
    }
}
