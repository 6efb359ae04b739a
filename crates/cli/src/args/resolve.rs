//! Looks up the host of an address at which a command listens.

use seedlog_runtime::host_port::HostPort;
use std::io;
use std::net::SocketAddr;

/// Prefers an IPv4 address, because a name like `localhost` also has an IPv6 address.
///
/// # Errors
/// If the host has no address.
pub async fn resolve(HostPort { host, port }: &HostPort) -> io::Result<SocketAddr> {
    let found = tokio::net::lookup_host((host.as_str(), *port)).await?;
    found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| io::Error::other("the name does not resolve"))
}
