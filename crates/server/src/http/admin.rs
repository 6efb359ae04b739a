//! The HTTP endpoints that remove or replace a member, transfer the leadership and raise the feature level. They
//! translate JSON for the handlers in `native/admin.rs`.

use super::body::{Optional, json};
use super::failure::HttpError;
use super::response;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_api::v1::{RaiseFeatureLevelRequest, RemoveServerRequest, ReplaceServerRequest, TransferLeaderRequest};
use serde::{Deserialize, Serialize};
use serde_json::json;

const REMOVE_SYNTAX: &str = r#"{"id":"<16 hex digits>"}"#;
const REPLACE_SYNTAX: &str = r#"{"old_id":"<16 hex digits>","new_id":"<16 hex digits>"}"#;
const TRANSFER_SYNTAX: &str = r#"{"id":"<16 hex digits>"} or {}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RemoveJson {
    id: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReplaceJson {
    old_id: String,
    new_id: String,
}

/// Without an id, the leadership goes to the voter whose log is the most complete.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransferJson {
    #[serde(default)]
    id: Optional<String>,
}

pub async fn remove_server(service: &Service, body: &[u8]) -> Result<Response, HttpError> {
    let RemoveJson { id } = json(body, REMOVE_SYNTAX)?;
    native::admin::remove_server(service, RemoveServerRequest { id: id.clone() }).await?;
    Ok(response::json(&json!({"id": id})))
}

pub async fn replace_server(service: &Service, body: &[u8]) -> Result<Response, HttpError> {
    let ReplaceJson { old_id, new_id } = json(body, REPLACE_SYNTAX)?;
    native::admin::replace_server(service, ReplaceServerRequest { old_id: old_id.clone(), new_id: new_id.clone() })
        .await?;
    Ok(response::json(&ReplaceJson { old_id, new_id }))
}

pub async fn transfer_leader(service: &Service, body: &[u8]) -> Result<Response, HttpError> {
    let TransferJson { id: Optional(id) } = json(body, TRANSFER_SYNTAX)?;
    // In gRPC an empty id means "any voter". In JSON the field is left out for that, so an empty id is an error.
    if let Some(id) = id.as_ref().filter(|id| id.is_empty()) {
        return Err(ApiError::BadServerId { id: id.clone() }.into());
    }

    let leader = native::admin::transfer_leader(service, TransferLeaderRequest { id: id.unwrap_or_default() }).await?;
    // The id is null if this node does not know the new leader yet.
    let id = if leader.id.is_empty() { None } else { Some(leader.id) };
    Ok(response::json(&json!({"id": id})))
}

pub async fn raise_level(service: &Service) -> Result<Response, HttpError> {
    let raised = native::admin::raise_feature_level(service, RaiseFeatureLevelRequest {}).await?;
    Ok(response::json(&json!({"feature_level": raised.feature_level})))
}

/// Runs every body parser of this module on `body`, for fuzzing.
#[cfg(any(test, fuzzing))]
pub(super) fn parse_all(body: &[u8]) -> [Result<(), super::failure::BadBody>; 3] {
    [
        json::<RemoveJson>(body, REMOVE_SYNTAX).map(drop),
        json::<ReplaceJson>(body, REPLACE_SYNTAX).map(drop),
        json::<TransferJson>(body, TRANSFER_SYNTAX).map(drop),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::body::tests::{edited, names_the_position};
    use proptest::prelude::*;

    #[test]
    fn a_field_that_is_missing_or_unknown_is_named() {
        let remove = |body: &str| json::<RemoveJson>(body.as_bytes(), REMOVE_SYNTAX).err().unwrap().to_string();
        let replace = |body: &str| json::<ReplaceJson>(body.as_bytes(), REPLACE_SYNTAX).err().unwrap().to_string();
        let transfer = |body: &str| json::<TransferJson>(body.as_bytes(), TRANSFER_SYNTAX).err().unwrap().to_string();
        let cases = [
            (remove("{}"), "missing field `id`"),
            (remove(r#"{"id":1}"#), "invalid type: integer `1`, expected a string"),
            (replace(r#"{"old_id":"x"}"#), "missing field `new_id`"),
            (replace(r#"{"old_id":"x","new":"y"}"#), "unknown field `new`, expected `old_id` or `new_id`"),
            (transfer(""), "the body is empty, expected {\"id\":\"<16 hex digits>\"} or {}"),
            (transfer(r#"{"id":null}"#), "invalid type: null, expected a string"),
            (transfer(r#"{"to":"x"}"#), "unknown field `to`, expected `id`"),
        ];
        for (error, wanted) in cases {
            assert!(error.contains(wanted), "{error:?} does not say {wanted:?}");
        }
    }

    proptest! {
        #[test]
        fn an_error_in_any_body_has_a_position(
            body in prop_oneof![
                proptest::collection::vec(any::<u8>(), 0..100),
                edited(r#"{"id":"00c0ffee00c0ffee"}"#),
                edited(r#"{"old_id":"00c0ffee00c0ffee","new_id":"0"}"#),
            ]
        ) {
            for error in parse_all(&body).into_iter().filter_map(Result::err) {
                prop_assert!(names_the_position(&error), "{error}");
            }
        }
    }
}
