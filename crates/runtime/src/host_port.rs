//! [`HostPort`]: an address whose host may be a name.

use http::uri::Authority;
use std::net::{IpAddr, Ipv6Addr};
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
        let authority: Authority = given.parse().map_err(|_| BadHostPort)?;
        let port = authority.port_u16().ok_or(BadHostPort)?;
        let host = match authority.host() {
            // An authority may also name a user, and have other things in brackets.
            host if host.is_empty() || given.contains('@') => return Err(BadHostPort),
            host if host.starts_with('[') => {
                Some(host.trim_matches(['[', ']'])).filter(|ip| ip.parse::<Ipv6Addr>().is_ok()).ok_or(BadHostPort)?
            }
            host => host,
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

    /// Whether this is `0.0.0.0` or `::`, at which a process can listen, but which no other can call.
    pub fn is_unspecified(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    }

    /// Whether the host is an IP address, or has only the characters of a DNS name.
    pub fn has_valid_host(&self) -> bool {
        is_host_name(&self.host) || self.host.parse::<IpAddr>().is_ok()
    }
}

pub fn is_host_name(text: &str) -> bool {
    (1..=253).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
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
        for bad in [
            "",
            "8080",
            ":8080",
            "localhost",
            "localhost:",
            "localhost:65536",
            "::1:80",
            "[x]:1",
            "a@b:1",
            "http://a:1",
        ] {
            assert_eq!(bad.parse::<HostPort>(), Err(BadHostPort), "{bad}");
        }
    }
}
