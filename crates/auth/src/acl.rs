//! [`Acl`]: decides whether a caller has a permission.
//!
//! Either of two sources can allow a call: the node's local *files* (a casbin model and policy), or the Kafka-style ACL
//! *bindings* in the replicated state. A binding that denies overrides both.

use crate::action::Action;
use crate::decisions::CachedRules;
use crate::identity::Identity;
use crate::object::{CLUSTER, describe_object};
use crate::permission::Permission;
use crate::policy::BadPolicy;
use crate::rules::Rules;
use crate::slips::PolicySlip;
use seedlog_state::access::{Access, Binding, Effect};
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, Weak};

/// The access control list of a running node. All clones share one policy.
#[derive(Clone)]
pub struct Acl {
    shared: Arc<AclState>,
}

struct AclState {
    /// Replaced as a whole: a call is checked either with the old policy or with the new one.
    current: RwLock<Arc<CachedRules>>,
    refused: AtomicU64,
    replaced: AtomicU64,
    rejected: AtomicU64,
}

/// What an [`Acl`] has counted since its start, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AclCounters {
    /// Calls that were refused.
    pub refused: u64,
    /// New policies that took effect.
    pub policies_replaced: u64,
    /// New policies that were invalid, so that the old one stayed in effect.
    pub policies_rejected: u64,
}

/// The result of a permission check, and the source that decided it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    AllowedByFiles,
    /// The files allow the call. The cluster has bindings that deny, and none of them applies.
    NotDenied,
    AllowedByBinding,
    DeniedByBinding,
    /// Neither the files nor a binding allow the call.
    NoBinding,
    /// The files do not allow the call, and no binding could.
    DeniedByFiles,
}

impl Decision {
    pub fn is_allowed(self) -> bool {
        matches!(self, Decision::AllowedByFiles | Decision::NotDenied | Decision::AllowedByBinding)
    }

    /// Whether other bindings could have led to another decision.
    pub fn depends_on_bindings(self) -> bool {
        !matches!(self, Decision::AllowedByFiles | Decision::DeniedByFiles)
    }
}

/// The error for a caller that lacks a permission.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct AccessDenial {
    who: Identity,
    permission: Permission,
    object: String,
    /// Describes the binding that denies the call, if one does.
    denial: Option<String>,
}

impl Display for AccessDenial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AccessDenial { who, permission, object, denial } = self;
        if let Some(denial) = denial {
            return write!(f, "an ACL denies {:?} this request: {denial}", who.subject());
        }
        if *permission == Permission::BACKUP {
            return write!(
                f,
                "the policy file does not allow {:?} the action admin on {}; a backup contains all records and \
                 password keys, so no ACL can allow it",
                who.subject(),
                describe_object(object)
            );
        }

        write!(f, "the access control list does not allow {:?} ", who.subject())?;
        // Users usually get their permissions from bindings, so their message names Kafka's operation.
        match permission.missing_operation(object).filter(|_| who.user_name().is_some()) {
            Some((operation, object)) => write!(f, "the operation {operation:?} on {}", describe_object(object)),
            None if who.user_name().is_some() && *permission == Permission::ANY => {
                f.write_str("anything; an administrator can grant access with `seedlog acl allow`")
            }
            None => write!(f, "the action {} on {}", format_actions(permission.actions()), describe_object(object)),
        }
    }
}

fn format_actions(actions: &[Action]) -> String {
    actions.iter().map(|action| action.name()).collect::<Vec<_>>().join(" or ")
}

impl fmt::Debug for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acl").finish_non_exhaustive()
    }
}

impl Acl {
    /// Reads a model and a policy in casbin's format. Blocks the thread for a few milliseconds per hundred rules.
    ///
    /// # Errors
    /// The first error.
    pub fn new(model: &str, policy: &str) -> Result<Acl, BadPolicy> {
        let rules = Rules::read(model, policy)?;
        let current = RwLock::new(Arc::new(CachedRules::new(rules)));
        let shared = AclState {
            current,
            refused: AtomicU64::default(),
            replaced: AtomicU64::default(),
            rejected: AtomicU64::default(),
        };
        Ok(Acl { shared: Arc::new(shared) })
    }

    /// Replaces the policy, and discards the cached decisions.
    ///
    /// # Errors
    /// The first error. Then the old policy stays in effect.
    pub fn replace(&self, model: &str, policy: &str) -> Result<(), BadPolicy> {
        match Rules::read(model, policy) {
            Ok(rules) => {
                let next = Arc::new(CachedRules::new(rules));
                *self.shared.current.write().unwrap_or_else(PoisonError::into_inner) = next;
                self.shared.replaced.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
            Err(error) => {
                self.count_rejected();
                Err(error)
            }
        }
    }

    pub(crate) fn count_rejected(&self) {
        self.shared.rejected.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the policy allows `who` to do this with `object`: a topic's name, [`crate::CLUSTER`] or
    /// [`crate::ANY_TOPIC`]. Takes less than a microsecond, if the decision is cached.
    pub fn allows(&self, who: &Identity, action: Action, object: &str) -> bool {
        self.cached_rules().allow(who.subject(), action, object)
    }

    /// Checks the permission against the files and the bindings in `access`.
    pub fn decide(&self, who: &Identity, permission: Permission, object: &str, access: &Access) -> Decision {
        let is_in_files = permission.actions().iter().any(|action| self.allows(who, *action, object));
        if is_in_files && (access.bindings(Effect::Deny).is_empty() || !self.may_be_denied(who, permission)) {
            return Decision::AllowedByFiles;
        }
        let is_denied = !permission.denials(who, object, access).is_empty();
        if is_in_files && !is_denied {
            return Decision::NotDenied;
        }

        let uses_grants = !permission.is_only_for_files() && !self.can_deny();
        if uses_grants && !permission.grants(who, object, access).is_empty() {
            Decision::AllowedByBinding
        } else if !is_in_files && !uses_grants {
            Decision::DeniedByFiles
        } else if is_denied {
            Decision::DeniedByBinding
        } else {
            Decision::NoBinding
        }
    }

    /// The bindings that make [`Acl::decide`] refuse the permission.
    pub fn denials<'a>(
        &self,
        who: &Identity,
        permission: Permission,
        object: &str,
        access: &'a Access,
    ) -> Vec<&'a Binding> {
        let is_denied = self.decide(who, permission, object, access) == Decision::DeniedByBinding;
        if is_denied { permission.denials(who, object, access) } else { Vec::new() }
    }

    /// No binding takes away what the files give to a node, or to the certificate of an administrator, who must be able
    /// to undo each denial.
    fn may_be_denied(&self, who: &Identity, permission: Permission) -> bool {
        let has_role = |action| who.user_name().is_none() && self.allows(who, action, CLUSTER);
        permission != Permission::ANY && !has_role(Action::Admin) && !has_role(Action::Peer)
    }

    /// Counts a refusal, and writes one line to the log with the target `audit`. `from` is the caller's address.
    pub fn refuse(
        &self,
        who: &Identity,
        permission: Permission,
        object: &str,
        access: &Access,
        from: impl Display,
    ) -> AccessDenial {
        self.shared.refused.fetch_add(1, Ordering::Relaxed);
        let subject = who.subject();
        let action = format_actions(permission.actions());
        let operation = permission.missing_operation(object).map(|(operation, _)| tracing::field::debug(operation));
        tracing::warn!(target: "audit", subject, action, object, address = %from, operation, "refused");
        let denial = self.denials(who, permission, object, access).first().map(ToString::to_string);
        AccessDenial { who: who.clone(), permission, object: object.to_owned(), denial }
    }

    /// Whether the model supports deny rules. If so, bindings are ignored, so that they cannot override a denial.
    pub fn can_deny(&self) -> bool {
        self.cached_rules().rules.can_deny
    }

    /// A rule of the files that gives the permission, such as `line 3: p, web, orders, consume`.
    pub fn allowing_line(&self, who: &Identity, permission: Permission, object: &str) -> Option<String> {
        let cached_rules = self.cached_rules();
        permission.actions().iter().find_map(|action| cached_rules.rules.allowing_line(who.subject(), *action, object))
    }

    /// The subjects and roles that the policy file names.
    pub fn subjects(&self) -> Vec<String> {
        self.cached_rules().rules.subjects.clone()
    }

    /// The lines of the policy in effect that do not allow what they say.
    pub fn slips(&self) -> Vec<PolicySlip> {
        self.cached_rules().rules.slips.clone()
    }

    /// 12 hex digits that identify the model and the policy in effect. Comments and blank lines do not count.
    pub fn digest(&self) -> String {
        self.cached_rules().rules.digest.clone()
    }

    fn cached_rules(&self) -> Arc<CachedRules> {
        self.shared.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn counters(&self) -> AclCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        AclCounters {
            refused: read(&self.shared.refused),
            policies_replaced: read(&self.shared.replaced),
            policies_rejected: read(&self.shared.rejected),
        }
    }

    pub(crate) fn downgrade(&self) -> WeakAcl {
        WeakAcl { shared: Arc::downgrade(&self.shared) }
    }
}

/// Does not keep the [`Acl`] alive.
pub(crate) struct WeakAcl {
    shared: Weak<AclState>,
}

impl WeakAcl {
    pub fn upgrade(&self) -> Option<Acl> {
        self.shared.upgrade().map(|shared| Acl { shared })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MODEL;
    use crate::object::{ANY_TOPIC, EVERY_TOPIC};
    use crate::rules::tests::POLICY;
    use seedlog_state::access::{AccessChange, AccessUpdate, Operation, ResourceType};

    #[test]
    fn a_new_policy_replaces_remembered_decisions_and_a_broken_one_changes_nothing() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        let root = Identity::new("root");
        let web = Identity::new("web");
        let allowed = || [&root, &web].map(|who| acl.allows(who, Action::Produce, ""));
        assert_eq!(allowed(), [true, false]);
        acl.replace(MODEL, "p, web, *, produce").unwrap();
        assert_eq!(allowed(), [false, true]);
        for broken in ["", "p, root", "x"] {
            acl.replace(MODEL, broken).unwrap_err();
            acl.replace(broken, POLICY).unwrap_err();
            assert_eq!(allowed(), [false, true]);
        }
        assert_eq!(acl.counters(), AclCounters { refused: 0, policies_replaced: 1, policies_rejected: 6 });
    }

    #[test]
    fn a_line_with_an_empty_value_is_refused() {
        let with_roles = MODEL.replace("[policy_effect]", "[role_definition]\ng = _, _\n\n[policy_effect]");
        for (model, policy) in [
            (MODEL, "p, user:shop, , admin"),
            (MODEL, "p, user:shop, \" \", admin"),
            (crate::PREFIX_MODEL, "p, , *, admin"),
            (&with_roles, "p, operator, *, admin\ng, , operator"),
        ] {
            let refused = Acl::new(model, policy).unwrap_err().to_string();
            assert!(refused.contains("one of its values is empty"), "{policy}: {refused}");
        }
    }

    #[test]
    fn a_refusal_is_counted_and_tells_the_caller_what_it_may_not_do() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        for (who, permission, named) in [
            ("nobody", Permission::WRITE, "action produce on the topic \"orders\""),
            ("nobody", Permission::DESCRIBE_GROUP, "action consume or admin on the topic \"orders\""),
            ("user:ann", Permission::CREATE_ON_FIRST_USE, "operation Create on the topic \"orders\""),
            ("user:ann", Permission::DESCRIBE_CLUSTER, "operation Describe on the cluster"),
        ] {
            let refused =
                acl.refuse(&Identity::new(who), permission, "orders", &Access::default(), "10.0.0.1:7").to_string();
            assert_eq!(refused, format!("the access control list does not allow {who:?} the {named}"));
        }
        assert_eq!(acl.counters().refused, 4);
    }

    /// The principal may do everything with all resources of these types.
    fn granting_all(principal: &str, types: &[ResourceType]) -> Access {
        let all = |resource_type: &ResourceType| Binding {
            principal: principal.parse().unwrap(),
            resource_type: *resource_type,
            is_prefix: false,
            name: "*".to_owned(),
            operation: Operation::All,
        };
        let changes = types.iter().map(all).map(AccessChange::AddBinding).collect();
        Access::default().updated(AccessUpdate { revision: 0, random: Default::default(), changes }).unwrap()
    }

    #[test]
    fn a_user_and_a_certificate_of_the_same_name_share_no_permission() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        let callers = [Identity::new("web"), Identity::of_user("web"), Identity::of_user("root")];
        for (principal, expected) in
            [("User:CN=web", [true, false, false]), ("User:web", [false, true, false]), ("User:*", [true; 3])]
        {
            let access = granting_all(principal, &[ResourceType::Topic]);
            let allowed = callers.each_ref().map(|who| acl.decide(who, Permission::READ, "a", &access).is_allowed());
            assert_eq!(allowed, expected, "{principal}");
        }
    }

    #[test]
    fn a_binding_grants_no_other_resource_type_and_never_a_backup_or_a_place_in_the_cluster() {
        let acl = Acl::new(MODEL, POLICY).unwrap();
        let web = Identity::new("web");
        let topics = granting_all("User:*", &[ResourceType::Topic]);
        for object in ["group:a", "transaction:a", CLUSTER] {
            assert_eq!(acl.decide(&web, Permission::ALTER, object, &topics), Decision::NoBinding, "{object}");
        }

        let all = granting_all("User:*", &ResourceType::ALL);
        assert_eq!(acl.decide(&web, Permission::ALTER, CLUSTER, &all), Decision::AllowedByBinding);
        for permission in [Permission::BACKUP, Permission::PEER] {
            assert_eq!(acl.decide(&web, permission, CLUSTER, &all), Decision::DeniedByFiles);
        }
    }

    #[test]
    fn only_a_binding_for_all_topics_counts_for_every_topic() {
        let all = granting_all("User:*", &[ResourceType::Topic]);
        for (is_prefix, name, expected) in [(false, "*", true), (true, "*", false), (true, "every", false)] {
            let binding = Binding {
                is_prefix,
                name: name.to_owned(),
                ..all.bindings(Effect::Allow).iter().next().unwrap().clone()
            };
            let changes = vec![AccessChange::AddBinding(binding)];
            let access = Access::default().updated(AccessUpdate { revision: 0, random: Default::default(), changes });
            let access = access.unwrap();
            assert_eq!(!Permission::READ.grants(&Identity::new("web"), EVERY_TOPIC, &access).is_empty(), expected);
        }
    }

    /// Adds a denial for a topic, or for a prefix that ends in `.`.
    fn denying(access: &Access, principal: &str, operation: Operation, name: &str) -> Access {
        let (principal, is_prefix) = (principal.parse().unwrap(), name.ends_with('.'));
        let denial = Binding { principal, resource_type: ResourceType::Topic, is_prefix, name: name.into(), operation };
        let changes = vec![AccessChange::AddDenial(denial)];
        access.updated(AccessUpdate { revision: access.revision(), random: Default::default(), changes }).unwrap()
    }

    #[test]
    fn a_denial_overrides_grants_and_the_files_for_exactly_its_operation_and_names() {
        let acl = Acl::new(MODEL, "p, user:in-file, *, consume\np, user:in-file, *, admin").unwrap();
        let granted = granting_all("User:intern", &ResourceType::ALL);
        for name in ["intern", "in-file"] {
            let access = denying(&granted, &format!("User:{name}"), Operation::Read, "hr.");
            let may =
                |permission, object| acl.decide(&Identity::of_user(name), permission, object, &access).is_allowed();
            assert!(!may(Permission::READ, "hr.salaries") && !may(Permission::READ, EVERY_TOPIC), "{name}");
            assert!(!may(Permission::BACKUP, CLUSTER), "{name}");
            assert!(may(Permission::DESCRIBE, "hr.salaries") && may(Permission::READ, "group:hr.a"), "{name}");
            assert!(may(Permission::READ, "orders") && may(Permission::READ, ANY_TOPIC), "{name}");
        }
    }

    #[test]
    fn only_nodes_and_certificates_of_administrators_are_exempt_from_denials() {
        let rules = ["root, *, admin", "node, *, peer", "user:root, *, admin", "web, a, admin"];
        let readers = ["root", "node", "user:root", "web"];
        let lines = rules.map(|rule| format!("p, {rule}\n")).concat()
            + &*readers.map(|who| format!("p, {who}, *, consume\n")).concat();
        let acl = Acl::new(MODEL, &lines).unwrap();
        let access = denying(&Access::default(), "User:*", Operation::All, "*");
        let allowed = readers.map(|who| acl.decide(&Identity::new(who), Permission::READ, "a", &access).is_allowed());
        assert_eq!(allowed, [true, true, false, false]);
    }

    #[test]
    fn a_producer_needs_a_grant_that_no_denial_covers() {
        let all = granting_all("User:shop", &[ResourceType::Topic]);
        let grant = |name: &str| {
            let first = all.bindings(Effect::Allow).iter().next().unwrap().clone();
            AccessChange::AddBinding(Binding { name: name.into(), is_prefix: name.ends_with('.'), ..first })
        };
        for (granted, denied, expected) in
            [("a.b", "a.", false), ("a.", "*", false), ("a.", "a.b", true), ("*", "a.", true), ("a", "a", false)]
        {
            let update = AccessUpdate { revision: 0, random: Default::default(), changes: vec![grant(granted)] };
            let access = denying(&Access::default().updated(update).unwrap(), "User:*", Operation::Write, denied);
            let grants = Permission::REGISTER_PRODUCER.grants(&Identity::of_user("shop"), ANY_TOPIC, &access);
            assert_eq!(!grants.is_empty(), expected, "{granted} {denied}");
        }
    }

    #[test]
    fn no_binding_overrides_a_rule_that_denies() {
        let model = MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
        let model = model.replace("p.eft == allow))", "p.eft == allow)) && !some(where (p.eft == deny))");
        let acl = Acl::new(&model, "p, web, secret, consume, deny").unwrap();
        let access = granting_all("User:*", &ResourceType::ALL);
        assert_eq!(acl.decide(&Identity::new("web"), Permission::READ, "secret", &access), Decision::DeniedByFiles);
    }
}
