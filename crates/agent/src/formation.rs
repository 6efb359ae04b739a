//! How a node that belongs to no cluster finds one: it bootstraps a new cluster, joins one, or waits.
//!
//! A cluster id is permanent, so this code never guesses. A node bootstraps a cluster only if its settings say so, and
//! only if no other cluster is in reach. This must also hold for a node that lost its disk and is started as before.

use crate::config::Config;
use crate::names::{clusters, live_nodes, namesakes};
use seedlog_gossip::{KnownNode, Members};
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_state::FeatureLevel;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a node listens for an existing cluster before it bootstraps a new one. If all founding nodes have lost
/// their disks, the members that joined later still know their addresses, and probe them every 4 to 6 s.
const LISTEN_PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FormationDecision {
    Bootstrap,
    Join(ClusterId),
    /// What the node waits for, as human-readable text.
    Wait(String),
}

/// The end of the listening period. A node that gossips only on loopback has none.
pub fn listens_until(config: &Config, gossip: &Members) -> Instant {
    if is_reachable(config) { gossip.started + LISTEN_PERIOD } else { gossip.started }
}

fn is_reachable(config: &Config) -> bool {
    config.gossip_addr.is_some_and(|addr| !addr.ip().to_canonical().is_loopback())
}

/// Whether the node would found a cluster that other machines can reach without waiting for another founder.
pub fn is_sole_founder(config: &Config) -> bool {
    config.may_bootstrap() && config.bootstrap_expect.len() <= 1 && is_reachable(config)
}

/// Whether no join address leads to another node, so that none has to respond before this one founds a cluster.
pub fn asks_only_itself(gossip: &Members) -> bool {
    let is_me = |responder: &Option<NodeId>| *responder == Some(gossip.me.node_id);
    gossip.join.values().all(|contact| contact.has_responded() && contact.responders.values().all(is_me))
}

/// Decides what a node without a cluster does next, given what gossip currently reports.
pub fn decide(config: &Config, gossip: &Members, now: Instant) -> FormationDecision {
    let clusters = clusters(gossip);
    if clusters.len() > 1 {
        let members = live_nodes(gossip).filter(|node| node.cluster_id != ClusterId::NONE);
        let named: Vec<_> = members.map(|node| format!("{} of cluster {}", node.name, node.cluster_id)).collect();
        return FormationDecision::Wait(format!("exactly one cluster, but found several: {}", named.join(", ")));
    }
    if let Some(other) = namesakes(gossip).next() {
        return FormationDecision::Wait(format!(
            "the shutdown of the node at {}, which has the same name",
            other.gossip_addr
        ));
    }
    if let Some(cluster_id) = clusters.first() {
        return FormationDecision::Join(*cluster_id);
    }

    if config.bootstrap {
        return decide_bootstrap(config, gossip, now);
    }

    if let Some(first) = config.bootstrap_expect.first() {
        let mut present: BTreeSet<&str> = live_nodes(gossip).map(|node| node.name.as_str()).collect();
        present.insert(&config.node_name);
        let expected = config.bootstrap_expect.iter().map(String::as_str);
        let missing: Vec<&str> = expected.filter(|name| !present.contains(name)).collect();
        if !missing.is_empty() {
            return FormationDecision::Wait(format!("{} to form a new cluster", missing.join(", ")));
        }
        if *first == config.node_name {
            return decide_bootstrap(config, gossip, now);
        }
        return FormationDecision::Wait(format!("{first} to bootstrap the cluster"));
    }
    FormationDecision::Wait("a node of a cluster".into())
}

/// Decides whether a node that is configured to bootstrap may do so now. All join addresses must have responded, no
/// other node may be about to bootstrap, and the listening period must be over.
fn decide_bootstrap(config: &Config, gossip: &Members, now: Instant) -> FormationDecision {
    // A member that has died since has shown that a cluster exists.
    if let Some(KnownNode { member, .. }) = gossip.others.values().find(|it| it.member.cluster_id != ClusterId::NONE) {
        return FormationDecision::Wait(format!("the return of {} of cluster {}", member.name, member.cluster_id));
    }

    let has_responded = |address: &str| gossip.join.get(address).is_some_and(|contact| contact.has_responded());
    let silent: Vec<&str> = config.join.iter().map(String::as_str).filter(|address| !has_responded(address)).collect();
    if !silent.is_empty() {
        return FormationDecision::Wait(format!(
            "a response from {}, which may belong to a cluster",
            silent.join(", ")
        ));
    }

    // A response has only the id of the node. Gossip must still report whether that node belongs to a cluster.
    let contacts = config.join.iter().filter_map(|address| gossip.join.get(address));
    let mut node_ids = contacts.flat_map(|contact| contact.responders.values().flatten());
    if node_ids.any(|id| *id != gossip.me.node_id && gossip.get(*id).is_none()) {
        return FormationDecision::Wait("gossip about the nodes that responded".into());
    }

    // If two nodes may bootstrap, both wait. A tie-break would be unsafe, because the other node may have decided
    // before it heard from this one.
    if let Some(other) = gossip.others.values().find(|known| known.is_alive() && known.member.founder) {
        return FormationDecision::Wait(format!(
            "{} to bootstrap the cluster, because it is also configured to; if it also waits, start only one node with \
             --bootstrap, or all with the same --bootstrap-expect",
            other.member.name
        ));
    }

    if (config.founders_listen || gossip.is_alone()) && now < listens_until(config, gossip) {
        return FormationDecision::Wait(format!(
            "nodes of a cluster that know this node's address, for {LISTEN_PERIOD:?}"
        ));
    }
    FormationDecision::Bootstrap
}

/// The feature level of a cluster that this node bootstraps: the highest one that all live nodes support. If gossip has
/// not reported one of the founders, its version is unknown, and may be the oldest that can join.
pub fn founding_level(config: &Config, gossip: &Members) -> FeatureLevel {
    let is_known = |name: &String| *name == config.node_name || live_nodes(gossip).any(|node| node.name == *name);
    if !config.bootstrap_expect.iter().all(is_known) {
        return FeatureLevel::PEER_MIN;
    }
    let lowest = live_nodes(gossip).map(|node| FeatureLevel(node.level)).fold(config.level, FeatureLevel::min);
    lowest.max(FeatureLevel::PEER_MIN)
}

/// Which addresses this node has asked, and their responses, as human-readable text. Empty if there is none to ask.
pub fn describe_join_responses(config: &Config, gossip: &Members) -> String {
    let responses: Vec<String> =
        config.join.iter().map(|address| format!("{address} ({})", describe_contact(gossip, address))).collect();
    if responses.is_empty() { String::new() } else { format!("; asked {}", responses.join(", ")) }
}

fn describe_contact(gossip: &Members, address: &str) -> String {
    let Some(contact) = gossip.join.get(address) else { return "not asked yet".to_owned() };
    if let Some(error) = &contact.error {
        return format!("cannot resolve: {error}");
    }
    // A name may resolve to several addresses.
    let mut responses: Vec<String> =
        contact.responders.values().map(|found| describe_response(gossip, *found)).collect();
    responses.dedup();
    if responses.is_empty() { "not asked yet".to_owned() } else { responses.join("; ") }
}

fn describe_response(gossip: &Members, found: Option<NodeId>) -> String {
    match found {
        None => "no response".to_owned(),
        Some(node_id) if node_id == gossip.me.node_id => "this node itself".to_owned(),
        Some(node_id) => match gossip.get(node_id) {
            None => "responded, not identified yet".to_owned(),
            Some(known) if !known.is_alive() => format!("{}, no longer alive", known.member.name),
            Some(known) if known.member.cluster_id == ClusterId::NONE => {
                format!("{}, in no cluster", known.member.name)
            }
            Some(known) => format!("{}, in cluster {}", known.member.name, known.member.cluster_id),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_gossip::{Contact, Member, State};
    use seedlog_runtime::clock;
    use std::collections::BTreeMap;

    fn member(node_id: u64, cluster_id: u128) -> Member {
        Member {
            node_id: NodeId(node_id),
            name: format!("node-{node_id}"),
            rpc_addr: format!("10.0.0.{node_id}:8400"),
            gossip_addr: ([10, 0, 0, node_id as u8], 8401).into(),
            cluster_id: ClusterId(cluster_id),
            joining: true,
            founder: false,
            version: String::new(),
            level: 1,
            cluster_level: 1,
        }
    }

    /// Node 1 sees these (node, cluster) pairs. The nodes in `silent` did not respond.
    fn gossip(others: &[(u64, u128)], silent: &[u64]) -> (Config, Members) {
        let known = |(id, cluster)| KnownNode { member: member(id, cluster), state: State::Alive, incarnation: 1 };
        let mut members = Members {
            me: member(1, 0),
            started: clock::now(),
            others: others.iter().map(|other| (NodeId(other.0), known(*other))).collect(),
            join: BTreeMap::new(),
            copy: None,
        };
        let mut config = Config::new("/data".into(), ([10, 0, 0, 1], 8400).into());
        config.node_name = "node-1".into();
        config.bootstrap = false;
        for node_id in others.iter().map(|other| other.0).chain(silent.iter().copied()) {
            let address = format!("node-{node_id}:8401");
            let response = (!silent.contains(&node_id)).then_some(NodeId(node_id));
            let found = BTreeMap::from([(member(node_id, 0).gossip_addr, response)]);
            members.join.insert(address.clone(), Contact { responders: found, error: None });
            config.join.push(address);
        }
        (config, members)
    }

    fn waits(config: &Config, members: &Members, what: &str) -> bool {
        matches!(decide(config, members, members.started), FormationDecision::Wait(waited) if waited.contains(what))
    }

    #[tokio::test]
    async fn a_new_cluster_gets_the_highest_level_that_all_founders_support() {
        let (mut config, mut members) = gossip(&[(2, 0), (3, 0)], &[]);
        config.level = FeatureLevel(9);
        config.bootstrap_expect = ["node-1", "node-2", "node-3"].map(String::from).into();
        for (known, level) in members.others.values_mut().zip([10, 8]) {
            known.member.level = level;
        }
        assert_eq!(founding_level(&config, &members), FeatureLevel(8));

        members.others.remove(&NodeId(3));
        assert_eq!(founding_level(&config, &members), FeatureLevel::PEER_MIN);
        config.bootstrap_expect.pop();
        assert_eq!(founding_level(&config, &members), FeatureLevel(9));
    }

    #[tokio::test]
    async fn a_node_told_to_join_never_begins_a_cluster() {
        let (config, members) = gossip(&[(2, 0), (3, 0)], &[]);
        assert!(waits(&config, &members, "a node of a cluster"));
        let (mut config, members) = gossip(&[(2, 0), (3, 7)], &[]);
        assert_eq!(decide(&config, &members, members.started), FormationDecision::Join(ClusterId(7)));
        config.bootstrap = true;
        assert_eq!(
            decide(&config, &members, members.started),
            FormationDecision::Join(ClusterId(7)),
            "told to begin, too"
        );
    }

    #[tokio::test]
    async fn a_cluster_is_begun_only_after_all_join_addresses_reported_that_there_is_none() {
        let (mut config, members) = gossip(&[], &[]);
        config.bootstrap = true;
        assert_eq!(decide(&config, &members, members.started), FormationDecision::Bootstrap);
        let (mut config, members) = gossip(&[(2, 0), (3, 0)], &[]);
        config.bootstrap = true;
        assert_eq!(decide(&config, &members, members.started), FormationDecision::Bootstrap);
        let (mut config, mut members) = gossip(&[(2, 0)], &[3]);
        config.bootstrap = true;
        assert!(waits(&config, &members, "node-3:8401"));
        // The node responded, but gossip has not told about it yet.
        let found = BTreeMap::from([(member(3, 0).gossip_addr, Some(NodeId(3)))]);
        members.join.insert("node-3:8401".into(), Contact { responders: found, error: None });
        assert!(waits(&config, &members, "gossip about"));
    }

    #[tokio::test]
    async fn the_reason_names_each_asked_address_and_its_response() {
        let (mut config, mut members) = gossip(&[(2, 0), (4, 7)], &[3]);
        config.join.push("nowhere:8401".into());
        config.join.push("late:8401".into());
        let nowhere = Contact { responders: BTreeMap::new(), error: Some("unknown name".into()) };
        members.join.insert("nowhere:8401".into(), nowhere);
        let found = BTreeMap::from([(member(1, 0).gossip_addr, Some(NodeId(1)))]);
        config.join.push("me:8401".into());
        members.join.insert("me:8401".into(), Contact { responders: found, error: None });
        let wanted = "; asked node-2:8401 (node-2, in no cluster), node-4:8401 (node-4, in cluster \
                      00000000000000000000000000000007), node-3:8401 (no response), nowhere:8401 (cannot resolve: \
                      unknown name), late:8401 (not asked yet), me:8401 (this node itself)";
        assert_eq!(describe_join_responses(&config, &members), wanted);
        config.join.clear();
        assert_eq!(describe_join_responses(&config, &members), "");
    }

    #[tokio::test]
    async fn a_node_begins_no_cluster_while_another_one_may_begin_one() {
        for (bootstrap, expect) in [(true, vec![]), (false, vec!["node-1".to_owned(), "node-2".to_owned()])] {
            let (mut config, mut members) = gossip(&[(2, 0)], &[]);
            config.bootstrap = bootstrap;
            config.bootstrap_expect = expect;
            members.others.get_mut(&NodeId(2)).unwrap().member.founder = true;
            assert!(waits(&config, &members, "node-2 to bootstrap the cluster, because it is also configured to"));
            members.others.get_mut(&NodeId(2)).unwrap().member.cluster_id = ClusterId(7);
            assert_eq!(decide(&config, &members, members.started), FormationDecision::Join(ClusterId(7)));
        }
    }

    #[tokio::test]
    async fn a_node_that_has_heard_of_a_cluster_begins_none_after_its_members_have_died() {
        let (mut config, mut members) = gossip(&[(2, 7)], &[]);
        config.bootstrap = true;
        members.others.get_mut(&NodeId(2)).unwrap().state = State::Dead { since: members.started };
        assert!(waits(&config, &members, "the return of node-2"));
    }

    #[tokio::test]
    async fn only_another_node_among_the_join_addresses_keeps_a_sole_founder_from_founding() {
        let (_, mut members) = gossip(&[], &[]);
        assert!(asks_only_itself(&members));
        let found = BTreeMap::from([(members.me.gossip_addr, Some(NodeId(1)))]);
        members.join.insert("me:8401".into(), Contact { responders: found, error: None });
        assert!(asks_only_itself(&members));
        assert!(!asks_only_itself(&gossip(&[(2, 7)], &[]).1) && !asks_only_itself(&gossip(&[], &[2]).1));
    }

    #[tokio::test]
    async fn of_two_clusters_none_is_chosen() {
        let (config, members) = gossip(&[(2, 8), (3, 7)], &[]);
        assert!(waits(&config, &members, "node-2 of cluster 00000000000000000000000000000008"));
    }

    #[tokio::test]
    async fn only_the_first_of_the_expected_nodes_begins_the_cluster() {
        let (mut config, members) = gossip(&[(2, 0)], &[]);
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        config.bootstrap_expect = names(&["node-1", "node-2", "node-3"]);
        assert!(waits(&config, &members, "node-3"));
        config.bootstrap_expect = names(&["node-1", "node-2"]);
        assert_eq!(decide(&config, &members, members.started), FormationDecision::Bootstrap);
        config.node_name = "node-4".into();
        assert!(waits(&config, &members, "node-1 to form"), "a node that is not in the list begins none");
        let (_, members) = gossip(&[(1, 0), (2, 0)], &[]);
        assert!(waits(&config, &members, "node-1 to bootstrap the cluster"));
        config.bootstrap_expect = names(&["node-2", "node-1"]);
        assert!(waits(&config, &members, "node-2 to bootstrap the cluster"));
        // The cluster has grown by node 3, and node 1 lost its disk.
        let (mut config, members) = gossip(&[], &[3]);
        config.bootstrap_expect = names(&["node-1"]);
        assert!(waits(&config, &members, "node-3:8401, which may belong to a cluster"));
    }

    #[tokio::test]
    async fn a_node_that_others_can_reach_listens_before_it_begins_a_cluster() {
        listens_before_it_begins(gossip(&[], &[]));
        listens_before_it_begins(gossip(&[(2, 0), (3, 0)], &[]));
    }

    fn listens_before_it_begins((mut config, members): (Config, Members)) {
        config.gossip_addr = Some(members.me.gossip_addr);
        for (bootstrap, expect) in [(true, vec![]), (false, vec!["node-1".to_owned()])] {
            config.bootstrap = bootstrap;
            config.bootstrap_expect = expect;
            assert!(waits(&config, &members, "that know this node's address, for 10s"));
            assert_eq!(decide(&config, &members, members.started + LISTEN_PERIOD), FormationDecision::Bootstrap);
        }
        config.gossip_addr = Some(([127, 0, 0, 1], 8401).into());
        assert_eq!(decide(&config, &members, members.started), FormationDecision::Bootstrap);
    }

    #[tokio::test]
    async fn a_node_neither_begins_nor_joins_beside_a_live_node_of_its_name() {
        for (cluster_id, alone) in [(0, FormationDecision::Bootstrap), (7, FormationDecision::Join(ClusterId(7)))] {
            let (mut config, mut members) = gossip(&[(2, cluster_id), (3, cluster_id)], &[]);
            config.bootstrap_expect = vec!["node-1".into(), "node-2".into()];
            members.others.get_mut(&NodeId(3)).unwrap().member.name = "node-1".into();
            assert!(waits(&config, &members, "10.0.0.3:8401, which has the same name"));
            members.others.get_mut(&NodeId(3)).unwrap().state = State::Dead { since: members.started };
            assert_eq!(decide(&config, &members, members.started), alone);
        }
    }

    #[tokio::test]
    async fn a_node_between_two_clusters_names_them_and_not_its_namesake() {
        let (config, mut members) = gossip(&[(2, 7), (3, 8)], &[]);
        members.others.get_mut(&NodeId(3)).unwrap().member.name = "node-1".into();
        let decided = decide(&config, &members, clock::now());
        assert!(matches!(&decided, FormationDecision::Wait(what) if what.contains("found several")), "{decided:?}");
    }
}
