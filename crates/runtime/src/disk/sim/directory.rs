//! A simulated directory: its current names, its durable names, and the changes in between.

use super::inode::Inode;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone)]
pub(super) enum DirectoryEntry {
    File(Arc<Inode>),
    Directory,
}

pub(super) enum DirectoryChange {
    Link { name: String, entry: DirectoryEntry },
    Unlink { name: String },
    Rename { from: String, to: String, entry: DirectoryEntry },
}

impl DirectoryChange {
    fn creates_name(&self, wanted: &str) -> bool {
        match self {
            DirectoryChange::Link { name, .. } | DirectoryChange::Rename { to: name, .. } => name == wanted,
            DirectoryChange::Unlink { .. } => false,
        }
    }

    fn apply(&self, names: &mut BTreeMap<String, DirectoryEntry>) {
        match self {
            DirectoryChange::Link { name, entry } => {
                names.insert(name.clone(), entry.clone());
            }
            DirectoryChange::Unlink { name } => {
                names.remove(name);
            }
            DirectoryChange::Rename { from, to, entry } => {
                names.remove(from);
                names.insert(to.clone(), entry.clone());
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Directory {
    pub(super) current: BTreeMap<String, DirectoryEntry>,
    pub(super) durable: BTreeMap<String, DirectoryEntry>,
    pending: Vec<DirectoryChange>,
}

impl Directory {
    /// Applies a change to the current names. It becomes durable at the next sync.
    pub(super) fn change(&mut self, change: DirectoryChange) {
        change.apply(&mut self.current);
        self.pending.push(change);
    }

    /// Removes a name durably, as if it had never existed.
    pub(super) fn lose(&mut self, name: &str) {
        self.current.remove(name);
        self.durable.remove(name);
        self.pending.retain(|change| !change.creates_name(name));
    }

    pub(super) fn sync(&mut self) {
        for change in self.pending.drain(..) {
            change.apply(&mut self.durable);
        }
    }

    /// After a failed sync, the changes stay visible until the power fails, and are lost then.
    pub(super) fn forget_pending(&mut self) {
        self.pending.clear();
    }

    /// A file system keeps the changes of a directory in order, so a prefix of them survives. Mostly that is none of
    /// them, since otherwise a missing sync would rarely have an effect. Returns how many changes were lost.
    pub(super) fn power_loss(&mut self, rng: &mut ChaCha12Rng) -> usize {
        let pending = std::mem::take(&mut self.pending);
        let kept = if rng.random_bool(0.6) { 0 } else { rng.random_range(0..=pending.len()) };
        for change in &pending[..kept] {
            change.apply(&mut self.durable);
        }
        self.current.clone_from(&self.durable);
        pending.len() - kept
    }
}
