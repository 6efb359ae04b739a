//! The administration of the log and the cluster: describe, trim, retention, fence, and membership.

use super::answer;
use super::body::{given, json};
use super::failure::Failure;
use super::whole::Whole;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    DescribeRequest, FenceRequest, Fencing, RaiseFeatureLevelRequest, RemoveServerRequest, ReplaceServerRequest,
    Retention, SetRetentionRequest, TransferLeaderRequest, TrimRequest,
};
use serde::{Deserialize, Serialize};

/// Held while a request reads a setting and writes it back. Requests to two nodes can still undo each other, until the
/// commands of the log can leave out a field.
static CHANGING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

const TRIM: &str = r#"{"first_offset":<number>}"#;
const RETENTION: &str = r#"{"bytes_max":<number>,"age_ms_max":<number>}"#;
const FENCE: &str = r#"{"token":<number>,"required":<true or false>}"#;
const REMOVE: &str = r#"{"id":"<16 hex digits>"}"#;
const REPLACE: &str = r#"{"old_id":"<16 hex digits>","new_id":"<16 hex digits>"}"#;
const TRANSFER: &str = r#"{"id":"<16 hex digits>"} or {}"#;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Trim {
    first_offset: Whole<u64>,
}

/// A limit that a request leaves out stays as it is; 0 means no limit. An answer has both fields.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RetentionJson {
    #[serde(default, deserialize_with = "given")]
    bytes_max: Option<Whole<u64>>,
    #[serde(default, deserialize_with = "given")]
    age_ms_max: Option<Whole<u64>>,
}

/// If a request leaves out `required`, it stays as it is.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct FencingJson {
    token: Whole<u64>,
    #[serde(default, deserialize_with = "given")]
    required: Option<bool>,
}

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
    #[serde(default, deserialize_with = "given")]
    id: Option<String>,
}

#[derive(Serialize)]
struct Removed {
    id: String,
}

/// The id is null if this server does not know the new leader yet.
#[derive(Serialize)]
struct Leader {
    id: Option<String>,
}

#[derive(Serialize)]
struct Level {
    feature_level: u32,
}

#[derive(Serialize)]
struct Description {
    first_offset: u64,
    next_offset: u64,
    last_time_ms: i64,
    fencing: FencingJson,
    retention: RetentionJson,
    producers: u32,
    segments: u32,
    bytes: u64,
    record_bytes_max: u64,
    batch_bytes_max: u64,
}

pub async fn describe(service: &Service) -> Result<Response, Failure> {
    let described = service.describe(DescribeRequest::default()).await?;
    Ok(answer::json(&Description {
        first_offset: described.first_offset,
        next_offset: described.next_offset,
        last_time_ms: described.last_time_ms,
        fencing: described.fencing.into(),
        retention: described.retention.into(),
        producers: described.producers,
        segments: described.segments,
        bytes: described.bytes,
        record_bytes_max: described.record_bytes_max,
        batch_bytes_max: described.batch_bytes_max,
    }))
}

pub async fn trim(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let Trim { first_offset: Whole(first_offset) } = json(body, TRIM)?;
    let trimmed = service.trim(TrimRequest { first_offset, ..TrimRequest::default() }).await?;
    Ok(answer::json(&Trim { first_offset: Whole(trimmed.first_offset) }))
}

pub async fn retention(service: &Service) -> Result<Response, Failure> {
    let described = service.describe(DescribeRequest::default()).await?;
    Ok(answer::json(&RetentionJson::from(described.retention)))
}

pub async fn set_retention(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let RetentionJson { bytes_max, age_ms_max } = json(body, RETENTION)?;
    let _changing = CHANGING.lock().await;
    let now = service.describe(DescribeRequest::default()).await?.retention.unwrap_or_default();
    let or = |given: Option<Whole<u64>>, now| given.map_or(now, |Whole(limit)| limit);
    let retention =
        Some(Retention { bytes_max: or(bytes_max, now.bytes_max), age_ms_max: or(age_ms_max, now.age_ms_max) });
    let set = service.set_retention(SetRetentionRequest { retention, ..SetRetentionRequest::default() }).await?;
    Ok(answer::json(&RetentionJson::from(set.retention)))
}

pub async fn fence(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let FencingJson { token: Whole(token), required } = json(body, FENCE)?;
    let _changing = CHANGING.lock().await;
    let required = match required {
        Some(required) => required,
        None => service.describe(DescribeRequest::default()).await?.fencing.unwrap_or_default().required,
    };
    let fencing = Some(Fencing { token, required });
    let set = service.fence(FenceRequest { fencing, ..FenceRequest::default() }).await?;
    Ok(answer::json(&FencingJson::from(set.fencing)))
}

pub async fn remove_server(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let RemoveJson { id } = json(body, REMOVE)?;
    service.remove_server(RemoveServerRequest { id: id.clone() }).await?;
    Ok(answer::json(&Removed { id }))
}

pub async fn replace_server(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let ReplaceJson { old_id, new_id } = json(body, REPLACE)?;
    service.replace_server(ReplaceServerRequest { old_id: old_id.clone(), new_id: new_id.clone() }).await?;
    Ok(answer::json(&ReplaceJson { old_id, new_id }))
}

pub async fn transfer_leader(service: &Service, body: &[u8]) -> Result<Response, Failure> {
    let TransferJson { id } = json(body, TRANSFER)?;
    // In gRPC an empty id means "any voter". In JSON the field is left out for that, so an empty id is an error.
    if let Some(id) = id.as_ref().filter(|id| id.is_empty()) {
        return Err(ApiError::BadServerId { id: id.clone() }.into());
    }
    let answer = service.transfer_leader(TransferLeaderRequest { id: id.unwrap_or_default() }).await?;
    Ok(answer::json(&Leader { id: Some(answer.id).filter(|id| !id.is_empty()) }))
}

pub async fn raise_level(service: &Service) -> Result<Response, Failure> {
    let raised = service.raise_feature_level(RaiseFeatureLevelRequest {}).await?;
    Ok(answer::json(&Level { feature_level: raised.feature_level }))
}

/// Parses a body as each of the requests.
#[cfg(any(test, fuzzing))]
pub(super) fn understood(body: &[u8]) -> [Result<(), super::body::BadBody>; 6] {
    [
        json::<Trim>(body, TRIM).map(drop),
        json::<RetentionJson>(body, RETENTION).map(drop),
        json::<FencingJson>(body, FENCE).map(drop),
        json::<RemoveJson>(body, REMOVE).map(drop),
        json::<ReplaceJson>(body, REPLACE).map(drop),
        json::<TransferJson>(body, TRANSFER).map(drop),
    ]
}

impl From<Option<Retention>> for RetentionJson {
    fn from(kept: Option<Retention>) -> RetentionJson {
        let Retention { bytes_max, age_ms_max } = kept.unwrap_or_default();
        RetentionJson { bytes_max: Some(Whole(bytes_max)), age_ms_max: Some(Whole(age_ms_max)) }
    }
}

impl From<Option<Fencing>> for FencingJson {
    fn from(fencing: Option<Fencing>) -> FencingJson {
        let Fencing { token, required } = fencing.unwrap_or_default();
        FencingJson { token: Whole(token), required: Some(required) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::body::tests::{edited, names_the_place};
    use proptest::prelude::*;

    #[test]
    fn a_field_that_is_missing_or_unknown_is_named() {
        let trim = |body: &str| json::<Trim>(body.as_bytes(), TRIM).err().unwrap().to_string();
        let retention = |body: &str| json::<RetentionJson>(body.as_bytes(), RETENTION).err().unwrap().to_string();
        let fence = |body: &str| json::<FencingJson>(body.as_bytes(), FENCE).err().unwrap().to_string();
        let remove = |body: &str| json::<RemoveJson>(body.as_bytes(), REMOVE).err().unwrap().to_string();
        let replace = |body: &str| json::<ReplaceJson>(body.as_bytes(), REPLACE).err().unwrap().to_string();
        let transfer = |body: &str| json::<TransferJson>(body.as_bytes(), TRANSFER).err().unwrap().to_string();
        let cases = [
            (trim(""), "the body is empty, expected {\"first_offset\":<number>}"),
            (trim("{}"), "missing field `first_offset` at line 1, column 2"),
            (trim(r#"{"first_offset":1,"log":"x"}"#), "unknown field `log`, expected `first_offset`"),
            (retention(r#"{"bytes_max":null}"#), "invalid type: null, expected u64"),
            (retention(r#"{"age_max":1}"#), "unknown field `age_max`, expected `bytes_max` or `age_ms_max`"),
            (remove("{}"), "missing field `id`"),
            (remove(r#"{"id":1}"#), "invalid type: integer `1`, expected a string"),
            (replace(r#"{"old_id":"x"}"#), "missing field `new_id`"),
            (replace(r#"{"old_id":"x","new":"y"}"#), "unknown field `new`, expected `old_id` or `new_id`"),
            (transfer(""), "the body is empty, expected {\"id\":\"<16 hex digits>\"} or {}"),
            (transfer(r#"{"id":null}"#), "invalid type: null, expected a string"),
            (transfer(r#"{"to":"x"}"#), "unknown field `to`, expected `id`"),
            (fence("{}"), "missing field `token`"),
            (fence(r#"{"token":1,"required":1}"#), "invalid type: integer `1`, expected a boolean"),
        ];
        for (error, wanted) in cases {
            assert!(error.contains(wanted), "{error:?} does not say {wanted:?}");
        }
    }

    proptest! {
        #[test]
        fn no_bytes_are_too_strange_and_a_mistake_has_its_place(
            body in prop_oneof![
                proptest::collection::vec(any::<u8>(), 0..100),
                edited(r#"{"first_offset":7}"#),
                edited(r#"{"bytes_max":1,"age_ms_max":2.0}"#),
                edited(r#"{"token":18446744073709551615,"required":true}"#),
                edited(r#"{"id":"00c0ffee00c0ffee"}"#),
                edited(r#"{"old_id":"00c0ffee00c0ffee","new_id":"0"}"#),
            ]
        ) {
            let errors = [
                json::<Trim>(&body, TRIM).err(),
                json::<RetentionJson>(&body, RETENTION).err(),
                json::<FencingJson>(&body, FENCE).err(),
            ];
            prop_assert!(errors.iter().flatten().count() >= 2, "a body is one of them at most: {errors:?}");
            let errors = errors.into_iter().chain([
                json::<RemoveJson>(&body, REMOVE).err(),
                json::<ReplaceJson>(&body, REPLACE).err(),
                json::<TransferJson>(&body, TRANSFER).err(),
            ]);
            for error in errors.flatten() {
                prop_assert!(names_the_place(&error), "{error}");
            }
        }
    }
}
