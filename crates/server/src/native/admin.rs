//! The calls of `log.v1.AdminService` that change the cluster: its members, its leader and its feature level.

use super::servers;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    Liveness, RaiseFeatureLevelRequest, RaiseFeatureLevelResponse, RemoveServerRequest, RemoveServerResponse,
    ReplaceServerRequest, ReplaceServerResponse, Server, TransferLeaderRequest, TransferLeaderResponse,
};
use seedlog_raft::Peer;
use seedlog_runtime::ids::NodeId;
use seedlog_state::FeatureLevel;

/// Removes a node from the membership.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the node may or may not be removed.
pub async fn remove_server(service: &Service, request: RemoveServerRequest) -> Result<RemoveServerResponse, ApiError> {
    let membership = service.open_cluster()?.membership();
    let node_id = servers::parse_node_id(&request.id)?;
    membership.remove_member(node_id).await.map_err(|error| service.membership_error(error, Some(node_id)))?;
    Ok(RemoveServerResponse {})
}

/// Raises the cluster's feature level, which allows the nodes to write newer formats.
///
/// # Errors
/// [`ApiError::ChangeRefused`] if a member does not support the new level. After [`ApiError::OutcomeUnknown`] the
/// level may or may not be raised.
pub async fn raise_feature_level(
    service: &Service,
    RaiseFeatureLevelRequest {}: RaiseFeatureLevelRequest,
) -> Result<RaiseFeatureLevelResponse, ApiError> {
    let membership = service.open_cluster()?.membership();
    let raised = membership.raise_level().await.map_err(|error| service.membership_error(error, None))?;
    Ok(RaiseFeatureLevelResponse { feature_level: raised.0 })
}

/// Transfers the leadership to the given voter, or lets the leader choose one if the id is empty.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the leadership may or may not have moved.
pub async fn transfer_leader(
    service: &Service,
    request: TransferLeaderRequest,
) -> Result<TransferLeaderResponse, ApiError> {
    let membership = service.open_cluster()?.membership();
    let to = match request.id.as_str() {
        "" => None,
        id => Some(servers::parse_node_id(id)?),
    };
    let before = service.monitor().status().leader_id;
    membership.transfer_leader(to).await.map_err(|error| service.membership_error(error, to))?;
    // If the request named no node, this node learns the new leader only when that leader contacts it.
    let leader = to.or_else(|| service.monitor().status().leader_id.filter(|now| Some(*now) != before));
    Ok(TransferLeaderResponse { id: leader.map(|id| id.to_string()).unwrap_or_default() })
}

/// Replaces a member by another node.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the node may or may not be replaced.
pub async fn replace_server(
    service: &Service,
    request: ReplaceServerRequest,
) -> Result<ReplaceServerResponse, ApiError> {
    let membership = service.open_cluster()?.membership();
    let old = servers::parse_node_id(&request.old_id)?;
    let new = servers::parse_node_id(&request.new_id)?;
    let address = address_to_add(service, new)?;
    let replaced = membership.replace_member(old, new, address).await;
    replaced.map_err(|error| service.membership_error(error, Some(old)))?;
    Ok(ReplaceServerResponse {})
}

/// Looks up a replacement node in gossip, checks that it is alive and belongs to this cluster, and returns its
/// address. Returns `None` if it is already a member.
fn address_to_add(service: &Service, node_id: NodeId) -> Result<Option<Peer>, ApiError> {
    let id = node_id.to_string();
    let known = service.gossip_servers().into_iter().find(|known| known.id == id);
    let is_member = service.monitor().status().members.iter().any(|member| member.node_id == node_id);
    let refused = |what: String| ApiError::ChangeRefused { what: format!("node {id} {what}") };
    let is_alive = |known: &Server| known.gossip.as_ref().is_some_and(|it| it.liveness() == Liveness::Alive);
    match known {
        Some(known) if !is_alive(&known) => Err(refused("is not alive".to_owned())),
        _ if is_member => Ok(None),
        None => Err(ApiError::UnknownServer { id }),
        Some(Server { cluster_id, .. }) if cluster_id.is_empty() => {
            Err(refused("belongs to no cluster yet".to_owned()))
        }
        Some(Server { cluster_id, .. }) if cluster_id != service.cluster_id().to_string() => {
            Err(refused(format!("belongs to another cluster, {cluster_id}")))
        }
        Some(Server { name, rpc_addr, feature_level, .. }) => {
            Ok(Some(Peer { name, rpc_addr, level: FeatureLevel(feature_level) }))
        }
    }
}
