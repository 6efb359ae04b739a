//! `GET /v1/transactions`: the open transactions of Kafka producers.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::ListTransactionsRequest;
use serde_json::json;

pub async fn list(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let after = query.text("after").unwrap_or_default().to_owned();
    let list = native::transactions::list_transactions(service, ListTransactionsRequest { after }).await?;
    Ok(response::json(&json!({ "transactions": list.transactions, "has_more": list.has_more })))
}
