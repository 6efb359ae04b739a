//! OffsetCommit and OffsetFetch. The log checks member and generation, so a commit does not pass the coordinator.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::native::groups::{by_topic, committed};
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, CommitResult, CommittedOffset, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
    OffsetFetchResponse, OffsetToCommit,
};
use seedlog_raft::ProduceError;
use seedlog_state::groups::{Committed, Committer, METADATA_BYTES_MAX};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;

/// From this version on, an OffsetFetch response has an error code for the whole group.
const GROUP_ERROR_FROM_VERSION: i16 = 2;

/// The log takes the offsets of all valid partitions together, or none.
pub async fn commit(handler: &Handler, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let OffsetCommitRequest { group: name, generation, member_id: id, instance_id, topics, .. } = request;
    let group = handler.open_group(Permission::READ, &name).await;
    let Accepted { offsets, mut results } = accept(handler, group.as_ref().err(), topics).await;
    let offsets: BTreeMap<_, _> = offsets.into_iter().map(|(id, committed)| (id, Some(committed))).collect();

    let by = match u32::try_from(generation) {
        Err(_) if id.is_empty() => Committer::NonMember,
        _ => Committer::Member { generation: generation.cast_unsigned(), id, instance_id },
    };
    if let Ok(group) = group
        && !offsets.is_empty()
        && let Err(error) = group.commit(by, offsets).await
    {
        complete(&mut results, handler.code(commit_error(handler, error, &name)));
    }
    OffsetCommitResponse { topics: results, ..OffsetCommitResponse::default() }
}

/// The offsets of a request after their checks.
pub struct Accepted {
    /// Those of the valid partitions.
    pub offsets: BTreeMap<PartitionId, Committed>,
    /// For the response. A valid partition has no error yet.
    pub results: Vec<ByTopic<CommitResult>>,
}

/// Checks each partition. With a `refusal` of the whole request, none is valid.
pub async fn accept(handler: &Handler, refusal: Option<&KafkaError>, topics: Vec<ByTopic<OffsetToCommit>>) -> Accepted {
    let mut offsets = BTreeMap::new();
    let mut results = Vec::new();
    for ByTopic { name, partitions: given } in topics {
        let mut partitions = Vec::new();
        for given in given {
            let target = match refusal {
                // This node may still know a deleted topic of this name. The log then refuses the commit.
                None => handler.partition(Permission::READ, &name, given.partition).await,
                Some(refusal) => Err(refusal.clone()),
            };
            let accepted = target.and_then(|target| {
                offsets.insert(target.partition.id(), to_store(&given)?);
                Ok(())
            });
            let error = handler.coordinator_code(accepted);
            partitions.push(CommitResult { partition: given.partition, error });
        }
        results.push(ByTopic { name, partitions });
    }
    Accepted { offsets, results }
}

/// Gives `code` to the partitions that have no error of their own.
pub fn complete(results: &mut [ByTopic<CommitResult>], code: ErrorCode) {
    for result in results.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if result.error == ErrorCode::NONE {
            result.error = code;
        }
    }
}

pub fn commit_error(handler: &Handler, error: ProduceError, group: &str) -> KafkaError {
    let mut error = KafkaError::of_group(&handler.service, error, group)
        .replacing(ErrorCode::NON_EMPTY_GROUP, ErrorCode::UNKNOWN_MEMBER_ID)
        .replacing(ErrorCode::GROUP_MAX_SIZE_REACHED, ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
    let (groups, _) = handler.service.monitor().groups();
    if groups.get(group).is_none() {
        error = error.replacing(ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::ILLEGAL_GENERATION);
    }
    if error.code == ErrorCode::INVALID_COMMIT_OFFSET_SIZE {
        // The response has no message.
        tracing::warn!("refused a commit: {}", error.cause);
    }
    error
}

fn to_store(given: &OffsetToCommit) -> Result<Committed, KafkaError> {
    let metadata = given.metadata.as_deref().unwrap_or_default();
    if metadata.len() > METADATA_BYTES_MAX {
        let refusal = BadGroup::Metadata { bytes: metadata.len(), max: METADATA_BYTES_MAX };
        return Err(KafkaError::new(ErrorCode::OFFSET_METADATA_TOO_LARGE, refusal));
    }
    Ok(Committed { offset: given.offset, metadata: metadata.into(), is_copied: false })
}

/// The leader confirms each request, so that a new owner of a partition sees the last commit of the old one.
pub async fn fetch(handler: &mut Handler, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let confirmed = match handler.open_group(Permission::DESCRIBE_OFFSETS, &request.group).await {
        Ok(_) => handler.confirm().await,
        Err(refused) => Err(refused),
    };
    let error = handler.coordinator_code(confirmed);

    let asked = match request.topics {
        None if error == ErrorCode::NONE => {
            let all = all_partitions(handler, &request.group);
            // The request has no elements that were counted for these topics.
            handler
                .charge_memory(all.iter().map(|it| 2 * it.name.len() + ELEMENT_BYTES + 4 * it.partitions.len()).sum())
                .await;
            all
        }
        _ if error == ErrorCode::GROUP_AUTHORIZATION_FAILED && handler.version >= GROUP_ERROR_FROM_VERSION => {
            Vec::new()
        }
        asked => asked.unwrap_or_default(),
    };

    let mut response = OffsetFetchResponse { error, ..OffsetFetchResponse::default() };
    for ByTopic { name, partitions: numbers } in asked {
        let mut partitions = Vec::new();
        for partition in numbers {
            let found = match error {
                ErrorCode::NONE => offset(handler, &request.group, &name, partition, request.require_stable).await,
                error => CommittedOffset { error, ..CommittedOffset::default() },
            };
            handler.charge_memory(ELEMENT_BYTES / 4 + 2 * found.metadata.as_ref().map_or(0, String::len)).await;
            partitions.push(CommittedOffset { partition, metadata: Some(found.metadata.unwrap_or_default()), ..found });
        }
        response.topics.push(ByTopic { name, partitions });
    }
    response
}

/// The partitions with a committed offset that the caller may read.
fn all_partitions(handler: &Handler, group: &str) -> Vec<ByTopic<i32>> {
    let (groups, topics) = handler.service.monitor().groups();
    let ids = groups.get(group).into_iter().flat_map(|group| group.offsets.keys().copied());
    let found = by_topic(
        &topics,
        ids,
        |name| handler.service.may(Permission::DESCRIBE_OFFSETS, name),
        |it| committed(None, it),
    );
    let numbers = |topic: &seedlog_api::v1::GroupTopic| topic.partitions.iter().map(|it| it.partition as i32).collect();
    found.into_iter().map(|topic| ByTopic { partitions: numbers(&topic), name: topic.name }).collect()
}

async fn offset(handler: &Handler, group: &str, topic: &str, number: i32, must_be_stable: bool) -> CommittedOffset {
    let id = match handler.partition(Permission::DESCRIBE_OFFSETS, topic, number).await {
        Ok(target) => target.partition.id(),
        // Kafka reports that nothing is committed.
        Err(error) if error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => return CommittedOffset::default(),
        Err(error) => {
            return CommittedOffset { error: handler.coordinator_code(Err(error)), ..CommittedOffset::default() };
        }
    };
    let (groups, _) = handler.service.monitor().groups();
    let Some(group) = groups.get(group) else { return CommittedOffset::default() };
    if must_be_stable && group.is_pending(id) {
        // The consumer asks again. Otherwise it would repeat the records that the transaction is about to commit.
        return CommittedOffset { error: ErrorCode::UNSTABLE_OFFSET_COMMIT, ..CommittedOffset::default() };
    }
    let Some(committed) = group.offsets.get(&id) else { return CommittedOffset::default() };
    let metadata = Some(committed.metadata.to_string());
    CommittedOffset { offset: committed.offset, metadata, ..CommittedOffset::default() }
}
