//! Detects nodes whose access control settings differ. The policy file and the setting `passwords` are local to each
//! node, so they can drift apart.

use super::NodeStatus;
use crate::v1::{AccessControl, Certainty, Finding, Server};
use std::collections::BTreeMap;

/// Returns a finding for each setting that differs among the members that have reported.
pub fn access_findings(nodes: &[NodeStatus]) -> Vec<Finding> {
    let nodes = &Vec::from_iter(nodes.iter().filter(|node| node.is_member()).flat_map(|node| &node.self_report));
    let finding = |reason: &str, what: String, advice: &str| Finding {
        reason: reason.to_owned(),
        certainty: Certainty::Certain.into(),
        what,
        advice: advice.to_owned(),
    };

    let mut found = Vec::new();
    if let Some(digests) = differences(nodes, |it| if it.policy_digest.is_empty() { "none" } else { &it.policy_digest })
    {
        let what = format!("the nodes enforce different policy files (digest {digests})");
        let advice = "copy the same acl-model-file and acl-policy-file to all nodes; until then, a client that one \
                      node refuses can use another. A node keeps its previous policy if the new file is invalid, and \
                      logs why";
        found.push(finding("POLICIES_DIFFER", what, advice));
    }
    if let Some(values) = differences(nodes, |it| if it.accepts_passwords { "enabled" } else { "disabled" }) {
        let what = format!("only some nodes accept passwords ({values})");
        let advice = "give the setting `passwords` the same value on all nodes";
        found.push(finding("PASSWORDS_DIFFER", what, advice));
    }
    found
}

/// Lists each value with its nodes, if there are several values.
fn differences(nodes: &[&Server], value: fn(&AccessControl) -> &str) -> Option<String> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in nodes {
        if let Some(access_control) = &node.access_control {
            let name = if node.name.is_empty() { &node.id } else { &node.name };
            names.entry(value(access_control)).or_default().push(name);
        }
    }
    let listed: Vec<String> = names.iter().map(|(value, names)| format!("{value} on {}", names.join(", "))).collect();
    (listed.len() > 1).then(|| listed.join("; "))
}
