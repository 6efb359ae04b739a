//! The IP addresses of the other nodes, as gossip reports them. `dial.rs` falls back on them when DNS fails.

use crate::RwLock;
use std::net::IpAddr;

/// The advertised gRPC address of each node, `host:port`, and its IP address.
static MEMBERS: RwLock<Vec<(String, IpAddr)>> = RwLock::new(Vec::new());

/// Replaces the table. If several nodes have the same gRPC address, [`lookup`] returns the first.
pub fn set(members: impl Iterator<Item = (String, IpAddr)>) {
    let members = members.map(|(rpc_addr, ip)| (rpc_addr, ip.to_canonical())).collect();
    *MEMBERS.write() = members;
}

/// The IP address of the node with this gRPC address.
pub fn lookup(rpc_addr: &str) -> Option<IpAddr> {
    let members = MEMBERS.read();
    members.iter().find(|(known, _)| known == rpc_addr).map(|(_, ip)| *ip)
}
