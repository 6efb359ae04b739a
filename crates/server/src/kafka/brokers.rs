//! The nodes as Kafka clients see them. The Raft leader leads all partitions, and the voters are their replicas.

use crate::native::servers::format_node_id;
use crate::service::Service;
use seedlog_api::v1::{Liveness, Server};
use seedlog_kafka::messages::Broker;
use seedlog_raft::{Member, broker_id};

/// The broker id that is used when clients reach all nodes through one address, such as a load balancer. The cluster
/// then appears as a single broker, whichever node responds.
const SINGLE_BROKER_ID: i32 = 0;

/// The brokers that a response presents to one caller.
pub struct Brokers {
    /// The nodes that a client may call.
    pub listed: Vec<Broker>,
    /// The listed broker that is presented as the partition leader, controller and coordinator.
    pub leader_id: i32,
    /// The broker ids of the voters. The leader comes first, because monitoring tools treat the first replica as the
    /// preferred leader.
    pub replicas: Vec<i32>,
}

impl Brokers {
    /// Lists the brokers with the addresses that the caller can use, omitting followers that gossip reports as not
    /// alive. A caller without any permission is told only the address of this node.
    pub fn for_caller(service: &Service, is_authorized: bool) -> Brokers {
        let external_addrs = service.external_kafka_addrs();
        if let Some(only) = external_addrs.and_then(|addrs| broker_at(SINGLE_BROKER_ID, addrs.single_address()?)) {
            return Brokers { listed: vec![only], leader_id: SINGLE_BROKER_ID, replicas: vec![SINGLE_BROKER_ID] };
        }

        let status = service.monitor().status();
        let gossip = service.gossip_servers();
        let broker_of = |member: &Member| {
            let address =
                external_addrs.map_or_else(|| Some(member.rpc_addr.clone()), |addrs| addrs.of_node(&member.name))?;
            broker_at(broker_id(member.node_id), &address)
        };

        // If the leader is unknown, or has no address for this caller, this node presents itself as the leader.
        let has_address = |id: &u64| status.members.iter().any(|it| it.node_id == *id && broker_of(it).is_some());
        let leader = status.leader_id.filter(|id| is_authorized && has_address(id)).unwrap_or(status.node_id);

        let is_gone = |it: &Server| it.gossip.as_ref().is_some_and(|gossip| gossip.liveness() != Liveness::Alive);
        let is_listed = |member: &&Member| {
            [leader, status.node_id].contains(&member.node_id)
                || (is_authorized && !gossip.iter().any(|it| it.id == format_node_id(member.node_id) && is_gone(it)))
        };

        let mut replicas: Vec<i32> =
            status.members.iter().filter(|it| it.voter).map(|it| broker_id(it.node_id)).collect();
        replicas.sort_by_key(|id| *id != broker_id(leader));
        Brokers {
            listed: status.members.iter().filter(is_listed).filter_map(broker_of).collect(),
            leader_id: broker_id(leader),
            replicas,
        }
    }
}

/// Whether the metadata for this caller names this node as the coordinator of all groups and transactions.
pub fn is_coordinator(service: &Service) -> bool {
    let is_behind_one_address = service.external_kafka_addrs().is_some_and(|addrs| addrs.single_address().is_some());
    is_behind_one_address
        || Brokers::for_caller(service, true).leader_id == broker_id(service.monitor().status().node_id)
}

fn broker_at(id: i32, address: &str) -> Option<Broker> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']).to_owned();
    Some(Broker { id, host, port: port.parse().ok()?, rack: None })
}
