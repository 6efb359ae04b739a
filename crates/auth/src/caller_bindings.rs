//! [`CallerBindings`]: finds the ACL bindings that apply to one caller, by the rules of Kafka's authorizer.

use crate::identity::Identity;
use crate::object::{ANY_TOPIC, EVERY_TOPIC, resource_of};
use seedlog_state::access::{Access, Binding, Effect, Operation, Principal, ResourceType};

pub struct CallerBindings<'a> {
    principals: [Principal; 2],
    access: &'a Access,
}

impl<'a> CallerBindings<'a> {
    pub fn new(who: &Identity, access: &'a Access) -> CallerBindings<'a> {
        CallerBindings { principals: [who.principal(), Principal::Everyone], access }
    }

    pub fn all(&self, effect: Effect) -> impl Iterator<Item = &'a Binding> {
        let bindings = self.access.bindings(effect);
        self.principals.iter().flat_map(move |principal| bindings.of_principal(principal))
    }

    /// The bindings that allow `operation` on `object`. None if a binding denies it.
    pub fn granting(&self, operation: Operation, object: &str) -> Vec<&'a Binding> {
        if !self.denying(operation, object).is_empty() {
            return Vec::new();
        }
        let allows = |grant: &&Binding| grant.operation.includes(operation);
        match object {
            ANY_TOPIC => {
                let mut grants = self.on_topics(Effect::Allow).filter(allows);
                Vec::from_iter(grants.find(|grant| !self.is_overridden(grant, operation)))
            }
            EVERY_TOPIC => self.on_all_topics(Effect::Allow).filter(allows).collect(),
            _ => self.covering(Effect::Allow, resource_of(object)).filter(allows).collect(),
        }
    }

    pub fn denying(&self, operation: Operation, object: &str) -> Vec<&'a Binding> {
        let forbids = |denial: &&Binding| denial.operation.forbids(operation);
        match object {
            _ if self.access.bindings(Effect::Deny).is_empty() => Vec::new(),
            ANY_TOPIC => self.on_all_topics(Effect::Deny).filter(forbids).collect(),
            EVERY_TOPIC => self.on_topics(Effect::Deny).filter(forbids).collect(),
            _ => self.covering(Effect::Deny, resource_of(object)).filter(forbids).collect(),
        }
    }

    /// Whether `operation` is denied on each topic of `grant`.
    fn is_overridden(&self, grant: &Binding, operation: Operation) -> bool {
        let mut denials = self.covering(Effect::Deny, (ResourceType::Topic, &grant.name));
        denials.any(|denial| denial.operation.forbids(operation) && (denial.is_prefix || !grant.is_prefix))
    }

    fn covering(&self, effect: Effect, resource: (ResourceType, &str)) -> impl Iterator<Item = &'a Binding> {
        let bindings = self.access.bindings(effect);
        self.principals.iter().flat_map(move |principal| bindings.covering(principal, resource.0, resource.1))
    }

    fn on_topics(&self, effect: Effect) -> impl Iterator<Item = &'a Binding> {
        self.all(effect).filter(|binding| binding.resource_type == ResourceType::Topic)
    }

    fn on_all_topics(&self, effect: Effect) -> impl Iterator<Item = &'a Binding> {
        self.covering(effect, (ResourceType::Topic, "*")).filter(|binding| !binding.is_prefix)
    }
}
