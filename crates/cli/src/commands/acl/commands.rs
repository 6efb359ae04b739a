//! Writes the shell commands that create users and ACLs.

use super::notation::{has_same_resource, name_pattern, operation_name, principal_text, resource_flag_name};
use super::selection::{operations_on, parse_pattern, parse_topic_pattern};
use seedlog_runtime::text::shell_word;
use seedlog_state::access::{Binding, Effect, Operation, ResourceType};

pub fn add_user_command(user: &str) -> String {
    format!("seedlog user add {}{}", if user.starts_with('-') { "-- " } else { "" }, shell_word(user))
}

/// Whether a command creates exactly this ACL.
pub fn has_command(acl: &Binding) -> bool {
    let parse = if acl.resource_type == ResourceType::Topic { parse_topic_pattern } else { parse_pattern };
    // A `*` in a name would become a wildcard.
    let has_plain_name = !acl.name.contains(['*', ',']) || (acl.name == "*" && !acl.is_prefix);
    let has_valid_operation =
        acl.operation == Operation::All || operations_on(acl.resource_type).contains(&acl.operation);
    has_plain_name && has_valid_operation && parse(&name_pattern(acl)).is_ok()
}

/// One command for each principal and resource. `acls` must be sorted, and pass [`has_command`].
pub fn acl_commands(effect: Effect, acls: &[Binding]) -> Vec<String> {
    let verb = if effect == Effect::Deny { "deny" } else { "allow" };
    let command = |acls: &[Binding]| {
        let first = &acls[0];
        let name = principal_text(&first.principal);
        let principal = shell_word(if name.starts_with('-') { first.principal.to_string() } else { name });
        let operations = Vec::from_iter(acls.iter().map(|acl| operation_name(acl.operation))).join(",");
        let flag = resource_flag_name(first.resource_type);
        let resource = match first.resource_type {
            ResourceType::Cluster => format!("--{flag}"),
            _ => format!("--{flag}={}", shell_word(name_pattern(first))),
        };
        format!("seedlog acl {verb} {principal} --operation {operations} {resource}")
    };
    acls.chunk_by(|one, other| one.principal == other.principal && has_same_resource(one, other)).map(command).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_quotes_names_and_never_turns_one_into_a_wildcard() {
        let acl = |name: &str, is_prefix, operation| Binding {
            principal: "User:-o'$x".parse().unwrap(),
            resource_type: ResourceType::Group,
            is_prefix,
            name: name.to_owned(),
            operation,
        };
        assert_eq!(
            acl_commands(Effect::Allow, &[acl("a", true, Operation::Read), acl("a", true, Operation::Delete)]),
            [r#"seedlog acl allow "User:-o'"'$x' --operation read,delete --group='a*'"#]
        );
        let names = [("*", false), ("*", true), ("a*", false), ("a,b", false)];
        let expressible = names.map(|(name, is_prefix)| has_command(&acl(name, is_prefix, Operation::Read)));
        assert_eq!(expressible, [true, false, false, false]);
    }

    #[test]
    fn a_command_names_exactly_the_principal_of_its_acl() {
        for name in ["User:ann", "User:user:ann", "User:User:*", "User:User:CN=web", "User:*", "User:CN=web"] {
            let principal = name.parse().unwrap();
            assert_eq!(super::super::notation::parse_principal(&principal_text(&principal)), Ok(principal));
        }
    }
}
