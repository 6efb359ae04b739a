//! [`Changes`] tells tasks of other crates that the leader, the membership or the progress of a peer has changed.

use crate::membership::Membership;
use crate::stop::StopReason;
use crate::types::{self, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, RaftMetrics};
use seedlog_runtime::select;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

/// `rare` changes with the leader and the membership. `all` also changes with every record.
pub struct Changes {
    rare: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    all: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
}

impl Membership {
    /// Reports the changes from now on.
    pub fn changes(&self) -> Changes {
        Changes { rare: self.node.raft().server_metrics(), all: self.node.raft().metrics() }
    }

    /// The other members that have not responded to this leader for longer than `for_long`. Leaves out members that
    /// have never responded to it. Empty if another node leads.
    pub fn silent_members(&self, for_long: Duration) -> BTreeSet<u64> {
        let metrics = self.node.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heartbeats = metrics.heartbeat.iter().flatten().filter(|(node_id, _)| **node_id != metrics.id);
        let silent = heartbeats.filter(|(_, last)| last.is_some_and(|last| last.elapsed() > for_long));
        silent.map(|(node_id, _)| *node_id).collect()
    }

    /// Returns when this node belongs to the last committed membership that it knows.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn committed_member(&self) -> Result<(), StopReason> {
        let mut rare = self.node.raft().server_metrics();
        while !self.is_committed_member() {
            // The membership may be committed and not applied yet.
            let committed = rare.borrow_watched().committed_membership_config.log_id().as_ref().map(types::entry_id);
            select! {
                reason = self.node.stopped() => return Err(reason),
                changed = rare.changed() => if changed.is_err() {
                    return Err(self.node.stopped().await);
                },
                _ = self.node.progress().wait_for(|applied| applied.last >= committed),
                    if !self.node.has_applied(committed) => {}
            }
        }
        Ok(())
    }
}

impl Changes {
    /// Returns when the leader or the membership has changed and [`Monitor::status`] shows it. Does not return after
    /// openraft has ended.
    pub async fn cluster_changed(&mut self) {
        if self.rare.changed().await.is_err() {
            pending().await
        }
        // openraft updates the metrics behind [`Monitor::status`] a little later.
        loop {
            let rare = self.rare.borrow_watched().clone();
            let is_updated = {
                let all = self.all.borrow_watched();
                (all.state, all.current_leader) == (rare.state, rare.current_leader)
                    && all.membership_config == rare.membership_config
            };

            if is_updated {
                return;
            }
            if self.all.changed().await.is_err() {
                pending().await
            }
        }
    }

    /// Returns when anything has changed, for example the progress of a peer. Under load this happens often.
    pub async fn anything_changed(&mut self) {
        if self.all.changed().await.is_err() {
            pending().await
        }
    }
}
