//! Parses and resolves `host:port` addresses in flags and settings.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

/// A name or an IP address, and a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// Without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected host:port, such as 127.0.0.1:8080, localhost:8080 or [::1]:8080")]
pub struct BadHostPort;

impl FromStr for HostPort {
    type Err = BadHostPort;

    fn from_str(given: &str) -> Result<HostPort, BadHostPort> {
        let (host, port) = given.rsplit_once(':').ok_or(BadHostPort)?;
        let port = port.parse().map_err(|_| BadHostPort)?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = match bare {
            Some(host) if host.parse::<Ipv6Addr>().is_ok() => host,
            None if !host.is_empty() && !host.contains([':', '/', '[', ']', ' ']) => host,
            _ => return Err(BadHostPort),
        };
        Ok(HostPort { host: host.to_owned(), port })
    }
}

impl HostPort {
    /// The host, unless it is `localhost` or an IP address.
    pub fn name(&self) -> Option<String> {
        let is_address = self.host.eq_ignore_ascii_case("localhost") || self.host.parse::<IpAddr>().is_ok();
        (!is_address).then(|| self.host.clone())
    }

    /// Looks up the host. Prefers an IPv4 address, because a name like `localhost` also has an IPv6 address.
    ///
    /// # Errors
    /// If the host has no address.
    pub async fn resolve(&self) -> Result<SocketAddr, String> {
        let found = tokio::net::lookup_host((self.host.as_str(), self.port)).await;
        let mut found: Vec<SocketAddr> = found.map_err(|error| error.to_string())?.collect();
        found.sort_by_key(SocketAddr::is_ipv6);
        found.first().copied().ok_or_else(|| "the name does not resolve".to_owned())
    }
}

impl std::fmt::Display for HostPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let HostPort { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_to_listen_is_a_host_and_a_port() {
        for good in ["127.0.0.1:8080", "localhost:0", "[::1]:80", "node-1.example:65535"] {
            assert_eq!(good.parse::<HostPort>().map(|parsed| parsed.to_string()), Ok(good.to_owned()));
        }
        for bad in ["", "8080", ":8080", "localhost", "localhost:", "localhost:65536", "::1:80", "[x]:1", "http://a:1"]
        {
            assert_eq!(bad.parse::<HostPort>(), Err(BadHostPort), "{bad}");
        }
    }
}
