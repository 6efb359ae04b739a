//! Translates Kafka's ACLs into seedlog's, which have no hosts, and name a certificate only by its common name.
//! An ACL is withheld if its translation would allow anything that Kafka denies.

use seedlog_kafka::messages::{AclBinding, AclEntry, AclResource, PATTERN_PREFIXED, PERMISSION_ALLOW};
use seedlog_state::access::{Binding, Operation, Principal, ResourceType};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AclTranslation {
    /// Sorted.
    pub allowed: Vec<Binding>,
    /// Sorted.
    pub denied: Vec<Binding>,
    pub withheld: Vec<WithheldAcl>,
}

/// A rule of Kafka without a safe translation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WithheldAcl {
    pub description: String,
    pub reason: String,
}

/// Which ACLs can be created at the destination.
#[derive(Clone, Copy)]
pub(super) struct AclSupport {
    pub can_deny: bool,
    pub has_command: fn(&Binding) -> bool,
}

pub(super) fn translate(acls: &[AclBinding], support: AclSupport) -> AclTranslation {
    let (grants, denials): (Vec<_>, Vec<_>) =
        acls.iter().partition(|acl| acl.entry.permission_type == PERMISSION_ALLOW);
    let mut names: BTreeMap<Principal, BTreeSet<&str>> = BTreeMap::new();
    for name in acls.iter().map(|acl| acl.entry.principal.as_str()) {
        if let Ok(principal) = translate_principal(name) {
            names.entry(principal).or_default().insert(name);
        }
    }

    let translate_exactly = |acl| {
        let binding = translate_binding(acl)?;
        if names[&binding.principal].len() > 1 {
            return Err("another certificate has the same common name".to_owned());
        }
        if (support.has_command)(&binding) { Ok(binding) } else { Err("`seedlog acl` cannot express it".to_owned()) }
    };

    let mut translation = AclTranslation::default();
    let mut left_out = Vec::new();
    for denial in denials {
        match translate_exactly(denial) {
            Ok(binding) if support.can_deny => translation.denied.push(binding),
            Ok(_) => left_out.push((denial, "that needs feature level 8".to_owned())),
            Err(reason) => left_out.push((denial, reason)),
        }
    }
    for grant in grants {
        let translated = translate_exactly(grant).and_then(|binding| {
            match left_out.iter().find(|(denial, _)| overlaps(&binding, denial)) {
                Some((denial, reason)) => Err(format!("Kafka denies {}, and {reason}", describe(denial))),
                None => Ok(binding),
            }
        });
        match translated {
            Ok(binding) => translation.allowed.push(binding),
            Err(reason) => translation.withheld.push(WithheldAcl { description: describe(grant), reason }),
        }
    }
    let withheld = |(denial, reason)| WithheldAcl { description: format!("that denies {}", describe(denial)), reason };
    translation.withheld.extend(left_out.into_iter().map(withheld));
    translation.allowed.sort();
    translation.denied.sort();
    translation
}

fn translate_binding(AclBinding { resource, entry }: &AclBinding) -> Result<Binding, String> {
    if entry.host != "*" {
        return Err(format!("it applies only to the host {}", entry.host));
    }
    let binding = Binding {
        principal: translate_principal(&entry.principal)?,
        resource_type: ResourceType::with_number(resource.resource_type.into())?,
        is_prefix: resource.pattern_type == PATTERN_PREFIXED,
        name: resource.name.clone(),
        operation: Operation::with_number(entry.operation.into())?,
    };
    binding.check()?;
    Ok(binding)
}

/// Kafka names a certificate by its whole subject, such as `User:CN=shop,OU=sales`.
fn translate_principal(principal: &str) -> Result<Principal, String> {
    let Some(subject) = principal.strip_prefix("User:").filter(|name| name.contains("CN=")) else {
        return principal.parse();
    };
    let common_names: Vec<&str> = subject.split(',').filter(|part| part.starts_with("CN=")).collect();
    match common_names[..] {
        [common_name] if !subject.contains(['\\', '"', '+']) => format!("User:{common_name}").parse(),
        _ => Err("the common name of the certificate is ambiguous".to_owned()),
    }
}

/// Whether `denial` forbids any request that `grant` allows.
fn overlaps(grant: &Binding, AclBinding { resource, entry }: &AclBinding) -> bool {
    // An unknown kind of principal, such as a group of users, could include anyone.
    let has_same_principal = match translate_principal(&entry.principal) {
        Ok(Principal::Everyone) | Err(_) => true,
        Ok(denied) => grant.principal == denied || grant.principal == Principal::Everyone,
    };
    let has_same_operation = Operation::with_number(entry.operation.into())
        .map_or(grant.operation == Operation::All, |denied| {
            denied == Operation::All || grant.operation.includes(denied)
        });
    let has_same_name = if resource.pattern_type == PATTERN_PREFIXED {
        grant.name.starts_with(&resource.name) || grant.covers(&resource.name)
    } else {
        resource.name == "*" || grant.covers(&resource.name)
    };
    has_same_principal && has_same_operation && has_same_name && grant.resource_type as i8 == resource.resource_type
}

fn describe(AclBinding { resource, entry }: &AclBinding) -> String {
    let AclResource { resource_type, name, pattern_type } = resource;
    let AclEntry { principal, operation, .. } = entry;
    let operation =
        Operation::with_number((*operation).into()).map_or(format!("operation {operation}"), |it| format!("{it:?}"));
    let resource_type = ResourceType::with_number((*resource_type).into())
        .map_or(format!("resource of type {resource_type}"), |it| format!("{it:?}"));
    let pattern = if *pattern_type == PATTERN_PREFIXED { " prefix" } else { "" };
    format!("{principal:?} {operation} on {resource_type}{pattern} {name:?}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;
    use seedlog_kafka::messages::{PATTERN_LITERAL, PERMISSION_DENY};

    const CLIENTS: [&str; 4] = ["User:ann", "User:bob", "User:CN=shop,OU=a", "User:OU=b,CN=shop"];
    const OPERATIONS: [Operation; 4] = [Operation::All, Operation::Read, Operation::Write, Operation::Describe];

    fn acl(permission_type: i8, principal: &str, operation: Operation, name: &str, pattern_type: i8) -> AclBinding {
        let resource = AclResource { resource_type: ResourceType::Topic as i8, name: name.to_owned(), pattern_type };
        let entry = AclEntry {
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation: operation as i8,
            permission_type,
        };
        AclBinding { resource, entry }
    }

    fn any_acl() -> impl Strategy<Value = AclBinding> {
        let principal = select([&CLIENTS[..], &["User:*"]].concat());
        let permission = select(vec![PERMISSION_ALLOW, PERMISSION_DENY]);
        let pattern = select(vec![PATTERN_LITERAL, PATTERN_PREFIXED]);
        let parts = (permission, principal, select(&OPERATIONS), select(vec!["*", "a", "ab", "b"]), pattern, 0..8);
        parts.prop_map(|(permission, principal, operation, name, pattern, host)| {
            let mut acl = acl(permission, principal, operation, name, pattern);
            acl.entry.host = if host == 0 { "10.0.0.1" } else { "*" }.to_owned();
            acl
        })
    }

    /// The rules of Kafka's StandardAuthorizer.
    fn kafka_allows(acls: &[AclBinding], client: &str, host: &str, wanted: Operation, topic: &str) -> bool {
        let matching = acls.iter().filter(|AclBinding { resource, entry }| {
            let covers = match resource.pattern_type {
                PATTERN_PREFIXED => topic.starts_with(&resource.name),
                _ => [topic, "*"].contains(&&*resource.name),
            };
            covers && [client, "User:*"].contains(&&*entry.principal) && [host, "*"].contains(&&*entry.host)
        });
        let mut is_allowed = false;
        for AclBinding { entry, .. } in matching {
            let operation = Operation::with_number(entry.operation.into()).unwrap();
            if entry.permission_type == PERMISSION_DENY && [wanted, Operation::All].contains(&operation) {
                return false;
            }
            is_allowed |= entry.permission_type == PERMISSION_ALLOW && operation.includes(wanted);
        }
        is_allowed
    }

    #[test]
    fn only_the_grants_that_overlap_a_denial_without_a_translation_are_withheld() {
        let acls = [
            acl(PERMISSION_ALLOW, "User:ann", Operation::Read, "shop.orders", PATTERN_LITERAL),
            acl(PERMISSION_ALLOW, "User:ann", Operation::Write, "shop.orders", PATTERN_LITERAL),
            acl(PERMISSION_ALLOW, "User:CN=web,O=x", Operation::Write, "shop.", PATTERN_PREFIXED),
            acl(PERMISSION_DENY, "User:ann", Operation::Write, "shop.", PATTERN_PREFIXED),
        ];
        let complete = translate(&acls, AclSupport { can_deny: true, has_command: |_| true });
        assert_eq!((complete.allowed.len(), complete.denied.len(), complete.withheld.len()), (3, 1, 0));

        let AclTranslation { allowed, withheld, .. } =
            translate(&acls, AclSupport { can_deny: false, has_command: |_| true });
        let allowed: Vec<String> = allowed.iter().map(Binding::to_string).collect();
        assert_eq!(
            allowed,
            ["User:ann Read on Topic:LITERAL:shop.orders", "User:CN=web Write on Topic:PREFIXED:shop."]
        );
        assert_eq!(
            withheld[0].reason,
            r#"Kafka denies "User:ann" Write on Topic prefix "shop.", and that needs feature level 8"#
        );
    }

    proptest! {
        #[test]
        fn the_translation_never_widens_access(acls in prop::collection::vec(any_acl(), 0..8), can_deny: bool) {
            let support = AclSupport { can_deny, has_command: |acl| acl.name != "ab" };
            let AclTranslation { allowed, denied, .. } = translate(&acls, support);
            // Nothing is known about a certificate that no ACL names.
            let is_named = |client: &&str| !client.contains("CN=") || acls.iter().any(|it| it.entry.principal == *client);
            for client in CLIENTS.into_iter().filter(is_named) {
                let principals = [translate_principal(client).unwrap(), Principal::Everyone];
                for binding in allowed.iter().filter(|binding| principals.contains(&binding.principal)) {
                    for &wanted in OPERATIONS[1..].iter().filter(|wanted| binding.operation.includes(**wanted)) {
                        let is_denied = |topic| denied.iter().any(|it| {
                            principals.contains(&it.principal) && it.operation.forbids(wanted) && it.covers(topic)
                        });
                        let topics = ["a", "ab", "abc", "b", "c"].into_iter();
                        for topic in topics.filter(|topic| binding.covers(topic) && !is_denied(topic)) {
                            for host in ["10.0.0.1", "10.0.0.2"] {
                                prop_assert!(kafka_allows(&acls, client, host, wanted, topic), "{binding}: {client} {topic}");
                            }
                        }
                    }
                }
            }
        }
    }
}
