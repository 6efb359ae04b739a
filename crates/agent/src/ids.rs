//! Generates the ids of new clusters and nodes. They are random, so that an id is never reused.

use rand::Rng as _;
use seedlog_runtime::ids::{ClusterId, NodeId};

pub fn new_cluster_id() -> ClusterId {
    let mut random = seedlog_runtime::rng("cluster id");
    // 0 means "no cluster".
    ClusterId((u128::from(random.next_u64()) << 64 | u128::from(random.next_u64())).max(1))
}

pub fn new_node_id() -> NodeId {
    // 0 means "no node" in messages.
    NodeId(seedlog_runtime::rng("identity").next_u64().max(1))
}
