//! ConsumerGroupDescribe, which shows the groups that use the consumer protocol. Admin clients try it first, and ask
//! DescribeGroups for the groups that it does not find.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::groups::{confirmed_members, table_state_name};
use super::handler::Handler;
use super::operations;
use super::topic_id::uuid;
use crate::service::Service;
use seedlog_kafka::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedConsumer, DescribedConsumerGroup,
    NamedPartitions, STATIC_LEAVE_EPOCH, TopicList,
};
use seedlog_kafka::{ErrorCode, Tagged};
use seedlog_state::groups::{MemberRow, Members};
use seedlog_state::topics::{TopicPartition, Topics};

pub async fn describe(handler: &mut Handler, request: ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse {
    let mut response = ConsumerGroupDescribeResponse::default();
    for name in request.groups {
        let mut group = describe_group(handler, &name).await.unwrap_or_else(|error| {
            let (error, error_message) = handler.report(Some(error.for_coordinator_api()));
            DescribedConsumerGroup { error, error_message, ..Default::default() }
        });
        if request.include_authorized_operations && group.error == ErrorCode::NONE {
            group.authorized_operations = operations::of_group(&handler.service, &name);
        }
        response.groups.push(DescribedConsumerGroup { name, ..group });
    }
    response
}

async fn describe_group(handler: &mut Handler, name: &str) -> Result<DescribedConsumerGroup, KafkaError> {
    let table = match confirmed_members(handler, name).await? {
        Some(Members::Consumer(table)) => table,
        // This is the expected response for a classic group, so it does not count as a failed call.
        other => {
            let what = if other.is_some() { "is not a consumer group" } else { "not found" };
            let error_message = Some(format!("Group {name} {what}."));
            return Ok(DescribedConsumerGroup {
                error: ErrorCode::GROUP_ID_NOT_FOUND,
                error_message,
                ..Default::default()
            });
        }
    };

    let (_, topics) = handler.service.monitor().groups();
    let mut members = Vec::new();
    for (id, row) in table.iter() {
        let member = describe_member(&handler.service, row, &topics);
        let named = || member.assignment.0.topics.iter().chain(&member.target_assignment.0.topics);
        if !named().all(|topic| handler.service.may_see_topic(&topic.name)) {
            let what = "the group has partitions of a topic that the caller may not describe";
            return Err(KafkaError::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, what));
        }
        let topic_bytes: usize = named().map(|topic| 2 * topic.name.len() + ELEMENT_BYTES / 2).sum();
        handler.charge_memory(ELEMENT_BYTES + 4 * row.bytes(id) + topic_bytes).await;
        handler.begin_part().await;
        members.push(DescribedConsumer { member_id: id.to_owned(), ..member });
    }
    Ok(DescribedConsumerGroup {
        state: table_state_name(&table).to_owned(),
        group_epoch: table.epoch.cast_signed(),
        // Each update has the targets for its members.
        assignment_epoch: table.epoch.cast_signed(),
        assignor: table.assignor().name().to_owned(),
        members,
        ..Default::default()
    })
}

fn describe_member(service: &Service, row: &MemberRow, topics: &Topics) -> DescribedConsumer {
    DescribedConsumer {
        instance_id: row.instance_id.clone(),
        rack_id: row.rack_id.clone(),
        member_epoch: if row.is_away { STATIC_LEAVE_EPOCH } else { row.epoch.cast_signed() },
        client_id: row.client_id.clone(),
        // Kafka shows the address as Java prints it.
        client_host: format!("/{}", row.client_host),
        topics: row.subscription.names.clone(),
        pattern: Some(row.subscription.pattern.clone()),
        assignment: by_topic(service, row.assigned.keys().collect(), topics),
        target_assignment: by_topic(service, row.target.iter().collect(), topics),
        member_type: row.classic.is_none().into(),
        ..Default::default()
    }
}

/// Groups sorted partitions by topic, and leaves out those of deleted topics.
fn by_topic(
    service: &Service,
    partitions: Vec<&TopicPartition>,
    topics: &Topics,
) -> Tagged<TopicList<NamedPartitions>> {
    let of_topic = |same_topic: &[&TopicPartition]| {
        let id = same_topic[0].topic;
        let partitions = same_topic.iter().map(|partition| partition.number.cast_signed()).collect();
        Some(NamedPartitions { topic_id: uuid(service, id), name: topics.get(id)?.name.to_string(), partitions })
    };
    Tagged(TopicList { topics: partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(of_topic).collect() })
}
