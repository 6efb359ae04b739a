//! `/v1/doctor`, which reports this node's problems, and `/v1/log-level`, which reads and changes its logging levels.

use super::body::json;
use super::failure::{BadBody, HttpError};
use super::response;
use crate::diagnostics::Diagnostics;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{DiagnoseRequest, Finding, SetLogLevelsRequest};
use serde::{Deserialize, Serialize};
use serde_json::json;

const LEVELS_SYNTAX: &str = r#"{"levels":["<module>=<level>"]}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LogLevelsJson {
    levels: Vec<String>,
}

#[derive(Serialize)]
struct DiagnosisJson {
    findings: Vec<FindingJson>,
    clock_ms: u64,
}

#[derive(Serialize)]
struct FindingJson {
    reason: String,
    certainty: String,
    what: String,
    advice: String,
}

pub async fn diagnose(service: &Service, diagnostics: &Diagnostics) -> Result<Response, HttpError> {
    let found = native::diagnose::diagnose(service, diagnostics, DiagnoseRequest::default()).await?;
    let findings = found.findings.into_iter().map(finding_json).collect();
    Ok(response::json(&DiagnosisJson { findings, clock_ms: found.clock_ms }))
}

fn finding_json(found: Finding) -> FindingJson {
    let certainty = found.certainty().as_str_name().trim_start_matches("CERTAINTY_").to_lowercase();
    FindingJson { reason: found.reason, certainty, what: found.what, advice: found.advice }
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
