//! Refuses requests that a web page of another site sends through a user's browser.
//!
//! Such a page can reach a node in two ways. If it sends a request to the node's address, the browser puts the page's
//! site into the `Origin` header. If it makes its own host name resolve to the node (DNS rebinding), that name appears
//! in the `Host` header. A page cannot forge either header, so checking both is sufficient.

use super::failure::HttpError;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderName, header};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// The hosts that a request may name.
#[derive(Debug)]
pub struct AllowedHosts {
    /// With TLS, the browser itself checks the host, by the node's certificate.
    checked_by_tls: bool,
    /// Whether only programs on this machine reach the listener.
    loopback: bool,
    /// The node's host names, in lower case and without a trailing dot.
    names: Vec<String>,
}

impl AllowedHosts {
    /// `names` are the names of this node, besides `localhost`.
    pub fn new(listen_addr: SocketAddr, names: &[String]) -> AllowedHosts {
        let names = names.iter().map(|name| normalize(name)).collect();
        AllowedHosts { checked_by_tls: false, loopback: listen_addr.ip().to_canonical().is_loopback(), names }
    }

    /// For a listener with TLS.
    pub fn with_tls() -> AllowedHosts {
        AllowedHosts { checked_by_tls: true, loopback: false, names: Vec::new() }
    }

    pub fn has_tls(&self) -> bool {
        self.checked_by_tls
    }

    /// # Errors
    /// If the request names another host, or comes from a web page of another site.
    pub fn check(&self, parts: &Parts) -> Result<(), HttpError> {
        let header_values = |name: HeaderName| {
            let given = parts.headers.get_all(name).into_iter();
            given.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
        };

        // HTTP/2 has the host in the URI. Every browser names the host, so a request without one comes from a program.
        let in_uri = parts.uri.authority().map(Authority::to_string);
        let hosts: Vec<String> = header_values(header::HOST).chain(in_uri).filter(|host| !host.is_empty()).collect();
        if let Some(given) = hosts.iter().find(|host| !self.accepts(host)) {
            return Err(HttpError::ForeignHost { given: given.clone(), accepted: self.to_string() });
        }

        let is_own = |origin: &str| {
            // A page without an address, such as a local file, has the origin `null`.
            let Some((scheme, site)) = origin.split_once("://") else { return false };
            let is_requested_host = hosts.iter().any(|host| host.eq_ignore_ascii_case(site));
            if self.checked_by_tls {
                // Require the exact origin. The browser attaches the user's credentials to requests from any page, even
                // one served by another port of this machine or without TLS.
                return scheme == "https" && is_requested_host;
            }
            is_requested_host || host_of(site).is_some_and(|host| self.names.contains(&host))
        };
        match header_values(header::ORIGIN).find(|origin| !is_own(origin)) {
            Some(given) => Err(HttpError::ForeignOrigin { given }),
            None => Ok(()),
        }
    }

    fn accepts(&self, given: &str) -> bool {
        let Some(host) = host_of(given) else { return false };
        if self.checked_by_tls {
            return true;
        }

        let by_address = match host.parse::<IpAddr>() {
            // DNS rebinding needs a host name, so an IP address is safe. Health checks and Prometheus often use the
            // address.
            Ok(ip) => !self.loopback || ip.to_canonical().is_loopback(),
            Err(_) => host == "localhost",
        };
        by_address || self.names.contains(&host)
    }
}

/// What the node accepts, for an error message.
impl fmt::Display for AllowedHosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.loopback { "localhost, loopback addresses" } else { "localhost, IP addresses" })?;
        for name in &self.names {
            write!(f, ", {name}")?;
        }
        Ok(())
    }
}

/// The host in `host:port`, without the brackets of an IPv6 address.
fn host_of(given: &str) -> Option<String> {
    let authority: Authority = given.parse().ok()?;
    Some(normalize(authority.host().trim_matches(['[', ']'])))
}

fn normalize(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;
    use proptest::prelude::*;

    const LOOPBACK: &str = "127.0.0.1:8080";
    const OPEN: &str = "0.0.0.0:8080";

    fn check(listen_addr: &str, uri: &str, headers: &[(&str, &str)]) -> Result<(), String> {
        let hosts = AllowedHosts::new(listen_addr.parse().unwrap(), &["Seedlog-1".to_owned()]);
        let request =
            headers.iter().fold(Request::get(uri), |request, (name, value)| request.header(*name, value.as_bytes()));
        hosts.check(&request.body(()).unwrap().into_parts().0).map_err(|failure| failure.to_string())
    }

    #[test]
    fn only_the_hosts_of_the_node_are_accepted() {
        let both = ["localhost", "localhost:8080", "LocalHost.:1", "127.0.0.1", "127.1.2.3:8080", "[::1]:8080"];
        for host in both.into_iter().chain(["[::ffff:127.0.0.1]", "seedlog-1:8080", "SEEDLOG-1.", ""]) {
            assert_eq!(check(LOOPBACK, "/", &[("host", host)]), Ok(()), "{host:?}");
            assert_eq!(check(OPEN, "/", &[("host", host)]), Ok(()), "{host:?}");
        }
        for host in ["10.0.0.7:8080", "[fd00::7]:8080", "0.0.0.0:8080"] {
            assert!(check(LOOPBACK, "/", &[("host", host)]).is_err(), "{host:?}");
            assert_eq!(check(OPEN, "/", &[("host", host)]), Ok(()), "{host:?}");
        }
        for host in
            ["evil.example", "evil.example:8080", "localhost.evil.example", "127.0.0.1.evil.example", "[::1", "a b"]
        {
            for listen_addr in [LOOPBACK, "[::1]:8080", OPEN] {
                let refused = check(listen_addr, "/", &[("host", host)]).unwrap_err();
                assert!(refused.contains(&format!("{host:?}")) && refused.contains("localhost, "), "{refused}");
            }
        }
    }

    #[test]
    fn the_host_in_the_uri_counts_as_well_and_none_is_no_browser() {
        assert_eq!(check(LOOPBACK, "/", &[]), Ok(()));
        assert_eq!(check(LOOPBACK, "http://localhost:8080/", &[]), Ok(()));
        assert!(check(LOOPBACK, "http://evil.example/", &[]).is_err());
        assert!(check(LOOPBACK, "http://evil.example/", &[("host", "localhost")]).is_err());
        assert!(check(LOOPBACK, "/", &[("host", "localhost"), ("host", "evil.example")]).is_err());
    }

    #[test]
    fn only_pages_of_the_node_itself_are_accepted() {
        let host = ("host", "localhost:8080");
        for origin in ["http://localhost:8080", "http://LOCALHOST:8080", "https://seedlog-1"] {
            assert_eq!(check(LOOPBACK, "/", &[host, ("origin", origin)]), Ok(()), "{origin}");
        }
        let foreign = ["https://evil.example", "http://localhost:3000", "http://10.0.0.7", "null", "", "seedlog-1"];
        for origin in foreign {
            for listen_addr in [LOOPBACK, OPEN] {
                let refused = check(listen_addr, "/", &[host, ("origin", origin)]).unwrap_err();
                assert!(refused.contains(&format!("{origin:?}")), "{refused}");
            }
        }
        assert!(check(OPEN, "/", &[("origin", "http://10.0.0.7")]).is_err(), "without a host");
    }

    proptest! {
        #[test]
        fn any_header_is_accepted_or_refused(host in "\\PC{0,20}", origin in "\\PC{0,20}") {
            let _ = check(OPEN, "/", &[("host", &host), ("origin", &origin)]);
        }
    }
}
