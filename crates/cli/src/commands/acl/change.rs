//! `seedlog acl allow` and `seedlog acl remove`.

use super::calls::Node;
use super::notation::{self, as_json_list, as_table, has_same_resource};
use super::selection::{Selection, expand_all};
use crate::connect::Connection;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use seedlog_client::{DEFAULT_TOPIC, check_topic_name};
use seedlog_state::access::{Binding, Principal, ResourceType};
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Debug, Args)]
#[command(after_help = "\
ACLs are stored in the cluster and apply on all nodes. A request is allowed if an ACL or the node's policy file allows
it. --consume and --produce create the same ACLs as --consumer and --producer of kafka-acls. --admin does not include
reading or writing records, but an administrator of the cluster can grant itself both.

Examples:
  seedlog acl allow billing --consume --topic 'shop.*' --group billing
  seedlog acl allow shop --produce --topic shop.orders --transactional-id 'shop-*'
  seedlog acl allow CN=web --operation describe --topic '*'    for the certificate web
  seedlog acl allow operator --admin --cluster --topic '*' --group '*'")]
pub struct Allow {
    #[command(flatten)]
    selection: Selection,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Removes the ACLs that `seedlog acl allow` creates with the same arguments. Without operations, it removes all of the
principal's ACLs for the resources. Names must match exactly: removing shop.orders does not change an ACL for 'shop.*'.
Exits with 1 if no ACL matches.

The command also lists other ACLs that still allow a part of this access, and rules of the node's policy file that
still allow it for a whole name or prefix.

Examples:
  seedlog acl remove billing --consume --topic 'shop.*' --group billing
  seedlog acl remove billing --topic 'shop.*'    all operations
  seedlog acl remove CN=web --all")]
pub struct Remove {
    #[command(flatten)]
    selection: Selection,

    /// Remove all ACLs of the principal
    #[arg(long, conflicts_with_all = ["consume", "produce", "admin", "operation"],
          conflicts_with_all = ["topic", "group", "transactional_id", "cluster"])]
    all: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn allow(Allow { selection, connection }: Allow, format: Output) -> Exit {
    let acls = selection.acls()?;
    selection.check_operations()?;
    selection.check_no_lists()?;
    let node = Node::connect(&connection).await?;
    node.create(&acls).await?;

    if let Principal::User(name) = &selection.principal
        && node.has_user(name).await == Ok(false)
    {
        eprintln!(
            "seedlog: there is no user {name:?}, so these ACLs have no effect until `seedlog user add` adds it; for a \
             certificate, write CN={name}"
        );
    }
    output::change(format, &json!({ "acls": as_json_list(&acls) }), &format!("allowed:\n{}", as_table(&acls)))
}

pub async fn remove(args: Remove, format: Output) -> Exit {
    let principal = &args.selection.principal;
    let node = Node::connect(&args.connection).await?;
    let mut kept = node.list(Some(principal)).await?;
    let own = kept.iter().filter(|acl| acl.principal == *principal).cloned().collect();
    let Removal { acls, access } = removal(&args, own)?;
    kept.retain(|acl| !acls.contains(acl));

    // After the removal, the caller may no longer be allowed to ask.
    let remaining = remaining_reasons(&node, &expand_all(&access), &kept).await?;
    let note: String = remaining.iter().map(|reason| format!("\naccess is still allowed by {reason}")).collect();

    let removed = if acls.is_empty() { Vec::new() } else { node.delete(&acls).await? };
    if removed.is_empty() {
        let who = notation::principal(principal);
        return Err(Failure::new(format!("nothing was removed: {who} has no such ACL; see `seedlog acl list`{note}")));
    }
    let json = json!({ "removed": as_json_list(&removed), "still_allowed_by": remaining });
    output::change(format, &json, &format!("removed:\n{}{note}\n", as_table(&removed).trim_end()))
}

struct Removal {
    /// The existing ACLs that match the flags.
    acls: Vec<Binding>,
    /// What the principal should no longer be able to do.
    access: Vec<Binding>,
}

/// Selects among the `acls` of the principal.
fn removal(Remove { selection, all, .. }: &Remove, mut acls: Vec<Binding>) -> Result<Removal, Failure> {
    if *all {
        return Ok(Removal { access: acls.clone(), acls });
    }
    if selection.has_operations() {
        let selected = selection.acls()?;
        acls.retain(|acl| selected.contains(acl));
        return Ok(Removal { acls, access: selection.required()? });
    }
    let resources = selection.resources()?;
    acls.retain(|acl| resources.iter().any(|resource| has_same_resource(resource, acl)));
    Ok(Removal { acls, access: resources })
}

/// Names the `kept` ACLs and the rules of the policy file that allow some of `access`.
async fn remaining_reasons(node: &Node, access: &[Binding], kept: &[Binding]) -> Result<BTreeSet<String>, Failure> {
    let mut reasons = BTreeSet::new();
    for wanted in access {
        reasons.extend(kept.iter().filter(|acl| allows_part_of(acl, wanted)).map(notation::reason));
        if let Some(request) = sample_request(wanted)
            && let Some(rule) = node.check(&request).await?.policy_rule
        {
            reasons.insert(node.policy_reason(&rule));
        }
    }
    Ok(reasons)
}

/// One request that `acl` allows, because a node can check its policy file only for one principal and one name.
fn sample_request(acl: &Binding) -> Option<Binding> {
    let name = if acl.name == "*" { DEFAULT_TOPIC } else { &acl.name };
    let is_possible = acl.resource_type != ResourceType::Topic || check_topic_name(name).is_ok();
    let request = Binding { name: name.to_owned(), is_prefix: false, ..acl.clone() };
    (is_possible && acl.principal != Principal::Everyone).then_some(request)
}

fn allows_part_of(acl: &Binding, wanted: &Binding) -> bool {
    let names_overlap = acl.covers(&wanted.name) || wanted.covers(&acl.name);
    acl.resource_type == wanted.resource_type && names_overlap && acl.operation.includes(wanted.operation)
}
