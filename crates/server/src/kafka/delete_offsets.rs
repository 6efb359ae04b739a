//! OffsetDelete (KIP-496): removes a group's offsets of topics that none of its members subscribes to.

use super::error::KafkaError;
use super::groups::confirmed_members;
use super::handler::Handler;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Subscription};
use seedlog_kafka::messages::{ByTopic, CommitResult, OffsetDeleteRequest, OffsetDeleteResponse};
use seedlog_state::groups::{Committer, Generation, MemberTable, Members};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::{BTreeMap, BTreeSet};

pub async fn delete(handler: &Handler, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    match delete_offsets(handler, request).await {
        Ok(topics) => OffsetDeleteResponse { topics, ..Default::default() },
        Err(error) => {
            OffsetDeleteResponse { error: handler.report_code(error.for_coordinator_api()), ..Default::default() }
        }
    }
}

async fn delete_offsets(
    handler: &Handler,
    request: OffsetDeleteRequest,
) -> Result<Vec<ByTopic<CommitResult>>, KafkaError> {
    let group = handler.open_group(Permission::DELETE, &request.group).await?;
    let members = confirmed_members(handler, &request.group).await?;
    let members = members.ok_or_else(|| KafkaError::new(ErrorCode::GROUP_ID_NOT_FOUND, BadGroup::Unknown))?;
    let subscribed = match &members {
        Members::Classic(generation) => subscribed_topics(generation, &request.topics)?,
        Members::Consumer(table) => subscribed_in_table(table, &request.topics, &handler.service.monitor().groups().1),
        Members::Share(_) => return Err(KafkaError::new(ErrorCode::GROUP_ID_NOT_FOUND, BadGroup::IsShareGroup)),
    };

    let mut removals = BTreeMap::new();
    let mut results = Vec::new();
    for ByTopic { name, partitions: numbers } in &request.topics {
        let mut partitions = Vec::new();
        for &partition in numbers {
            let error = match check_removable(handler, name, partition, &subscribed).await {
                Ok(id) => {
                    removals.insert(id, None);
                    ErrorCode::NONE
                }
                Err(error) => handler.report_code(error),
            };
            partitions.push(CommitResult { partition, error });
        }
        results.push(ByTopic { name: name.clone(), partitions });
    }

    if !removals.is_empty() {
        let removed = group.commit(Committer::Admin { generation: members.epoch() }, removals).await;
        // After a rebalance the subscriptions may differ, so the client must send its request again.
        removed.map_err(|error| {
            KafkaError::of_group(&handler.service, error, &request.group)
                .replace_code(ErrorCode::ILLEGAL_GENERATION, ErrorCode::COORDINATOR_NOT_AVAILABLE)
        })?;
    }
    Ok(results)
}

/// Returns the id of the partition if its committed offset may be deleted.
async fn check_removable(
    handler: &Handler,
    topic: &str,
    number: i32,
    subscribed: &BTreeSet<&str>,
) -> Result<PartitionId, KafkaError> {
    let target = handler.partition(Permission::READ, topic, number).await?;
    if subscribed.contains(topic) {
        return Err(KafkaError::new(
            ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
            "a member of the group subscribes to the topic",
        ));
    }
    Ok(target.partition.id())
}

/// Returns the topics in `asked` that some member subscribes to. A subscription that cannot be decoded is assumed to
/// include all of them.
fn subscribed_topics<'a>(generation: &Generation, asked: &'a [ByTopic<i32>]) -> Result<BTreeSet<&'a str>, KafkaError> {
    let members = generation.members.len();
    if members > 0 && generation.protocol_type != consumer::PROTOCOL_TYPE {
        return Err(KafkaError::new(ErrorCode::NON_EMPTY_GROUP, BadGroup::HasMembers { members }));
    }

    let asked: BTreeSet<&str> = asked.iter().map(|topic| &*topic.name).collect();
    let mut subscribed = BTreeSet::new();
    for member in &generation.members {
        let Some(subscription) = consumer::decode::<Subscription>(&member.subscription) else { return Ok(asked) };
        subscribed.extend(subscription.topics.iter().filter_map(|topic| asked.get(topic.as_str())));
    }
    Ok(subscribed)
}

/// As [`subscribed_topics`], for a group that uses the consumer protocol.
fn subscribed_in_table<'a>(table: &MemberTable, asked: &'a [ByTopic<i32>], topics: &Topics) -> BTreeSet<&'a str> {
    let subscriptions: BTreeSet<_> = table.rows().map(|row| &row.subscription).collect();
    let subscribed: BTreeSet<TopicId> = subscriptions.into_iter().flat_map(|it| it.topic_ids(topics)).collect();
    let names = asked.iter().map(|topic| &*topic.name);
    names.filter(|name| topics.find(name).is_some_and(|id| subscribed.contains(&id))).collect()
}
