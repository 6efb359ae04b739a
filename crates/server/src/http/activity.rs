//! `GET /v1/activity`: the node's throughput and latency over the last ten minutes, for the charts of the web UI.

use super::failure::HttpError;
use super::response;
use crate::diagnostics::activity::{ActivityStep, ActivityTotals};
use crate::service::Service;
use axum::response::Response;
use seedlog_runtime::clock;
use serde::Serialize;
use std::time::Duration;

const STEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct ActivityJson {
    step_ms: u64,
    steps: Vec<ActivityStep>,
}

/// # Errors
/// If the caller has no permission on any topic.
pub fn activity(service: &Service) -> Result<Response, HttpError> {
    service.open_status()?;
    Ok(response::json(&ActivityJson { step_ms: STEP_INTERVAL.as_millis() as u64, steps: service.activity().steps() }))
}

/// Samples the node's counters periodically and adds the differences to its history, until the node stops.
pub async fn sample(service: Service) {
    let mut before = totals(&service);
    loop {
        seedlog_runtime::select! {
            () = service.stopping().wait() => return,
            () = clock::sleep(STEP_INTERVAL) => {}
        }
        let now = totals(&service);
        service.activity().add(now.since(&before, clock::wall_ms()));
        before = now;
    }
}

fn totals(service: &Service) -> ActivityTotals {
    let acks = service.traffic().acks.now().buckets;
    let produced = service.traffic().produced.now();
    let consumed = service.traffic().consumed.now();
    ActivityTotals { appended_records: service.monitor().status().appended_records, produced, consumed, acks }
}
