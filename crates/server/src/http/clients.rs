//! `GET /v1/clients`: the applications that use this node or the cluster.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{ClientUsage, ListClientsRequest, Share};
use serde_json::{Value, json};

pub async fn list(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let list =
        native::clients::list_clients(service, ListClientsRequest { all_nodes: query.flag("all_nodes")? }).await?;
    Ok(response::json(&json!({
        "clients": Vec::from_iter(list.clients.iter().map(client_json)),
        "omitted_clients": list.omitted_clients,
        "missing_nodes": list.missing_nodes,
        "shares": Vec::from_iter(list.shares.iter().map(share_json)),
    })))
}

fn client_json(client: &ClientUsage) -> Value {
    json!({
        "node": client.node,
        "user": client.user,
        "client_id": client.client_id,
        "host": client.host,
        "connections": client.connections,
        "produced_bytes_per_s": client.produced_bytes_per_s,
        "consumed_bytes_per_s": client.consumed_bytes_per_s,
        "throttle_ms": client.throttle_ms,
        "largest_share": client.largest_share.as_ref().map(share_json),
    })
}

fn share_json(Share { owner, limit, used, max, is_local, node }: &Share) -> Value {
    json!({ "node": is_local.then_some(node), "owner": owner, "limit": limit, "used": used, "max": max, "is_local": is_local })
}
