//! The peer call `Traffic`, with which a node learns the client traffic of the others. This crate only transports the
//! counters; `seedlog-server` keeps them.

use crate::monitor::Monitor;
use seedlog_api::raft_v1::{TrafficRequest, TrafficResponse};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::rpc::node_wire as as_encoded;
use std::collections::BTreeMap;

/// Returns the current counters of this node.
pub type TrafficSource = Box<dyn Fn() -> TrafficResponse + Send + Sync>;

impl Monitor {
    /// Sets what this node reports to the others. Only the first call has an effect.
    pub fn set_traffic_source(&self, source: TrafficSource) {
        let _ = self.node.group.process.traffic_source.set(source);
    }

    /// Returns the counters of each member by its node id, including this node. Members that do not respond within the
    /// peer timeout are missing.
    pub async fn cluster_traffic(&self) -> BTreeMap<NodeId, TrafficResponse> {
        let status = self.status();
        let peers = self.node.peers();
        let calls = status.members.iter().filter(|member| member.node_id != status.node_id).map(|member| async {
            let peer = peers.connection(member.node_id, &member.rpc_addr).ok()?;
            let request = TrafficRequest { route: peers.route(member.node_id) };
            let response = peer.response(peers.peer_timeout, peer.client().traffic(request)).await.ok()?;
            Some((member.node_id, as_encoded(response).ok()?))
        });

        let own = (status.node_id, self.own_traffic());
        futures_util::future::join_all(calls).await.into_iter().flatten().chain([own]).collect()
    }

    pub(super) fn own_traffic(&self) -> TrafficResponse {
        self.node.group.process.traffic_source.get().map(|source| source()).unwrap_or_default()
    }
}
