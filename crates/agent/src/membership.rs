//! The background tasks that connect gossip and Raft. They update peer addresses, detect a second process with this
//! node's id, withdraw the join request once the node is a member, and track the cluster's feature level.

use crate::error::StartError;
use crate::names;
use seedlog_gossip::{Gossip, Member, Members};
use seedlog_log::DataDir;
use seedlog_raft::{Addresses, Node};
use seedlog_runtime::ids::ClusterId;
use seedlog_runtime::{Mutex, blocking, clock, member_ips, select, watch};
use seedlog_state::FeatureLevel;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Passes the peer addresses that gossip reports to Raft, and to the gRPC listener, which recognizes peers by their IP
/// address. Runs until gossip stops.
pub async fn update_addresses(
    addresses: Addresses,
    cluster_id: ClusterId,
    mut member_updates: watch::Receiver<Arc<Members>>,
) {
    loop {
        let members = member_updates.borrow_and_update().clone();
        let ours = || members.others.values().filter(|known| known.member.cluster_id == cluster_id);
        for known in ours().filter(|known| known.is_alive()) {
            addresses.set(known.member.node_id, &known.member.rpc_addr);
        }

        // Include dead nodes, which may only be partitioned from this one.
        let all = ours().filter(|known| known.is_alive()).chain(ours().filter(|known| !known.is_alive()));
        member_ips::set(all.map(|known| (known.member.rpc_addr.clone(), known.member.gossip_addr.ip())));
        if member_updates.changed().await.is_err() {
            return;
        }
    }
}

/// A node stops for a member that is too old only this soon after its start, so that one downgraded node cannot stop a
/// running cluster.
const STARTUP_PERIOD: Duration = Duration::from_secs(30);

/// Stops the node if another process uses a copy of its data directory, or if it starts beside a member of version 0.2
/// or older.
pub async fn stop_on_conflict(node: Node, mut member_updates: watch::Receiver<Arc<Members>>) {
    let started_at = clock::now();
    let mut reported = BTreeSet::new();
    loop {
        let members = member_updates.borrow_and_update().clone();
        if let Some(gossip_addr) = members.copy {
            return node.fail(StartError::Copied { gossip_addr });
        }

        for peer in names::live_nodes(&members).filter(|peer| FeatureLevel(peer.level) < FeatureLevel::PEER_MIN) {
            let too_old = StartError::PeerTooOld { name: peer.name.clone(), version: peer.version.clone() };
            if started_at.elapsed() < STARTUP_PERIOD && is_fellow_member(&node, peer, &members.me) {
                return node.fail(too_old);
            }
            if reported.insert(peer.node_id) {
                tracing::warn!("{too_old}");
            }
        }
        if member_updates.changed().await.is_err() {
            return;
        }
    }
}

/// A removed node still gossips as a part of its cluster, so the membership decides. A joining node has none yet.
fn is_fellow_member(node: &Node, peer: &Member, me: &Member) -> bool {
    if me.joining {
        let is_old_cluster = FeatureLevel(peer.cluster_level) < FeatureLevel::PEER_MIN;
        return peer.cluster_id == me.cluster_id && !peer.joining && is_old_cluster;
    }
    let status = node.monitor().status();
    status.level < FeatureLevel::PEER_MIN && status.members.iter().any(|member| member.node_id == peer.node_id)
}

/// Stops a joining node if another node turns out to have its name. Startup checks this too, but gossip may report the
/// other node only after this one has chosen its cluster.
pub async fn stop_if_name_taken(node: Node, member_updates: watch::Receiver<Arc<Members>>) {
    select! {
        _ = node.stopped() => {}
        checked = names::watch_for_conflict(member_updates) => if let Err(taken) = checked {
            node.fail(taken);
        },
    }
}

/// Once this node is a committed member, notes this in the data directory. From then on, the node never asks to join
/// again, even if it is removed.
pub async fn note_member(node: Node, data_dir: Arc<Mutex<DataDir>>, gossip: Option<Gossip>) {
    if data_dir.lock().was_member() {
        return;
    }
    if node.membership().wait_until_committed_member().await.is_err() {
        return;
    }

    let noted = blocking(move || data_dir.lock().note_member()).await;
    match noted {
        Ok(()) => {
            if let Some(gossip) = gossip {
                gossip.set_joining(false);
            }
        }
        // Harmless: after the next start, the node asks to join although it is a member.
        Err(error) => tracing::warn!(%error, "cannot record this node's membership in the data directory"),
    }
}

/// Tells the other nodes the cluster's feature level, for those that want to join.
pub async fn publish_level(node: Node, gossip: Gossip) {
    let mut published = FeatureLevel::FIRST;
    while let Some(level) = node.membership().level_above(published).await {
        gossip.set_cluster_level(level.0);
        published = level;
    }
}

/// Stops a node that wants to join and is too old for the cluster. A member learns this from its leader, and
/// not from gossip.
pub async fn watch_cluster_level(node: Node, cluster_id: ClusterId, mut member_updates: watch::Receiver<Arc<Members>>) {
    while node.membership().is_pristine() && !node.membership().is_committed_member() {
        let cluster_level = {
            let members = member_updates.borrow_and_update();
            let ours = members.others.values().filter(|known| known.member.cluster_id == cluster_id);
            ours.map(|known| known.member.cluster_level).max()
        };

        if node.membership().supports_level(FeatureLevel(cluster_level.unwrap_or_default())).is_err() {
            return;
        }

        if member_updates.changed().await.is_err() {
            return;
        }
    }
}
