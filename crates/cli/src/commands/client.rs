//! `seedlog client list`: asks each node which applications use it, and how much.

use crate::commands::status::{self, NodeStatus};
use crate::connect::{self, Connection, RespondingNode, own_entry};
use crate::failure::{Exit, Failure};
use crate::output::{self, Output, counted};
use crate::table::table;
use futures_util::future::join_all;
use indicatif::HumanBytes;
use seedlog_client::{ClientUsage, Dialer, ListClientsResponse, Share};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// A smaller part of a share is shown as a dash.
const SHOWN_FRACTION_MIN: f64 = 0.01;

pub const LIST_HELP: &str = "\
Each row stands for the connections of one user and host to one node. Kafka clients whose ids differ only in a number
share a row, such as `billing-*`. Clients near the end of a share come first, then the throttled ones, then the
busiest. You need the permission to administer the cluster.

PRODUCED       bytes per second, over the last 10 to 20 seconds
CONSUMED       the same for reads
THROTTLED      the longest delay by a quota in that time; see `seedlog quota`
LARGEST SHARE  the share of a limit that the application uses most; at 100%,
               its requests are refused or wait

A second table lists the shares that are used most. Without authentication, producers, groups and transactional ids
belong to topics or names and not to clients, so their shares appear only there. A node that does not respond is
reported on stderr.

Examples:
  seedlog client list
  seedlog client list --output json | jq '.clients[] | select(.throttle_ms > 0)'";

/// The response of one node.
struct NodeClients {
    node: String,
    response: ListClientsResponse,
}

/// A client or a share, and the node that has reported it.
struct Row<'a, T> {
    node: &'a str,
    item: &'a T,
}

pub async fn list(connection: Connection, format: Output) -> Exit {
    let nodes = query_nodes(&connection).await?;
    let mut clients = rows(&nodes, |response| &response.clients);
    clients.sort_by_key(|row| Reverse(row.item.importance()));
    let mut shares = rows(&nodes, |response| &response.shares);
    // All nodes report the shares of the replicated state. The first one stands for the cluster.
    shares.retain(|row| row.item.is_local || row.node == nodes[0].node);
    shares.sort_by(|one, other| other.item.fraction().total_cmp(&one.item.fraction()));
    let omitted: u64 = nodes.iter().map(|node| u64::from(node.response.omitted_clients)).sum();

    let head =
        ["USER", "CLIENT ID", "HOST", "NODE", "CONNECTIONS", "PRODUCED", "CONSUMED", "THROTTLED", "LARGEST SHARE"];
    let mut text = table(head, clients.iter().map(client_cells));
    if omitted > 0 {
        text += &format!("This list omits {}.\n", counted(omitted, "less active client"));
    }
    if !shares.is_empty() {
        text += "\n";
        text += &table(["OWNER", "LIMIT", "NODE", "USED", "SHARE", "USAGE"], shares.iter().map(share_cells));
    }

    let json = json!({
        "clients": Vec::from_iter(clients.iter().map(client_json)),
        "omitted_clients": omitted,
        "shares": Vec::from_iter(shares.iter().map(|row| share_json(row.node, row.item))),
    });
    output::result(format, &json, &text)
}

/// Returns at least one response. The leader's comes first, because its limits apply to the cluster.
async fn query_nodes(connection: &Connection) -> Result<Vec<NodeClients>, Failure> {
    let RespondingNode { addr, client, members } = connect::node(connection).await?;
    let response = client.list_clients().await.map_err(|error| Failure::call(&addr, error))?;
    let first = own_entry(&members).cloned().unwrap_or_default();
    let mut nodes = vec![NodeClients { node: first.name.clone(), response }];

    let dialer = connection.credentials.dialer()?;
    let members = status::discover_nodes(members, &dialer).await;
    if status::have_one_address(&members) {
        eprintln!("seedlog: all nodes are behind one address, so the list has only the clients of {}", first.name);
        return Ok(nodes);
    }

    let others: Vec<_> = members.iter().filter(|member| member.is_member() && member.listed.id != first.id).collect();
    let responses = join_all(others.iter().map(|member| query_member(member, &dialer))).await;
    for (member, response) in others.iter().zip(responses) {
        let node = member.name();
        match response {
            Ok(response) if member.listed.is_leader => nodes.insert(0, NodeClients { node, response }),
            Ok(response) => nodes.push(NodeClients { node, response }),
            Err(error) => eprintln!("seedlog: the list lacks the clients of {node}: {error}"),
        }
    }
    Ok(nodes)
}

async fn query_member(member: &NodeStatus, dialer: &Dialer) -> Result<ListClientsResponse, String> {
    // Do not wait a second time for a node that has not responded.
    let own = member.self_report.as_ref().map_err(String::clone)?;
    let client = connect::client(&member.listed.rpc_addr, dialer).map_err(|error| error.to_string())?;
    client.of_cluster(Some(&own.cluster_id)).list_clients().await.map_err(|error| error.to_string())
}

fn rows<T>(nodes: &[NodeClients], items: impl Fn(&ListClientsResponse) -> &Vec<T>) -> Vec<Row<'_, T>> {
    let mut rows = Vec::new();
    for NodeClients { node, response } in nodes {
        rows.extend(items(response).iter().map(|item| Row { node, item }));
    }
    rows
}

fn client_cells(&Row { node, item: client }: &Row<'_, ClientUsage>) -> [String; 9] {
    let dash = || "-".to_owned();
    let name = |name: &str| if name.is_empty() { dash() } else { name.to_owned() };
    let rate = |bytes: u64| if bytes == 0 { dash() } else { format!("{}/s", HumanBytes(bytes)) };
    let share = client.largest_share.as_ref().filter(|share| share.fraction() >= SHOWN_FRACTION_MIN);
    [
        name(&client.user),
        name(&client.client_id),
        name(&client.host),
        node.to_owned(),
        client.connections.to_string(),
        rate(client.produced_bytes_per_s),
        rate(client.consumed_bytes_per_s),
        if client.throttle_ms == 0 { dash() } else { format!("{} ms", client.throttle_ms) },
        share.map_or_else(dash, |share| format!("{} of {}", percent(share), share.limit)),
    ]
}

fn share_cells(&Row { node, item: share }: &Row<'_, Share>) -> [String; 6] {
    let is_bytes = share.limit.ends_with("_bytes");
    let amount = |amount: u64| if is_bytes { HumanBytes(amount).to_string() } else { amount.to_string() };
    let node = if share.is_local { node } else { "all" };
    [share.owner.clone(), share.limit.clone(), node.to_owned(), amount(share.used), amount(share.max), percent(share)]
}

fn percent(share: &Share) -> String {
    format!("{}%", (100.0 * share.fraction()).floor())
}

/// The names are those of `GET /v1/clients`.
fn client_json(&Row { node, item: client }: &Row<'_, ClientUsage>) -> Value {
    json!({
        "node": node,
        "user": client.user,
        "client_id": client.client_id,
        "host": client.host,
        "connections": client.connections,
        "produced_bytes_per_s": client.produced_bytes_per_s,
        "consumed_bytes_per_s": client.consumed_bytes_per_s,
        "throttle_ms": client.throttle_ms,
        "largest_share": client.largest_share.as_ref().map(|share| share_json(node, share)),
    })
}

/// A share of the replicated state has no node.
fn share_json(node: &str, Share { owner, limit, used, max, is_local }: &Share) -> Value {
    json!({ "node": is_local.then_some(node), "owner": owner, "limit": limit, "used": used, "max": max })
}
