//! The addresses of the nodes. The membership has the address at which a node was added. Gossip reports newer ones
//! here, and the next call uses them. Each node also notes its own address here.

use crate::types;
use seedlog_runtime::Mutex;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most recently reported RPC address of each node, by node id. Clones share the table.
#[derive(Debug, Clone, Default)]
pub struct Addresses {
    latest: Arc<Mutex<BTreeMap<NodeId, String>>>,
}

impl Addresses {
    pub fn set(&self, node_id: NodeId, rpc_addr: &str) {
        let mut latest = self.latest.lock();
        if latest.get(&node_id).is_none_or(|known| known != rpc_addr) {
            latest.insert(node_id, rpc_addr.to_owned());
        }
    }

    /// The newest reported address, or else `known`.
    pub fn latest_or(&self, node_id: NodeId, known: &str) -> String {
        self.latest.lock().get(&node_id).map_or_else(|| known.to_owned(), Clone::clone)
    }

    /// All reported addresses.
    pub fn all(&self) -> BTreeMap<NodeId, String> {
        self.latest.lock().clone()
    }
}

/// Returns the addresses of all nodes except `node_id`: those in `membership`, which is the payload of a membership
/// entry, and those that gossip has reported.
pub(crate) fn peer_addresses(addresses: &Addresses, membership: &[u8], node_id: NodeId) -> BTreeMap<NodeId, String> {
    let mut addresses = addresses.all();
    if let Ok(membership) = types::decode_membership(membership) {
        addresses.extend(membership.nodes().map(|(node_id, peer)| (*node_id, peer.rpc_addr.clone())));
    }
    addresses.remove(&node_id);
    addresses
}
