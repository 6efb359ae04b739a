//! `/v1/topics`: lists, creates, describes, changes, trims and deletes topics.

use super::body::{Optional, json};
use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use super::query::Query;
use super::{access, producers, response};
use crate::native;
use crate::service::Service;
use crate::topics::defaults::get_topic_defaults;
use axum::response::Response;
use seedlog_api::v1::{
    ConfigChange, CreateTopicRequest, DeleteTopicRequest, DescribeTopicRequest, Fencing, GetTopicDefaultsRequest,
    ListTopicsRequest, ListTopicsResponse, Retention, SetTopicRequest, Topic, TopicChange, TopicConfig, TrimRequest,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;

const SETTINGS_SYNTAX: &str = r#"{"partitions":<number>,"bytes_max":<number>,"age_ms_max":<number>, ..}"#;
const TRIM_SYNTAX: &str = r#"{"first_offset":<number>,"partition":<number>}"#;

/// The body of a request that creates or changes a topic. Omitted settings keep their current or default value.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SettingsIn {
    partitions: Optional<Integer<u32>>,
    bytes_max: Optional<Integer<u64>>,
    age_ms_max: Optional<Integer<u64>>,
    fencing_token: Optional<Integer<u64>>,
    token_required: Optional<bool>,
    mirror_of: Optional<String>,
    cleanup_policy: Optional<String>,
    /// Null resets a setting to its default.
    configs: BTreeMap<String, Option<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TrimIn {
    first_offset: Integer<u64>,
    #[serde(default)]
    partition: Optional<Integer<u32>>,
}

#[derive(Serialize)]
struct TopicListOut {
    topics: Vec<TopicOut>,
    segments: u32,
    bytes: u64,
    live_bytes: u64,
    relocated_bytes: u64,
    has_more: bool,
}

#[derive(Serialize)]
struct TopicOut {
    name: String,
    id: u32,
    partitions: Vec<PartitionOut>,
    bytes_max: u64,
    age_ms_max: u64,
    fencing_token: u64,
    token_required: bool,
    mirror_of: String,
    cleanup_policy: String,
}

#[derive(Serialize)]
struct PartitionOut {
    first_offset: u64,
    next_offset: u64,
    bytes: u64,
    relocated_bytes: u64,
    last_time_ms: i64,
    clean_end: u64,
    dirty_bytes: u64,
    tombstones_end: u64,
    source_clean_end: u64,
    stable_end: u64,
    gaps_end: u64,
    evicted_end: u64,
    evicted_bytes: u64,
}

#[derive(Serialize)]
struct TopicDescriptionOut {
    #[serde(flatten)]
    topic: TopicOut,
    record_bytes_max: u64,
    batch_bytes_max: u64,
    configs: Vec<TopicConfig>,
    allowed: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    producer: Vec<ProducerPositionOut>,
}

#[derive(Serialize)]
struct ProducerPositionOut {
    epoch: u32,
    next_sequence: u32,
}

pub async fn list(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let after = query.text("after").unwrap_or_default().to_owned();
    let ListTopicsResponse { topics, segments, bytes, live_bytes, relocated_bytes, has_more } =
        native::topics::list_topics(service, ListTopicsRequest { after }).await?;
    let topics = topics.into_iter().map(topic_json).collect();
    Ok(response::json(&TopicListOut { topics, segments, bytes, live_bytes, relocated_bytes, has_more }))
}

pub async fn defaults(service: &Service) -> Result<Response, HttpError> {
    let defaults = get_topic_defaults(service, GetTopicDefaultsRequest {}).await?;
    let Retention { bytes_max, age_ms_max } = defaults.retention.unwrap_or_default();
    Ok(response::json(&json!({ "bytes_max": bytes_max, "age_ms_max": age_ms_max, "configs": defaults.configs })))
}

/// Without a body, the topic gets the default settings.
pub async fn create(service: &Service, topic: String, body: &[u8]) -> Result<Response, HttpError> {
    let settings = if body.is_empty() { None } else { Some(parse_change(body)?) };
    let created = native::topics::create_topic(service, CreateTopicRequest { topic, settings }).await?;
    Ok(response::json(&created.topic.map(topic_json)))
}

pub async fn describe(service: &Service, topic: String, query: &Query) -> Result<Response, HttpError> {
    let topic_id = query.topic_id()?;
    let producer_id = query.number("producer_id", producers::ID_RANGE)?.unwrap_or(0);
    let request = DescribeTopicRequest { topic, topic_id, producer_id, ..Default::default() };
    let found = native::topics::describe_topic(service, request).await?;

    let positions =
        found.producer.iter().map(|it| ProducerPositionOut { epoch: it.epoch, next_sequence: it.next_sequence });
    let topic = found.topic.unwrap_or_default();
    Ok(response::json(&TopicDescriptionOut {
        allowed: access::allowed_on_topic(service, &topic.name),
        topic: topic_json(topic),
        record_bytes_max: found.record_bytes_max,
        batch_bytes_max: found.batch_bytes_max,
        configs: found.configs,
        producer: positions.collect(),
    }))
}

pub async fn set(service: &Service, topic: String, query: &Query, body: &[u8]) -> Result<Response, HttpError> {
    let request = SetTopicRequest { topic, topic_id: query.topic_id()?, change: Some(parse_change(body)?) };
    let changed = native::topics::set_topic(service, request).await?;
    Ok(response::json(&changed.topic.map(topic_json)))
}

pub async fn delete(service: &Service, topic: String, query: &Query) -> Result<Response, HttpError> {
    let deleted =
        native::topics::delete_topic(service, DeleteTopicRequest { topic, topic_id: query.topic_id()? }).await?;
    Ok(response::json(&deleted.topic.map(topic_json)))
}

pub async fn trim(service: &Service, topic: String, query: &Query, body: &[u8]) -> Result<Response, HttpError> {
    let TrimIn { first_offset: Integer(first_offset), partition } = json(body, TRIM_SYNTAX)?;
    let topic_id = query.topic_id()?;
    let partition = partition.number();
    let trimmed = native::topics::trim(service, TrimRequest { topic, topic_id, partition, first_offset }).await?;
    Ok(response::json(&json!({"first_offset": trimmed.first_offset})))
}

fn parse_change(body: &[u8]) -> Result<TopicChange, BadBody> {
    let given: SettingsIn = json(body, SETTINGS_SYNTAX)?;
    Ok(TopicChange {
        partitions: given.partitions.number(),
        bytes_max: given.bytes_max.number(),
        age_ms_max: given.age_ms_max.number(),
        fencing_token: given.fencing_token.number(),
        token_required: given.token_required.0,
        mirror_of: given.mirror_of.0,
        mirror_conditions: None,
        cleanup_policy: given.cleanup_policy.0,
        configs: given.configs.into_iter().map(|(name, value)| ConfigChange { name, value }).collect(),
    })
}

fn topic_json(topic: Topic) -> TopicOut {
    let Topic { name, id, partitions, retention, fencing, mirror_of, cleanup_policy, .. } = topic;
    let Retention { bytes_max, age_ms_max } = retention.unwrap_or_default();
    let Fencing { token: fencing_token, required: token_required } = fencing.unwrap_or_default();
    let partitions = partitions
        .iter()
        .map(|partition| PartitionOut {
            first_offset: partition.first_offset,
            next_offset: partition.next_offset,
            bytes: partition.bytes,
            relocated_bytes: partition.relocated_bytes,
            last_time_ms: partition.last_time_ms,
            clean_end: partition.clean_end,
            dirty_bytes: partition.dirty_bytes,
            tombstones_end: partition.tombstones_end,
            source_clean_end: partition.source_clean_end,
            stable_end: partition.stable_end(),
            gaps_end: partition.gaps_end,
            evicted_end: partition.evicted_end,
            evicted_bytes: partition.evicted_bytes,
        })
        .collect();
    TopicOut { name, id, partitions, bytes_max, age_ms_max, fencing_token, token_required, mirror_of, cleanup_policy }
}

/// Runs every body parser of this module on `body`, for fuzzing.
#[cfg(any(test, fuzzing))]
pub(super) fn parse_all(body: &[u8]) -> [Result<(), BadBody>; 2] {
    [json::<TrimIn>(body, TRIM_SYNTAX).map(drop), parse_change(body).map(drop)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::body::tests::{edited, names_the_position};
    use proptest::prelude::*;

    #[test]
    fn a_field_that_is_missing_or_unknown_is_named() {
        let trim = |body: &str| json::<TrimIn>(body.as_bytes(), TRIM_SYNTAX).err().unwrap().to_string();
        let set = |body: &str| parse_change(body.as_bytes()).unwrap_err().to_string();
        for (error, wanted) in [
            (trim(""), "the body is empty, expected {\"first_offset\":<number>"),
            (trim("{}"), "missing field `first_offset` at line 1, column 2"),
            (trim(r#"{"first_offset":1,"topic":"x"}"#), "unknown field `topic`, expected `first_offset`"),
            (set(r#"{"bytes_max":null}"#), "invalid type: null, expected u64"),
            (set(r#"{"age_max":1}"#), "unknown field `age_max`, expected one of `partitions`"),
            (set(r#"{"token_required":1}"#), "invalid type: integer `1`, expected a boolean"),
        ] {
            assert!(error.contains(wanted), "{error:?} does not say {wanted:?}");
        }
    }

    proptest! {
        #[test]
        fn an_error_in_a_body_has_a_position(
            body in prop_oneof![
                edited(r#"{"first_offset":7,"partition":1}"#),
                edited(r#"{"age_ms_max":2.0,"fencing_token":18446744073709551615,"token_required":true}"#),
            ]
        ) {
            let errors: Vec<_> = parse_all(&body).into_iter().filter_map(Result::err).collect();
            prop_assert!(!errors.is_empty() && errors.iter().all(names_the_position), "{errors:?}");
        }
    }
}
