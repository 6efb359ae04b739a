//! `seedlog client list`: shows which applications use the nodes, and how much.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::{Exit, Failure};
use crate::output::table::table;
use crate::output::{self, Output, counted};
use crate::printable;
use indicatif::HumanBytes;
use seedlog_api::json::ClientListJson;
use seedlog_client::{ClientUsage, ListClientsResponse, Share};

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

pub async fn list(connection: Connection, format: Output) -> Exit {
    let RespondingNode { addr, client, .. } = connect::node(&connection).await?;
    let list = client.list_clients().await.map_err(|error| Failure::call(&addr, error))?;
    for node in &list.missing_nodes {
        eprintln!("seedlog: the list lacks the clients of {}, which is unreachable", printable::line(node));
    }
    let ListClientsResponse { clients, shares, omitted_clients, .. } = &list;
    let omitted = u64::from(*omitted_clients);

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

    output::result(format, &ClientListJson::of(&list), &text)
}

fn client_cells(client: &ClientUsage) -> [String; 9] {
    let dash = || "-".to_owned();
    let name = |name: &str| if name.is_empty() { dash() } else { name.to_owned() };
    let rate = |bytes: u64| if bytes == 0 { dash() } else { format!("{}/s", HumanBytes(bytes)) };
    let share = client.largest_share.as_ref().filter(|share| share.fraction() >= SHOWN_FRACTION_MIN);
    [
        name(&client.user),
        name(&client.client_id),
        name(&client.host),
        name(&client.node),
        client.connections.to_string(),
        rate(client.produced_bytes_per_s),
        rate(client.consumed_bytes_per_s),
        if client.throttle_ms == 0 { dash() } else { format!("{} ms", client.throttle_ms) },
        share.map_or_else(dash, |share| format!("{} of {}", percent(share), share.limit)),
    ]
}

fn share_cells(share: &Share) -> [String; 6] {
    let is_bytes = share.limit.ends_with("_bytes");
    let amount = |amount: u64| if is_bytes { HumanBytes(amount).to_string() } else { amount.to_string() };
    let node = if share.is_local { &share.node } else { "all" };
    [share.owner.clone(), share.limit.clone(), node.to_owned(), amount(share.used), amount(share.max), percent(share)]
}

fn percent(share: &Share) -> String {
    format!("{}%", (100.0 * share.fraction()).floor())
}
