//! `/v1/servers`: the members of the cluster, and the other nodes that gossip knows. `/v1/health`: their state.

use super::failure::HttpError;
use super::response;
use crate::diagnostics::Diagnostics;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::health::{HealthVerdict, NoReport, NodeRole, NodeStatus, merge_survey};
use seedlog_api::json::GossipJson;
use seedlog_api::v1::{GetServersResponse, HeldBack, Server, SurveyServersRequest};
use serde::Serialize;
use serde_json::{Value, json};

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
    held_back: Option<HeldBack>,
    /// Null if the node has no ACL files.
    policy_digest: Option<String>,
    accepts_passwords: bool,
}

pub async fn servers(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    let GetServersResponse { servers, non_members } = native::servers::get_servers(service, diagnostics).await?;
    let servers = servers.into_iter().map(server_json).collect();
    let non_members = non_members.into_iter().map(non_member_json).collect();
    Ok(response::json(&ServerListJson { servers, non_members }))
}

pub async fn health(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    let nodes = merge_survey(&native::survey::survey_servers(service, diagnostics, SurveyServersRequest {}).await?);
    let HealthVerdict { state, headline, summary } = HealthVerdict::of(&nodes);
    let nodes = Vec::from_iter(nodes.iter().map(node_health_json));
    Ok(response::json(&json!({ "state": state.name(), "headline": headline, "summary": summary, "nodes": nodes })))
}

fn node_health_json(node: &NodeStatus) -> Value {
    let state = match &node.self_report {
        Ok(_) if !node.is_ready() => "not_ready",
        Ok(own) if !own.problems.is_empty() => "degraded",
        Ok(_) => "healthy",
        Err(NoReport::NotAsked) => "unconfirmed",
        Err(NoReport::Unreachable | NoReport::Refused(_)) => "unreachable",
    };
    json!({
        "id": node.listed.id,
        "name": node.listed.name,
        "rpc_addr": node.listed.rpc_addr,
        "role": node.role.name().replace('-', "_"),
        "state": state,
        "lag": node.lag,
    })
}

fn non_member_json(non_member: Server) -> ServerJson {
    ServerJson { role: "non_member", ..server_json(non_member) }
}

fn server_json(server: Server) -> ServerJson {
    let is_this_node = server.is_own();
    let role = NodeRole::of_member(&server).name();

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
        held_back: server.held_back,
        policy_digest: Some(access_control.policy_digest).filter(|digest| !digest.is_empty()),
        accepts_passwords: access_control.accepts_passwords,
    });

    let gossip = server.gossip.as_ref().map(GossipJson::of);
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
