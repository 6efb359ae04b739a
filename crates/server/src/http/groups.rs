//! `/v1/groups`: lists, describes and deletes consumer groups, and reads and commits their offsets.

use super::answer;
use super::body::{Object, Optional, json};
use super::failure::{BadBody, Failure};
use super::query::Query;
use super::whole::Whole;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    CommitOffsetsRequest, DeleteGroupRequest, DescribeGroupRequest, GetOffsetsRequest, Group, GroupMember,
    GroupPartition, GroupTopic, ListGroupsRequest, PartitionOffset, TopicOffsets,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const COMMIT: &str = r#"{"offsets":[{"topic":"orders","partition":<number>,"offset":<number>}]}"#;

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
    topic_id: Optional<Whole<u32>>,
    partition: Whole<u32>,
    offset: Whole<u64>,
    #[serde(default)]
    metadata: String,
}

#[derive(Serialize)]
struct List<'a> {
    groups: Vec<Summary<'a>>,
    has_more: bool,
}

#[derive(Serialize)]
struct Summary<'a> {
    name: &'a str,
    generation: u32,
    is_rebalancing: bool,
    strategy: &'a str,
    member_count: usize,
    topics: Vec<&'a str>,
    lag: u64,
}

#[derive(Serialize)]
struct Described<'a> {
    #[serde(flatten)]
    summary: Summary<'a>,
    members: Vec<Value>,
    partitions: Vec<PartitionOut<'a>>,
}

#[derive(Serialize)]
struct PartitionOut<'a> {
    topic: &'a str,
    partition: u32,
    offset: Option<u64>,
    first_offset: u64,
    next_offset: u64,
    lag: Option<u64>,
    member_id: &'a str,
}

#[derive(Serialize)]
struct Offsets<'a> {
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

pub async fn list(service: &Service, query: &Query) -> Result<Response, Failure> {
    let list = service.list_groups(ListGroupsRequest { after: query.text("after").unwrap_or("").to_owned() }).await?;
    let groups: Vec<_> = list.groups.iter().map(summary).collect();
    Ok(answer::json(&List { groups, has_more: list.has_more }))
}

pub async fn describe(service: &Service, name: &str) -> Result<Response, Failure> {
    let described = service.describe_group(DescribeGroupRequest { group: decoded(name)? }).await?;
    let group = described.group.unwrap_or_default();
    let member = |GroupMember { id, instance_id, client_id, host }: &GroupMember| json!({ "id": id, "instance_id": instance_id, "client_id": client_id, "host": host });
    let partitions = partitions(&group.topics).map(|(topic, it)| PartitionOut {
        topic: &topic.name,
        partition: it.partition,
        offset: it.offset,
        first_offset: it.first_offset,
        next_offset: it.next_offset,
        lag: it.lag,
        member_id: &it.member_id,
    });
    let members = group.members.iter().map(member).collect();
    Ok(answer::json(&Described { summary: summary(&group), members, partitions: partitions.collect() }))
}

pub async fn delete(service: &Service, name: &str) -> Result<Response, Failure> {
    service.delete_group(DeleteGroupRequest { group: decoded(name)?, topic: None }).await?;
    Ok(answer::json(&json!({})))
}

/// The answer is a valid body for [`commit`].
pub async fn offsets(service: &Service, name: &str, query: &Query) -> Result<Response, Failure> {
    let request =
        GetOffsetsRequest { group: decoded(name)?, topic: query.text("topic").map(str::to_owned), topic_id: None };
    let found = service.get_offsets(request).await?;
    let offsets = partitions(&found.topics).filter_map(|(topic, it)| {
        let (partition, metadata) = (it.partition, &*it.metadata);
        Some(OffsetOut { topic: &topic.name, topic_id: topic.id, partition, offset: it.offset?, metadata })
    });
    Ok(answer::json(&Offsets { offsets: offsets.collect() }))
}

pub async fn commit(service: &Service, name: &str, body: &[u8]) -> Result<Response, Failure> {
    let request = CommitOffsetsRequest { group: decoded(name)?, topics: to_commit(body)?, ..Default::default() };
    service.commit_offsets(request).await?;
    Ok(answer::json(&json!({})))
}

fn to_commit(body: &[u8]) -> Result<Vec<TopicOffsets>, BadBody> {
    let CommitIn { offsets } = json(body, COMMIT)?;
    let of_topic = |OffsetIn { topic, topic_id, partition: Whole(partition), offset: Whole(offset), metadata }| {
        let topic_id = topic_id.number();
        TopicOffsets { topic, topic_id, partitions: vec![PartitionOffset { partition, offset, metadata }] }
    };
    Ok(offsets.into_iter().map(|Object(offset)| of_topic(offset)).collect())
}

/// The name of a group may have any character, so the path has it in percent-encoding.
fn decoded(name: &str) -> Result<String, ApiError> {
    let decoded = percent_encoding::percent_decode_str(name).decode_utf8();
    decoded.map(Into::into).map_err(|_| ApiError::Malformed { what: "the name of the group is not UTF-8".to_owned() })
}

fn partitions(topics: &[GroupTopic]) -> impl Iterator<Item = (&GroupTopic, &GroupPartition)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
}

fn summary(group: &Group) -> Summary<'_> {
    Summary {
        name: &group.name,
        generation: group.generation,
        is_rebalancing: group.is_rebalancing,
        strategy: &group.strategy,
        member_count: group.members.len(),
        topics: group.topics.iter().map(|topic| &*topic.name).collect(),
        lag: partitions(&group.topics).filter_map(|(_, it)| it.lag).fold(0, u64::saturating_add),
    }
}
