//! The checks of `seedlog doctor` that compare nodes: their clocks, versions, settings, gossip state and cluster ids.

use super::diagnosis::{LocatedFinding, NodeDiagnosis};
use crate::commands::agent::ALL_SETTINGS;
use seedlog_agent::finding;
use seedlog_api::health::{NodeStatus, access_findings, has_two_voters};
use seedlog_client::{Certainty, Finding};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The largest tolerated difference between two clocks. With NTP, they differ only by milliseconds.
const CLOCK_SKEW_MS_MAX: i64 = 1000;

pub fn findings(members: &[NodeStatus], responses: &[NodeDiagnosis]) -> Vec<LocatedFinding> {
    let mut found = clock_findings(responses);
    found.extend(members.iter().filter_map(|member| other_cluster_finding(member, members)));
    let cluster_wide = access_findings(members)
        .into_iter()
        .chain(setting_findings(responses))
        .chain(version_finding(members))
        .chain(two_voters_finding(members));
    found.extend(cluster_wide.map(|finding| LocatedFinding { node: None, finding }));
    found.extend(members.iter().filter_map(silent_gossip_finding));
    found
}

/// Compares each clock with the median, since most clocks are right.
fn clock_findings(responses: &[NodeDiagnosis]) -> Vec<LocatedFinding> {
    let mut sorted: Vec<&NodeDiagnosis> = responses.iter().collect();
    sorted.sort_by_key(|response| response.clock_ahead_ms);
    let Some(median) = sorted.get(sorted.len() / 2) else { return Vec::new() };
    let wrong = |response: &&NodeDiagnosis| {
        let skew_ms = response.clock_ahead_ms - median.clock_ahead_ms;
        if skew_ms.abs() <= CLOCK_SKEW_MS_MAX + response.clock_error_ms + median.clock_error_ms {
            return None;
        }
        let by = Duration::from_secs(skew_ms.unsigned_abs() / 1000);
        let direction = if skew_ms > 0 { "ahead of" } else { "behind" };
        let median = &median.node;
        let finding = finding(
            "CLOCK_DIFFERS",
            Certainty::Certain,
            format!("the clock is {by:?} {direction} the clock of {median}"),
            "set the clocks of both machines, and run an NTP service such as chrony on all of them",
        );
        Some(LocatedFinding { node: Some(response.node.clone()), finding })
    };
    sorted.iter().filter_map(wrong).collect()
}

fn setting_findings(responses: &[NodeDiagnosis]) -> Vec<Finding> {
    let differing = |name: &str| {
        let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for response in responses {
            if let Some(setting) = response.diagnosis.settings.iter().find(|setting| setting.name == name) {
                nodes.entry(&setting.value).or_default().push(&response.node);
            }
        }
        let values: Vec<String> =
            nodes.iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(", "))).collect();
        let what = format!("the nodes have different values of {name}: {}", values.join("; "));
        let advice = "set the same value on all nodes";
        (values.len() > 1).then(|| finding("SETTINGS_DIFFER", Certainty::Likely, what, advice))
    };
    ALL_SETTINGS.iter().filter(|it| it.is_cluster_wide).filter_map(|it| differing(&it.name)).collect()
}

fn version_finding(members: &[NodeStatus]) -> Option<Finding> {
    let versions: BTreeSet<&str> =
        members.iter().filter_map(|member| member.self_report.as_ref().ok()).map(|own| &*own.version).collect();
    let listed = Vec::from_iter(versions.iter().copied()).join(", ");
    let what = format!("the nodes have different versions: {listed}");
    let advice = "finish the upgrade: upgrade the remaining nodes, one at a time";
    (versions.len() > 1).then(|| finding("VERSIONS_DIFFER", Certainty::Possible, what, advice))
}

fn two_voters_finding(members: &[NodeStatus]) -> Option<Finding> {
    let what = "the cluster has two voters, so it accepts no records when one of them fails";
    let advice = "add a third node with --start-join-addrs";
    has_two_voters(members).then(|| finding("TWO_VOTERS", Certainty::Certain, what, advice))
}

/// Reports a node that is ready although gossip does not consider it alive.
fn silent_gossip_finding(member: &NodeStatus) -> Option<LocatedFinding> {
    let gossip = member.listed.gossip.as_ref().filter(|_| member.is_ready() && !member.listed.is_alive())?;
    let what = format!("the node is ready, but gossip cannot reach it at {}", gossip.addr);
    let advice = "open this UDP port between the nodes, and give all of them the same gossip key";
    Some(LocatedFinding {
        node: Some(member.name_and_id()),
        finding: finding("GOSSIP_SILENT", Certainty::Likely, what, advice),
    })
}

/// A node of another cluster that gossips with this one.
fn other_cluster_finding(member: &NodeStatus, members: &[NodeStatus]) -> Option<LocatedFinding> {
    let own = members.iter().find(|member| member.is_member()).map(|member| &member.listed.cluster_id)?;
    let NodeStatus { listed, .. } = member;
    let is_alive = member.listed.is_alive();
    let is_foreign = !member.is_member() && is_alive && !listed.cluster_id.is_empty() && listed.cluster_id != *own;
    let finding = finding(
        "OTHER_CLUSTER",
        Certainty::Likely,
        format!("the node belongs to the cluster {}, and gossips with the nodes of {own}", listed.cluster_id),
        "find out which cluster has the records that you need: the node that you asked may be the wrong one. Then \
         correct data-dir or start-join-addrs on the nodes of the other cluster; only an empty data directory can \
         join. If both clusters are wanted, give each its own gossip key: this is the only way to separate their \
         gossip",
    );
    is_foreign.then(|| LocatedFinding { node: Some(member.name_and_id()), finding })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::status;
    use seedlog_client::{DiagnoseResponse, Gossip, Liveness, Setting};

    #[test]
    fn a_ready_node_that_gossip_does_not_hear_is_a_finding() {
        let mut member = status::tests::cluster().remove(0);
        for (liveness, is_found) in [(Liveness::Alive, false), (Liveness::Dead, true)] {
            member.listed.gossip = Some(Gossip { liveness: liveness.into(), ..Gossip::default() });
            assert_eq!(silent_gossip_finding(&member).is_some(), is_found);
        }
    }

    fn response(node: &str, clock_ahead_ms: i64, heartbeat: &str) -> NodeDiagnosis {
        let setting = Setting { name: "heartbeat-ms".into(), value: heartbeat.into(), ..Setting::default() };
        let diagnosis = DiagnoseResponse { settings: vec![setting], ..DiagnoseResponse::default() };
        NodeDiagnosis { node: node.to_owned(), diagnosis, clock_ahead_ms, clock_error_ms: 10 }
    }

    fn lines(found: impl IntoIterator<Item = LocatedFinding>) -> Vec<String> {
        let line = |found: LocatedFinding| format!("{}: {}", found.node.unwrap_or_default(), found.finding.what);
        found.into_iter().map(line).collect()
    }

    #[test]
    fn the_clock_that_differs_from_most_is_named() {
        let clocks = |ahead: [i64; 3]| {
            let responses = [("a", ahead[0]), ("b", ahead[1]), ("c", ahead[2])];
            lines(clock_findings(&responses.map(|(node, ahead)| response(node, ahead, "150"))))
        };
        assert_eq!(clocks([0, 500, 1000]), Vec::<String>::new());
        // This client's clock does not matter.
        assert_eq!(clocks([90_000, 90_000, 90_100]), Vec::<String>::new());
        assert_eq!(clocks([0, 60_000, 3]), ["b: the clock is 59s ahead of the clock of c"]);
        assert_eq!(clocks([0, -60_000, 3]), ["b: the clock is 60s behind the clock of a"]);
    }

    #[test]
    fn a_setting_that_differs_is_shown_with_its_values() {
        let found = setting_findings(&[response("a", 0, "150"), response("b", 0, "300"), response("c", 0, "150")]);
        assert_eq!(found.len(), 1);
        assert!(found[0].what.ends_with("heartbeat-ms: 150 on a, c; 300 on b"), "{found:?}");
        assert!(setting_findings(&[response("a", 0, "150"), response("b", 0, "150")]).is_empty());
    }

    #[test]
    fn a_node_of_another_cluster_is_named_and_two_voters_are_too_few() {
        let mut members = status::tests::cluster();
        assert!(members.iter().all(|member| other_cluster_finding(member, &members).is_none()));
        assert!(two_voters_finding(&members).is_some());
        members[0].listed.cluster_id = "c1".to_owned();
        members[4].listed.cluster_id = "c2".to_owned();
        let found = lines(members.iter().filter_map(|member| other_cluster_finding(member, &members)));
        assert_eq!(found, ["node-5 (5): the node belongs to the cluster c2, and gossips with the nodes of c1"]);
    }
}
