//! `/v1/groups`: lists, describes and deletes consumer groups, and reads and commits their offsets.

use super::body::{Object, Optional, json};
use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use super::query::Query;
use super::{access, response};
use crate::diagnostics::Diagnostics;
use crate::native;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    CommitOffsetsRequest, DeleteGroupRequest, DescribeGroupRequest, GetOffsetsRequest, Group, GroupMember,
    GroupPartition, GroupTopic, ListGroupsRequest, PartitionOffset, TopicOffsets,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const COMMIT_SYNTAX: &str = r#"{"offsets":[{"topic":"orders","partition":<number>,"offset":<number>}]}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CommitIn {
    offsets: Vec<Object<OffsetIn>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OffsetIn {
    topic: String,
    #[serde(default)]
    topic_id: Optional<Integer<u32>>,
    partition: Integer<u32>,
    offset: Integer<u64>,
    #[serde(default)]
    metadata: String,
}

#[derive(Serialize)]
struct GroupListOut<'a> {
    groups: Vec<GroupSummaryOut<'a>>,
    has_more: bool,
}

#[derive(Serialize)]
struct GroupSummaryOut<'a> {
    name: &'a str,
    generation: u32,
    is_rebalancing: bool,
    protocol: &'a str,
    strategy: &'a str,
    member_count: usize,
    topics: Vec<&'a str>,
    lag: Option<u64>,
    lag_ms: Option<u64>,
    status: &'static str,
    uncommitted_partitions: usize,
}

#[derive(Serialize)]
struct GroupDescriptionOut<'a> {
    #[serde(flatten)]
    summary: GroupSummaryOut<'a>,
    members: Vec<Value>,
    partitions: Vec<PartitionOut<'a>>,
    blocking_transactions: Vec<Value>,
    allowed: Vec<&'static str>,
}

#[derive(Serialize)]
struct PartitionOut<'a> {
    topic: &'a str,
    partition: u32,
    offset: Option<u64>,
    first_offset: u64,
    next_offset: u64,
    lag: Option<u64>,
    lag_ms: Option<u64>,
    stalled_ms: Option<u64>,
    member_id: &'a str,
}

#[derive(Serialize)]
struct OffsetListOut<'a> {
    offsets: Vec<OffsetOut<'a>>,
}

#[derive(Serialize)]
struct OffsetOut<'a> {
    topic: &'a str,
    topic_id: u32,
    partition: u32,
    offset: u64,
    metadata: &'a str,
}

pub async fn list(service: &Service, diagnostics: &Diagnostics, query: &Query) -> Result<Response, HttpError> {
    let after = query.text("after").unwrap_or_default().to_owned();
    let topic = query.text("topic").map(str::to_owned);
    let list = native::groups::list_groups(service, diagnostics, ListGroupsRequest { after, topic }).await?;
    let groups: Vec<_> = list.groups.iter().map(summary).collect();
    Ok(response::json(&GroupListOut { groups, has_more: list.has_more }))
}

pub async fn describe(service: &Service, diagnostics: &Diagnostics, name: &str) -> Result<Response, HttpError> {
    let described =
        native::groups::describe_group(service, diagnostics, DescribeGroupRequest { group: decode_name(name)? })
            .await?;
    let group = described.group.unwrap_or_default();

    let partitions = partitions(&group.topics).map(|(topic, it)| PartitionOut {
        topic: &topic.name,
        partition: it.partition,
        offset: it.offset,
        first_offset: it.first_offset,
        next_offset: it.next_offset,
        lag: it.lag,
        lag_ms: it.lag_ms,
        stalled_ms: it.stalled_ms,
        member_id: &it.member_id,
    });
    let members = group.members.iter().map(member).collect();
    let allowed = access::allowed_on_group(service, &group.name);
    Ok(response::json(&GroupDescriptionOut {
        summary: summary(&group),
        members,
        partitions: partitions.collect(),
        blocking_transactions: group.topics.iter().flat_map(blocking_transactions).collect(),
        allowed,
    }))
}

pub async fn delete(service: &Service, name: &str) -> Result<Response, HttpError> {
    native::groups::delete_group(service, DeleteGroupRequest { group: decode_name(name)?, topic: None }).await?;
    Ok(response::json(&json!({})))
}

/// Returns the committed offsets of a group, in a form that [`commit`] accepts as its body.
pub async fn offsets(service: &Service, name: &str, query: &Query) -> Result<Response, HttpError> {
    let group = decode_name(name)?;
    let topic = query.text("topic").map(str::to_owned);
    let found =
        native::groups::get_offsets(service, GetOffsetsRequest { group, topic, ..GetOffsetsRequest::default() })
            .await?;

    let offsets = partitions(&found.topics).filter_map(|(topic, it)| {
        let partition = it.partition;
        let metadata = &*it.metadata;
        Some(OffsetOut { topic: &topic.name, topic_id: topic.id, partition, offset: it.offset?, metadata })
    });
    Ok(response::json(&OffsetListOut { offsets: offsets.collect() }))
}

pub async fn commit(service: &Service, name: &str, body: &[u8]) -> Result<Response, HttpError> {
    let request =
        CommitOffsetsRequest { group: decode_name(name)?, topics: parse_offsets(body)?, ..Default::default() };
    native::groups::commit_offsets(service, request).await?;
    Ok(response::json(&json!({})))
}

pub(super) fn parse_offsets(body: &[u8]) -> Result<Vec<TopicOffsets>, BadBody> {
    let CommitIn { offsets } = json(body, COMMIT_SYNTAX)?;
    let mut topics = Vec::with_capacity(offsets.len());
    for Object(given) in offsets {
        let offset = PartitionOffset { partition: given.partition.0, offset: given.offset.0, metadata: given.metadata };
        topics.push(TopicOffsets {
            topic: given.topic,
            topic_id: given.topic_id.number(),
            partitions: vec![offset],
            mirror_claim: None,
        });
    }
    Ok(topics)
}

/// A group name may contain any character, so it is percent-encoded in the path.
pub(super) fn decode_name(name: &str) -> Result<String, ApiError> {
    let decoded = percent_encoding::percent_decode_str(name).decode_utf8();
    decoded.map(Into::into).map_err(|_| ApiError::Malformed { what: "the group name is not UTF-8".to_owned() })
}

fn partitions(topics: &[GroupTopic]) -> impl Iterator<Item = (&GroupTopic, &GroupPartition)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
}

fn blocking_transactions(topic: &GroupTopic) -> impl Iterator<Item = Value> {
    topic.blocking_transactions.iter().map(|it| {
        let id = Some(&it.transactional_id).filter(|id| !id.is_empty());
        json!({ "transactional_id": id, "age_ms": it.age_ms, "topic": topic.name, "partitions": it.partitions })
    })
}

fn member(member: &GroupMember) -> Value {
    let GroupMember { id, instance_id, client_id, host } = member;
    json!({ "id": id, "instance_id": instance_id, "client_id": client_id, "host": host })
}

fn summary(group: &Group) -> GroupSummaryOut<'_> {
    GroupSummaryOut {
        name: &group.name,
        generation: group.generation,
        is_rebalancing: group.is_rebalancing,
        protocol: &group.protocol,
        strategy: &group.strategy,
        member_count: group.members.len(),
        topics: group.topics.iter().map(|topic| &*topic.name).collect(),
        lag: group.lag(),
        lag_ms: group.lag_ms(),
        status: group.status().name(),
        uncommitted_partitions: group.uncommitted_partitions(),
    }
}
