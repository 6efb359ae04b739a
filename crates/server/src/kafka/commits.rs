//! OffsetCommit and OffsetFetch, which store and read the committed offsets of a consumer group.
//!
//! The state machine checks the member and the generation of a commit, so commits bypass the group coordinator.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::groups::{by_topic, partition_progress};
use seedlog_auth::Permission;
use seedlog_kafka::messages::{
    ByTopic, CommitResult, CommittedOffset, GROUP_LIST_FROM_VERSION, GroupOffsets, GroupOffsetsQuery,
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, OffsetToCommit,
};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_raft::ProposeError;
use seedlog_state::groups::{Committer, GroupOffset, METADATA_BYTES_MAX};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::PartitionId;
use std::collections::{BTreeMap, BTreeSet};

/// From this version on, an OffsetFetch response has an error code for the whole group.
const GROUP_ERROR_FROM_VERSION: i16 = 2;
/// From this version on, the sender of an OffsetCommit request may use the consumer protocol.
const MEMBER_EPOCH_FROM_VERSION: i16 = 9;

/// The sender of a commit. A consumer that assigns its partitions itself has no generation. With the consumer protocol,
/// it still sends a member id, which the group does not know.
pub fn committer(
    handler: &Handler,
    group: &str,
    generation: i32,
    id: String,
    instance_id: Option<String>,
) -> Committer {
    let is_member = || {
        let (groups, _) = handler.service.monitor().groups();
        groups.members_of(group).contains(&id)
    };
    if generation < 0 && (id.is_empty() || !is_member()) {
        return Committer::NonMember;
    }
    Committer::Member { generation: generation.cast_unsigned(), id, instance_id }
}

/// Handles OffsetCommit. The offsets of all valid partitions are committed atomically.
pub async fn commit(handler: &Handler, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let OffsetCommitRequest { group: name, generation, member_id: id, instance_id, topics, .. } = request;
    // The state machine would take the commit of a standalone consumer for a reset.
    let group = handler.open_group(Permission::READ, &name).await.and_then(|group| {
        match handler.service.monitor().groups().0.queue(&name) {
            Some(_) => Err(KafkaError::new(ErrorCode::GROUP_ID_NOT_FOUND, BadGroup::IsShareGroup)),
            None => Ok(group),
        }
    });
    let CheckedOffsets { offsets, mut results } = check_offsets(handler, group.as_ref().err(), topics).await;
    let offsets: BTreeMap<_, _> = offsets.into_iter().map(|(id, committed)| (id, Some(committed))).collect();

    let by = committer(handler, &name, generation, id, instance_id);
    if let Ok(group) = group
        && !offsets.is_empty()
        && let Err(error) = group.commit(by, offsets).await
    {
        // One of the topics was deleted, but its name may be in use again. The retry gets a code for each partition.
        let error = commit_error(handler, error, &name)
            .replace_code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        set_remaining_codes(&mut results, handler.report_code(error));
    }
    OffsetCommitResponse { topics: results, ..OffsetCommitResponse::default() }
}

/// The result of [`check_offsets`].
pub struct CheckedOffsets {
    /// The offsets of the valid partitions.
    pub offsets: BTreeMap<PartitionId, GroupOffset>,
    /// One result for each partition of the request. Valid partitions have the code NONE so far.
    pub results: Vec<ByTopic<CommitResult>>,
}

/// Validates each partition of a commit. If the whole request was refused, every partition fails with `refusal`.
pub async fn check_offsets(
    handler: &Handler,
    refusal: Option<&KafkaError>,
    topics: Vec<ByTopic<OffsetToCommit>>,
) -> CheckedOffsets {
    let mut offsets = BTreeMap::new();
    let mut results = Vec::new();
    for ByTopic { name, partitions: commits } in topics {
        let mut partitions = Vec::new();
        for given in commits {
            let target = match refusal {
                // This node may still know a deleted topic of this name. The log then refuses the commit.
                None => handler.partition(Permission::READ, &name, given.partition).await,
                Some(refusal) => Err(refusal.clone()),
            };
            let accepted = target.and_then(|target| {
                offsets.insert(target.partition.id(), to_stored_offset(&given)?);
                Ok(())
            });
            let error = handler.report_coordinator_code(accepted);
            partitions.push(CommitResult { partition: given.partition, error });
        }
        results.push(ByTopic { name, partitions });
    }
    CheckedOffsets { offsets, results }
}

/// Gives `code` to the partitions that have no error of their own.
pub fn set_remaining_codes(results: &mut [ByTopic<CommitResult>], code: ErrorCode) {
    for result in results.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if result.error == ErrorCode::NONE {
            result.error = code;
        }
    }
}

/// Translates a failed commit into the error code that Kafka returns in the same situation.
pub fn commit_error(handler: &Handler, error: ProposeError, group: &str) -> KafkaError {
    let mut error = KafkaError::of_group(&handler.service, error, group)
        .replace_code(ErrorCode::NON_EMPTY_GROUP, ErrorCode::UNKNOWN_MEMBER_ID)
        .replace_code(ErrorCode::GROUP_MAX_SIZE_REACHED, ErrorCode::INVALID_COMMIT_OFFSET_SIZE);
    // Only these senders know STALE_MEMBER_EPOCH, and some of them treat ILLEGAL_GENERATION as fatal.
    let may_have_epoch = handler.api == Api::OffsetCommit && handler.version >= MEMBER_EPOCH_FROM_VERSION;
    if !may_have_epoch {
        error = error.replace_code(ErrorCode::STALE_MEMBER_EPOCH, ErrorCode::ILLEGAL_GENERATION);
        let (groups, _) = handler.service.monitor().groups();
        if groups.get(group).is_none() {
            error = error.replace_code(ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::ILLEGAL_GENERATION);
        }
    }
    if error.code == ErrorCode::INVALID_COMMIT_OFFSET_SIZE {
        // The response has no field for a message, so the reason is logged.
        tracing::warn!("refused a commit: {}", error.cause);
    }
    error
}

fn to_stored_offset(given: &OffsetToCommit) -> Result<GroupOffset, KafkaError> {
    let metadata = given.metadata.as_deref().unwrap_or_default();
    if metadata.len() > METADATA_BYTES_MAX {
        let refusal = BadGroup::Metadata { bytes: metadata.len(), max: METADATA_BYTES_MAX };
        return Err(KafkaError::new(ErrorCode::OFFSET_METADATA_TOO_LARGE, refusal));
    }
    Ok(GroupOffset { offset: given.offset, metadata: metadata.into(), is_copied: false })
}

/// Handles OffsetFetch. The leader confirms each request, so that a new owner of a partition sees the last commit of
/// the old one. The member and its epoch are therefore not checked.
pub async fn fetch(handler: &mut Handler, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let mut response = OffsetFetchResponse::default();
    if handler.version < GROUP_LIST_FROM_VERSION {
        response.group = fetch_group(handler, request.group, request.require_stable).await;
    }
    // Each group is listed in full only once, or a small request could ask for all its offsets thousands of times.
    let mut fully_listed = BTreeSet::new();
    for query in request.groups {
        if query.topics.is_some() || fully_listed.insert(query.name.clone()) {
            response.groups.push(fetch_group(handler, query, request.require_stable).await);
        }
    }
    response
}

async fn fetch_group(handler: &mut Handler, query: GroupOffsetsQuery, must_be_stable: bool) -> GroupOffsets {
    let group = query.name;
    let confirmed = match handler.open_group(Permission::DESCRIBE_OFFSETS, &group).await {
        Ok(_) => handler.confirm().await,
        Err(refused) => Err(refused),
    };
    let error = handler.report_coordinator_code(confirmed);

    let asked = match query.topics {
        None if error == ErrorCode::NONE => {
            let all = all_partitions(handler, &group);
            // The request did not list these topics, so their memory has not been charged yet.
            let bytes = all.iter().map(|it| 2 * it.name.len() + ELEMENT_BYTES + 4 * it.partitions.len()).sum();
            handler.charge_memory(bytes).await;
            all
        }
        _ if error == ErrorCode::GROUP_AUTHORIZATION_FAILED && handler.version >= GROUP_ERROR_FROM_VERSION => {
            Vec::new()
        }
        asked => asked.unwrap_or_default(),
    };

    let mut topics = Vec::new();
    for ByTopic { name, partitions: numbers } in asked {
        let mut partitions = Vec::new();
        for partition in numbers {
            let found = match error {
                ErrorCode::NONE => committed_offset(handler, &group, &name, partition, must_be_stable).await,
                error => CommittedOffset { error, ..CommittedOffset::default() },
            };
            handler.charge_memory(ELEMENT_BYTES / 4 + 2 * found.metadata.as_ref().map_or(0, String::len)).await;
            partitions.push(CommittedOffset { partition, metadata: Some(found.metadata.unwrap_or_default()), ..found });
        }
        topics.push(ByTopic { name, partitions });
    }
    GroupOffsets { name: group, topics, error }
}

/// The partitions with a committed offset that the caller may read.
fn all_partitions(handler: &Handler, group: &str) -> Vec<ByTopic<i32>> {
    let (groups, topics) = handler.service.monitor().groups();
    let ids = groups.get(group).into_iter().flat_map(|group| group.offsets.keys().copied());
    let found = by_topic(
        &topics,
        ids,
        |name| handler.service.may(Permission::DESCRIBE_OFFSETS, name),
        |it| partition_progress(None, it),
    );
    let numbers = |topic: &seedlog_api::v1::GroupTopic| topic.partitions.iter().map(|it| it.partition as i32).collect();
    found.into_iter().map(|topic| ByTopic { partitions: numbers(&topic), name: topic.name }).collect()
}

/// Looks up the committed offset of one partition. With `must_be_stable`, the lookup fails while an open transaction
/// has a pending offset for the partition.
async fn committed_offset(
    handler: &Handler,
    group: &str,
    topic: &str,
    number: i32,
    must_be_stable: bool,
) -> CommittedOffset {
    let id = match handler.partition(Permission::DESCRIBE_OFFSETS, topic, number).await {
        Ok(target) => target.partition.id(),
        // Kafka reports that nothing is committed.
        Err(error) if error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => return CommittedOffset::default(),
        Err(error) => {
            return CommittedOffset {
                error: handler.report_coordinator_code(Err(error)),
                ..CommittedOffset::default()
            };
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
