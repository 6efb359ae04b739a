//! [`Revocations`]: what a cluster has taken away from its users between a restore point and the end of the backup. A
//! restore that undoes the work of a leaked password must not make this password valid again.

use seedlog_state::access::{Access, AccessChange, Binding, Credential, Effect, Mechanism, Secret};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Revocations {
    /// The passwords that were deleted or replaced, sorted by user.
    pub passwords: Vec<(String, Mechanism)>,
    /// The users that exist later, and have no password left. Each gets a credential that no password matches. Without
    /// one, a token could take over its name and its ACLs.
    pub locked_users: Vec<(String, Credential)>,
    pub removed_grants: Vec<Binding>,
    pub added_denials: Vec<Binding>,
}

impl Revocations {
    pub(crate) fn between(earlier: &Access, later: &Access) -> Revocations {
        let (mut passwords, mut locked_users) = (Vec::new(), Vec::new());
        for (user, credentials) in earlier.users() {
            let is_revoked = |mechanism: &Mechanism| {
                let stored = credentials.get(*mechanism);
                stored.is_some_and(|stored| later.user(user).is_none_or(|kept| !kept.has_serial(stored.serial)))
            };
            passwords.extend(Mechanism::ALL.into_iter().filter(is_revoked).map(|mechanism| (user.clone(), mechanism)));

            if later.user(user).is_some()
                && credentials.iter().all(|credential| is_revoked(&credential.mechanism))
                && let Some(old) = credentials.iter().next()
            {
                let zeros = Secret(vec![0; old.stored_key.0.len()]);
                let lock = Credential { stored_key: zeros.clone(), server_key: zeros, is_paired: false, ..old.clone() };
                locked_users.push((user.clone(), lock));
            }
        }

        let only_in = |one: &Access, other: &Access, effect| {
            one.bindings(effect).iter().filter(|it| !other.bindings(effect).contains(it)).cloned().collect()
        };
        let removed_grants = only_in(earlier, later, Effect::Allow);
        Revocations { passwords, locked_users, removed_grants, added_denials: only_in(later, earlier, Effect::Deny) }
    }

    /// The removals come first, because they make room for the denials.
    pub(crate) fn changes(&self) -> Vec<AccessChange> {
        let passwords = self.passwords.iter().cloned();
        let mut changes =
            Vec::from_iter(passwords.map(|(user, mechanism)| AccessChange::DeleteCredential { user, mechanism }));
        let locks = self.locked_users.iter().cloned();
        changes.extend(locks.map(|(user, credential)| AccessChange::SetCredential { user, credential }));
        changes.extend(self.removed_grants.iter().cloned().map(AccessChange::RemoveBinding));
        changes.extend(self.added_denials.iter().cloned().map(AccessChange::AddDenial));
        changes
    }
}
