//! DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.

use super::{check_level, not_found};
use crate::groups::{by_topic, partition_progress};
use crate::kafka::error::KafkaError;
use crate::kafka::frame::ELEMENT_BYTES;
use crate::kafka::handler::Handler;
use crate::kafka::topic_id::uuid;
use seedlog_auth::Permission;
use seedlog_kafka::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, AlteredStartOffset, ByNameAndId, ByTopic,
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, DeletedShareOffsets,
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, NamedTopic, NewStartOffset, ShareGroupOffsets,
    ShareOffset, ShareOffsetsQuery,
};
use seedlog_kafka::{ErrorCode, Uuid};
use seedlog_state::groups::queue::QueueChange;
use seedlog_state::groups::{Committer, GroupOffset};
use std::collections::BTreeMap;

pub async fn describe(
    handler: &mut Handler,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    for ShareOffsetsQuery { group, topics } in request.groups {
        let described = describe_group(handler, &group, topics).await.map_err(KafkaError::for_coordinator_api);
        let (error, error_message) = handler.report(described.as_ref().err().cloned());
        response.groups.push(ShareGroupOffsets { group, topics: described.unwrap_or_default(), error, error_message });
    }
    response
}

async fn describe_group(
    handler: &mut Handler,
    name: &str,
    asked: Option<Vec<ByTopic<i32>>>,
) -> Result<Vec<ByNameAndId<ShareOffset>>, KafkaError> {
    handler.open_group(Permission::DESCRIBE_OFFSETS, name).await?;
    handler.confirm().await?;
    let (groups, topics) = handler.service.monitor().groups();
    let group = groups.queue(name).map(|(group, _)| group);
    let asked = asked.unwrap_or_else(|| {
        let ids = group.into_iter().flat_map(|group| group.offsets.keys().copied());
        let may_see = |name: &str| handler.service.may(Permission::DESCRIBE_OFFSETS, name);
        let all = by_topic(&topics, ids, may_see, |it| partition_progress(None, it)).into_iter();
        all.map(|it| ByTopic {
            name: it.name,
            partitions: it.partitions.iter().map(|it| it.partition as i32).collect(),
        })
        .collect()
    });

    let mut described = Vec::new();
    for ByTopic { name, partitions: numbers } in asked {
        handler.charge_memory(ELEMENT_BYTES * (1 + numbers.len())).await;
        let mut partitions = Vec::new();
        for partition in numbers {
            let mut offset = ShareOffset { partition, ..ShareOffset::default() };
            match handler.partition(Permission::DESCRIBE_OFFSETS, &name, partition).await {
                Ok(target) => {
                    let state = topics.partition(target.partition.id());
                    if let Some((state, window)) = state.and_then(|it| Some((it, group?.window(it)?))) {
                        offset.start_offset = window.start.cast_signed();
                        offset.lag = window.lag(state.next_offset).cast_signed();
                    }
                }
                Err(error) if error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {}
                Err(error) => (offset.error, offset.error_message) = handler.report(Some(error)),
            }
            partitions.push(offset);
        }
        described.push(ByNameAndId { topic_id: visible_uuid(handler, &name), name, partitions });
    }
    Ok(described)
}

/// 0 for a topic that does not exist, or that the caller may not see.
fn visible_uuid(handler: &Handler, name: &str) -> Uuid {
    let id = handler.service.monitor().groups().1.find(name).filter(|_| handler.service.may_see_topic(name));
    id.map_or(0, |id| uuid(&handler.service, id))
}

/// Sets start offsets, and creates the group if it is new.
pub async fn alter(handler: &Handler, request: AlterShareGroupOffsetsRequest) -> AlterShareGroupOffsetsResponse {
    let result = async {
        let name = &request.group;
        let group = handler.open_group(Permission::READ, name).await?;
        check_level(handler).await?;

        let mut offsets = BTreeMap::new();
        let mut topics = Vec::new();
        for topic in request.topics {
            let mut partitions = Vec::new();
            for NewStartOffset { partition, start_offset } in topic.partitions {
                let target = handler.partition(Permission::READ, &topic.name, partition).await.and_then(|target| {
                    let negative = || KafkaError::new(ErrorCode::INVALID_REQUEST, "the start offset is negative");
                    (start_offset >= 0).then_some(target).ok_or_else(negative)
                });
                let start = GroupOffset { offset: start_offset, ..GroupOffset::default() };
                let stored = target.map(|target| offsets.insert(target.partition.id(), Some(start)));
                let (error, error_message) = handler.report(stored.err());
                partitions.push(AlteredStartOffset { partition, error, error_message });
            }
            topics.push(ByNameAndId { topic_id: visible_uuid(handler, &topic.name), name: topic.name, partitions });
        }

        let refused = |error| KafkaError::of_group(&handler.service, error, name);
        group.queue().change(QueueChange::Create).await.map_err(refused)?;
        group.commit(Committer::NonMember, offsets).await.map_err(refused)?;
        Ok(topics)
    };
    let result = result.await.map_err(KafkaError::for_coordinator_api);
    let (error, error_message) = handler.report(result.as_ref().err().cloned());
    AlterShareGroupOffsetsResponse { error, error_message, topics: result.unwrap_or_default(), ..Default::default() }
}

pub async fn delete(handler: &Handler, request: DeleteShareGroupOffsetsRequest) -> DeleteShareGroupOffsetsResponse {
    let result = async {
        let group = handler.open_group(Permission::DELETE, &request.group).await?;
        handler.confirm().await?;
        let (groups, stored_topics) = handler.service.monitor().groups();
        groups.queue(&request.group).ok_or_else(|| not_found(&request.group))?;

        let mut removals = BTreeMap::new();
        let mut topics = Vec::new();
        for NamedTopic { name } in request.topics {
            let found = handler.partition(Permission::READ, &name, 0).await;
            let topic = found.as_ref().ok().and_then(|target| stored_topics.get(target.topic_id));
            removals.extend(topic.into_iter().flat_map(|topic| topic.partitions.iter()).map(|id| (*id, None)));
            let topic_id = found.as_ref().map_or(0, |target| uuid(&handler.service, target.topic_id));
            let (error, error_message) = handler.report(found.err());
            topics.push(DeletedShareOffsets { topic_id, name, error, error_message });
        }
        let removed = group.commit(Committer::NonMember, removals).await;
        removed.map(|_| topics).map_err(|error| KafkaError::of_group(&handler.service, error, &request.group))
    };
    let result = result.await.map_err(KafkaError::for_coordinator_api);
    let (error, error_message) = handler.report(result.as_ref().err().cloned());
    DeleteShareGroupOffsetsResponse { error, error_message, topics: result.unwrap_or_default(), ..Default::default() }
}
