//! The names in a certificate: hosts, common names and SPIFFE IDs.

use rcgen::SanType;
use seedlog_auth::Identity;
use std::net::IpAddr;
use std::str::FromStr;

/// A host name or IP address at which clients reach a server. The wildcard in `*.example.org` matches one label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host(pub SanType);

impl std::fmt::Display for Host {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.0 {
            SanType::DnsName(name) => name.fmt(f),
            SanType::IpAddress(ip) => ip.fmt(f),
            other => write!(f, "{other:?}"),
        }
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(given: &str) -> Result<Host, String> {
        if let Ok(ip) = given.parse::<IpAddr>() {
            return Ok(Host(SanType::IpAddress(ip)));
        }

        let name = given.strip_prefix("*.").unwrap_or(given);
        let is_label = |label: &str| {
            let in_labels = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
            (1..=63).contains(&label.len()) && label.bytes().all(in_labels) && !label.starts_with('-')
        };
        if given.len() > 253 || !name.split('.').all(is_label) || (name != given && !name.contains('.')) {
            return Err("expected a host name such as node-1.example.org or *.example.org, or an IP address, \
                        without a port"
                .to_owned());
        }
        Ok(Host(SanType::DnsName(given.try_into().expect("it is ASCII"))))
    }
}

/// The common name (CN) of a certificate. X.509 allows 64 characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommonName(pub String);

impl FromStr for CommonName {
    type Err = String;

    fn from_str(given: &str) -> Result<CommonName, String> {
        if !(1..=64).contains(&given.chars().count()) || given.chars().any(char::is_control) {
            return Err("expected 1 to 64 characters, and no control characters".to_owned());
        }
        if Identity::new(given).user_name().is_some() {
            return Err("the prefix `user:` is reserved for users with a password".to_owned());
        }
        Ok(CommonName(given.to_owned()))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpiffeId(pub SanType);

impl FromStr for SpiffeId {
    type Err = String;

    fn from_str(given: &str) -> Result<SpiffeId, String> {
        let wrong = || "expected a SPIFFE ID such as spiffe://example.org/web".to_owned();
        let (domain, path) = given.strip_prefix("spiffe://").ok_or_else(wrong)?.split_once('/').ok_or_else(wrong)?;
        let is_in = |others: &'static str| move |c: char| c.is_ascii_alphanumeric() || others.contains(c);
        let domain_is_valid = !domain.is_empty()
            && domain.chars().all(is_in("-._"))
            && !domain.contains(|c: char| c.is_ascii_uppercase());
        let segment_is_valid =
            |part: &str| !part.is_empty() && part.chars().all(is_in("-._")) && part != "." && part != "..";
        if given.len() > 2048 || !domain_is_valid || !path.split('/').all(segment_is_valid) {
            return Err(wrong());
        }
        Ok(SpiffeId(SanType::URI(given.try_into().expect("it is ASCII"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_names_wildcards_and_addresses_without_ports() {
        for given in
            ["localhost", "node-1.example.org", "*.seedlog.default.svc.cluster.local", "10.0.0.1", "::1", "a_b"]
        {
            assert!(given.parse::<Host>().is_ok(), "{given}");
        }
        for given in ["", "node-1:8400", "https://a.b", "a..b", "*", "*.org", "a.*.org", "[::1]", "-a.b", "ä.org"] {
            assert!(given.parse::<Host>().is_err(), "{given}");
        }
    }

    #[test]
    fn a_spiffe_id_has_a_domain_and_a_path() {
        for given in ["spiffe://example.org/web", "spiffe://cluster.local/ns/default/sa/Web"] {
            assert!(given.parse::<SpiffeId>().is_ok(), "{given}");
        }
        for given in
            ["web", "spiffe://example.org", "spiffe:///web", "spiffe://a/", "spiffe://A.org/b", "spiffe://a/b?c"]
        {
            assert!(given.parse::<SpiffeId>().is_err(), "{given}");
        }
    }

    #[test]
    fn a_common_name_has_1_to_64_characters() {
        assert!("root".parse::<CommonName>().is_ok() && "ü".repeat(64).parse::<CommonName>().is_ok());
        for given in ["", "a\nb", "user:ann", &"n".repeat(65)] {
            assert!(given.parse::<CommonName>().is_err(), "{given:?}");
        }
    }
}
