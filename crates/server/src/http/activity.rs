//! `GET /v1/activity`: what this node did in the last ten minutes, for charts.

use super::failure::Failure;
use super::response;
use crate::diagnostics::activity::{Step, Totals};
use crate::service::Service;
use axum::response::Response;
use seedlog_runtime::clock;
use serde::Serialize;
use std::time::Duration;

const STEP: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct ActivityJson {
    step_ms: u64,
    steps: Vec<Step>,
}

/// # Errors
/// If the caller has no permission on any topic.
pub fn activity(service: &Service) -> Result<Response, Failure> {
    service.open_status()?;
    Ok(response::json(&ActivityJson { step_ms: STEP.as_millis() as u64, steps: service.activity().steps() }))
}

/// Adds a step every few seconds until the node stops.
pub async fn sample(service: Service) {
    let mut before = totals(&service);
    loop {
        seedlog_runtime::select! {
            () = service.stopping().wait() => return,
            () = clock::sleep(STEP) => {}
        }
        let now = totals(&service);
        service.activity().add(now.since(&before, clock::wall_ms()));
        before = now;
    }
}

fn totals(service: &Service) -> Totals {
    let acks = service.traffic().acks.now().buckets;
    let produced = service.traffic().produced.now();
    let consumed = service.traffic().consumed.now();
    Totals { appended_records: service.monitor().status().appended_records, produced, consumed, acks }
}
