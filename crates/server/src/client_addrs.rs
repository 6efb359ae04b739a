//! The external addresses of the nodes, and the rules that decide which clients are given them.
//!
//! A client behind a load balancer or a port mapping cannot reach the addresses that the nodes use among themselves, so
//! it is told the configured [`ClientAddrs`] instead. If the node has an external port, the port at which the client
//! arrived decides. With a single port, the node has to guess. See docs/guides/kafka.md#addresses.

use seedlog_runtime::host_port::{HostPort, is_host_name};
use seedlog_runtime::network::{is_loopback, is_neighbour};
use seedlog_runtime::rpc::{Caller, PortRole};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

const NAME_PLACEHOLDER: &str = "{name}";

/// Where a client outside the nodes' network reaches each node. All nodes have the same value, so each of them knows
/// the addresses of the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientAddrs(AddrMapping);

/// How a node's name is mapped to its address. Each address is `host:port`, in lower case.
#[derive(Debug, Clone, PartialEq, Eq)]
enum AddrMapping {
    /// One address for all nodes, such as that of a load balancer.
    One(String),
    /// The parts of the address before and after the name of a node.
    Pattern(String, String),
    /// An explicit address for each node name.
    List(BTreeMap<String, String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected {}", ClientAddrs::EXPECTED)]
pub struct BadClientAddrs;

impl FromStr for ClientAddrs {
    type Err = BadClientAddrs;

    fn from_str(given: &str) -> Result<ClientAddrs, BadClientAddrs> {
        let address = |text: &str| is_address(text).then(|| text.to_ascii_lowercase()).ok_or(BadClientAddrs);
        if given.contains('=') {
            let mut list = BTreeMap::new();
            for entry in given.split(',') {
                let (name, text) = entry.trim().rsplit_once('=').ok_or(BadClientAddrs)?;
                if name.is_empty() || list.insert(name.to_owned(), address(text)?).is_some() {
                    return Err(BadClientAddrs);
                }
            }
            return Ok(ClientAddrs(AddrMapping::List(list)));
        }
        let Some((before, after)) = given.split_once(NAME_PLACEHOLDER) else {
            return Ok(ClientAddrs(AddrMapping::One(address(given)?)));
        };
        // A host that is only a name could not be told apart from an address in the nodes' network.
        let has_domain = host(after).len() > 1 && host(after).contains('.');
        if !has_domain || !is_address(&format!("{before}a{after}")) {
            return Err(BadClientAddrs);
        }
        Ok(ClientAddrs(AddrMapping::Pattern(before.to_ascii_lowercase(), after.to_ascii_lowercase())))
    }
}

impl fmt::Display for ClientAddrs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            AddrMapping::One(address) => f.write_str(address),
            AddrMapping::Pattern(before, after) => write!(f, "{before}{NAME_PLACEHOLDER}{after}"),
            AddrMapping::List(list) => {
                let entries: Vec<String> = list.iter().map(|(name, address)| format!("{name}={address}")).collect();
                f.write_str(&entries.join(","))
            }
        }
    }
}

impl ClientAddrs {
    /// Describes the accepted syntax, for error messages.
    pub const EXPECTED: &'static str = "an address that a client can call, such as log.example.org:8400, a pattern \
        such as {name}.log.example.org:8400, or a list such as a=localhost:8400,b=localhost:8410";

    /// The address (`host:port`) of the node with this name. None if the list lacks the name, or if the name cannot be
    /// part of the pattern's host.
    pub fn of_node(&self, name: &str) -> Option<String> {
        match &self.0 {
            AddrMapping::One(address) => Some(address.clone()),
            AddrMapping::Pattern(before, after) => is_host_name(name).then(|| format!("{before}{name}{after}")),
            AddrMapping::List(list) => list.get(name).cloned(),
        }
    }

    /// Returns the address that all nodes share, if there is one. A client then cannot choose its node.
    pub(crate) fn single_address(&self) -> Option<&str> {
        if let AddrMapping::One(address) = &self.0 { Some(address) } else { None }
    }

    /// Whether a gRPC client is given these addresses.
    ///
    /// At a shared port, this is the case if it connected to one of their hosts. The exception is a connection from
    /// loopback to loopback. It may come from a command inside the node's container, which cannot reach the ports that
    /// the container's host publishes.
    pub(crate) fn are_for_grpc(&self, caller: &Caller) -> bool {
        if caller.port_role != PortRole::Shared {
            return caller.port_role == PortRole::External;
        }
        let is_local = caller.address.is_some_and(|from| from.ip().to_canonical().is_loopback());
        caller.host.as_ref().is_some_and(|called| self.has_host(called) && !(is_local && is_loopback(called)))
    }

    /// Whether a Kafka client is given these addresses.
    ///
    /// At a shared port, the host that the client names in the TLS handshake decides. A client that names none gets
    /// them, except that a neighbouring container is not given loopback addresses, which would point at itself.
    pub(crate) fn are_for_kafka(&self, caller: &Caller) -> bool {
        if caller.port_role != PortRole::Shared {
            return caller.port_role == PortRole::External;
        }
        match &caller.host {
            Some(called) => self.has_host(called),
            None => !(self.has_host("localhost") && caller.address.is_some_and(|from| is_neighbour(from.ip()))),
        }
    }

    /// Whether one of the addresses has this host. All loopback hosts count as the same.
    fn has_host(&self, called: &str) -> bool {
        let called = called.to_ascii_lowercase();
        let is_called = |it: &String| host(it) == called || (is_loopback(host(it)) && is_loopback(&called));
        match &self.0 {
            AddrMapping::One(address) => is_called(address),
            AddrMapping::Pattern(before, after) => {
                called.strip_prefix(before).and_then(|rest| rest.strip_suffix(host(after))).is_some_and(is_host_name)
            }
            AddrMapping::List(list) => list.values().any(is_called),
        }
    }
}

fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Whether a client can call `text`. A node can listen on 0.0.0.0, but no client reaches it there.
fn is_address(text: &str) -> bool {
    text.parse::<HostPort>().is_ok_and(|it| it.has_valid_host() && !it.is_unspecified() && it.port > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::IpAddr;

    fn caller(from: &str, called: Option<&str>) -> Caller {
        Caller {
            address: Some((from.parse::<IpAddr>().unwrap(), 1).into()),
            host: called.map(Into::into),
            ..Caller::default()
        }
    }

    #[test]
    fn each_form_gives_the_address_of_a_node() {
        for (given, of_a, of_other) in [
            ("log.example.org:443", "log.example.org:443", Some("log.example.org:443")),
            ("log-{name}.example.org:443", "log-a.example.org:443", None),
            ("a=[::1]:1,b=localhost:2", "[::1]:1", None),
        ] {
            let addrs: ClientAddrs = given.replace("example", "Example").parse().unwrap();
            assert_eq!(addrs.to_string(), given);
            assert_eq!((addrs.of_node("a").as_deref(), addrs.of_node("a b").as_deref()), (Some(of_a), of_other));
        }
    }

    #[test]
    fn the_called_host_decides_and_a_client_of_kafka_without_one_is_outside() {
        for (addrs, from, called, grpc, kafka) in [
            ("log-{name}.example.org:1", "192.0.2.9", Some("LOG-B.EXAMPLE.ORG"), true, true),
            ("log-{name}.example.org:1", "192.0.2.9", Some("log-.example.org"), false, false),
            ("log-{name}.example.org:1", "192.0.2.9", Some("log-a"), false, false),
            ("log-{name}.example.org:1", "192.0.2.9", None, false, true),
            ("log.example.org:1", "127.0.0.1", Some("log.example.org"), true, true),
            ("log.example.org:1", "192.0.2.9", Some("a.log.example.org"), false, false),
            ("a=127.0.0.1:1,b=127.0.0.1:2", "192.0.2.9", Some("localhost"), true, true),
            ("a=127.0.0.1:1,b=127.0.0.1:2", "192.0.2.9", Some("a"), false, false),
            ("localhost:1", "::ffff:127.0.0.1", Some("[::1]"), false, true),
            ("localhost:1", "127.0.0.1", None, false, true),
        ] {
            let addrs = addrs.parse::<ClientAddrs>().unwrap();
            let caller = caller(from, called);
            assert_eq!(
                (addrs.are_for_grpc(&caller), addrs.are_for_kafka(&caller)),
                (grpc, kafka),
                "{addrs} {called:?}"
            );
        }
    }

    #[test]
    fn what_no_client_can_call_is_refused() {
        let one = ["", "a", ":1", "a:0", "a:65536", "0.0.0.0:1", "[::]:1", "::1:1", "http://a:1", "a:1,b:2"];
        let patterns = ["{name}:1", "{name}.:1", "{name}.example.org", "a.b:{name}", "{name}.{name}.org:1"];
        let lists = ["a=", "=a:1", "a=a:1,", "a=a:1,a=a:2", "a=a:1,b:2", "a={name}.example.org:1"];
        for bad in [&one[..], &patterns, &lists].concat() {
            assert_eq!(bad.parse::<ClientAddrs>(), Err(BadClientAddrs), "{bad}");
        }
    }
}
