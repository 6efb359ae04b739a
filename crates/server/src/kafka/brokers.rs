//! The nodes as Kafka clients see them. The Raft leader leads all partitions, and the voters are their replicas.

use crate::native::servers::shown_id;
use crate::service::Service;
use seedlog_api::v1::{Liveness, Server};
use seedlog_kafka::messages::Broker;
use seedlog_raft::{Member, broker_id};

/// The id of the broker that stands for all nodes behind one address. It is the same whichever node responds.
const ONLY_ID: i32 = 0;

pub struct Brokers {
    /// The nodes that a client may call.
    pub listed: Vec<Broker>,
    /// One of the listed nodes.
    pub leader_id: i32,
    /// The leader comes first, because monitors take the first replica for the preferred leader.
    pub replicas: Vec<i32>,
}

impl Brokers {
    /// A caller without permissions learns only of this node.
    pub fn for_caller(service: &Service, is_authorized: bool) -> Brokers {
        let outside = service.kafka_addrs_outside();
        if let Some(only) = outside.and_then(|addrs| broker(ONLY_ID, addrs.only()?)) {
            return Brokers { listed: vec![only], leader_id: ONLY_ID, replicas: vec![ONLY_ID] };
        }

        let status = service.monitor().status();
        let gossip = service.gossip_servers();
        let broker_of = |member: &Member| {
            let address = outside.map_or_else(|| Some(member.rpc_addr.clone()), |addrs| addrs.of(&member.name))?;
            broker(broker_id(member.node_id), &address)
        };

        // This node stands in for a leader that has no address for the caller.
        let has_address = |id: &u64| status.members.iter().any(|it| it.node_id == *id && broker_of(it).is_some());
        let leader = status.leader_id.filter(|id| is_authorized && has_address(id)).unwrap_or(status.node_id);

        let is_gone = |it: &Server| it.gossip.as_ref().is_some_and(|gossip| gossip.liveness() != Liveness::Alive);
        let is_listed = |member: &&Member| {
            [leader, status.node_id].contains(&member.node_id)
                || (is_authorized && !gossip.iter().any(|it| it.id == shown_id(member.node_id) && is_gone(it)))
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

/// Whether the caller takes this node for the coordinator of all groups.
pub fn is_coordinator(service: &Service) -> bool {
    let is_behind_one_address = service.kafka_addrs_outside().is_some_and(|addrs| addrs.only().is_some());
    is_behind_one_address
        || Brokers::for_caller(service, true).leader_id == broker_id(service.monitor().status().node_id)
}

fn broker(id: i32, address: &str) -> Option<Broker> {
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']).to_owned();
    Some(Broker { id, host, port: port.parse().ok()?, rack: None })
}
