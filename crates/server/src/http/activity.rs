//! The recent history for the charts of the web UI: `/v1/activity` has ten minutes of the cluster's traffic, and the
//! routes of a topic and of a group have an hour of their rates and lag.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::diagnostics::Diagnostics;
use crate::diagnostics::progress::{ChartStep, STEP_MS};
use crate::diagnostics::sampling::SAMPLE_INTERVAL;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_runtime::clock;
use serde::Serialize;

#[derive(Serialize)]
struct ActivityOut<Step> {
    step_ms: u64,
    steps: Vec<Step>,
}

/// # Errors
/// If the caller has no permission on any topic.
pub fn of_cluster(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    service.open_status()?;
    let step_ms = SAMPLE_INTERVAL.as_millis() as u64;
    Ok(response::json(&ActivityOut { step_ms, steps: diagnostics.activity.steps() }))
}

pub async fn of_topic(
    service: &Service,
    diagnostics: &Diagnostics,
    name: &str,
    query: &Query,
) -> Result<Response, HttpError> {
    let topic = service.open(Permission::DESCRIBE, name)?.topic(query.topic_id()?).await?;
    Ok(chart(diagnostics.progress.topic_chart(topic.id(), clock::wall_ms(), |group| service.may_see_group(group))))
}

pub fn of_group(service: &Service, diagnostics: &Diagnostics, name: &str) -> Result<Response, HttpError> {
    service.open_group(Permission::DESCRIBE_GROUP, name)?;
    let (groups, topics) = service.monitor().groups();
    if groups.get(name).is_none() {
        return Err(ApiError::UnknownGroup { name: name.to_owned() }.into());
    }
    let may_see = |id| topics.get(id).is_some_and(|topic| service.may_see_topic(&topic.name));
    Ok(chart(diagnostics.progress.group_chart(name, clock::wall_ms(), may_see)))
}

fn chart(steps: Vec<ChartStep>) -> Response {
    response::json(&ActivityOut { step_ms: STEP_MS, steps })
}
