//! The identity of a node. The vote and the stores record it, so that a node never mistakes another node's votes and
//! acknowledged entries for its own.

use derive_more::Display;
use seedlog_runtime::ids::{ClusterId, NodeId};

/// The number of the only Raft group. Data directories, stores, backups and calls between nodes name it, so that a
/// later version can have several. Partition ids and producer ids belong to the cluster, and not to a Raft group.
pub const RAFT_GROUP: u32 = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Display)]
#[display("node {node_id} of cluster {cluster_id}")]
pub struct Identity {
    pub cluster_id: ClusterId,
    /// Random, and never reused: a node whose data directory was deleted comes back with a new id.
    pub node_id: NodeId,
}

impl Identity {
    /// `| cluster id u128 | node id u64 |`, little endian.
    pub fn encode(self) -> [u8; 24] {
        let mut out = [0; 24];
        out[..16].copy_from_slice(&self.cluster_id.0.to_le_bytes());
        out[16..].copy_from_slice(&self.node_id.0.to_le_bytes());
        out
    }

    /// `None` if `bytes` does not have 24 bytes.
    pub fn decode(bytes: &[u8]) -> Option<Identity> {
        let (cluster, node) = bytes.split_first_chunk::<16>()?;
        let node_id = u64::from_le_bytes(node.try_into().ok()?);
        Some(Identity { cluster_id: ClusterId(u128::from_le_bytes(*cluster)), node_id: NodeId(node_id) })
    }
}
