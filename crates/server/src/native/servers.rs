//! `log.v1.Log.GetServers`: the members of the cluster, and the other nodes that gossip knows.

use crate::diagnostics::disk_size::too_small_disk;
use crate::diagnostics::erasure::overdue_erasure;
use crate::diagnostics::held_back::held_back;
use crate::diagnostics::{Diagnostics, compaction, findings};
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{AccessControl, GetServersResponse, Role, Server};
use seedlog_auth::Acl;
use seedlog_raft::{NotReadyReason, Status, SyncLatency};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::memory::Budget;
use std::time::Duration;

/// How long a call waits until this node is ready and knows the members.
const READY_TIMEOUT: Duration = Duration::from_secs(2);

/// Lists the nodes, with a detailed status for this one. A node that has just started waits briefly first, since it
/// does not know the members yet.
///
/// # Errors
/// If the caller may do nothing with any topic.
pub async fn get_servers(service: &Service, diagnostics: &Diagnostics) -> Result<GetServersResponse, ApiError> {
    match service.open_status() {
        // The node has no room for the connection. Each command of the CLI begins with this call, and an operator
        // who shares a host with a greedy application must still find it. The connection stays unauthenticated.
        Err(ApiError::NotReady { .. }) if service.acl().is_none() => service.check_cluster()?,
        opened => _ = opened?,
    }
    // After a pause of the process, the node briefly refuses commands. Wait that out here, because the CLI makes
    // this call first and does not retry the command that follows.
    service.monitor().recovered_from_pause().await;
    let is_lasting = service.monitor().why_not_ready().is_some_and(|why| why.is_lasting());
    let ready = seedlog_runtime::clock::timeout(READY_TIMEOUT, service.monitor().ready());
    if is_lasting || !matches!(ready.await, Ok(Ok(()))) {
        tracing::debug!("this node is not ready, so its list of the nodes may be incomplete");
    }

    let mut known = known_servers(service, diagnostics);
    use_callers_addrs(service, &mut known);
    Ok(known)
}

/// The nodes as this one knows them now, with their internal addresses.
pub fn known_servers(service: &Service, diagnostics: &Diagnostics) -> GetServersResponse {
    let status = service.monitor().status();
    let gossip = service.gossip_servers();
    let why_not_ready = service.monitor().why_not_ready();
    let mut servers = servers(&status, service.cluster_id(), service.rpc_addr());
    let SyncLatency { heartbeat, sync } = service.monitor().sync_latency();
    let disk_free_bytes = service.monitor().disk_free_bytes();
    let heartbeat_min = service.monitor().sync_latency().recommended_heartbeat().unwrap_or_default();
    for server in &mut servers {
        if server.id == status.node_id.to_string() {
            server.disk_free_bytes = disk_free_bytes;
            server.problems = findings::problems(service.monitor());
            server.problems.extend(diagnostics.program.as_ref().and_then(|program| program.damaged_file()));
            let compaction =
                compaction::findings(&service.broker_status().compaction(), |topic| service.may_see_topic(topic));
            server.problems.extend(compaction.into_iter().map(|finding| finding.what));
            server.problems.extend(overdue_erasure(service).map(|it| format!("{}: {}", it.what, it.advice)));
            let tier = crate::diagnostics::tier::findings(service);
            let disk =
                too_small_disk(service.monitor()).filter(|it| it.certainty() == seedlog_api::v1::Certainty::Certain);
            let with_advice = tier.into_iter().chain(disk).chain(findings::second_cluster_hazard(service));
            server.problems.extend(with_advice.map(|it| format!("{}; {}", it.what, it.advice)));
            server.held_back = held_back(service);
            let may_see = |user: &_| service.may_see_limit_user(user);
            server.limit_warnings = service.usage().limit_warnings.current(
                service.monitor(),
                service.acl(),
                service.may_see_owners(),
                may_see,
            );
            server.access_control = Some(AccessControl {
                policy_digest: service.acl().map(Acl::digest).unwrap_or_default(),
                accepts_passwords: service.accepts_passwords(),
            });
            server.memory_bytes = Budget::current().bytes() as u64;
            server.heartbeat_ms = heartbeat.as_millis() as u64;
            server.sync_us = sync.map(|sync| sync.as_micros() as u64);
            server.heartbeat_ms_least = heartbeat_min.as_millis() as u64;
            server.not_ready = why_not_ready.as_ref().map(NotReadyReason::to_string).unwrap_or_default();
        }
        server.gossip = gossip.iter().find(|known| known.id == server.id).and_then(|known| known.gossip.clone());
    }

    let is_listed = |known: &Server| servers.iter().any(|server| server.id == known.id);
    let mut non_members: Vec<Server> = gossip.into_iter().filter(|known| !is_listed(known)).collect();
    if let Some(NotReadyReason::Removed { node_id }) = why_not_ready
        && let Some(at) = servers.iter().position(|server| server.id == node_id.to_string())
    {
        // The node may not have received the entry that removed it.
        non_members.insert(0, Server { role: Role::Unspecified.into(), is_leader: false, ..servers.remove(at) });
    }
    GetServersResponse { servers, non_members }
}

/// Gives an external caller the external addresses.
pub fn use_callers_addrs(service: &Service, known: &mut GetServersResponse) {
    if let Some(addrs) = service.external_addrs() {
        for server in known.servers.iter_mut().chain(&mut known.non_members) {
            server.rpc_addr = addrs.of_node(&server.name).unwrap_or_default();
        }
    }
}

/// The response for a caller without permissions. It reveals only this node's address, presented as the leader's.
pub fn only_this_server(service: &Service) -> GetServersResponse {
    let status = service.monitor().status();
    let own = status.members.iter().find(|member| member.node_id == status.node_id);
    let outside = service.external_addrs().and_then(|addrs| addrs.of_node(&own?.name));
    let rpc_addr = outside.unwrap_or_else(|| service.rpc_addr().to_owned());
    GetServersResponse {
        servers: vec![Server { rpc_addr, is_leader: true, ..Server::default() }],
        non_members: Vec::new(),
    }
}

/// # Errors
/// If `id` does not have 16 hex digits. Capital letters are accepted.
pub fn parse_node_id(id: &str) -> Result<NodeId, ApiError> {
    let digits = id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let node_id = id.parse().ok().filter(|_| digits);
    // The id is truncated because the error message quotes it.
    match node_id.ok_or_else(|| ApiError::BadServerId { id: id.chars().take(64).collect() })? {
        // No node has the id 0: between peers it means "none".
        NodeId(0) => Err(ApiError::UnknownServer { id: id.to_owned() }),
        node_id => Ok(node_id),
    }
}

/// Lists the applied membership. This node is always included, without a role if it is not a member yet. Counts and
/// indexes are set only for this node, since it does not know those of the others.
fn servers(status: &Status, cluster_id: ClusterId, rpc_addr: &str) -> Vec<Server> {
    let listed = |node_id: NodeId, name: &str, rpc_addr: &str, role: Role| {
        let server = Server {
            id: node_id.to_string(),
            name: name.to_owned(),
            rpc_addr: rpc_addr.to_owned(),
            is_leader: role == Role::Leader,
            role: role.into(),
            cluster_id: cluster_id.to_string(),
            cluster_feature_level: status.level.0,
            ..Server::default()
        };
        if node_id != status.node_id {
            return server;
        }
        Server {
            term: status.term,
            kept_records: status.kept_records,
            appended_records: status.appended_records,
            last_index: status.last_index.unwrap_or(0),
            committed_index: status.committed_index.unwrap_or(0),
            applied_index: status.applied_index.unwrap_or(0),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..server
        }
    };
    let members = status.members.iter().map(|member| {
        let role = if status.leader_id == Some(member.node_id) {
            Role::Leader
        } else if member.voter && !member.is_being_promoted {
            Role::Voter
        } else {
            Role::Learner
        };
        let server = listed(member.node_id, &member.name, &member.rpc_addr, role);
        Server { matched_index: member.matched_index, feature_level: member.level.0, ..server }
    });
    let mut servers: Vec<Server> = members.collect();
    if status.members.iter().all(|member| member.node_id != status.node_id) {
        servers.insert(0, listed(status.node_id, "", rpc_addr, Role::Unspecified));
    }
    servers
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_raft::Member;
    use seedlog_state::FeatureLevel;

    const PROMOTED: u64 = 4;

    fn all(leader_id: Option<u64>, members: &[(u64, bool)]) -> Vec<Server> {
        let members = members.iter().map(|(node_id, voter)| Member {
            node_id: NodeId(*node_id),
            name: format!("name-{node_id}"),
            rpc_addr: format!("member-{node_id}:1"),
            voter: *voter,
            is_being_promoted: *node_id == PROMOTED,
            level: FeatureLevel::FIRST,
            matched_index: (leader_id == Some(2) && *node_id != 2).then_some(8),
        });
        let status = Status {
            node_id: NodeId(2),
            role: seedlog_raft::Role::Learner,
            leader_id: leader_id.map(NodeId),
            term: 7,
            last_index: Some(9),
            committed_index: None,
            applied_index: None,
            caught_up_index: 0,
            kept_records: 0,
            appended_records: 0,
            level: FeatureLevel::FIRST,
            members: members.collect(),
            joint_target_voters: None,
        };
        servers(&status, ClusterId(1), "here:1")
    }

    fn listed(leader_id: Option<u64>, members: &[(u64, bool)]) -> Vec<(u64, Role, bool)> {
        let servers = all(leader_id, members);
        servers.iter().map(|server| (parse_node_id(&server.id).unwrap().0, server.role(), server.term == 7)).collect()
    }

    #[test]
    fn members_have_names_and_the_leader_knows_the_lag_of_its_followers() {
        let said = |leader_id| {
            let servers = all(Some(leader_id), &[(1, true), (2, true)]);
            servers.into_iter().map(|server| (server.name, server.matched_index)).collect::<Vec<_>>()
        };
        assert_eq!(said(2), [("name-1".into(), Some(8)), ("name-2".into(), None)]);
        assert_eq!(said(1), [("name-1".into(), None), ("name-2".into(), None)]);
    }

    #[test]
    fn an_id_is_sixteen_hex_digits_and_whatever_else_is_told_so() {
        for node_id in [1, 0xc0ffee, u64::MAX].map(NodeId) {
            assert_eq!(parse_node_id(&node_id.to_string()), Ok(node_id));
        }
        assert_eq!(parse_node_id("00C0FFEE00C0FFEE"), Ok(NodeId(0x00c0_ffee_00c0_ffee)));
        for id in ["", "1", "node-1", "+000000000000001", "000000000000000g", "00000000000000001", " 00000000000000a"] {
            assert_eq!(parse_node_id(id), Err(ApiError::BadServerId { id: id.to_owned() }));
        }
        let unknown_id = "0".repeat(16);
        assert_eq!(parse_node_id(&unknown_id), Err(ApiError::UnknownServer { id: unknown_id }));
    }

    #[test]
    fn a_node_that_knows_no_members_yet_lists_itself_without_a_role() {
        assert_eq!(listed(None, &[]), [(2, Role::Unspecified, true)]);
        assert_eq!(listed(None, &[(1, true)]), [(2, Role::Unspecified, true), (1, Role::Voter, false)]);
    }

    #[test]
    fn a_node_is_a_learner_until_its_promotion_is_finished() {
        assert_eq!(listed(Some(2), &[(2, true), (PROMOTED, true)])[1], (PROMOTED, Role::Learner, false));
    }

    #[test]
    fn members_are_listed_once_and_only_the_one_asked_knows_its_own_numbers() {
        let listed = listed(Some(1), &[(1, true), (2, true), (3, false)]);
        assert_eq!(listed, [(1, Role::Leader, false), (2, Role::Voter, true), (3, Role::Learner, false)]);
    }
}
