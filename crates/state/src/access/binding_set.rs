//! [`BindingSet`]: the bindings of one effect, sorted so that a permission check needs no scan.

use super::{Binding, Principal, ResourceType};
use crate::codec;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BindingSet(#[serde(with = "codec::map")] OrdMap<Binding, ()>);

impl BindingSet {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn insert(&mut self, binding: Binding) {
        self.0.insert(binding, ());
    }

    pub(super) fn remove(&mut self, binding: &Binding) {
        self.0.remove(binding);
    }

    /// Returns all bindings, sorted by principal and resource.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Binding> {
        self.0.keys()
    }

    pub fn contains(&self, binding: &Binding) -> bool {
        self.0.contains_key(binding)
    }

    /// The bindings that name exactly this principal.
    pub fn of_principal<'a>(&'a self, principal: &Principal) -> impl Iterator<Item = &'a Binding> {
        let first = Binding::first_for(principal, ResourceType::ALL[0], "");
        self.0.range(first..).map(|(binding, ())| binding).take_while(move |it| it.principal == *principal)
    }

    /// Returns the wildcard, literal and prefix bindings of exactly this principal that apply to a resource. Uses range
    /// lookups instead of scanning all bindings.
    pub fn covering(&self, principal: &Principal, resource_type: ResourceType, name: &str) -> Vec<&Binding> {
        let mut found = Vec::new();
        let mut key = Binding::first_for(principal, resource_type, "*");
        found.extend(self.with_pattern_of(&key));
        if name != "*" {
            name.clone_into(&mut key.name);
            found.extend(self.with_pattern_of(&key));
        }

        // Find the prefix bindings from longest to shortest. Any shorter match must also be a prefix of the binding
        // that sorts just before `key`, so `key` can be cut to the part that the two have in common.
        key.is_prefix = true;
        loop {
            found.extend(self.with_pattern_of(&key));
            let Some((before, ())) = self.0.range::<_, Binding>(..&key).next_back() else { return found };
            if !before.is_prefix || before.resource_type != resource_type || before.principal != *principal {
                return found;
            }
            let common_bytes = before.name.bytes().zip(key.name.bytes()).take_while(|(a, b)| a == b).count();
            key.name.truncate(key.name.floor_char_boundary(common_bytes));
        }
    }

    /// The bindings that differ from `first` only in their operation.
    fn with_pattern_of<'a>(&'a self, first: &Binding) -> impl Iterator<Item = &'a Binding> {
        let following = self.0.range::<_, Binding>(first..).map(|(binding, ())| binding);
        following.take_while(|it| it.has_pattern_of(first))
    }
}
