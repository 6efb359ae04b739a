//! `seedlog acl list` prints the ACLs stored in the cluster. `seedlog acl check` asks a node whether a principal may
//! perform some operations, and prints the ACLs and policy rules that allow them.

use super::calls::{AccessDecision, AclClient, StoredAcls};
use super::notation::{self, as_json, as_json_list, as_table};
use super::selection::{AclSelection, expand_operation_all};
use crate::connect::Connection;
use crate::failure::{Exit, FAILED, Failure};
use crate::output::{self, Output};
use clap::Args;
use seedlog_state::access::{Binding, Principal};
use serde_json::json;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Lists the ACLs that are stored in the cluster. The policy files of the nodes can allow more; `seedlog acl check`
considers both.

Examples:
  seedlog acl list
  seedlog acl list billing")]
pub struct ListArgs {
    /// Only the ACLs that apply to this user or certificate (CN=NAME), including those for *
    #[arg(value_parser = notation::parse_principal)]
    principal: Option<Principal>,

    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
#[command(after_help = "\
For each operation, prints the ACLs and the rule of the node's policy file that allow it, or the ACLs that deny it.
Exits with 0 if all operations are allowed, and with 1 otherwise. --produce checks writing to a topic that exists. Give
the names that the client uses, not prefixes.

Examples:
  seedlog acl check billing --consume --topic shop.orders --group billing
  seedlog acl check CN=root --admin --cluster")]
pub struct CheckArgs {
    #[command(flatten)]
    selection: AclSelection,

    #[command(flatten)]
    connection: Connection,
}

pub async fn list(args: ListArgs, format: Output) -> Exit {
    let StoredAcls { grants, denials } =
        AclClient::connect(&args.connection).await?.list(args.principal.as_ref()).await?;
    let text = if !denials.is_empty() {
        format!("denied:\n{}\nallowed:\n{}", as_table(&denials), as_table(&grants))
    } else if grants.is_empty() {
        let scope = args.principal.map(|it| format!(" for {}", notation::principal_text(&it))).unwrap_or_default();
        format!("There are no ACLs{scope}, so only the policy files of the nodes apply.\n")
    } else {
        as_table(&grants)
    };
    output::result(format, &json!({ "acls": as_json_list(&grants), "denials": as_json_list(&denials) }), &text)
}

pub async fn check(CheckArgs { selection, connection }: CheckArgs, format: Output) -> Exit {
    if selection.principal == Principal::Everyone {
        return Err(Failure::usage("a check needs one user, or CN=NAME for a certificate, and not *"));
    }
    let required = expand_operation_all(&selection.required_acls()?);
    selection.check_operations()?;
    if let Some(pattern) = required.iter().map(notation::name_pattern).find(|pattern| pattern.ends_with('*')) {
        return Err(Failure::usage(format!(
            "a check needs a name that the client uses, and not the pattern {pattern:?}"
        )));
    }
    let node = AclClient::connect(&connection).await?;

    let mut text = String::new();
    let mut checks = Vec::new();
    let mut is_allowed = true;
    let mut is_unknown_user = false;
    for wanted in &required {
        let decision = node.check(wanted).await?;
        is_allowed &= decision.is_allowed && !decision.is_unknown_user;
        is_unknown_user |= decision.is_unknown_user;
        text += &decision_text(&node, wanted, &decision);
        checks.push(json!({
            "request": as_json(wanted),
            "allowed": decision.is_allowed,
            "acls": as_json_list(&decision.acls),
            "denials": as_json_list(&decision.denials),
            "policy_rule": decision.policy_rule,
        }));
    }
    if is_unknown_user {
        let name = notation::principal_text(&selection.principal);
        text += &format!("denied: login\n  there is no user {name:?}; for a certificate, write CN={name}\n");
    }

    let json = json!({ "allowed": is_allowed, "is_unknown_user": is_unknown_user, "checks": checks });
    output::in_format(format, &json, &text)?;
    Ok(if is_allowed { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

fn decision_text(node: &AclClient, wanted: &Binding, decision: &AccessDecision) -> String {
    let access = notation::access_text(wanted);
    if !decision.denials.is_empty() {
        let lines: String =
            decision.denials.iter().map(|acl| format!("  by {}\n", notation::reason_text(acl))).collect();
        return format!("denied: {access}\n{lines}");
    }
    if !decision.is_allowed {
        return format!("denied: {access}\n  no ACL and no rule of the policy file allows it\n");
    }
    let rule = decision.policy_rule.as_deref().map(|rule| node.policy_reason(rule));
    let reasons = decision.acls.iter().map(notation::reason_text).chain(rule);
    let lines: String = reasons.map(|reason| format!("  by {reason}\n")).collect();
    format!("allowed: {access}\n{lines}")
}
