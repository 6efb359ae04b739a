//! The periodic checks of a node. They keep up to date the [`ReadinessFlags`](super::ReadinessFlags), the hints for the
//! followers, and the index up to which a learner must catch up.

use super::{NotReadyReason, hints};
use crate::leader::KnownLeader;
use crate::node::Node;
use crate::peer::stuck::StuckFollowerDetector;
use crate::peer::{ping, wire};
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_runtime::{clock, select, watch};
use std::sync::atomic::Ordering;

/// Runs until the node stops.
pub async fn run(node: Node) {
    select! {
        _ = node.stopped() => {}
        () = check_periodically(&node) => {}
        never = ping::run(&node) => never,
    }
}

async fn check_periodically(node: &Node) {
    let flags = &node.group.readiness;
    let mut stuck_detector = StuckFollowerDetector::default();
    let mut leaderless_since = None;
    loop {
        if node.membership().is_committed_member() {
            flags.was_member.store(true, Ordering::Relaxed);
        }
        hints::update(node, &mut stuck_detector);
        let has_asked_peers = ask_peers_if_leaderless(node).await;
        let why_not_ready = node.monitor().why_not_replicating();

        // Only a ready leader knows how far a learner must catch up.
        let is_ready_leader = why_not_ready.is_none() && node.known_leader() == KnownLeader::ThisNode;
        let applied_index = node.progress().now().last.map(|last| last.index);
        node.group.membership.catch_up.note(if is_ready_leader { applied_index } else { None });

        // These two reasons mean that a majority has responded, so an election should succeed.
        let awaits_election = has_asked_peers
            && matches!(why_not_ready, Some(NotReadyReason::NoLeader | NotReadyReason::LeaderSilent { .. }));
        leaderless_since = awaits_election.then(|| leaderless_since.unwrap_or_else(clock::now));
        let is_silent = leaderless_since.is_some_and(|since| clock::now() - since > node.config().election_max());
        flags.is_leader_silent.store(is_silent, Ordering::Relaxed);

        update_flags_for_readers(node, why_not_ready);

        // Together with the time that the responses take, this is less than `silence_max`.
        let pause = if has_asked_peers { node.config().peer_timeout() / 2 } else { node.config().heartbeat };
        clock::sleep(pause).await;
    }
}

/// Sets the flags that send readers to another node.
fn update_flags_for_readers(node: &Node, why_not_ready: Option<NotReadyReason>) {
    let flags = &node.group.readiness;
    let is_catching_up = why_not_ready == Some(NotReadyReason::CatchingUp);
    send_if_changed(&flags.has_fallen_behind, is_catching_up && node.peers().contact().has_fallen_behind());

    let is_ready = why_not_ready.is_none();
    // A node without peers stays in service, because its readers have no other node.
    let is_out_of_service = why_not_ready.is_some_and(|why| why.is_lasting()) && !node.known_addresses().is_empty();
    // A passing reason, such as an election, leaves this flag as it is.
    if is_ready || is_out_of_service {
        flags.has_caught_up.store(is_ready, Ordering::Relaxed);
    }
    send_if_changed(&flags.is_out_of_service, is_out_of_service);
}

fn send_if_changed(flag: &watch::Sender<bool>, value: bool) {
    flag.send_if_modified(|current| std::mem::replace(current, value) != value);
}

/// A member that hears no leader calls the other nodes, to learn which of them respond and whether the cluster has
/// removed it. Returns whether it has called them.
async fn ask_peers_if_leaderless(node: &Node) -> bool {
    let flags = &node.group.readiness;
    let was_member = flags.was_member.load(Ordering::Relaxed);
    let (term, membership_log_id) = {
        let metrics_watch = node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        // A leader sends requests only to members.
        if metrics.state == ServerState::Leader
            || node.peers().contact().recent_leader_request(node.config().peer_timeout()).is_some()
        {
            flags.is_removed.store(false, Ordering::Relaxed);
            return false;
        }

        let newest = &metrics.membership_config;
        // No cluster has added this node yet.
        if newest.membership().get_node(&metrics.id).is_none() && !was_member {
            return false;
        }
        (metrics.current_term, *newest.log_id())
    };

    let peers = node.known_addresses();
    let calls = peers.iter().map(|(node_id, address)| node.peers().pre_vote(*node_id, address, term));
    let responses = futures_util::future::join_all(calls).await;

    for response in responses.into_iter().flatten() {
        let excluded_at = response.without_caller.map(wire::decode_log_id);
        // A membership from before this node was added, or added again, proves nothing.
        let is_removed = was_member && excluded_at.is_some() && excluded_at >= membership_log_id;
        if is_removed && !flags.is_removed.swap(true, Ordering::Relaxed) {
            tracing::error!("{}", NotReadyReason::Removed { node_id: node.config().node_id });
        }
    }
    true
}
