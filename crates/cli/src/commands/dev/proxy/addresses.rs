//! Gives each Kafka client broker addresses that it can reach.
//!
//! A neighbouring container gets the address to which it has connected. All other clients may have come through a mapped
//! port, and get the advertised address if there is one.

use crate::commands::dev::kafka_frame::LENGTH_BYTES;
use crate::commands::dev::settings::DevSettings;
use crate::failure::Failure;
use seedlog_agent::ClientAddrs;
use seedlog_kafka::messages::{DescribeClusterRequest, FindCoordinatorRequest, MetadataRequest};
use seedlog_kafka::{Api, BadMessage, Request, RequestHeader, decode_response, response_frame};
use seedlog_runtime::Mutex;
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::network::{is_in_container, is_neighbour};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

pub struct AddressBook {
    nodes: Vec<NodePorts>,
    /// The setting `advertise-host` or `advertise-ip`.
    advertised_host: Option<String>,
    /// One address for each node, from `advertise-client-addr` or `seedlog dev advertise`.
    advertised_addrs: Mutex<Option<Vec<HostPort>>>,
    /// Whether the host is assumed to publish the ports under the same numbers.
    is_published: bool,
}

struct NodePorts {
    name: String,
    private: u16,
    public: u16,
}

/// How a client has reached the proxy.
#[derive(Clone, Copy)]
pub struct ClientRoute {
    called_ip: IpAddr,
    is_neighbour: bool,
}

impl ClientRoute {
    pub fn new(client: SocketAddr, called: SocketAddr) -> ClientRoute {
        ClientRoute { called_ip: called.ip().to_canonical(), is_neighbour: is_neighbour(client.ip()) }
    }
}

impl AddressBook {
    pub fn new(
        settings: &DevSettings<'_>,
        private_addrs: &[SocketAddr],
        public_addrs: &[SocketAddr],
    ) -> Result<AddressBook, Failure> {
        let nodes = settings.node_names().into_iter().enumerate().map(|(number, name)| NodePorts {
            name,
            private: private_addrs[number].port(),
            public: public_addrs[number].port(),
        });
        let given = &settings.common;
        let host = given.advertise_host.as_ref().map(|host| host.value.0.clone());
        let book = AddressBook {
            nodes: nodes.collect(),
            advertised_host: host.or(given.advertise_ip.as_ref().map(|ip| ip.value.to_string())),
            advertised_addrs: Mutex::new(None),
            is_published: is_in_container() && settings.public_addrs.rpc.ip().is_unspecified(),
        };

        if let Some(setting) = &given.advertise_client_addr {
            let refused = |why| Failure::usage(format!("advertise-client-addr ({}): {why}", setting.from));
            book.advertise(&setting.value).map_err(refused)?;
        }
        Ok(book)
    }

    /// Sets the addresses for the clients that are not neighbours.
    ///
    /// # Errors
    /// If a node would have no address of its own.
    pub fn advertise(&self, given: &ClientAddrs) -> Result<(), String> {
        let mut addrs: Vec<HostPort> = Vec::new();
        for NodePorts { name, .. } in &self.nodes {
            let addr = given.of_node(name).and_then(|addr| addr.parse().ok()).filter(|addr| !addrs.contains(addr));
            addrs.push(addr.ok_or_else(|| {
                let example: Vec<String> = self.nodes.iter().map(|node| format!("{}=HOST:PORT", node.name)).collect();
                format!("{given} gives {name} no address of its own, expected {}", example.join(","))
            })?);
        }
        *self.advertised_addrs.lock() = Some(addrs);
        Ok(())
    }

    fn address_for(&self, route: ClientRoute, node_number: usize) -> HostPort {
        if let Some(addrs) = self.advertised_addrs.lock().as_ref().filter(|_| !route.is_neighbour) {
            return addrs[node_number].clone();
        }
        let ip = if self.is_published && !route.is_neighbour { Ipv4Addr::LOCALHOST.into() } else { route.called_ip };
        let host = self.advertised_host.clone().unwrap_or_else(|| ip.to_string());
        HostPort { host, port: self.nodes[node_number].public }
    }

    /// Replaces the private addresses in the response to the request with this `header`.
    pub fn rewrite(&self, route: ClientRoute, header: &RequestHeader, frame: Vec<u8>) -> Result<Vec<u8>, BadMessage> {
        let replace = |host: &mut String, port: &mut i32| {
            if let Some(number) = self.nodes.iter().position(|node| i32::from(node.private) == *port) {
                let public = self.address_for(route, number);
                *host = public.host;
                *port = public.port.into();
            }
        };
        match Api::with_key(header.api_key) {
            Some(Api::Metadata) => edit::<MetadataRequest>(header, &frame, |response| {
                response.brokers.iter_mut().for_each(|broker| replace(&mut broker.host, &mut broker.port));
            }),
            Some(Api::DescribeCluster) => edit::<DescribeClusterRequest>(header, &frame, |response| {
                response.brokers.iter_mut().for_each(|broker| replace(&mut broker.host, &mut broker.port));
            }),
            Some(Api::FindCoordinator) => edit::<FindCoordinatorRequest>(header, &frame, |response| {
                let listed = response.coordinators.iter_mut().map(|found| &mut found.node);
                listed.chain([&mut response.node]).for_each(|node| replace(&mut node.host, &mut node.port));
            }),
            _ => Ok(frame),
        }
    }
}

/// Decodes the response to an `R`, changes it, and encodes it again.
fn edit<R: Request>(
    header: &RequestHeader,
    frame: &[u8],
    change: impl FnOnce(&mut R::Response),
) -> Result<Vec<u8>, BadMessage> {
    let after_correlation_id = frame.get(LENGTH_BYTES + size_of::<i32>()..).unwrap_or_default();
    let mut response = decode_response::<R>(after_correlation_id, header.version)?;
    change(&mut response);
    Ok(response_frame(R::API, &response, header.version, header.correlation_id).concat())
}
