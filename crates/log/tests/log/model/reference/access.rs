//! Users and ACL bindings.

use super::require;
use seedlog_state::access::{AccessChange, AccessUpdate, Binding, Mechanism, Secret, StoredCredential};
use seedlog_state::refusal::{BadAccess, Refusal};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default)]
pub struct Access {
    pub revision: u64,
    pub decoy_key: Option<Secret>,
    serial: u64,
    pub users: BTreeMap<String, BTreeMap<Mechanism, StoredCredential>>,
    pub bindings: BTreeSet<Binding>,
    pub denials: BTreeSet<Binding>,
}

impl Access {
    pub(super) fn update(&mut self, update: AccessUpdate) -> Result<(), Refusal> {
        require(update.revision == self.revision, BadAccess::Outdated)?;
        self.revision += 1;
        self.decoy_key.get_or_insert(update.random);
        for change in update.changes {
            match change {
                AccessChange::SetCredential { user, credential } => {
                    self.serial += 1;
                    let stored = StoredCredential { serial: self.serial, credential };
                    self.users.entry(user).or_default().insert(stored.credential.mechanism, stored);
                }
                AccessChange::DeleteCredential { user, mechanism } => {
                    self.users.entry(user).or_default().remove(&mechanism);
                }
                AccessChange::AddBinding(binding) => self.bindings.extend([binding]),
                AccessChange::RemoveBinding(binding) => self.bindings.retain(|it| *it != binding),
                AccessChange::AddDenial(binding) => self.denials.extend([binding]),
                AccessChange::RemoveDenial(binding) => self.denials.retain(|it| *it != binding),
            }
        }
        self.users.retain(|_, credentials| !credentials.is_empty());
        Ok(())
    }
}
