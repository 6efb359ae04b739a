//! [`Roles`]: the `g` lines of a policy.

use casbin::{DefaultRoleManager, RoleManager};
use parking_lot::RwLock;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub struct Roles {
    by_member: BTreeMap<String, Vec<String>>,
    /// The same links for casbin, which can only test one member and one role.
    manager: Arc<RwLock<dyn RoleManager>>,
}

impl Roles {
    /// `links` are pairs of a member and its role.
    pub fn new<'a>(links: impl IntoIterator<Item = (&'a str, &'a str)>) -> Roles {
        // By default, casbin ignores the roles that are more than ten steps away.
        let mut manager = DefaultRoleManager::new(usize::MAX);
        let mut by_member = BTreeMap::<_, Vec<_>>::new();
        for (member, role) in links {
            manager.add_link(member, role, None);
            by_member.entry(member.to_owned()).or_default().push(role.to_owned());
        }
        Roles { by_member, manager: Arc::new(RwLock::new(manager)) }
    }

    pub fn manager(&self) -> Arc<RwLock<dyn RoleManager>> {
        self.manager.clone()
    }

    pub fn members(&self) -> impl Iterator<Item = &String> {
        self.by_member.keys()
    }

    /// The name itself, and all roles that it has directly or through other roles.
    pub fn names_of<'a>(&'a self, name: &'a str) -> BTreeSet<&'a str> {
        let mut names = BTreeSet::new();
        let mut pending = vec![name];
        while let Some(name) = pending.pop() {
            if names.insert(name) {
                pending.extend(self.by_member.get(name).into_iter().flatten().map(String::as_str));
            }
        }
        names
    }
}
