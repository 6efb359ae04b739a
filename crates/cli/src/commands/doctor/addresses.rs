//! Checks that the addresses which the cluster advertises work from this machine. Like a Kafka client, it fetches the
//! broker list from the bootstrap address, and then connects to each broker.

use super::diagnosis::LocatedFinding;
use crate::connect::{self, RespondingNode};
use futures_util::future::join_all;
use seedlog_agent::{broker_id, finding};
use seedlog_api::health::{NoReport, NodeStatus};
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{Broker, MetadataRequest, MetadataResponse};
use seedlog_client::{Certainty, Dialer, Server};
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::network::is_loopback;
use seedlog_runtime::{clock, resolve};
use std::collections::BTreeMap;
use std::time::Duration;

pub const UNREACHABLE: &str = "ADDRESS_UNREACHABLE";
const WRONG_ADDRESS: &str = "ADDRESS_WRONG";
/// How long the name server, and each request, may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// What this machine finds at the address of a broker.
enum ProbeOutcome {
    /// No broker responds, for the given reason.
    Nothing(String),
    /// A broker of another cluster responds. Holds that cluster's id.
    OtherCluster(String),
    /// A node of this cluster responds. Holds its description if it could be identified.
    Node(Option<Box<Server>>),
}

/// The result of connecting to one advertised address.
struct AddressProbe<'a> {
    address: String,
    member: Option<&'a NodeStatus>,
    outcome: ProbeOutcome,
}

/// The findings, each with the address that it is about. `given` are the nodes at `--addr`, at least one.
pub async fn findings(
    given: &[RespondingNode],
    members: &[NodeStatus],
    dialer: &Dialer,
) -> Vec<(String, LocatedFinding)> {
    let first = &given[0];
    // A node that is not ready closes Kafka connections, and has a finding of its own.
    let Some(own) = first.members.own_entry().filter(|own| own.not_ready.is_empty()) else { return Vec::new() };
    let brokers = match connect_to_broker(&first.addr, dialer).await {
        Ok(connection) => fetch_metadata(connection).await.map(|metadata| metadata.brokers).unwrap_or_default(),
        Err(why) => {
            let what = format!("{} serves gRPC, but not the Kafka protocol: {why}", first.addr);
            let advice =
                "if a proxy is at this address, configure it to forward TCP connections instead of HTTP/2 requests";
            let finding = finding("NO_KAFKA", Certainty::Likely, what, advice);
            return vec![(String::new(), LocatedFinding { node: None, finding })];
        }
    };

    // Inside a node's container, advertised loopback addresses refer to the host and cannot be probed.
    let is_in_container = is_local(&first.addr) && members.iter().all(|member| !is_local(&member.listed.rpc_addr));
    let mut probes = Vec::new();
    for broker in &brokers {
        let member = member_of(broker, members);
        let is_published_port = is_in_container && is_loopback(&broker.host);
        if !is_published_port && member.is_none_or(may_serve) {
            probes.push(async move {
                let address = address(broker);
                let outcome = probe_address(&address, &own.cluster_id, dialer).await;
                AddressProbe { address, member, outcome }
            });
        }
    }
    let probes = join_all(probes).await;

    let mut working: BTreeMap<&str, &str> = BTreeMap::new();
    for AddressProbe { address, outcome, .. } in &probes {
        if let ProbeOutcome::Node(Some(node)) = outcome {
            working.insert(&node.id, address);
        }
    }
    working.extend(given.iter().filter_map(|found| Some((&*found.members.own_entry()?.id, &*found.addr))));
    let advice = advice(&first.addr, members, &working);

    let about = |AddressProbe { address, member, outcome }: &AddressProbe<'_>| {
        let (reason, certainty, fault) = match outcome {
            ProbeOutcome::Nothing(why) => (UNREACHABLE, Certainty::Likely, why.clone()),
            ProbeOutcome::OtherCluster(id) => {
                (WRONG_ADDRESS, Certainty::Certain, format!("another cluster responds there, {id}"))
            }
            ProbeOutcome::Node(Some(node)) if member.is_some_and(|member| member.listed.id != node.id) => {
                (WRONG_ADDRESS, Certainty::Certain, format!("another node responds there, {} ({})", node.name, node.id))
            }
            ProbeOutcome::Node(_) => return None,
        };
        let what = format!("Kafka clients at {} are told to use {address}, but {fault}", first.addr);
        let finding = finding(reason, certainty, what, &*advice);
        Some((address.clone(), LocatedFinding { node: member.map(NodeStatus::name_and_id), finding }))
    };
    probes.iter().filter_map(about).collect()
}

/// Suggests a value for `--advertise-client-addr`. `working` maps node ids to addresses that work from this machine.
fn advice(given: &str, members: &[NodeStatus], working: &BTreeMap<&str, &str>) -> String {
    let members: Vec<&Server> = members.iter().filter(|it| it.is_member()).map(|it| &it.listed).collect();
    let entry = |node: &&Server| format!("{}={}", node.name, working.get(&*node.id).unwrap_or(&"HOST:PORT"));
    let list = members.iter().map(entry).collect::<Vec<_>>().join(",");
    let set = match members.len() {
        0 | 1 => format!("start the node with `--advertise-client-addr {given}`"),
        _ => format!(
            "start all nodes with `--advertise-client-addr {list}`, or with `--advertise-client-addr {given}` if this \
             is a load balancer"
        ),
    };
    format!(
        "if the node has just stopped, check again in 10 seconds. Otherwise, for clients on this machine, {set}. If \
         the nodes have an --external-port, external clients must arrive at that port, and all others at --rpc-port. \
         If the address is right, check firewalls and routing. If other nodes cannot reach it either, correct \
         --advertise-host"
    )
}

/// Finds the node behind a broker id. Returns `None` if the broker stands for several nodes behind one address.
fn member_of<'a>(broker: &Broker, members: &'a [NodeStatus]) -> Option<&'a NodeStatus> {
    let is_it = |member: &&NodeStatus| member.listed.id.parse().is_ok_and(|id| broker_id(id) == broker.id);
    members.iter().find(is_it).or(members.first().filter(|_| members.len() == 1))
}

/// Whether the node is worth probing. A node that is down or not ready is reported by another check.
fn may_serve(member: &NodeStatus) -> bool {
    match &member.self_report {
        Ok(own) => own.not_ready.is_empty(),
        Err(why) => *why == NoReport::Unreachable && member.listed.is_alive(),
    }
}

fn address(broker: &Broker) -> String {
    HostPort { host: broker.host.clone(), port: u16::try_from(broker.port).unwrap_or_default() }.to_string()
}

fn is_local(address: &str) -> bool {
    address.parse::<HostPort>().is_ok_and(|address| is_loopback(&address.host))
}

async fn probe_address(address: &str, cluster_id: &str, dialer: &Dialer) -> ProbeOutcome {
    if !matches!(clock::timeout(RESPONSE_TIMEOUT, resolve(address)).await, Ok(Ok(_))) {
        return ProbeOutcome::Nothing("this name does not resolve on this machine".to_owned());
    }
    let metadata = match connect_to_broker(address, dialer).await {
        Ok(connection) => fetch_metadata(connection).await,
        Err(why) => return ProbeOutcome::Nothing(format!("no broker is reachable there from this machine: {why}")),
    };
    if let Some(other) = metadata.and_then(|metadata| metadata.cluster_id).filter(|id| id != cluster_id) {
        return ProbeOutcome::OtherCluster(other);
    }
    ProbeOutcome::Node(identify(address, dialer).await.map(Box::new))
}

/// Kafka responses do not say which broker sent them, so this asks over gRPC on the same port.
async fn identify(address: &str, dialer: &Dialer) -> Option<Server> {
    let client = connect::client(address, dialer).ok()?;
    let Ok(Ok(members)) = clock::timeout(RESPONSE_TIMEOUT, client.members()).await else { return None };
    members.own_entry().cloned()
}

/// The error is the reason, for the text of a finding.
async fn connect_to_broker(address: &str, dialer: &Dialer) -> Result<Connection, String> {
    let opened = clock::timeout(RESPONSE_TIMEOUT, Connection::open(dialer, address)).await;
    opened.map_err(|_| format!("no response within {RESPONSE_TIMEOUT:?}"))?.map_err(|error| error.to_string())
}

/// Returns `None` if the broker provides no metadata, as a node without a leader does.
async fn fetch_metadata(mut connection: Connection) -> Option<MetadataResponse> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    clock::timeout(RESPONSE_TIMEOUT, connection.call(&request)).await.ok().and_then(Result::ok)
}
