//! `seedlog acl allow`, `deny` and `remove`: create and delete ACLs.
//!
//! Removing an ACL does not always revoke the access, because another ACL or the policy file may allow it too. `remove`
//! therefore also reports what still allows the access.

use super::calls::AclClient;
use super::notation::{self, as_json_list, as_table, has_same_resource};
use super::selection::{AclSelection, expand_operation_all};
use crate::connect::Connection;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use seedlog_client::{DEFAULT_TOPIC, check_topic_name};
use seedlog_state::access::{Binding, Effect, Principal, ResourceType};
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Debug, Args)]
#[command(after_help = "\
ACLs are stored in the cluster and apply on all nodes. A request is allowed if an ACL or the node's policy file allows
it, and no ACL denies it. --consume and --produce create the same ACLs as --consumer and --producer of kafka-acls.
--admin does not include reading or writing records, but an administrator of the cluster can grant itself both.

Examples:
  seedlog acl allow billing --consume --topic 'shop.*' --group billing
  seedlog acl allow shop --produce --topic shop.orders --transactional-id 'shop-*'
  seedlog acl allow CN=web --operation describe --topic '*'    for the certificate web
  seedlog acl allow operator --admin --cluster --topic '*' --group '*'")]
pub struct AllowArgs {
    #[command(flatten)]
    selection: AclSelection,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
An ACL that denies overrides all other ACLs and the policy file. It does not apply to nodes, nor to a certificate that
has `admin` on `*` in the policy file. --consume denies only read, and --produce only write. Needs feature level 8.

Examples:
  seedlog acl deny intern --consume --topic 'hr.*'
  seedlog acl deny intern --operation all --topic hr.salaries    also hides the topic
  seedlog acl remove intern --deny --topic 'hr.*'")]
pub struct DenyArgs {
    #[command(flatten)]
    selection: AclSelection,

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
pub struct RemoveArgs {
    #[command(flatten)]
    selection: AclSelection,

    /// Remove all ACLs of the principal
    #[arg(long, conflicts_with_all = ["consume", "produce", "admin", "operation"],
          conflicts_with_all = ["topic", "group", "transactional_id", "cluster"])]
    all: bool,

    /// Remove ACLs that deny, instead of those that allow
    #[arg(long)]
    deny: bool,

    #[command(flatten)]
    connection: Connection,
}

pub async fn allow(AllowArgs { selection, connection }: AllowArgs, format: Output) -> Exit {
    let acls = selection.acls()?;
    selection.check_operations()?;
    selection.check_no_lists()?;
    let node = AclClient::connect(&connection).await?;
    node.create(Effect::Allow, &acls).await?;

    if let Principal::User(name) = &selection.principal
        && let Some(acl) = acls.first()
        && node.check(acl).await.is_ok_and(|decision| decision.is_unknown_user)
    {
        eprintln!(
            "seedlog: there is no user {name:?}, so these ACLs have no effect until `seedlog user add` adds it; for a \
             certificate, write CN={name}"
        );
    }
    let denials = node.list(Some(&selection.principal)).await.map_or_default(|stored| stored.denials);
    let wanted = expand_operation_all(&acls);
    for denial in denials.iter().filter(|denial| wanted.iter().any(|it| denies_part_of(denial, it))) {
        eprintln!("seedlog: access is still denied by {}", notation::reason_text(denial));
    }
    output::change(format, &json!({ "acls": as_json_list(&acls) }), &format!("allowed:\n{}", as_table(&acls)))
}

pub async fn deny(DenyArgs { selection, connection }: DenyArgs, format: Output) -> Exit {
    let acls = selection.required_acls()?;
    selection.check_operations()?;
    selection.check_no_lists()?;
    let node = AclClient::connect(&connection).await?;
    node.create(Effect::Deny, &acls).await?;

    if let Some(request) = expand_operation_all(&acls).iter().find_map(sample_request)
        && let Ok(decision) = node.check(&request).await
    {
        let who = notation::principal_text(&selection.principal);
        if decision.is_unknown_user {
            eprintln!(
                "seedlog: there is no user {who:?}, so these ACLs deny nothing yet; for a certificate, write CN={who}"
            );
        } else if decision.is_allowed {
            let reasons = decision.acls.iter().map(notation::reason_text);
            let reasons = reasons.chain(decision.policy_rule.map(|rule| node.policy_reason(&rule)));
            eprintln!("seedlog: {who} is still allowed by {}", Vec::from_iter(reasons).join(" and "));
        }
    }
    output::change(format, &json!({ "denials": as_json_list(&acls) }), &format!("denied:\n{}", as_table(&acls)))
}

pub async fn remove(args: RemoveArgs, format: Output) -> Exit {
    let principal = &args.selection.principal;
    let node = AclClient::connect(&args.connection).await?;
    let stored = node.list(Some(principal)).await?;
    let (effect, mut kept) = if args.deny { (Effect::Deny, stored.denials) } else { (Effect::Allow, stored.grants) };
    let own = kept.iter().filter(|acl| acl.principal == *principal).cloned().collect();
    let RemovalPlan { acls, access } = plan_removal(&args, own)?;
    kept.retain(|acl| !acls.contains(acl));

    // Check this first, because the removal may revoke the caller's own permission to check.
    let revoked = if args.deny { Vec::new() } else { expand_operation_all(&access) };
    let remaining = remaining_reasons(&node, &revoked, &kept).await?;
    let note: String = remaining.iter().map(|reason| format!("\naccess is still allowed by {reason}")).collect();

    let removed = if acls.is_empty() { Vec::new() } else { node.delete(effect, &acls).await? };
    if removed.is_empty() {
        let who = notation::principal_text(principal);
        return Err(Failure::new(format!("nothing was removed: {who} has no such ACL; see `seedlog acl list`{note}")));
    }
    let json = json!({ "removed": as_json_list(&removed), "still_allowed_by": remaining });
    output::change(format, &json, &format!("removed:\n{}{note}\n", as_table(&removed).trim_end()))
}

struct RemovalPlan {
    /// The existing ACLs that match the flags.
    acls: Vec<Binding>,
    /// What the principal should no longer be able to do.
    access: Vec<Binding>,
}

/// Determines which of the principal's `acls` the flags remove, and which access this is meant to revoke.
fn plan_removal(
    RemoveArgs { selection, all, deny, .. }: &RemoveArgs,
    mut acls: Vec<Binding>,
) -> Result<RemovalPlan, Failure> {
    if *all {
        return Ok(RemovalPlan { access: acls.clone(), acls });
    }
    if selection.has_operations() {
        let selected = if *deny { selection.required_acls()? } else { selection.acls()? };
        acls.retain(|acl| selected.contains(acl));
        return Ok(RemovalPlan { acls, access: selection.required_acls()? });
    }
    let resources = selection.resources()?;
    acls.retain(|acl| resources.iter().any(|resource| has_same_resource(resource, acl)));
    Ok(RemovalPlan { acls, access: resources })
}

/// Names the `kept` ACLs and the rules of the policy file that allow some of `access`.
async fn remaining_reasons(
    node: &AclClient,
    access: &[Binding],
    kept: &[Binding],
) -> Result<BTreeSet<String>, Failure> {
    let mut reasons = BTreeSet::new();
    for wanted in access {
        reasons.extend(kept.iter().filter(|acl| allows_part_of(acl, wanted)).map(notation::reason_text));
        if let Some(request) = sample_request(wanted)
            && let Some(rule) = node.check(&request).await?.policy_rule
        {
            reasons.insert(node.policy_reason(&rule));
        }
    }
    Ok(reasons)
}

/// Returns an example of a request that `acl` allows, if one can be built. A node can check its policy file only for a
/// concrete principal and name, not for a wildcard.
fn sample_request(acl: &Binding) -> Option<Binding> {
    let name = if acl.name == "*" { DEFAULT_TOPIC } else { &acl.name };
    let is_possible = acl.resource_type != ResourceType::Topic || check_topic_name(name).is_ok();
    let request = Binding { name: name.to_owned(), is_prefix: false, ..acl.clone() };
    (is_possible && acl.principal != Principal::Everyone).then_some(request)
}

fn allows_part_of(acl: &Binding, wanted: &Binding) -> bool {
    resources_overlap(acl, wanted) && acl.operation.includes(wanted.operation)
}

fn denies_part_of(denial: &Binding, wanted: &Binding) -> bool {
    resources_overlap(denial, wanted) && denial.operation.forbids(wanted.operation)
}

fn resources_overlap(one: &Binding, other: &Binding) -> bool {
    one.resource_type == other.resource_type && (one.covers(&other.name) || other.covers(&one.name))
}
