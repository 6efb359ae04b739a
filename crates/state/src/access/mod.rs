//! The users and ACL bindings of the cluster. The crate `auth` checks passwords and permissions against them.

mod binding;
mod binding_set;
mod names;
mod user;

pub use binding::{Binding, CLUSTER_NAME, Effect, Operation, Principal, ResourceType};
pub use binding_set::BindingSet;
pub use names::{check_principal_name, check_user_name};
pub use user::{Credential, Credentials, Mechanism, Secret, StoredCredential};

use crate::codec;
use crate::refusal::BadAccess;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

pub const USERS_MAX: usize = 1000;
pub const BINDINGS_MAX: usize = 10_000;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Access {
    revision: u64,
    /// The serial number of the most recently stored credential.
    serial: u64,
    decoy_key: Secret,
    #[serde(with = "codec::map")]
    users: OrdMap<String, Credentials>,
    /// The bindings that allow.
    bindings: BindingSet,
    /// Needs level 8, and has its own section in a checkpoint.
    #[serde(skip)]
    denials: BindingSet,
}

/// Changes that apply together or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessUpdate {
    /// The [`Access::revision`] on which the changes are based. The update is refused at any other revision, so a
    /// delayed update cannot undo a later one.
    pub revision: u64,
    /// Random bytes. Those of the first update become the [`Access::decoy_key`].
    pub random: Secret,
    pub changes: Vec<AccessChange>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessChange {
    /// Adds the user if it is new.
    SetCredential {
        user: String,
        credential: Credential,
    },
    /// Deleting a user's last credential deletes the user.
    DeleteCredential {
        user: String,
        mechanism: Mechanism,
    },
    AddBinding(Binding),
    RemoveBinding(Binding),
    /// Needs level 8.
    AddDenial(Binding),
    /// Needs level 8.
    RemoveDenial(Binding),
}

impl AccessUpdate {
    pub(crate) fn changes_denials(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, AccessChange::AddDenial(_) | AccessChange::RemoveDenial(_)))
    }
}

impl AccessChange {
    pub fn add(effect: Effect, binding: Binding) -> AccessChange {
        match effect {
            Effect::Allow => AccessChange::AddBinding(binding),
            Effect::Deny => AccessChange::AddDenial(binding),
        }
    }

    pub fn remove(effect: Effect, binding: Binding) -> AccessChange {
        match effect {
            Effect::Allow => AccessChange::RemoveBinding(binding),
            Effect::Deny => AccessChange::RemoveDenial(binding),
        }
    }
}

impl Access {
    /// The number of updates so far.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The key from which all nodes derive the same fake salt for an unknown user, so that a login attempt does not
    /// reveal whether the user exists.
    pub fn decoy_key(&self) -> &Secret {
        &self.decoy_key
    }

    pub fn user(&self, name: &str) -> Option<&Credentials> {
        self.users.get(name)
    }

    /// Returns all users, sorted by name.
    pub fn users(&self) -> impl ExactSizeIterator<Item = (&String, &Credentials)> {
        self.users.iter()
    }

    pub fn bindings(&self, effect: Effect) -> &BindingSet {
        match effect {
            Effect::Allow => &self.bindings,
            Effect::Deny => &self.denials,
        }
    }

    pub fn binding_count(&self) -> usize {
        self.bindings.len() + self.denials.len()
    }

    pub(crate) fn with_denials(self, denials: BindingSet) -> Access {
        Access { denials, ..self }
    }

    /// The state after the update.
    ///
    /// # Errors
    /// If the update is for another revision, or exceeds a limit.
    pub fn updated(&self, update: AccessUpdate) -> Result<Access, BadAccess> {
        if update.revision != self.revision {
            return Err(BadAccess::Outdated);
        }

        let mut next = self.clone();
        next.revision = self.revision.wrapping_add(1);
        if self.revision == 0 {
            next.decoy_key = update.random;
        }
        for change in update.changes {
            next.apply(change);
        }

        if next.users.len() > USERS_MAX {
            return Err(BadAccess::TooManyUsers { wanted: next.users.len(), max: USERS_MAX });
        }
        if next.binding_count() > BINDINGS_MAX {
            return Err(BadAccess::TooManyBindings { wanted: next.binding_count(), max: BINDINGS_MAX });
        }
        Ok(next)
    }

    fn apply(&mut self, change: AccessChange) {
        match change {
            AccessChange::SetCredential { user, credential } => {
                self.serial = self.serial.wrapping_add(1);
                self.users.entry(user).or_default().set(StoredCredential { serial: self.serial, credential });
            }
            AccessChange::DeleteCredential { user, mechanism } => {
                let Some(credentials) = self.users.get_mut(&user) else { return };
                credentials.remove(mechanism);
                if credentials.newest().is_none() {
                    self.users.remove(&user);
                }
            }
            AccessChange::AddBinding(binding) => self.bindings.insert(binding),
            AccessChange::RemoveBinding(binding) => self.bindings.remove(&binding),
            AccessChange::AddDenial(binding) => self.denials.insert(binding),
            AccessChange::RemoveDenial(binding) => self.denials.remove(&binding),
        }
    }

    /// The typical size in a checkpoint.
    pub(crate) fn estimated_bytes(&self) -> usize {
        280 * self.users.len() + 48 * self.binding_count()
    }
}

#[cfg(test)]
mod tests;
