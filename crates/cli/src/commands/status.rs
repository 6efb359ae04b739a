//! `seedlog status`: reports whether the cluster is healthy, and the state of each node.

use crate::args::size::Size;
use crate::connect::{Connection, survey};
use crate::failure::{self, Exit};
use crate::output::table::{or_dash, table};
use crate::output::{self, Output};
use indicatif::DecimalBytes;
use seedlog_api::health::{HealthVerdict, NodeRole, NodeStatus};
use seedlog_api::json::GossipJson;
use seedlog_client::{HeldBack, LimitWarning, Server};
use seedlog_state::FeatureLevel;
use serde_json::{Value, json};
use std::process::ExitCode;
use std::time::Duration;

pub const HELP: &str = "\
The first line says whether the cluster is healthy: it has a leader, all members respond and are ready, none has a
full disk or a damaged log, and all have the same policy files and the same `passwords` setting. A cluster
with two voters is never healthy, because neither of them can restart without an outage.

Exits with 0 if the cluster is healthy, and with 1 otherwise. To check only that one node
responds, use `seedlog node ping`. If only the node at --addr is reachable, for example through a load balancer,
that node asks the others.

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

`seedlog cluster nodes` shows the node ids. With --output json the result is an object with `is_healthy`, `state`,
`verdict` and a `members` list, which has more fields than the table; unknown values are null.

Examples:
  seedlog status
  seedlog status --addr 127.0.0.1:8410
  seedlog status --output json | jq -r '.members[] | select(.error != null).name'";

pub async fn run(connection: Connection, format: Output) -> Exit {
    let members = survey::members(&connection).await?;
    let members_json: Vec<Value> = members.iter().map(as_json).collect();
    let HealthVerdict { state, summary, .. } = HealthVerdict::of(&members);
    let is_healthy = !state.has_problem();
    let json = json!({ "is_healthy": is_healthy, "state": state.name(), "verdict": summary, "members": members_json });

    let mut text = format!("{summary}\n\n{}", as_text(&members));
    if let Some(held) = held_back(&members) {
        text += &format!("\nDisk space cannot be reclaimed: {}.\nWhat to do: {}.\n", held.what, held.advice);
    }
    text += &limit_warnings_text(&members);
    text += &raise_level_hint(&members).unwrap_or_default();

    output::in_format(format, &json, &text)?;
    for warning in members.iter().filter_map(|member| slow_disk_warning(member, &members)) {
        eprintln!("seedlog: {warning}");
    }
    Ok(if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(failure::FAILED) })
}

/// The feature level of the cluster, and the newest one that the node supports if it differs.
fn feature_level_text(listed: &Server) -> String {
    match (listed.cluster_feature_level, listed.feature_level) {
        (0, _) => "-".to_owned(),
        (cluster, 0) => cluster.to_string(),
        (cluster, own) if cluster == own => cluster.to_string(),
        (cluster, own) => format!("{cluster} of {own}"),
    }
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
            member.name().to_owned(),
            member.role.name().to_owned(),
            member.listed.rpc_addr.clone(),
            or_dash(own.map(|own| own.kept_records)),
            or_dash(member.lag),
            feature_level_text(&member.listed),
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
    let warning = |it: &LimitWarning| {
        let owner = Some(&it.owner).filter(|owner| !owner.is_empty());
        json!({ "limit": it.limit, "owner": owner, "used": it.used, "max": it.max, "what": it.what })
    };
    json!({
        "id": listed.id,
        "name": listed.name,
        "role": member.role.name(),
        "is_leader": member.role == NodeRole::Leader,
        "rpc_addr": listed.rpc_addr,
        "cluster_id": listed.cluster_id,
        "feature_level": Some(listed.feature_level).filter(|level| *level > 0),
        "cluster_feature_level": Some(listed.cluster_feature_level).filter(|level| *level > 0),
        "error": member.self_report.as_ref().err().map(ToString::to_string),
        "gossip": listed.gossip.as_ref().map(GossipJson::of),
        "matched_index": listed.matched_index,
        "lag": member.lag,
        "term": own.map(|own| own.term),
        "kept_records": own.map(|own| own.kept_records),
        "appended_records": own.map(|own| own.appended_records),
        "held_back": own.and_then(|own| own.held_back.as_ref()),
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
    use seedlog_api::health::{NoReport, merge_reports};
    use seedlog_client::{GetServersResponse, Gossip, Liveness, Role};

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
        merge_reports(&[follower, leader], |listed| match &*listed.id {
            "5" => NoReport::Refused("waits for a cluster".to_owned()),
            _ => NoReport::Unreachable,
        })
    }

    #[test]
    fn each_node_is_shown_with_its_own_numbers_and_unknown_ones_are_a_dash() {
        let wanted = "\
NAME    ROLE        ADDRESS        RECORDS  LAG  LEVEL   FREE     VERSION  STATE
node-1  leader      10.0.0.1:8400  100      0    1 of 2  7.50 GB  0.1.0    ready
node-2  voter       10.0.0.2:8400  100      2    1 of 2  7.50 GB  0.1.0    ready
node-3  learner     10.0.0.3:8400  -        8    1       -        -        unreachable (gossip: dead for 2h)
node-4  non-member  10.0.0.4:8400  -        -    -       -        -        unreachable (gossip: left for 0s)
node-5  non-member  10.0.0.5:8400  -        -    -       -        -        waits for a cluster (gossip: alive)
";
        assert_eq!(as_text(&cluster()), wanted);
        let third = as_json(&cluster()[2]);
        assert_eq!((&third["gossip"]["gone_ms"], &third["term"]), (&json!(7_300_000), &Value::Null));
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
}
