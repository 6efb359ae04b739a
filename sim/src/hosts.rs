//! The addresses of the nodes that `ci/chaos` runs as real processes.

use std::net::Ipv4Addr;

pub const RPC_PORT: u16 = 8400;

/// The gRPC address of a node. There is one cluster.
pub fn address(_site: u32, number: u32) -> String {
    format!("{}:{RPC_PORT}", ip(number))
}

pub fn ip(number: u32) -> Ipv4Addr {
    Ipv4Addr::new(10, 9, 0, number as u8)
}
