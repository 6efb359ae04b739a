//! The IP addresses of the other nodes of the cluster. The nodes reach each other at these addresses while the name
//! service fails.

use std::net::IpAddr;
use std::sync::RwLock;

/// The advertised gRPC address of each node, `host:port`, and its IP address.
static MEMBERS: RwLock<Vec<(String, IpAddr)>> = RwLock::new(Vec::new());

/// Of several nodes with one gRPC address, [`of`] returns the first.
pub fn set(members: impl Iterator<Item = (String, IpAddr)>) {
    let members = members.map(|(rpc_addr, ip)| (rpc_addr, ip.to_canonical())).collect();
    *MEMBERS.write().expect("no holder panics") = members;
}

/// The IP address of the node with this gRPC address.
pub fn of(rpc_addr: &str) -> Option<IpAddr> {
    let members = MEMBERS.read().expect("no holder panics");
    members.iter().find(|(known, _)| known == rpc_addr).map(|(_, ip)| *ip)
}
