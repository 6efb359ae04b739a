//! Describes the owner of a share for operators. The state has only a hash of each principal, so the name is looked
//! up among the users, the ACL bindings and the policy file.

use seedlog_auth::{Acl, Identity};
use seedlog_runtime::ResourceOwner;
use seedlog_state::State;
use seedlog_state::access::{Effect, Principal};
use seedlog_state::owners::{Owner, PrincipalId};

/// A noun phrase, such as `user "billing"`.
pub fn describe_owner(owner: &Owner, state: &State, acl: Option<&Acl>) -> String {
    match owner {
        Owner::Principal(id) => describe_principal(*id, state, acl),
        Owner::Topic(id) => format!("topic {:?}", state.topics.get(*id).map_or("", |topic| &topic.name)),
        Owner::NameStem(stem) if stem.is_empty() => "the names that have a digit in their first word".to_owned(),
        Owner::NameStem(stem) => format!("the names that begin with {stem:?}"),
        Owner::Anonymous => "unauthenticated clients".to_owned(),
    }
}

/// As [`describe_owner`], for the limits of this node.
pub fn describe_resource_owner(owner: &ResourceOwner) -> String {
    match owner {
        ResourceOwner::Principal(subject) => describe_identity(&Identity::new(subject)),
        ResourceOwner::Follower { node_id } => format!("the clients of node {node_id}"),
        ResourceOwner::ThisNode | ResourceOwner::Anonymous { .. } => owner.to_string(),
    }
}

fn describe_principal(id: PrincipalId, state: &State, acl: Option<&Acl>) -> String {
    let users = state.access.users().map(|(name, _)| Identity::of_user(name));
    let in_bindings = state.access.bindings(Effect::Allow).iter().filter_map(|binding| match &binding.principal {
        Principal::Certificate(subject) => Some(Identity::new(subject)),
        _ => None,
    });
    let in_policy = acl.map(Acl::subjects).unwrap_or_default().into_iter().map(|subject| Identity::new(&subject));

    let found = users.chain(in_bindings).chain(in_policy).find(|identity| PrincipalId::of(identity.subject()) == id);
    let Some(identity) = found else { return format!("a deleted user or unlisted certificate ({id})") };
    describe_identity(&identity)
}

fn describe_identity(identity: &Identity) -> String {
    match identity.user_name() {
        Some(name) => format!("user {name:?}"),
        None => format!("certificate {:?}", identity.subject()),
    }
}
