//! `/livez` and `/readyz`: whether the node must be restarted, and whether clients can use it.

use super::failure::HttpError;
use super::response;
use crate::diagnostics::Diagnostics;
use crate::diagnostics::readiness::unready_reasons;
use crate::service::Service;
use axum::response::Response;
use seedlog_raft::{NotReadyReason, StopReason};
use serde_json::json;

/// Answers `/livez`, which reports an error only if the node has failed. A restart may help after a disk error, but not
/// when the disk is full or there is no leader.
pub fn live(service: &Service) -> Result<Response, HttpError> {
    match service.monitor().stop_reason() {
        Some(failed @ StopReason::Failed(_)) => Err(HttpError::NotLive { what: failed.to_string() }),
        Some(StopReason::Shutdown) | None => Ok(response::json(&json!({"status": "live"}))),
    }
}

/// Answers `/readyz`, by the same rule as `grpc.health.v1`. If the node is not ready, the response lists the reasons.
pub fn ready(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    let reasons = unready_reasons(service);
    if reasons.is_empty() {
        if diagnostics.program.as_ref().is_some_and(|program| program.is_creating_fixtures()) {
            return Err(ready_while_starting("it is creating its topics and users".to_owned()));
        }
        return Ok(response::json(&json!({"status": "ready"})));
    }
    let what = service.monitor().why_not_ready().filter(NotReadyReason::is_lasting).map(|why| why.to_string());
    Err(HttpError::NotReady { reasons, what })
}

/// A starting node is live: startup may take a long time, for example while the node waits for a cluster to join, and a
/// restart does not shorten it.
pub fn live_while_starting() -> Response {
    response::json(&json!({"status": "live"}))
}

/// A starting node is not ready. `reason` says which step of startup it is in.
pub fn ready_while_starting(reason: String) -> HttpError {
    HttpError::NotReady { reasons: vec!["STARTING"], what: Some(reason) }
}
