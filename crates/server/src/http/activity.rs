//! `GET /v1/activity`: what this node did in the last ten minutes, for charts.

use super::failure::Failure;
use super::response;
use crate::activity::{Step, Totals};
use crate::service::Service;
use axum::response::Response;
use seedlog_runtime::clock;
use serde::Serialize;
use std::time::Duration;

const STEP: Duration = Duration::from_secs(5);
/// Calls that append records.
const PRODUCE: [&str; 2] = ["Produce", "ProduceStream"];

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
    let mut acks: Vec<(f64, u64)> = Vec::new();
    for of_method in service.calls().by_method().filter(|counts| PRODUCE.contains(&counts.method)) {
        let buckets = of_method.durations.buckets;
        if acks.is_empty() {
            acks = buckets;
        } else {
            for ((_, sum), (_, count)) in acks.iter_mut().zip(buckets) {
                *sum += count;
            }
        }
    }

    let produced = service.traffic().produced.now();
    let consumed = service.traffic().consumed.now();
    Totals { appended_records: service.monitor().status().appended_records, produced, consumed, acks }
}
