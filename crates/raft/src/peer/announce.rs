//! The peer call `Announce`, with which a node tells the others its rack, and what its clients have used of their quotas.
//! This crate only transports the usage; `seedlog-server` counts it.

use crate::monitor::Monitor;
use seedlog_api::raft_v1::{AnnounceRequest, QuotaUsage};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

/// How often a node calls [`Monitor::announce`].
pub const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// A rack that is no longer announced is forgotten after this time.
const RACK_LIFETIME: Duration = Duration::from_secs(60);

/// Takes the usage that another node has announced.
pub type UsageSink = Box<dyn Fn(Vec<QuotaUsage>) + Send + Sync>;

/// Receives the announcements of the other nodes.
#[derive(Default)]
pub(crate) struct Announcements {
    /// The rack of each node, and when it was announced.
    racks: Mutex<BTreeMap<NodeId, (String, Instant)>>,
    usage_sink: OnceLock<UsageSink>,
}

impl Announcements {
    pub(super) fn receive(&self, AnnounceRequest { route, rack, usage }: AnnounceRequest) {
        if let Some(sink) = self.usage_sink.get() {
            sink(usage);
        }
        let mut racks = self.racks.lock();
        racks.extend(route.map(|route| (NodeId(route.from), (rack, clock::now()))));
        racks.retain(|_, (rack, at)| !rack.is_empty() && at.elapsed() < RACK_LIFETIME);
    }
}

impl Monitor {
    /// Only the first call has an effect.
    pub fn set_usage_sink(&self, sink: UsageSink) {
        let _ = self.node.group.process.announcements.usage_sink.set(sink);
    }

    pub fn rack(&self) -> Option<&str> {
        self.node.config().rack.as_deref()
    }

    /// The rack of this node, or the one that another node has announced.
    pub fn rack_of(&self, node_id: NodeId) -> Option<String> {
        let config = self.node.config();
        if node_id == config.node_id {
            return config.rack.clone();
        }
        let racks = self.node.group.process.announcements.racks.lock();
        racks.get(&node_id).filter(|(_, at)| at.elapsed() < RACK_LIFETIME).map(|(rack, _)| rack.clone())
    }

    /// Sends this node's rack and `usage` to the other members, unless both are empty. Takes at most
    /// [`ANNOUNCE_INTERVAL`], and does not retry.
    pub async fn announce(&self, usage: Vec<QuotaUsage>) {
        let rack = self.node.config().rack.clone().unwrap_or_default();
        if rack.is_empty() && usage.is_empty() {
            return;
        }

        let status = self.status();
        let peers = self.node.peers();
        let calls = status.members.iter().filter(|member| member.node_id != status.node_id).map(|member| async {
            let peer = peers.connection(member.node_id, &member.rpc_addr).ok()?;
            let request =
                AnnounceRequest { route: peers.route(member.node_id), rack: rack.clone(), usage: usage.clone() };
            peer.response(peers.peer_timeout, peer.client().announce(request)).await.ok()
        });
        let _ = clock::timeout(ANNOUNCE_INTERVAL, futures_util::future::join_all(calls)).await;
    }
}
