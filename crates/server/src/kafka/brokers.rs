//! The nodes as Kafka clients see them. The Raft leader leads all partitions, and the voters are their replicas.

use crate::service::Service;
use seedlog_api::v1::{Liveness, Server};
use seedlog_kafka::messages::Broker;
use seedlog_raft::{Member, broker_id};
use seedlog_runtime::host_port::HostPort;
use seedlog_runtime::ids::NodeId;
use seedlog_state::FeatureLevel;

/// The brokers that a response presents to one caller.
pub struct Brokers {
    /// The nodes that a client may call.
    pub listed: Vec<Broker>,
    /// The listed broker that is presented as the partition leader, controller and coordinator.
    pub leader_id: i32,
    /// The broker ids of the voters. The leader comes first, because monitoring tools treat the first replica as the
    /// preferred leader.
    voters: Vec<i32>,
}

impl Brokers {
    /// Lists the brokers with the addresses that the caller can use, omitting followers that gossip reports as not
    /// alive. A caller without any permission is told only the address of this node.
    pub fn for_caller(service: &Service, is_authorized: bool) -> Brokers {
        let external_addrs = service.external_kafka_addrs();
        let status = service.monitor().status();
        let gossip = service.gossip_servers();
        let broker_of = |member: &Member| {
            let address =
                external_addrs.map_or_else(|| Some(member.rpc_addr.clone()), |addrs| addrs.of_node(&member.name))?;
            let rack = service.monitor().rack_of(member.node_id);
            broker_at(broker_id(member.node_id), &address).map(|broker| Broker { rack, ..broker })
        };

        // If the leader is unknown, or has no address for this caller, this node presents itself as the leader.
        let has_address = |id: &NodeId| status.members.iter().any(|it| it.node_id == *id && broker_of(it).is_some());
        let leader = status.leader_id.filter(|id| is_authorized && has_address(id)).unwrap_or(status.node_id);

        let is_gone = |it: &Server| it.gossip.as_ref().is_some_and(|gossip| gossip.liveness() != Liveness::Alive);
        let is_listed = |member: &&Member| {
            [leader, status.node_id].contains(&member.node_id)
                || (is_authorized && !gossip.iter().any(|it| it.id == member.node_id.to_string() && is_gone(it)))
        };

        let mut voters: Vec<i32> =
            status.members.iter().filter(|it| it.voter).map(|it| broker_id(it.node_id)).collect();
        voters.sort_by_key(|id| *id != broker_id(leader));
        let listed = status.members.iter().filter(is_listed).filter_map(broker_of).collect();
        let brokers = Brokers { listed, leader_id: broker_id(leader), voters };
        match single_address(service) {
            Some(address) if status.level >= FeatureLevel::V0_3 => brokers.behind(address),
            Some(address) => Brokers { voters: vec![brokers.leader_id], ..brokers }.behind(address),
            None => brokers,
        }
    }

    /// The voters at one address, such as that of a load balancer. A client cannot choose its node there, so the
    /// brokers have no racks, and are numbered from 0. The first one leads, so that clients need not notice an
    /// election.
    fn behind(self, address: &str) -> Brokers {
        let live_count = self.voters.iter().filter(|id| self.is_listed(**id)).count().max(1) as i32;
        Brokers {
            listed: (0..live_count).filter_map(|id| broker_at(id, address)).collect(),
            leader_id: 0,
            voters: (0..self.voters.len().max(1) as i32).collect(),
        }
    }

    pub fn is_listed(&self, id: i32) -> bool {
        self.listed.iter().any(|broker| broker.id == id)
    }

    /// Whether a client may name this broker in an assignment of replicas.
    pub fn is_known(&self, id: i32) -> bool {
        self.is_listed(id) || self.voters.contains(&id)
    }

    /// The replicas that Metadata lists for a partition: all voters, or as many as the topic's declared `factor`.
    ///
    /// The leader comes first. Live followers are preferred, and take turns from one partition to the next, so that
    /// readers can use all of them. If there are too few voters, unused ids fill the list.
    pub fn replicas(&self, factor: Option<u16>, partition: u32) -> Vec<i32> {
        let Some(factor) = factor else { return self.voters.clone() };
        let followers = self.voters.iter().copied().filter(|id| *id != self.leader_id);
        let (mut live, gone): (Vec<i32>, Vec<i32>) = followers.partition(|id| self.is_listed(*id));
        let turn = partition as usize % live.len().max(1);
        live.rotate_left(turn);

        let unused = (0..).filter(|id| !self.is_known(*id));
        [self.leader_id].into_iter().chain(live).chain(gone).chain(unused).take(factor.into()).collect()
    }
}

/// The address at which the caller reaches all nodes, if there is only one.
pub fn single_address(service: &Service) -> Option<&str> {
    service.external_kafka_addrs()?.single_address()
}

/// Whether the metadata for this caller names this node as the coordinator of all groups and transactions.
pub fn is_coordinator(service: &Service) -> bool {
    single_address(service).is_some()
        || Brokers::for_caller(service, true).leader_id == broker_id(service.monitor().status().node_id)
}

fn broker_at(id: i32, address: &str) -> Option<Broker> {
    let HostPort { host, port } = address.parse().ok()?;
    Some(Broker { id, host, port: port.into(), rack: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers(voters: &[i32], listed: &[i32]) -> Brokers {
        let listed = listed.iter().map(|id| broker_at(*id, "a:1").unwrap()).collect();
        Brokers { listed, leader_id: voters[0], voters: voters.to_vec() }
    }

    #[test]
    fn a_partition_has_as_many_replicas_as_its_topic_declares() {
        let all_alive = brokers(&[7, 8, 9], &[7, 8, 9]);
        assert_eq!(all_alive.replicas(None, 1), [7, 8, 9]);
        assert_eq!([0, 1].map(|partition| all_alive.replicas(Some(2), partition)), [[7, 8], [7, 9]]);
        assert_eq!(brokers(&[7, 8, 9], &[7, 9]).replicas(Some(2), 0), [7, 9]);
        assert_eq!(brokers(&[7, 0], &[7]).replicas(Some(3), 0), [7, 0, 1]);

        let balanced = brokers(&[7, 8, 9], &[7, 9]).behind("balancer:1");
        assert_eq!(
            (balanced.replicas(Some(3), 0), balanced.is_listed(1), balanced.is_listed(2)),
            (vec![0, 1, 2], true, false)
        );
    }
}
