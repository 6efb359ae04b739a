//! `/v1/doctor` and `/v1/log-level`: what is wrong with this node, and what it writes to its log.

use super::body::json;
use super::failure::{BadBody, Failure};
use super::response;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{DiagnoseRequest, Finding, SetLogLevelsRequest};
use serde::{Deserialize, Serialize};
use serde_json::json;

const LEVELS: &str = r#"{"levels":["<module>=<level>"]}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Levels {
    levels: Vec<String>,
}

#[derive(Serialize)]
struct Diagnosis {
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

pub async fn diagnose(service: &Service) -> Result<Response, Failure> {
    let found = service.diagnose(DiagnoseRequest::default()).await?;
    let findings = found.findings.into_iter().map(finding).collect();
    Ok(response::json(&Diagnosis { findings, clock_ms: found.clock_ms }))
}

fn finding(found: Finding) -> FindingJson {
    let certainty = found.certainty().as_str_name().trim_start_matches("CERTAINTY_").to_lowercase();
    FindingJson { reason: found.reason, certainty, what: found.what, advice: found.advice }
}

pub fn log_levels(service: &Service) -> Result<Response, Failure> {
    set(service, Vec::new())
}

pub fn set_log_levels(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    set(service, parse_levels(body)?)
}

pub(super) fn parse_levels(body: &[u8]) -> Result<Vec<String>, BadBody> {
    let Levels { levels } = json(body, LEVELS)?;
    Ok(levels)
}

fn set(service: &Service, levels: Vec<String>) -> Result<Response, Failure> {
    let filter = service.set_log_levels(SetLogLevelsRequest { levels })?.filter;
    Ok(response::json(&json!({"filter": filter})))
}
