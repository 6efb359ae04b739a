//! `/v1/servers`: the members of the cluster, and the other nodes that gossip knows.

use super::failure::HttpError;
use super::response;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{GetServersResponse, Gossip, Liveness, Role, Server};
use serde::Serialize;

#[derive(Serialize)]
struct ServerListJson {
    servers: Vec<ServerJson>,
    /// Servers that gossip knows and that are not members.
    non_members: Vec<ServerJson>,
}

/// One node in the list. Only the responding node has `own`, and only the leader reports `matched_index`.
#[derive(Serialize)]
struct ServerJson {
    id: String,
    name: String,
    rpc_addr: String,
    is_leader: bool,
    role: &'static str,
    cluster_id: String,
    /// Null if it is unknown.
    feature_level: Option<u32>,
    cluster_feature_level: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    matched_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gossip: Option<GossipJson>,
    #[serde(flatten)]
    own: Option<LocalStatus>,
}

#[derive(Serialize)]
struct LocalStatus {
    term: u64,
    kept_records: u64,
    appended_records: u64,
    last_index: u64,
    committed_index: u64,
    applied_index: u64,
    version: String,
    heartbeat_ms: u64,
    /// Null if it could not be measured.
    sync_us: Option<u64>,
    /// Null if the heartbeat is long enough.
    heartbeat_ms_least: Option<u64>,
    /// Null if the node is ready.
    not_ready: Option<String>,
    /// Null if it is not known.
    disk_free_bytes: Option<u64>,
    /// Null unless deleted records take much space.
    held_back: Option<HeldBackJson>,
    /// Null if the node has no ACL files.
    policy_digest: Option<String>,
    accepts_passwords: bool,
}

#[derive(Serialize)]
struct HeldBackJson {
    bytes: u64,
    topics: Vec<String>,
    what: String,
    advice: String,
}

#[derive(Serialize)]
struct GossipJson {
    addr: String,
    liveness: &'static str,
    gone_ms: u64,
}

pub async fn servers(service: &Service) -> Result<Response, HttpError> {
    let GetServersResponse { servers, non_members } = service.get_servers().await?;
    let servers = servers.into_iter().map(server_json).collect();
    let non_members = non_members.into_iter().map(non_member_json).collect();
    Ok(response::json(&ServerListJson { servers, non_members }))
}

fn non_member_json(non_member: Server) -> ServerJson {
    ServerJson { role: "non_member", ..server_json(non_member) }
}

fn gossip_json(gossip: Gossip) -> GossipJson {
    let liveness = match gossip.liveness() {
        Liveness::Alive => "alive",
        Liveness::Left => "left",
        Liveness::Dead => "dead",
        Liveness::Unspecified => "unknown",
    };
    GossipJson { addr: gossip.addr, liveness, gone_ms: gossip.gone_ms }
}

fn server_json(server: Server) -> ServerJson {
    // Only the entry of the responding node has a version.
    let is_this_node = !server.version.is_empty();
    let role = match server.role() {
        Role::Leader => "leader",
        Role::Voter => "voter",
        Role::Learner => "learner",
        // The responding node does not know yet that it is a member.
        Role::Unspecified if is_this_node => "starting",
        Role::Unspecified => "unknown",
    };

    let access_control = server.access_control.unwrap_or_default();
    let own = is_this_node.then_some(LocalStatus {
        term: server.term,
        kept_records: server.kept_records,
        appended_records: server.appended_records,
        last_index: server.last_index,
        committed_index: server.committed_index,
        applied_index: server.applied_index,
        version: server.version,
        heartbeat_ms: server.heartbeat_ms,
        sync_us: server.sync_us,
        heartbeat_ms_least: Some(server.heartbeat_ms_least).filter(|least| *least > 0),
        not_ready: Some(server.not_ready).filter(|why| !why.is_empty()),
        disk_free_bytes: server.disk_free_bytes,
        held_back: server.held_back.map(|held| HeldBackJson {
            bytes: held.bytes,
            topics: held.topics,
            what: held.what,
            advice: held.advice,
        }),
        policy_digest: Some(access_control.policy_digest).filter(|digest| !digest.is_empty()),
        accepts_passwords: access_control.accepts_passwords,
    });

    let gossip = server.gossip.map(gossip_json);
    let level = |level: u32| Some(level).filter(|level| *level > 0);
    ServerJson {
        id: server.id,
        name: server.name,
        rpc_addr: server.rpc_addr,
        is_leader: server.is_leader,
        role,
        cluster_id: server.cluster_id,
        feature_level: level(server.feature_level),
        cluster_feature_level: level(server.cluster_feature_level),
        matched_index: server.matched_index,
        gossip,
        own,
    }
}
