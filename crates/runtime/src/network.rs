//! What the operating system knows about the network around this process.

use std::net::IpAddr;

/// Whether `host` is `localhost` or a loopback address. An IPv6 address may have its brackets.
pub fn is_loopback(host: &str) -> bool {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Whether this process runs in a container of Docker or Podman.
pub fn is_in_container() -> bool {
    cfg!(not(madsim)) && ["/.dockerenv", "/run/.containerenv"].iter().any(|path| std::path::Path::new(path).exists())
}

/// Whether `ip` belongs to another machine or container of an attached IPv4 network, and not to a gateway. A connection
/// through a published port of a container does not come from a neighbour. Available only on Linux.
#[cfg(all(target_os = "linux", not(madsim)))]
pub fn is_neighbour(ip: IpAddr) -> bool {
    let IpAddr::V4(ip) = ip.to_canonical() else { return false };
    let Ok(routes) = procfs::net::route() else { return false };

    let is_attached = routes.iter().any(|route| route.gateway.is_unspecified() && ip & route.mask == route.destination);
    let is_own = || std::net::UdpSocket::bind((ip, 0)).is_ok();
    is_attached && routes.iter().all(|route| route.gateway != ip) && !is_own()
}

#[cfg(not(all(target_os = "linux", not(madsim))))]
pub fn is_neighbour(_: IpAddr) -> bool {
    false
}
