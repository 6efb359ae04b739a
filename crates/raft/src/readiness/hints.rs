//! Computes the [`LeaderHints`]: what a leader tells its followers about the health of the cluster. A follower hears
//! only its leader, so it needs them to know whether it is ready.

use super::majority::is_majority_without;
use crate::node::Node;
use crate::peer::contact::LeaderHints;
use crate::peer::stuck::StuckFollowerDetector;
use crate::types::TypeConfig;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics, ServerState};
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

/// Sets the hints for the next requests, or clears them if this node does not lead.
pub(super) fn update(node: &Node, detector: &mut StuckFollowerDetector) {
    let use_reserve = node.monitor().blocked_by_full_disks().is_some();
    let metrics_watch = node.raft().metrics();
    let metrics = metrics_watch.borrow_watched();
    let late = detector.update_late(late_voters(node, &metrics), node.config().peer_timeout());
    let without_progress = detector.update_lagging(lagging_followers(node, &metrics));

    let hints = if metrics.state == ServerState::Leader {
        LeaderHints {
            stuck: members_taking_no_entries(node, &metrics, &late | &without_progress),
            missing: node.monitor().missing_voters(&metrics, None),
            majority_ahead_ms: node.ahead_of_majority_ms().map(|ahead| -ahead),
            use_reserve,
        }
    } else {
        LeaderHints::default()
    };
    node.peers().contact().set_hints(hints);
}

/// The followers that lack entries, with their last indexes, unless silence or a full disk explains that.
fn lagging_followers(node: &Node, metrics: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = (NodeId, Option<u64>)> {
    let full = node.peers().contact().full_followers();
    let matched = metrics.replication.iter().flatten().map(|(node_id, last)| (*node_id, last.map(|it| it.index)));
    matched.filter(move |(node_id, matched_index)| {
        let is_explained =
            *node_id == metrics.id || !node.monitor().is_reachable(*node_id) || full.contains_key(node_id);
        *matched_index < metrics.last_log_index && !is_explained
    })
}

/// The voters that respond to this leader, but so late that its lease has ended. openraft accepts entries only while a
/// majority has responded to a request sent within the peer timeout. Empty if the other voters are a majority.
fn late_voters(node: &Node, metrics: &RaftMetrics<TypeConfig>) -> BTreeSet<NodeId> {
    let Some(heartbeats) = metrics.heartbeat.as_ref().filter(|_| metrics.state == ServerState::Leader) else {
        return BTreeSet::new();
    };
    let is_late = |voter: &NodeId| {
        // When this leader sent the last request to which the voter has responded.
        let sent_at = heartbeats.get(voter).copied().flatten();
        sent_at.is_none_or(|sent_at| sent_at.elapsed() >= node.config().peer_timeout())
    };
    let others = metrics.membership_config.membership().voter_ids().filter(|voter| *voter != metrics.id);
    let late: BTreeSet<NodeId> = others.filter(is_late).collect();
    if is_majority_without(metrics, &late) { BTreeSet::new() } else { &late - &node.monitor().silent_voters(metrics) }
}

/// The `stuck` followers and all members with a stalled disk. Also the silent voters, if the majority is lost only with
/// them.
fn members_taking_no_entries(
    node: &Node,
    metrics: &RaftMetrics<TypeConfig>,
    mut stuck: BTreeSet<NodeId>,
) -> BTreeSet<NodeId> {
    // An idle leader has no entries that would show a stalled disk.
    let stalled = node.peers().contact().followers_reporting(|report| report.disk_stalled);
    stuck.extend(stalled.into_iter().filter(|id| metrics.membership_config.membership().get_node(id).is_some()));
    if node.group.readiness.is_disk_stalled.load(Ordering::Relaxed) {
        stuck.insert(metrics.id);
    }

    let with_silent = &stuck | &node.monitor().silent_voters(metrics);
    if stuck.is_empty() || is_majority_without(metrics, &with_silent) { stuck } else { with_silent }
}
