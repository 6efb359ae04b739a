//! Lets tasks of other crates, such as the autopilot, wait for changes of the leader, the membership or the replication
//! progress.

use crate::membership::Membership;
use crate::server_metrics::ServerMetrics;
use crate::stop::StopReason;
use crate::types::{self, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, RaftMetrics};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::select;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

/// A subscription to changes of the cluster, as seen by this node.
pub struct ClusterWatcher {
    /// Changes rarely, for example with the leader or the membership.
    server_metrics: ServerMetrics,
    /// Changes with every entry.
    full_metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
}

impl Membership {
    /// Reports the changes from now on.
    pub fn changes(&self) -> ClusterWatcher {
        ClusterWatcher { server_metrics: self.node.server_metrics().clone(), full_metrics: self.node.raft().metrics() }
    }

    /// The other members that have not responded to this leader for longer than `silence_min`. Leaves out members that
    /// have never responded to it. Empty if another node leads.
    pub fn silent_members(&self, silence_min: Duration) -> BTreeSet<NodeId> {
        let metrics = self.node.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heartbeats = metrics.heartbeat.iter().flatten().filter(|(node_id, _)| **node_id != metrics.id);
        let silent = heartbeats.filter(|(_, last)| last.is_some_and(|last| last.elapsed() > silence_min));
        silent.map(|(node_id, _)| *node_id).collect()
    }

    /// Returns when this node belongs to the last committed membership that it knows.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn wait_until_committed_member(&self) -> Result<(), StopReason> {
        let mut server_metrics = self.node.server_metrics().clone();
        while !self.is_committed_member() {
            // The membership may be committed and not applied yet.
            let committed =
                server_metrics.borrow_watched().committed_membership_config.log_id().as_ref().map(types::entry_id);
            select! {
                reason = self.node.stopped() => return Err(reason),
                changed = server_metrics.changed() => if changed.is_err() {
                    return Err(self.node.stopped().await);
                },
                _ = self.node.progress().wait_for(|applied| applied.last >= committed),
                    if !self.node.has_applied(committed) => {}
            }
        }
        Ok(())
    }
}

impl ClusterWatcher {
    /// Returns when the leader or the membership has changed and [`crate::Monitor::status`] shows it. Does not return
    /// after openraft has ended.
    pub async fn cluster_changed(&mut self) {
        if self.server_metrics.changed().await.is_err() {
            pending().await
        }
        // openraft updates the metrics behind [`Monitor::status`] a little later.
        loop {
            let server_metrics = self.server_metrics.borrow_watched().clone();
            let is_updated = {
                let full_metrics = self.full_metrics.borrow_watched();
                (full_metrics.state, full_metrics.current_leader)
                    == (server_metrics.state, server_metrics.current_leader)
                    && full_metrics.membership_config == server_metrics.membership_config
            };

            if is_updated {
                return;
            }
            if self.full_metrics.changed().await.is_err() {
                pending().await
            }
        }
    }

    /// Returns when anything has changed, for example the progress of a peer. Under load this happens often.
    pub async fn anything_changed(&mut self) {
        if self.full_metrics.changed().await.is_err() {
            pending().await
        }
    }
}
