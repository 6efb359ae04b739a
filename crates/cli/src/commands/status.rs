//! `seedlog status`: reports whether the cluster is healthy, and the state of each node.
//!
//! The command gets the list of nodes from `--addr`, and then queries each of them. The membership is taken from the
//! best informed response, normally the leader's, and each node's details from its own response. Other commands, such
//! as `seedlog doctor`, use the resulting [`NodeStatus`] values too.

use crate::access_drift;
use crate::connect::{self, Connection, is_own, own_entry};
use crate::failure::{self, Exit, Failure};
use crate::moment::Age;
use crate::output::{self, Output, counted};
use crate::size::Size;
use crate::table::{or_dash, table};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use indicatif::DecimalBytes;
use seedlog_client::{
    Dialer, Error, Finding, GetServersResponse, Gossip, HeldBack, LimitWarning, Liveness, Role, Server,
};
use seedlog_runtime::clock;
use seedlog_state::FeatureLevel;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;

/// How long the command waits for the other nodes after the first response. A node without a leader responds after 2 s.
const OTHER_RESPONSES_TIMEOUT: Duration = Duration::from_millis(2300);

pub const HELP: &str = "\
The first line says whether the cluster is healthy: it has a leader, all members respond and are ready, none has a
full disk or a damaged log, and all have the same policy files and the same `passwords` setting. A cluster
with two voters is never healthy, because neither of them can restart without an outage.

Exits with 0 if the cluster is healthy, and with 1 otherwise. To check only that one node
responds, use `seedlog node ping`. If only the node at --addr is reachable, for example through a forwarded port,
the readiness of the other members is unknown; the command then exits with 0 if gossip reports them alive.

ROLE       leader, voter, learner (receives the log, does not vote yet), or non-member:
           a node known only through gossip, such as a removed node
RECORDS    number of records on the node, across all topics
LAG        log entries by which the node is behind, as seen by the leader
LEVEL      the cluster's feature level, and the newest one that the node supports: see
           `seedlog cluster raise-level`
FREE       free space on the node's disk
STATE      whether the node responded and is ready; for an unhealthy node,
           also its gossip state

All topics share the segments of one log, and a node removes only its oldest segments. Topics whose old records
prevent a lot of disk space from being reclaimed are listed below the table. Warnings also appear there when topics,
producers, consumer groups, connections or pending writes reach 80 % of a limit or of an application's share, when a
node has less memory than the others, and when the feature level can be raised.

`seedlog cluster nodes` shows the node ids. With --output json the result is an object with `is_healthy`, `verdict` and
a `members` list, which has more fields than the table; unknown values are null.

Examples:
  seedlog status
  seedlog status --addr 127.0.0.1:8410
  seedlog status --output json | jq -r '.members[] | select(.error != null).name'";

/// A node of the cluster, or a node that the cluster knows by gossip only.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeStatus {
    /// The node as the best informed node lists it.
    pub listed: Server,
    pub role: &'static str,
    /// The node as it describes itself, or why there is no response.
    pub self_report: Result<Server, String>,
    /// How many entries of the leader's log the node does not have, as far as the leader knows.
    pub lag: Option<u64>,
    /// The nodes' own addresses are unreachable from this machine, so a missing response says nothing about the node.
    pub is_out_of_reach: bool,
}

const NON_MEMBER: &str = "non-member";
/// The error of a node that does not respond.
pub const UNREACHABLE: &str = "unreachable";

pub async fn run(connection: Connection, format: Output) -> Exit {
    let members = members(&connection).await?;
    let members_json: Vec<Value> = members.iter().map(as_json).collect();
    let HealthVerdict { is_healthy, summary } = verdict(&members);
    let json = json!({ "is_healthy": is_healthy, "verdict": summary, "members": members_json });

    let mut text = format!("{summary}\n\n{}", as_text(&members));
    if let Some(held) = held_back(&members) {
        text += &format!("\nDisk space cannot be reclaimed: {}.\nWhat to do: {}.\n", held.what, held.advice);
    }
    text += &limit_warnings_text(&members);
    text += &raise_level_hint(&members).unwrap_or_default();

    output::result(format, &json, &text)?;
    for warning in members.iter().filter_map(|member| slow_disk_warning(member, &members)) {
        eprintln!("seedlog: {warning}");
    }
    Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(failure::FAILED) })
}

#[derive(Debug, PartialEq)]
struct HealthVerdict {
    is_healthy: bool,
    /// The first line of the output, which lists the problems if there are any.
    summary: String,
}

fn verdict(nodes: &[NodeStatus]) -> HealthVerdict {
    let (members, non_members): (Vec<&NodeStatus>, Vec<&NodeStatus>) = nodes.iter().partition(|node| node.is_member());
    let ready = members.iter().filter(|member| member.is_ready()).count();
    let listed = members.iter().find(|member| member.listed.is_leader);
    // A node is ready only while it hears its leader.
    let leader =
        listed.filter(|leader| leader.is_ready() || (leader.self_report.is_err() && leader.is_alive() && ready > 0));
    let leads = match (leader, listed) {
        (Some(leader), _) => format!("{} is the leader", leader.name_and_id()),
        (None, Some(elected)) if elected.self_report.as_ref().is_ok_and(|own| own.is_leader) => {
            format!("{} is the leader but is not ready", elected.name_and_id())
        }
        (None, Some(last)) => format!("no leader (the last leader was {})", last.name_and_id()),
        (None, None) => "no leader".to_owned(),
    };

    let mut counts = format!("{ready} of {} ready", counted(members.len() as u64, "node"));
    let unasked = members.iter().filter(|member| member.is_only_out_of_reach()).count();
    if unasked > 0 {
        counts += &format!(", {unasked} alive and not reachable from here");
    }

    let mut problems = problems_text(&members, &non_members);
    for drift in access_findings(nodes) {
        problems += &format!(" Access control: {}.", drift.what);
    }
    if has_two_voters(nodes) {
        problems += " There are only two voters, so writes stop when either of them does; add a third node.";
    }
    let is_healthy = leader.is_some() && problems.is_empty();
    let state = if !is_healthy {
        "has a problem"
    } else if unasked > 0 {
        "appears healthy from this machine"
    } else {
        "is healthy"
    };
    HealthVerdict { is_healthy, summary: format!("The cluster {state}: {leads}, {counts}.{problems}") }
}

/// Whether there are exactly two voters. Such a cluster loses its majority when either of them fails.
pub fn has_two_voters(nodes: &[NodeStatus]) -> bool {
    nodes.iter().filter(|node| matches!(node.listed.role(), Role::Leader | Role::Voter)).count() == 2
}

/// The differences in access control among the members that have responded.
pub fn access_findings(nodes: &[NodeStatus]) -> Vec<Finding> {
    let responses: Vec<&Server> =
        nodes.iter().filter(|node| node.is_member()).flat_map(|node| &node.self_report).collect();
    access_drift::findings(&responses)
}

/// One sentence for each problem, each with a leading space.
fn problems_text(members: &[&NodeStatus], non_members: &[&NodeStatus]) -> String {
    let mut text = String::new();
    for member in members {
        if !member.is_ready() && !member.is_only_out_of_reach() {
            text += &format!(" {}: {}.", member.name_and_id(), member.state_text());
        }
    }

    for member in members.iter().filter(|member| member.is_ready()) {
        for problem in member.self_report.iter().flat_map(|own| &own.problems) {
            text += &format!(" {}: {problem}.", member.name_and_id());
        }
    }

    let is_foreign = |node: &NodeStatus| {
        let id = &node.listed.cluster_id;
        !id.is_empty() && members.first().is_some_and(|member| member.listed.cluster_id != *id)
    };
    for node in non_members {
        let has_empty_log = node.self_report.as_ref().is_ok_and(|own| own.last_index == 0);
        if has_empty_log && !is_foreign(node) {
            text += &format!(" {} is waiting to join; the leader's log says why.", node.name_and_id());
        }
    }

    for node in non_members {
        if node.is_alive() && is_foreign(node) {
            text += &format!(" {} belongs to another cluster, with another log.", node.name_and_id());
        }
    }
    text
}

/// All nodes that the cluster knows: voters, learners and non-members.
///
/// # Errors
/// If no node at `--addr` responds. Other nodes need not respond.
pub async fn members(connection: &Connection) -> Result<Vec<NodeStatus>, Failure> {
    let first = connect::node(connection).await?.members;
    Ok(discover_nodes(first, &connection.credentials.dialer()?).await)
}

/// Like [`members`], but starts from a response that the caller already has.
pub async fn discover_nodes(first: GetServersResponse, dialer: &Dialer) -> Vec<NodeStatus> {
    let (responses, errors) = query_all_nodes(first, dialer).await;
    let members = merge_responses(&responses, &errors);
    let is_out_of_reach = responses.len() == 1 || have_one_address(&members);
    members.into_iter().map(|member| NodeStatus { is_out_of_reach, ..member }).collect()
}

/// Whether several members have the same address, that of a load balancer. A command cannot choose its node then.
pub fn have_one_address(members: &[NodeStatus]) -> bool {
    members.iter().filter(|member| member.is_member()).count() > 1
        && members.iter().all(|member| member.listed.rpc_addr == members[0].listed.rpc_addr)
}

/// Asks each node that a response lists, until all have responded or the time is over. Returns the responses, `first`
/// included, and the error of each address that gave one.
async fn query_all_nodes(
    first: GetServersResponse,
    dialer: &Dialer,
) -> (Vec<GetServersResponse>, BTreeMap<String, String>) {
    let deadline = clock::now() + OTHER_RESPONSES_TIMEOUT;
    let mut responses = Vec::new();
    let mut errors = BTreeMap::new();
    let mut known = BTreeSet::new();
    let mut asked = FuturesUnordered::new();
    let mut response = Some(first);
    loop {
        if let Some(response) = response.take() {
            for server in response.servers.iter().chain(&response.non_members) {
                if !server.rpc_addr.is_empty() && known.insert(server.rpc_addr.clone()) {
                    asked.push(query_node(server.rpc_addr.clone(), dialer.clone()));
                }
            }
            responses.push(response);
        }
        match clock::timeout(deadline - clock::now(), asked.next()).await {
            Ok(Some((_, Ok(next)))) => response = Some(next),
            Ok(Some((addr, Err(error)))) => _ = errors.insert(addr, error),
            Ok(None) | Err(_) => return (responses, errors),
        }
    }
}

async fn query_node(addr: String, dialer: Dialer) -> (String, Result<GetServersResponse, String>) {
    let response = match connect::client(&addr, &dialer) {
        Ok(client) => client.members().await.map_err(|error| match error {
            // The node's own words, such as "it waits for a cluster".
            Error::Server(error) => error.to_string(),
            _ => UNREACHABLE.to_owned(),
        }),
        Err(error) => Err(error.to_string()),
    };
    (addr, response)
}

fn merge_responses(responses: &[GetServersResponse], errors: &BTreeMap<String, String>) -> Vec<NodeStatus> {
    // A partitioned leader still claims to be the leader. Trust the highest term, and within it the leader.
    let rank = |response: &&GetServersResponse| {
        let knows_leader = response.servers.iter().any(|server| server.is_leader);
        own_entry(response).map(|own| (knows_leader, own.term, own.is_leader, own.applied_index))
    };
    let cluster_id = |response: &GetServersResponse| own_entry(response).map(|own| own.cluster_id.clone());
    let of_this_cluster = responses.iter().filter(|response| cluster_id(response) == cluster_id(&responses[0]));
    let Some(best) = of_this_cluster.max_by_key(rank) else { return Vec::new() };
    let leader = best.servers.iter().find(|server| server.is_leader && is_own(server));
    let member = |listed: &Server, role: &'static str| {
        let own = responses.iter().filter_map(own_entry).find(|own| own.id == listed.id).cloned();
        let error = || errors.get(&listed.rpc_addr).map_or(UNREACHABLE, String::as_str).to_owned();
        let lag = match leader {
            Some(leader) if leader.id == listed.id => Some(0),
            Some(leader) => listed.matched_index.map(|matched| leader.last_index.saturating_sub(matched)),
            None => None,
        };
        NodeStatus { self_report: own.ok_or_else(error), listed: listed.clone(), role, lag, is_out_of_reach: false }
    };
    let members = best.servers.iter().map(|server| member(server, role_name(server)));
    members.chain(best.non_members.iter().map(|server| member(server, NON_MEMBER))).collect()
}

fn role_name(server: &Server) -> &'static str {
    match server.role() {
        // The node does not know yet that it is a member.
        Role::Unspecified if is_own(server) => "starting",
        Role::Leader => "leader",
        Role::Voter => "voter",
        Role::Learner => "learner",
        Role::Unspecified => "unknown",
    }
}

impl NodeStatus {
    pub fn is_member(&self) -> bool {
        self.role != NON_MEMBER
    }

    pub fn is_ready(&self) -> bool {
        self.self_report.as_ref().is_ok_and(|own| own.not_ready.is_empty())
    }

    /// Whether gossip reports the node as alive.
    pub fn is_alive(&self) -> bool {
        self.listed.gossip.as_ref().is_some_and(|gossip| gossip.liveness() == Liveness::Alive)
    }

    /// Whether the node is alive, and apparently failed to respond only because this machine cannot reach it.
    fn is_only_out_of_reach(&self) -> bool {
        self.is_out_of_reach && self.is_alive() && self.self_report.as_ref().is_err_and(|error| error == UNREACHABLE)
    }

    /// The node's name, or `-` if it has none.
    pub fn name(&self) -> String {
        or_dash(Some(self.listed.name.clone()).filter(|name| !name.is_empty()))
    }

    /// The name and the id, as the nodes log them.
    pub fn name_and_id(&self) -> String {
        format!("{} ({})", self.name(), self.listed.id)
    }

    /// The feature level of the cluster, and the newest one that the node supports if it differs.
    fn feature_level_text(&self) -> String {
        match (self.listed.cluster_feature_level, self.listed.feature_level) {
            (0, _) => "-".to_owned(),
            (cluster, 0) => cluster.to_string(),
            (cluster, own) if cluster == own => cluster.to_string(),
            (cluster, own) => format!("{cluster} of {own}"),
        }
    }

    fn state_text(&self) -> String {
        let reported = match &self.self_report {
            Ok(own) if own.not_ready.is_empty() => "ready".to_owned(),
            Ok(own) => format!("not ready: {}", own.not_ready),
            Err(_) if self.is_only_out_of_reach() => "not reachable from here".to_owned(),
            Err(error) => error.clone(),
        };
        match &self.listed.gossip {
            Some(gossip) if self.self_report.is_err() || gossip.liveness() != Liveness::Alive => {
                format!("{reported} (gossip: {})", gossip_state(gossip))
            }
            _ => reported,
        }
    }
}

fn liveness_name(gossip: &Gossip) -> &'static str {
    match gossip.liveness() {
        Liveness::Alive => "alive",
        Liveness::Left => "left",
        Liveness::Dead => "dead",
        Liveness::Unspecified => "unknown",
    }
}

fn gossip_state(gossip: &Gossip) -> String {
    match gossip.liveness() {
        Liveness::Left | Liveness::Dead => format!("{} for {}", liveness_name(gossip), rounded_age(gossip.gone_ms)),
        Liveness::Alive | Liveness::Unspecified => liveness_name(gossip).to_owned(),
    }
}

/// Rounded down to whole days, hours, minutes or seconds: the largest unit that fits.
fn rounded_age(ms: u64) -> Age {
    let unit = [86_400_000, 3_600_000, 60_000, 1000].into_iter().find(|unit| ms >= *unit).unwrap_or(1);
    Age(ms / unit * unit)
}

/// A warning if the node's heartbeat is too short for its disk. A node without peers needs no heartbeat.
fn slow_disk_warning(member: &NodeStatus, members: &[NodeStatus]) -> Option<String> {
    let own = member.self_report.as_ref().ok().filter(|own| own.heartbeat_ms_least > 0)?;
    let has_peers = members.iter().filter(|member| member.is_member()).count() > 1;
    has_peers.then(|| {
        format!(
            "a disk sync on {} ({}) takes {:?}, which is too long for a heartbeat of {} ms: \
             this can cause unnecessary leader elections; check the disk, and if it is always this slow, \
             set --heartbeat-ms to at least {} on every node",
            own.id,
            member.name(),
            Duration::from_micros(own.sync_us.unwrap_or(0)),
            own.heartbeat_ms,
            own.heartbeat_ms_least,
        )
    })
}

/// Warns of unequal memory and of limits that are nearly reached. The limits of the cluster are those of the member
/// with the least memory, because any member can become the leader.
fn limit_warnings_text(members: &[NodeStatus]) -> String {
    let responses =
        members.iter().filter(|member| member.is_member()).filter_map(|member| member.self_report.as_ref().ok());
    let most_bytes = responses.clone().map(|own| own.memory_bytes).max().unwrap_or(0);
    let mut text = String::new();
    // Tolerate 10 %: the default depends on the machine's memory, which varies slightly even among equal machines.
    for small in responses.clone().filter(|own| own.memory_bytes < most_bytes / 10 * 9) {
        text += &format!(
            "\n{} has less memory than another node ({} of {}), so the limits are lower while it is the leader.\n",
            small.name,
            Size(small.memory_bytes),
            Size(most_bytes)
        );
    }

    let smallest = responses.clone().min_by_key(|own| (own.memory_bytes, !own.is_leader));
    for warning in smallest.iter().flat_map(|own| &own.limit_warnings).filter(|warning| !warning.is_local) {
        text += &format!("\nNear a limit: {}.\nWhat to do: {}.\n", warning.what, warning.advice);
    }
    for own in responses {
        for warning in own.limit_warnings.iter().filter(|warning| warning.is_local) {
            text += &format!("\nNear a limit on {}: {}.\nWhat to do: {}.\n", own.name, warning.what, warning.advice);
        }
    }
    text
}

/// Says what the cluster would gain from a higher feature level, if all members support one.
fn raise_level_hint(nodes: &[NodeStatus]) -> Option<String> {
    let members = || nodes.iter().filter(|node| node.is_member()).map(|member| &member.listed);
    let current = members().map(|member| member.cluster_feature_level).max().filter(|level| *level > 0)?;
    let supported = members().map(|member| member.feature_level).min().filter(|level| *level > current)?;

    let mut text = format!("\nThe cluster has feature level {current}, and all nodes support level {supported}.\n");
    for level in current + 1..=supported {
        if let Some(benefits) = FeatureLevel(level).benefits() {
            text += &format!("With level {level}, {benefits}.\n");
        }
    }
    text += "What to do: run `seedlog cluster raise-level` when you are sure that you will not downgrade.\n";
    Some(text)
}

/// The disk space that old records keep from being reclaimed. Only the leader reports it.
fn held_back(members: &[NodeStatus]) -> Option<&HeldBack> {
    members
        .iter()
        .filter(|member| member.is_member())
        .find_map(|member| member.self_report.as_ref().ok()?.held_back.as_ref())
}

pub fn as_text(members: &[NodeStatus]) -> String {
    let row = |member: &NodeStatus| {
        let own = member.self_report.as_ref().ok();
        [
            member.name(),
            member.role.to_owned(),
            member.listed.rpc_addr.clone(),
            or_dash(own.map(|own| own.kept_records)),
            or_dash(member.lag),
            member.feature_level_text(),
            or_dash(own.and_then(|own| own.disk_free_bytes).map(DecimalBytes)),
            or_dash(own.map(|own| &own.version)),
            member.state_text(),
        ]
    };
    let head = ["NAME", "ROLE", "ADDRESS", "RECORDS", "LAG", "LEVEL", "FREE", "VERSION", "STATE"];
    table(head, members.iter().map(row))
}

/// The names are those of `GET /v1/servers`.
fn as_json(member: &NodeStatus) -> Value {
    let listed = &member.listed;
    let own = member.self_report.as_ref().ok();
    let access_control = own.and_then(|own| own.access_control.as_ref());
    let gossip =
        |gossip: &Gossip| json!({ "addr": gossip.addr, "liveness": liveness_name(gossip), "gone_ms": gossip.gone_ms });
    let held = |held: &HeldBack| json!({ "bytes": held.bytes, "topics": held.topics, "what": held.what });
    let warning = |it: &LimitWarning| {
        let owner = Some(&it.owner).filter(|owner| !owner.is_empty());
        json!({ "limit": it.limit, "owner": owner, "used": it.used, "max": it.max, "what": it.what })
    };
    json!({
        "id": listed.id,
        "name": listed.name,
        "role": member.role,
        "is_leader": listed.is_leader,
        "rpc_addr": listed.rpc_addr,
        "cluster_id": listed.cluster_id,
        "feature_level": Some(listed.feature_level).filter(|level| *level > 0),
        "cluster_feature_level": Some(listed.cluster_feature_level).filter(|level| *level > 0),
        "error": member.self_report.as_ref().err(),
        "gossip": listed.gossip.as_ref().map(gossip),
        "matched_index": listed.matched_index,
        "lag": member.lag,
        "term": own.map(|own| own.term),
        "kept_records": own.map(|own| own.kept_records),
        "appended_records": own.map(|own| own.appended_records),
        "held_back": own.and_then(|own| own.held_back.as_ref()).map(held),
        "policy_digest": access_control.map(|it| &it.policy_digest).filter(|digest| !digest.is_empty()),
        "accepts_passwords": access_control.map(|it| it.accepts_passwords),
        "memory_bytes": own.map(|own| own.memory_bytes),
        "limit_warnings": own.map(|own| own.limit_warnings.iter().map(warning).collect::<Vec<_>>()),
        "last_index": own.map(|own| own.last_index),
        "committed_index": own.map(|own| own.committed_index),
        "applied_index": own.map(|own| own.applied_index),
        "version": own.map(|own| &own.version),
        "disk_free_bytes": own.and_then(|own| own.disk_free_bytes),
        "heartbeat_ms": own.map(|own| own.heartbeat_ms),
        "sync_us": own.and_then(|own| own.sync_us),
        "not_ready": own.map(|own| &own.not_ready).filter(|why| !why.is_empty()),
        "heartbeat_ms_least": own.map(|own| own.heartbeat_ms_least).filter(|least| *least > 0),
    })
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use seedlog_client::Role;

    /// As another node lists the node.
    fn listed(id: &str, role: Role) -> Server {
        Server {
            id: id.to_owned(),
            name: format!("node-{id}"),
            rpc_addr: format!("10.0.0.{id}:8400"),
            is_leader: role == Role::Leader,
            role: role.into(),
            feature_level: if id == "3" { 1 } else { 2 },
            cluster_feature_level: if role == Role::Unspecified { 0 } else { 1 },
            ..Server::default()
        }
    }

    /// As the node lists itself.
    fn own(id: &str, role: Role, term: u64, last_index: u64) -> Server {
        let version = "0.1.0".to_owned();
        let kept_records = 100;
        let disk_free_bytes = Some(7_500_000_000);
        Server {
            version,
            disk_free_bytes,
            term,
            kept_records,
            last_index,
            committed_index: 8,
            applied_index: 8,
            ..listed(id, role)
        }
    }

    fn behind(server: Server, matched_index: u64) -> Server {
        Server { matched_index: Some(matched_index), ..server }
    }

    fn with_gossip(server: Server, liveness: Liveness, gone_ms: u64) -> Server {
        let gossip = Gossip { addr: "10.0.0.9:8401".to_owned(), liveness: liveness.into(), gone_ms };
        Server { gossip: Some(gossip), ..server }
    }

    fn response(servers: Vec<Server>, non_members: Vec<Server>) -> GetServersResponse {
        GetServersResponse { servers, non_members }
    }

    /// Node 2 responds first, then the leader; node 3 is dead, node 4 was removed, node 5 waits for a cluster.
    pub fn cluster() -> Vec<NodeStatus> {
        let follower = response(vec![listed("1", Role::Leader), own("2", Role::Voter, 2, 9)], vec![]);
        let leader = response(
            vec![
                own("1", Role::Leader, 2, 9),
                with_gossip(behind(listed("2", Role::Voter), 7), Liveness::Alive, 0),
                with_gossip(behind(listed("3", Role::Learner), 1), Liveness::Dead, 7_300_000),
            ],
            vec![
                with_gossip(listed("4", Role::Unspecified), Liveness::Left, 900),
                with_gossip(listed("5", Role::Unspecified), Liveness::Alive, 0),
            ],
        );
        let errors = BTreeMap::from([("10.0.0.5:8400".to_owned(), "waits for a cluster".to_owned())]);
        merge_responses(&[follower, leader], &errors)
    }

    #[test]
    fn each_node_is_shown_with_its_own_numbers_and_unknown_ones_are_a_dash() {
        let wanted = "\
NAME    ROLE        ADDRESS        RECORDS  LAG  LEVEL   FREE     VERSION  STATE
node-1  leader      10.0.0.1:8400  100      0    1 of 2  7.50 GB  0.1.0    ready
node-2  voter       10.0.0.2:8400  100      2    1 of 2  7.50 GB  0.1.0    ready
node-3  learner     10.0.0.3:8400  -        8    1       -        -        unreachable (gossip: dead for 2h)
node-4  non-member  10.0.0.4:8400  -        -    -       -        -        unreachable (gossip: left for 900ms)
node-5  non-member  10.0.0.5:8400  -        -    -       -        -        waits for a cluster (gossip: alive)
";
        assert_eq!(as_text(&cluster()), wanted);
        let third = as_json(&cluster()[2]);
        assert_eq!((&third["gossip"]["gone_ms"], &third["term"]), (&json!(7_300_000), &Value::Null));
    }

    #[test]
    fn the_verdict_names_the_leader_and_each_problem() {
        let members = cluster();
        let wanted = "The cluster is healthy: node-1 (1) is the leader, 1 of 1 node ready.";
        assert_eq!(verdict(&members[..1]), HealthVerdict { is_healthy: true, summary: wanted.to_owned() });
        assert!(!verdict(&members[..2]).is_healthy);
        let wanted = "The cluster has a problem: node-1 (1) is the leader, 2 of 3 nodes ready. node-3 (3): \
                      unreachable (gossip: dead for 2h). There are only two voters, so writes stop when either of them \
                      does; add a third node.";
        assert_eq!(verdict(&members), HealthVerdict { is_healthy: false, summary: wanted.to_owned() });
        let wanted = "The cluster has a problem: no leader, 1 of 1 node ready.";
        assert_eq!(verdict(&members[1..2]), HealthVerdict { is_healthy: false, summary: wanted.to_owned() });
    }

    #[test]
    fn a_leader_that_is_not_ready_is_still_called_the_leader() {
        let founder = Server { not_ready: "waiting for the founders".to_owned(), ..own("1", Role::Leader, 1, 9) };
        let members = merge_responses(&[response(vec![founder], vec![])], &BTreeMap::new());
        let summary = verdict(&members).summary;
        assert!(summary.contains("has a problem: node-1 (1) is the leader but is not ready,"), "{summary}");
    }

    #[test]
    fn a_leader_of_an_earlier_term_and_another_cluster_are_not_believed() {
        let old = response(vec![own("1", Role::Leader, 2, 50), listed("2", Role::Voter)], vec![]);
        let new = response(vec![listed("1", Role::Voter), own("2", Role::Leader, 3, 9)], vec![]);
        let mut other = new.clone();
        other.servers[1] = Server { cluster_id: "other".to_owned(), ..own("2", Role::Leader, 9, 9) };
        let roles = |responses: &[GetServersResponse]| {
            merge_responses(responses, &BTreeMap::new()).iter().map(|member| member.role).collect::<Vec<_>>()
        };
        assert_eq!(roles(&[old.clone(), new.clone()]), ["voter", "leader"]);
        assert_eq!(roles(&[new, old.clone()]), ["voter", "leader"]);
        assert_eq!(roles(&[old, other]), ["leader", "voter"]);
    }

    #[test]
    fn a_node_that_knows_no_role_of_its_own_is_starting() {
        assert_eq!(role_name(&own("1", Role::Unspecified, 0, 0)), "starting");
        assert_eq!(role_name(&listed("1", Role::Unspecified)), "unknown");
    }

    #[test]
    fn a_disk_too_slow_for_the_heartbeat_is_reported_with_a_sufficient_heartbeat() {
        let mut members = cluster();
        assert_eq!(slow_disk_warning(&members[0], &members), None);
        let slow = members[0].self_report.as_mut().unwrap();
        slow.sync_us = Some(90_000);
        slow.heartbeat_ms = 150;
        slow.heartbeat_ms_least = 180;
        let warning = slow_disk_warning(&members[0], &members).unwrap();
        assert!(warning.contains("1 (node-1) takes 90ms") && warning.contains("heartbeat of 150 ms"), "{warning}");
        assert!(warning.ends_with("set --heartbeat-ms to at least 180 on every node"), "{warning}");
        assert_eq!(slow_disk_warning(&members[0], &members[..1]), None);
    }

    #[test]
    fn a_machine_that_reaches_no_advertised_address_believes_the_node_that_responds() {
        let judged = |is_out_of_reach, liveness| {
            let servers = vec![with_gossip(listed("1", Role::Leader), liveness, 0), own("2", Role::Learner, 2, 9)];
            let mut members = merge_responses(&[response(servers, vec![])], &BTreeMap::new());
            members[0].is_out_of_reach = is_out_of_reach;
            verdict(&members)
        };
        let wanted = "The cluster appears healthy from this machine: node-1 (1) is the leader, 1 of 2 nodes ready, \
                      1 alive and not reachable from here.";
        assert_eq!(judged(true, Liveness::Alive), HealthVerdict { is_healthy: true, summary: wanted.to_owned() });
        assert!(!judged(true, Liveness::Dead).is_healthy && !judged(false, Liveness::Alive).is_healthy);
    }
}
