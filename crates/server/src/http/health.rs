//! `/livez` and `/readyz`: whether the node must be restarted, and whether clients can use it.

use super::failure::Failure;
use super::response;
use crate::service::Service;
use axum::response::Response;
use seedlog_raft::{StopReason, Unready};
use serde_json::json;

/// Only a node that has failed is not live. A restart may repair a failed disk, but does not help against a full disk
/// or a lost leader.
pub fn live(service: &Service) -> Result<Response, Failure> {
    match service.monitor().stop_reason() {
        Some(failed @ StopReason::Failed(_)) => Err(Failure::NotLive { what: failed.to_string() }),
        Some(StopReason::Shutdown) | None => Ok(response::json(&json!({"status": "live"}))),
    }
}

/// Ready means the same as serving in `grpc.health.v1`. The response lists the reasons if the node is not ready.
pub fn ready(service: &Service) -> Result<Response, Failure> {
    let reasons = service.unready_reasons();
    if reasons.is_empty() {
        return Ok(response::json(&json!({"status": "ready"})));
    }
    let what = service.monitor().why_not_ready().filter(Unready::is_lasting).map(|why| why.to_string());
    Err(Failure::NotReady { reasons, what })
}

/// A starting node is live: startup may take a long time, for example while the node waits for a cluster to join, and a
/// restart does not shorten it.
pub fn live_while_starting() -> Response {
    response::json(&json!({"status": "live"}))
}

/// A starting node is not ready. `reason` says which step of startup it is in.
pub fn ready_while_starting(reason: String) -> Failure {
    Failure::NotReady { reasons: vec!["STARTING"], what: Some(reason) }
}
