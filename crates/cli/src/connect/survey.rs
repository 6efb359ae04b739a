//! Asks each node of the cluster for its state, for `seedlog status`, `seedlog doctor` and the commands that need all
//! nodes.

use super::Connection;
use crate::connect::{self, RespondingNode};
use crate::failure::Failure;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_api::health::{NoReport, NodeStatus, merge_reports, merge_survey};
use seedlog_client::{Dialer, Error, GetServersResponse};
use seedlog_runtime::clock;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// All nodes that the cluster knows: voters, learners and non-members.
///
/// # Errors
/// If no node at `--addr` responds. Other nodes need not respond.
pub async fn members(connection: &Connection) -> Result<Vec<NodeStatus>, Failure> {
    let first = connect::node(connection).await?;
    let reached = ask_directly(first.members.clone(), &connection.credentials.dialer()?).await;
    Ok(complete_through(&first, reached).await)
}

/// How long the command waits for the other nodes after the first response. A node without a leader responds after 2 s.
const OTHER_RESPONSES_TIMEOUT: Duration = Duration::from_millis(2300);

/// All nodes that the cluster knows, as this machine reaches them.
pub async fn ask_directly(first: GetServersResponse, dialer: &Dialer) -> Vec<NodeStatus> {
    let deadline = clock::now() + OTHER_RESPONSES_TIMEOUT;
    let mut reports = Vec::new();
    let mut failures = BTreeMap::new();
    let mut known = BTreeSet::new();
    let mut asked = FuturesUnordered::new();
    let mut newest = Some(first);
    loop {
        if let Some(report) = newest.take() {
            for server in report.servers.iter().chain(&report.non_members) {
                if !server.rpc_addr.is_empty() && known.insert(server.rpc_addr.clone()) {
                    asked.push(ask_node(server.rpc_addr.clone(), dialer.clone()));
                }
            }
            reports.push(report);
        }
        match clock::timeout(deadline - clock::now(), asked.next()).await {
            Ok(Some((_, Ok(report)))) => newest = Some(report),
            Ok(Some((addr, Err(why)))) => _ = failures.insert(addr, why),
            Ok(None) | Err(_) => break,
        }
    }
    merge_reports(&reports, |listed| failures.get(&listed.rpc_addr).cloned().unwrap_or(NoReport::Unreachable))
}

/// Completes the result of [`ask_directly`] if this machine cannot choose its node, as through a load balancer or a
/// forwarded port. The node `first` then asks the others.
pub async fn complete_through(first: &RespondingNode, nodes: Vec<NodeStatus>) -> Vec<NodeStatus> {
    let reached = nodes.iter().filter(|node| node.self_report != Err(NoReport::Unreachable)).count();
    if nodes.len() == reached || (reached > 1 && !have_one_address(&nodes)) {
        return nodes;
    }
    first.client.survey_servers().await.map_or(nodes, |survey| merge_survey(&survey))
}

/// Whether several members have the same address, that of a load balancer. A command cannot choose its node then.
pub fn have_one_address(nodes: &[NodeStatus]) -> bool {
    nodes.iter().filter(|node| node.is_member()).count() > 1
        && nodes.iter().all(|node| node.listed.rpc_addr == nodes[0].listed.rpc_addr)
}

async fn ask_node(addr: String, dialer: Dialer) -> (String, Result<GetServersResponse, NoReport>) {
    let report = match connect::client(&addr, &dialer) {
        Ok(client) => client.members().await.map_err(|error| match error {
            Error::Server(error) => NoReport::Refused(error.to_string()),
            _ => NoReport::Unreachable,
        }),
        Err(error) => Err(NoReport::Refused(error.to_string())),
    };
    (addr, report)
}
