//! The nodes as Kafka's clients see them. The Raft leader leads all partitions, and the voters are their replicas.

use crate::servers::shown_id;
use crate::service::Service;
use seedlog_api::v1::{Liveness, Server};
use seedlog_kafka::messages::Broker;
use seedlog_raft::{Member, broker_id};

pub struct Brokers {
    /// The nodes that a client may call.
    pub listed: Vec<Broker>,
    /// One of the listed nodes.
    pub leader_id: i32,
    pub replicas: Vec<i32>,
}

impl Brokers {
    /// A caller without rights learns only of this node.
    pub fn for_caller(service: &Service, has_rights: bool) -> Brokers {
        let (status, gossip) = (service.monitor().status(), service.gossip_servers());
        let leader = status.leader_id.filter(|_| has_rights).unwrap_or(status.node_id);
        let is_gone = |it: &Server| it.gossip.as_ref().is_some_and(|gossip| gossip.liveness() != Liveness::Alive);
        let is_listed = |member: &&Member| {
            [leader, status.node_id].contains(&member.node_id)
                || (has_rights && !gossip.iter().any(|it| it.id == shown_id(member.node_id) && is_gone(it)))
        };
        Brokers {
            listed: status.members.iter().filter(is_listed).filter_map(|member| broker(service, member)).collect(),
            leader_id: broker_id(leader),
            replicas: status.members.iter().filter(|it| it.voter).map(|it| broker_id(it.node_id)).collect(),
        }
    }
}

fn broker(service: &Service, member: &Member) -> Option<Broker> {
    let address = service.addrs_outside().map_or_else(|| Some(member.rpc_addr.clone()), |it| it.of(&member.name))?;
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']).to_owned();
    Some(Broker { id: broker_id(member.node_id), host, port: port.parse().ok()?, rack: None })
}
