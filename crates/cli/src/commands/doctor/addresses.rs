//! Acts like a Kafka client: fetches the broker list from the bootstrap address, and connects to each broker.

use super::found::Located;
use crate::commands::status::{self, Member};
use crate::connect::{self, Found, own_of};
use crate::host_port::HostPort;
use futures_util::future::join_all;
use seedlog_agent::{broker_id, finding};
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{Broker, MetadataRequest, MetadataResponse};
use seedlog_client::{Certainty, Dialer, Server};
use seedlog_runtime::network::is_loopback;
use seedlog_runtime::{clock, resolve};
use std::collections::BTreeMap;
use std::time::Duration;

pub const UNREACHABLE: &str = "ADDRESS_UNREACHABLE";
const WRONG: &str = "ADDRESS_WRONG";
/// How long the name server, and each request, may take.
const RESPONSE_MAX: Duration = Duration::from_secs(3);

/// What this machine finds at the address of a broker.
enum Reached {
    /// Why nothing responds there.
    Nothing(String),
    /// The id of that cluster.
    OtherCluster(String),
    /// A node of this cluster, if it says which.
    Node(Option<Box<Server>>),
}

/// The result of connecting to one advertised address.
struct Probe<'a> {
    address: String,
    member: Option<&'a Member>,
    reached: Reached,
}

/// The findings, each with the address that it is about. `given` are the nodes at `--addr`, at least one.
pub async fn findings(given: &[Found], members: &[Member], dialer: &Dialer) -> Vec<(String, Located)> {
    let first = &given[0];
    // A node that is not ready closes Kafka connections, and has a finding of its own.
    let Some(own) = own_of(&first.members).filter(|own| own.not_ready.is_empty()) else { return Vec::new() };
    let brokers = match metadata(&first.addr, dialer).await {
        Ok(metadata) => metadata.map(|metadata| metadata.brokers).unwrap_or_default(),
        Err(why) => {
            let what = format!("{} serves gRPC, but not the Kafka protocol: {why}", first.addr);
            let advice =
                "if a proxy is at this address, configure it to forward TCP connections instead of HTTP/2 requests";
            let finding = finding("NO_KAFKA", Certainty::Likely, what, advice);
            return vec![(String::new(), Located { node: None, finding })];
        }
    };

    // In the container of a node, the ports that the machine publishes are not meant for this command.
    let is_in_container = is_local(&first.addr) && members.iter().all(|member| !is_local(&member.listed.rpc_addr));
    let mut probes = Vec::new();
    for broker in &brokers {
        let member = member_of(broker, members);
        let is_published_port = is_in_container && is_loopback(&broker.host);
        if !is_published_port && member.is_none_or(may_serve) {
            probes.push(async move {
                let address = address(broker);
                let reached = reach(&address, &own.cluster_id, dialer).await;
                Probe { address, member, reached }
            });
        }
    }
    let probes = join_all(probes).await;

    let mut working: BTreeMap<&str, &str> = BTreeMap::new();
    for Probe { address, reached, .. } in &probes {
        if let Reached::Node(Some(node)) = reached {
            working.insert(&node.id, address);
        }
    }
    working.extend(given.iter().filter_map(|found| Some((&*own_of(&found.members)?.id, &*found.addr))));
    let advice = advice(&first.addr, members, &working);

    let about = |Probe { address, member, reached }: &Probe<'_>| {
        let (reason, certainty, fault) = match reached {
            Reached::Nothing(why) => (UNREACHABLE, Certainty::Likely, why.clone()),
            Reached::OtherCluster(id) => (WRONG, Certainty::Certain, format!("another cluster responds there, {id}")),
            Reached::Node(Some(node)) if member.is_some_and(|member| member.listed.id != node.id) => {
                (WRONG, Certainty::Certain, format!("another node responds there, {} ({})", node.name, node.id))
            }
            Reached::Node(_) => return None,
        };
        let what = format!("Kafka clients at {} are told to use {address}, but {fault}", first.addr);
        let finding = finding(reason, certainty, what, &*advice);
        Some((address.clone(), Located { node: member.map(Member::shown), finding }))
    };
    probes.iter().filter_map(about).collect()
}

/// `working` has the addresses that lead from here to the nodes, by the ids of the nodes.
fn advice(given: &str, members: &[Member], working: &BTreeMap<&str, &str>) -> String {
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
         the address is right, check firewalls and routing. If other nodes cannot reach it either, correct \
         --advertise-host"
    )
}

/// `None`: the broker stands for several nodes behind one address.
fn member_of<'a>(broker: &Broker, members: &'a [Member]) -> Option<&'a Member> {
    let is_it =
        |member: &&Member| u64::from_str_radix(&member.listed.id, 16).is_ok_and(|id| broker_id(id) == broker.id);
    members.iter().find(is_it).or(members.first().filter(|_| members.len() == 1))
}

/// A node that is down or not ready has a finding of its own.
fn may_serve(member: &Member) -> bool {
    match &member.own {
        Ok(own) => own.not_ready.is_empty(),
        Err(error) => error == status::UNREACHABLE && member.is_alive(),
    }
}

fn address(broker: &Broker) -> String {
    HostPort { host: broker.host.clone(), port: u16::try_from(broker.port).unwrap_or_default() }.to_string()
}

fn is_local(address: &str) -> bool {
    address.parse::<HostPort>().is_ok_and(|address| is_loopback(&address.host))
}

async fn reach(address: &str, cluster_id: &str, dialer: &Dialer) -> Reached {
    if !matches!(clock::timeout(RESPONSE_MAX, resolve(address)).await, Ok(Ok(_))) {
        return Reached::Nothing("this name does not resolve on this machine".to_owned());
    }
    match metadata(address, dialer).await.map(|metadata| metadata?.cluster_id) {
        Err(why) => return Reached::Nothing(format!("no broker is reachable there from this machine: {why}")),
        Ok(Some(other)) if other != cluster_id => return Reached::OtherCluster(other),
        Ok(_) => {}
    }
    Reached::Node(identify(address, dialer).await.map(Box::new))
}

/// Kafka responses do not say which broker sent them, so this asks over gRPC on the same port.
async fn identify(address: &str, dialer: &Dialer) -> Option<Server> {
    let client = connect::client(address, dialer).ok()?;
    let Ok(Ok(members)) = clock::timeout(RESPONSE_MAX, client.members()).await else { return None };
    own_of(&members).cloned()
}

/// `None` if a broker is there and has no metadata, as a node without a leader.
///
/// # Errors
/// Why no broker is there.
async fn metadata(address: &str, dialer: &Dialer) -> Result<Option<MetadataResponse>, String> {
    let greeted = clock::timeout(RESPONSE_MAX, Connection::open(dialer, address));
    let greeted = greeted.await.map_err(|_| format!("no response within {RESPONSE_MAX:?}"))?;
    let mut connection = greeted.map_err(|error| error.to_string())?;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    Ok(clock::timeout(RESPONSE_MAX, connection.call(&request)).await.ok().and_then(Result::ok))
}
