//! `GET /v1/clients`: the applications that use this node or the cluster.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::json::ClientListJson;
use seedlog_api::v1::ListClientsRequest;

pub async fn list(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let list =
        native::clients::list_clients(service, ListClientsRequest { all_nodes: query.flag("all_nodes")? }).await?;
    Ok(response::json(&ClientListJson::of(&list)))
}
