//! `ListClients` in `log.v1.AdminService`: which applications use this node or the cluster, and how much of it.

mod shares;

use crate::service::{Service, quota_user};
use crate::usage::client_group::ClientGroup;
use crate::usage::client_traffic::RecentTraffic;
use seedlog_api::ApiError;
use seedlog_api::raft_v1::ReportSubject;
use seedlog_api::v1::{ClientUsage, ListClientsRequest, ListClientsResponse};
use seedlog_runtime::clock;
use seedlog_runtime::memory::accounts;
use shares::{AllShares, LISTED_SHARES_MAX};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Keeps a response below 2 MiB.
const LISTED_CLIENTS_MAX: usize = 2000;

#[derive(Default)]
struct GroupUsage {
    connections: u32,
    traffic: RecentTraffic,
}

/// Lists the clients that are connected or have been lately. Does not need a leader.
///
/// # Errors
/// If the caller may not administer the cluster.
pub async fn list_clients(service: &Service, request: ListClientsRequest) -> Result<ListClientsResponse, ApiError> {
    service.open_cluster()?;
    let mut all = own_clients(service);
    if !request.all_nodes {
        return Ok(all);
    }

    let leader_id = service.monitor().status().leader_id;
    for (member, report) in service.monitor().peer_reports(ReportSubject::Clients).await {
        match report {
            Some(list) => add_node(&mut all, list, leader_id == Some(member.node_id)),
            None => all.missing_nodes.push(member.name),
        }
    }
    Ok(most_important(all))
}

pub fn own_clients(service: &Service) -> ListClientsResponse {
    let status = service.monitor().status();
    let member = status.members.into_iter().find(|member| member.node_id == status.node_id);
    let node = member.map_or_else(|| service.rpc_addr().to_owned(), |member| member.name);
    let shares = AllShares::measure(service);

    let mut groups = BTreeMap::<ClientGroup, GroupUsage>::new();
    for (group, traffic) in service.usage().client_traffic.recent(clock::now()) {
        groups.insert(group, GroupUsage { connections: 0, traffic });
    }
    for client in accounts().connected_clients() {
        let usage = groups.entry(ClientGroup::of(&client)).or_default();
        usage.connections += 1;
        usage.traffic.client_ids.add(&client);
    }

    let mut clients: Vec<_> = groups.iter().map(|(group, usage)| describe(group, usage, &shares, &node)).collect();
    let mut shares = shares.most_used(service);
    let all_shares = shares.iter_mut().chain(clients.iter_mut().flat_map(|client| &mut client.largest_share));
    all_shares.filter(|share| share.is_local).for_each(|share| share.node.clone_from(&node));
    most_important(ListClientsResponse { clients, shares, nodes: vec![node], ..ListClientsResponse::default() })
}

/// All nodes report the shares of the replicated state. The leader's count, because its limits apply to the cluster.
fn add_node(all: &mut ListClientsResponse, mut list: ListClientsResponse, is_leader: bool) {
    let superseded = if is_leader { &mut all.shares } else { &mut list.shares };
    superseded.retain(|share| share.is_local);
    all.shares.extend(list.shares);
    all.clients.extend(list.clients);
    all.omitted_clients += list.omitted_clients;
    all.nodes.extend(list.nodes);
}

fn most_important(mut list: ListClientsResponse) -> ListClientsResponse {
    list.clients.sort_by_key(|client| Reverse(client.importance()));
    list.omitted_clients += list.clients.len().saturating_sub(LISTED_CLIENTS_MAX) as u32;
    list.clients.truncate(LISTED_CLIENTS_MAX);
    list.shares.sort_by(|one, other| other.fraction().total_cmp(&one.fraction()));
    list.shares.truncate(LISTED_SHARES_MAX);
    list
}

fn describe(group: &ClientGroup, usage: &GroupUsage, shares: &AllShares, node: &str) -> ClientUsage {
    let name = group.name();
    let GroupUsage { connections, traffic } = usage;
    ClientUsage {
        user: quota_user(name.subject.as_deref()),
        client_id: traffic.client_ids.to_string(),
        host: name.host.map(|host| host.to_string()).unwrap_or_default(),
        connections: *connections,
        produced_bytes_per_s: traffic.produced_bytes_per_s,
        consumed_bytes_per_s: traffic.consumed_bytes_per_s,
        throttle_ms: traffic.longest_throttle.as_millis() as u64,
        largest_share: shares.largest_of(&name.owner()),
        node: node.to_owned(),
    }
}
