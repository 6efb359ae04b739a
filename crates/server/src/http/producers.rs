//! `POST /v1/producers` registers an idempotent producer. Its id is a string in JSON, because JavaScript and jq would
//! round a 63-bit number.

use super::failure::{BadBody, HttpError};
use super::query::number;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::RegisterProducerRequest;
use serde_json::json;
use std::ops::RangeInclusive;

/// The ids that a producer can have.
pub const ID_RANGE: RangeInclusive<u64> = 1..=i64::MAX as u64;

pub async fn register(service: &Service) -> Result<Response, HttpError> {
    let registered = native::produce::register_producer(service, RegisterProducerRequest {}).await?;
    Ok(response::json(&json!({"producer_id": registered.producer_id.to_string()})))
}

/// Reads the field `producer_id` of a body.
pub fn parse_id(given: &str) -> Result<u64, BadBody> {
    let what = "is not an id from POST /v1/producers: expected a number from 1 to 9223372036854775807 in a string";
    number(given)
        .filter(|id| ID_RANGE.contains(id))
        .ok_or_else(|| BadBody::Field { field: "producer_id".to_owned(), what })
}
