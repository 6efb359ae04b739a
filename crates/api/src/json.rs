//! The JSON forms that the HTTP API and `seedlog --output json` share. Either may add fields of its own.
//!
//! `proto/log/v1/openapi.json` describes them. A message whose form has exactly its fields is listed in `build.rs`.

use crate::v1::{
    BlockingTransaction, ClientUsage, Finding, Gossip, Group, GroupMember, ListClientsResponse, Share, ShareGroup,
};
use serde::Serialize;

#[derive(Serialize)]
pub struct GroupSummaryJson<'a> {
    name: &'a str,
    generation: u32,
    is_rebalancing: bool,
    protocol: &'a str,
    strategy: &'a str,
    member_count: usize,
    topics: Vec<&'a str>,
    lag: Option<u64>,
    lag_ms: Option<u64>,
    status: &'static str,
    uncommitted_partitions: usize,
}

impl GroupSummaryJson<'_> {
    pub fn of(group: &Group) -> GroupSummaryJson<'_> {
        GroupSummaryJson {
            name: &group.name,
            generation: group.generation,
            is_rebalancing: group.is_rebalancing,
            protocol: &group.protocol,
            strategy: &group.strategy,
            member_count: group.members.len(),
            topics: group.topics.iter().map(|topic| &*topic.name).collect(),
            lag: group.lag(),
            lag_ms: group.lag_ms(),
            status: group.status().name(),
            uncommitted_partitions: group.uncommitted_partitions(),
        }
    }
}

#[derive(Serialize)]
pub struct GroupJson<'a> {
    #[serde(flatten)]
    summary: GroupSummaryJson<'a>,
    members: &'a [GroupMember],
    partitions: Vec<GroupPartitionJson<'a>>,
    blocking_transactions: Vec<BlockingTransactionJson<'a>>,
    /// Null unless it is a share group.
    share: Option<&'a ShareGroup>,
}

#[derive(Serialize)]
struct GroupPartitionJson<'a> {
    topic: &'a str,
    partition: u32,
    offset: Option<u64>,
    first_offset: u64,
    next_offset: u64,
    lag: Option<u64>,
    lag_ms: Option<u64>,
    stalled_ms: Option<u64>,
    member_id: &'a str,
}

#[derive(Serialize)]
struct BlockingTransactionJson<'a> {
    /// Null if the caller may not see it.
    transactional_id: Option<&'a String>,
    age_ms: u64,
    topic: &'a str,
    partitions: &'a [u32],
}

impl GroupJson<'_> {
    pub fn of(group: &Group) -> GroupJson<'_> {
        let mut partitions = Vec::new();
        let mut blocking_transactions = Vec::new();
        for topic in &group.topics {
            partitions.extend(topic.partitions.iter().map(|it| GroupPartitionJson {
                topic: &topic.name,
                partition: it.partition,
                offset: it.offset,
                first_offset: it.first_offset,
                next_offset: it.next_offset,
                lag: it.lag,
                lag_ms: it.lag_ms,
                stalled_ms: it.stalled_ms,
                member_id: &it.member_id,
            }));
            for BlockingTransaction { transactional_id, age_ms, partitions, .. } in &topic.blocking_transactions {
                blocking_transactions.push(BlockingTransactionJson {
                    transactional_id: Some(transactional_id).filter(|id| !id.is_empty()),
                    age_ms: *age_ms,
                    topic: &topic.name,
                    partitions,
                });
            }
        }
        GroupJson {
            summary: GroupSummaryJson::of(group),
            members: &group.members,
            partitions,
            blocking_transactions,
            share: group.share.as_ref(),
        }
    }
}

#[derive(Serialize)]
pub struct ClientListJson<'a> {
    clients: Vec<ClientJson<'a>>,
    omitted_clients: u32,
    missing_nodes: &'a [String],
    shares: Vec<ShareJson<'a>>,
}

#[derive(Serialize)]
struct ClientJson<'a> {
    node: &'a str,
    user: &'a str,
    client_id: &'a str,
    host: &'a str,
    connections: u32,
    produced_bytes_per_s: u64,
    consumed_bytes_per_s: u64,
    throttle_ms: u64,
    largest_share: Option<ShareJson<'a>>,
}

#[derive(Serialize)]
struct ShareJson<'a> {
    /// Null for a share of the replicated state.
    node: Option<&'a str>,
    owner: &'a str,
    limit: &'a str,
    used: u64,
    max: u64,
    is_local: bool,
}

impl ClientListJson<'_> {
    pub fn of(list: &ListClientsResponse) -> ClientListJson<'_> {
        ClientListJson {
            clients: list.clients.iter().map(client_json).collect(),
            omitted_clients: list.omitted_clients,
            missing_nodes: &list.missing_nodes,
            shares: list.shares.iter().map(share_json).collect(),
        }
    }
}

fn client_json(client: &ClientUsage) -> ClientJson<'_> {
    ClientJson {
        node: &client.node,
        user: &client.user,
        client_id: &client.client_id,
        host: &client.host,
        connections: client.connections,
        produced_bytes_per_s: client.produced_bytes_per_s,
        consumed_bytes_per_s: client.consumed_bytes_per_s,
        throttle_ms: client.throttle_ms,
        largest_share: client.largest_share.as_ref().map(share_json),
    }
}

fn share_json(share: &Share) -> ShareJson<'_> {
    let Share { ref owner, ref limit, used, max, is_local, ref node } = *share;
    ShareJson { node: is_local.then_some(node), owner, limit, used, max, is_local }
}

#[derive(Serialize)]
pub struct FindingJson<'a> {
    reason: &'a str,
    pub certainty: String,
    what: &'a str,
    advice: &'a str,
}

impl FindingJson<'_> {
    pub fn of(finding: &Finding) -> FindingJson<'_> {
        let certainty = finding.certainty().as_str_name().trim_start_matches("CERTAINTY_").to_lowercase();
        FindingJson { reason: &finding.reason, certainty, what: &finding.what, advice: &finding.advice }
    }
}

#[derive(Serialize)]
pub struct GossipJson {
    addr: String,
    liveness: &'static str,
    gone_ms: u64,
}

impl GossipJson {
    pub fn of(gossip: &Gossip) -> GossipJson {
        GossipJson { addr: gossip.addr.clone(), liveness: gossip.liveness().name(), gone_ms: gossip.gone_ms }
    }
}
