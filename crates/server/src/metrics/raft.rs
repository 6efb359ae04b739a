//! Metrics about the cluster as this node sees it: its Raft state, the progress of its peers, and gossip.

use super::page::MetricsPage;
use crate::service::{GossipView, Service};
use seedlog_api::v1::Liveness;
use seedlog_raft::{Member, Role, Status};
use seedlog_runtime::ids::NodeId;

pub fn add(page: &mut MetricsPage, service: &Service) {
    let node = service.monitor();
    let status = node.status();
    let node_id = status.node_id.to_string();
    let cluster_id = service.cluster_id().to_string();
    page.info("node", "The ids of this node and its cluster", ["node_id", "cluster_id"], [node_id, cluster_id]);
    add_position(page, &status);

    let changes = node.write_metrics().leader_changes();
    page.counter("leader_changes", "Leader changes seen by this node", changes);
    let help = "Whether a majority of the voters is reachable, as far as this node or its leader knows";
    page.flag("quorum_reachable", help, node.reaches_majority());
    let help = "This node's clock minus the time that the clocks of a majority of the voters have reached";
    page.seconds("clock_offset", help, node.clock_offset_ms().map(|ms| ms as f64 / 1000.0));

    add_peers(page, &status, |node_id| node.is_reachable(node_id));
}

fn add_position(page: &mut MetricsPage, status: &Status) {
    let help =
        "Whether the node is the leader, as far as it knows: a node with a stalled disk may not know its successor";
    page.flag("is_leader", help, status.role == Role::Leader);
    page.gauge("term", "The current Raft term", status.term);

    let indexes = [
        ("last_index", "The index of the last entry in the node's Raft log", status.last_index),
        ("committed_index", "The index of the last entry that the node knows to be committed", status.committed_index),
        ("applied_index", "The index of the last entry that the node has applied", status.applied_index),
    ];
    for (name, help, index) in indexes {
        // Left out if there is no such entry, since 0 is the index of the first one.
        page.gauge(name, help, index);
    }

    page.gauge("kept_records", "Records retained in all topics", status.kept_records);
    let help = "Records that the cluster has ever appended, as far as the node has applied";
    page.counter("appended_records", help, status.appended_records);
}

fn add_peers(page: &mut MetricsPage, status: &Status, is_reachable: impl Fn(NodeId) -> bool) {
    let is_leader = status.role == Role::Leader;
    let peers = || status.members.iter().filter(|member| is_leader && member.node_id != status.node_id);
    let end = status.last_index.map_or(0, |last| last + 1);
    let lag = |peer: &Member| end.saturating_sub(peer.matched_index.map_or(0, |matched| matched + 1));
    let lags = peers().map(|peer| ([peer_label(peer, status)], lag(peer)));
    page.gauges("peer_lag_entries", "On the leader: how many entries a follower is behind", ["peer"], lags);

    let reachable = peers().map(|peer| ([peer_label(peer, status)], is_reachable(peer.node_id).into()));
    page.gauges("peer_reachable", "On the leader: whether another member is reachable", ["peer"], reachable);
}

/// The member's name, or its id if it has no unique name.
fn peer_label(member: &Member, status: &Status) -> String {
    let is_unique = status.members.iter().filter(|other| other.name == member.name).count() == 1;
    if is_unique && !member.name.is_empty() { member.name.clone() } else { member.node_id.to_string() }
}

/// These metrics have values only if the node gossips.
pub fn add_gossip(page: &mut MetricsPage, view: &GossipView) {
    let gossips = !view.servers.is_empty();
    let dropped = view.dropped.iter().map(|(reason, count)| ([(*reason).to_owned()], *count));
    let help = "Dropped gossip datagrams. The reason is `foreign` (another key or protocol), `replayed` or `garbage`";
    page.counters("dropped_datagrams", help, ["reason"], dropped);

    let count = |liveness: Liveness| {
        let servers = view.servers.iter().filter_map(|server| server.gossip.as_ref());
        servers.filter(|gossip| gossip.liveness() == liveness).count() as u64
    };
    let members = [
        ("alive", count(Liveness::Alive).saturating_sub(view.suspects)),
        ("suspect", view.suspects),
        ("down", count(Liveness::Dead)),
    ];
    let members = members.into_iter().filter(|_| gossips).map(|(state, count)| ([state.to_owned()], count));
    let help = "Nodes known through gossip, including this one. The state is `alive`, `suspect` (briefly silent) or \
                `down`. Excludes nodes that left gracefully";
    page.gauges("gossip_members", help, ["state"], members);
    let help = "How often this node or another one suspected a node because it did not respond";
    page.counter("gossip_suspicions", help, gossips.then_some(view.suspicions));
}
