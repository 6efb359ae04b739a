//! `GET /v1/activity`: what this node did in the last ten minutes, for charts.

use super::answer;
use super::failure::Failure;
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
struct Answer {
    step_ms: u64,
    steps: Vec<Step>,
}

/// # Errors
/// If the caller may do nothing with any topic.
pub fn activity(service: &Service) -> Result<Response, Failure> {
    service.open_status()?;
    Ok(answer::json(&Answer { step_ms: STEP.as_millis() as u64, steps: service.activity().steps() }))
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
            acks.iter_mut().zip(buckets).for_each(|(sum, (_, count))| sum.1 += count);
        }
    }
    let (produced, consumed) = (service.traffic().produced.now(), service.traffic().consumed.now());
    Totals { appended_records: service.monitor().status().appended_records, produced, consumed, acks }
}
