//! The IP addresses of the other nodes of the cluster. The gRPC port keeps some connections for them, so that clients
//! cannot keep the nodes apart. And the nodes reach each other at these addresses while the name service fails.

use std::net::IpAddr;
use std::sync::RwLock;

/// The advertised gRPC address of each node, `host:port`, and its IP address.
static MEMBERS: RwLock<Vec<(String, IpAddr)>> = RwLock::new(Vec::new());

/// Of several nodes with one gRPC address, [`of`] returns the first.
pub fn set(members: impl Iterator<Item = (String, IpAddr)>) {
    *MEMBERS.write().expect("no holder panics") = members.map(|(rpc_addr, ip)| (rpc_addr, ip.to_canonical())).collect();
}

pub fn contains(ip: IpAddr) -> bool {
    MEMBERS.read().expect("no holder panics").iter().any(|(_, known)| *known == ip.to_canonical())
}

/// The IP address of the node with this gRPC address.
pub fn of(rpc_addr: &str) -> Option<IpAddr> {
    MEMBERS.read().expect("no holder panics").iter().find(|(known, _)| known == rpc_addr).map(|(_, ip)| *ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_known_also_if_its_address_is_mapped_to_ipv6() {
        set([("log-1:8400".to_owned(), "10.0.0.1".parse().unwrap())].into_iter());
        assert!(contains("::ffff:10.0.0.1".parse().unwrap()) && !contains("10.0.0.2".parse().unwrap()));
    }
}
