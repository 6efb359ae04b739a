//! `/v1/doctor`, which reports this node's problems, and `/v1/log-level`, which reads and changes its logging levels.

use super::body::json;
use super::failure::{BadBody, HttpError};
use super::response;
use crate::diagnostics::Diagnostics;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::json::FindingJson;
use seedlog_api::v1::{DiagnoseRequest, SetLogLevelsRequest};
use serde::Deserialize;
use serde_json::json;

const LEVELS_SYNTAX: &str = r#"{"levels":["<module>=<level>"]}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LogLevelsJson {
    levels: Vec<String>,
}

pub async fn diagnose(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    let found = native::diagnose::diagnose(service, diagnostics, DiagnoseRequest::default()).await?;
    let findings = Vec::from_iter(found.findings.iter().map(FindingJson::of));
    Ok(response::json(&json!({ "findings": findings, "clock_ms": found.clock_ms })))
}

/// Returns the current log filter, by applying an empty list of changes.
pub fn log_levels(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    apply_levels(service, diagnostics, Vec::new())
}

pub fn set_log_levels(service: &Service, diagnostics: &Diagnostics, body: &[u8]) -> Result<Response, HttpError> {
    apply_levels(service, diagnostics, parse_levels(body)?)
}

pub(super) fn parse_levels(body: &[u8]) -> Result<Vec<String>, BadBody> {
    let LogLevelsJson { levels } = json(body, LEVELS_SYNTAX)?;
    Ok(levels)
}

fn apply_levels(service: &Service, diagnostics: &Diagnostics, levels: Vec<String>) -> Result<Response, HttpError> {
    let filter = native::diagnose::set_log_levels(service, diagnostics, SetLogLevelsRequest { levels })?.filter;
    Ok(response::json(&json!({"filter": filter})))
}
