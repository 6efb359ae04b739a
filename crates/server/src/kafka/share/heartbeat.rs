//! ShareGroupHeartbeat. Each member gets all partitions of its topics, so this node can answer from the replicated
//! state. The leader only notes that the member is alive.

use super::check_level;
use crate::groups::assigned_partitions;
use crate::kafka::error::KafkaError;
use crate::kafka::handler::Handler;
use crate::kafka::members::joining_client;
use crate::kafka::topic_id::uuid;
use seedlog_api::check_topic_name;
use seedlog_auth::Permission;
use seedlog_broker::Queue;
use seedlog_kafka::messages::{
    JOIN_EPOCH, LEAVE_EPOCH, PartitionsById, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, TopicList,
};
use seedlog_kafka::{ErrorCode, Tagged};
use seedlog_runtime::clock;
use seedlog_state::State;
use seedlog_state::groups::queue::{OffsetReset, QueueChange, QueueMember};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::PartitionId;
use std::collections::{BTreeMap, BTreeSet};

const ID_BYTES_MAX: usize = 255;

pub async fn heartbeat(
    handler: &mut Handler,
    request: ShareGroupHeartbeatRequest,
    client_id: Option<String>,
) -> ShareGroupHeartbeatResponse {
    let result = respond(handler, &request, client_id).await;
    result.unwrap_or_else(|error| {
        // Some clients show only the error code.
        if let ErrorCode::GROUP_MAX_SIZE_REACHED | ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION =
            error.code
        {
            tracing::warn!(group = request.group, "refused a member: {}", error.cause);
        }
        let (error, error_message) = handler.report(Some(error.for_coordinator_api()));
        ShareGroupHeartbeatResponse { error, error_message, ..Default::default() }
    })
}

async fn respond(
    handler: &Handler,
    request: &ShareGroupHeartbeatRequest,
    client_id: Option<String>,
) -> Result<ShareGroupHeartbeatResponse, KafkaError> {
    let ShareGroupHeartbeatRequest { group: name, member_id, member_epoch, .. } = request;
    let queue = handler.open_group(Permission::READ, name).await?.queue();
    check_level(handler).await?;
    check_request(handler, request).await?;
    let service = &handler.service;
    let response = ShareGroupHeartbeatResponse { member_id: Some(member_id.clone()), ..Default::default() };

    let is_current = |state: &State| {
        let has_epoch = state.groups.queue(name).is_some_and(|(_, it)| it.epoch.cast_signed() == *member_epoch);
        has_epoch
            && request.topics.is_none()
            && stored_member(state, request).is_some_and(|it| has_starts(state, name, it))
    };
    if *member_epoch > JOIN_EPOCH {
        queue.heartbeat(member_id.clone()).await.map_err(|error| service.read_error(error, ""))?;
    }
    let mut state = service.monitor().state();
    let needs_assignment = !is_current(&state);
    if needs_assignment {
        handler.confirm().await?;
        if let Some(change) = change_for(handler, request, client_id).await? {
            queue.change(change).await.map_err(|error| KafkaError::of_group(service, error, name))?;
            service.confirm().await?;
        }
        if *member_epoch == LEAVE_EPOCH {
            return Ok(ShareGroupHeartbeatResponse { member_epoch: LEAVE_EPOCH, ..response });
        }
        note_rejoin(handler, &queue, request).await?;
        state = service.monitor().state();
    }

    let (Some((group, stored)), Some(member)) = (state.groups.queue(name), stored_member(&state, request)) else {
        return Err(unknown_member());
    };
    let assignment = || {
        let topics = assigned_partitions(group, member, &state.topics);
        Tagged(TopicList {
            topics: topics.map(|(id, partitions)| PartitionsById { topic_id: uuid(service, id), partitions }).collect(),
        })
    };
    Ok(ShareGroupHeartbeatResponse {
        member_epoch: stored.epoch.cast_signed(),
        heartbeat_interval_ms: state.queue_settings.of(name).heartbeat_interval().as_millis() as i32,
        assignment: needs_assignment.then(assignment),
        ..response
    })
}

/// A member that joins again may still be stored, with a timeout that is about to end.
async fn note_rejoin(handler: &Handler, queue: &Queue, request: &ShareGroupHeartbeatRequest) -> Result<(), KafkaError> {
    if request.member_epoch == JOIN_EPOCH {
        queue.heartbeat(request.member_id.clone()).await.map_err(|error| handler.service.read_error(error, ""))?;
    }
    Ok(())
}

async fn check_request(handler: &Handler, request: &ShareGroupHeartbeatRequest) -> Result<(), KafkaError> {
    let invalid = |what: &str| Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
    let is_valid = |id: &String| !id.trim().is_empty() && id.len() <= ID_BYTES_MAX && !id.contains(char::is_control);
    if !is_valid(&request.member_id) || !request.rack_id.iter().all(is_valid) {
        return invalid("the member id and the rack must have 1 to 255 bytes, without control characters");
    }
    if request.member_epoch < LEAVE_EPOCH {
        return invalid("the member epoch is invalid");
    }
    if request.member_epoch == JOIN_EPOCH && request.topics.as_ref().is_none_or(Vec::is_empty) {
        return invalid("a new member must subscribe to a topic");
    }
    for name in valid_names(request).into_iter().flatten() {
        handler.open(Permission::DESCRIBE, &name).await?;
    }
    Ok(())
}

/// No topic can have an invalid name, so the member gets no partitions for it.
fn valid_names(request: &ShareGroupHeartbeatRequest) -> Option<BTreeSet<String>> {
    Some(request.topics.as_ref()?.iter().filter(|name| check_topic_name(name).is_ok()).cloned().collect())
}

fn stored_member<'a>(state: &'a State, request: &ShareGroupHeartbeatRequest) -> Option<&'a QueueMember> {
    Some(state.groups.queue(&request.group)?.1.members.get(request.member_id.as_str())?)
}

/// Whether the group has a start offset in each partition of the member's topics.
fn has_starts(state: &State, group: &str, member: &QueueMember) -> bool {
    let mut partitions = member
        .topics
        .iter()
        .filter_map(|name| state.topics.get(state.topics.find(name)?))
        .flat_map(|it| it.partitions.iter());
    state.groups.get(group).is_some_and(|group| partitions.all(|id| group.offsets.contains_key(id)))
}

fn unknown_member() -> KafkaError {
    KafkaError::new(ErrorCode::UNKNOWN_MEMBER_ID, BadGroup::UnknownMember)
}

/// The change that the heartbeat needs, if any. This node has caught up with the leader.
async fn change_for(
    handler: &Handler,
    request: &ShareGroupHeartbeatRequest,
    client_id: Option<String>,
) -> Result<Option<QueueChange>, KafkaError> {
    let state = handler.service.monitor().state();
    let member_id = request.member_id.clone();
    let stored = stored_member(&state, request);
    let epoch = state.groups.members_of(&request.group).epoch().cast_signed();
    let mut member = match (stored, request.member_epoch) {
        (_, JOIN_EPOCH) => {
            let client = joining_client(handler, client_id);
            QueueMember { client_id: client.id, client_host: client.host, ..QueueMember::default() }
        }
        (None, _) => return Err(unknown_member()),
        (Some(_), LEAVE_EPOCH) => return Ok(Some(QueueChange::Leave { member_ids: vec![member_id] })),
        (Some(_), given) if given > epoch => {
            let what = format!("the member has epoch {given}, and the group only {epoch}");
            return Err(KafkaError::new(ErrorCode::FENCED_MEMBER_EPOCH, what));
        }
        (Some(stored), _) => stored.clone(),
    };
    member.rack_id = request.rack_id.clone().or(member.rack_id);
    member.topics = valid_names(request).unwrap_or(member.topics);
    if stored == Some(&member) && has_starts(&state, &request.group, &member) {
        return Ok(None);
    }

    let starts = search_starts(handler, &state, &request.group, &member).await?;
    Ok(Some(QueueChange::Join { member_id, member, starts }))
}

/// Finds the missing start offsets of a group that begins at a time.
async fn search_starts(
    handler: &Handler,
    state: &State,
    group: &str,
    member: &QueueMember,
) -> Result<BTreeMap<PartitionId, u64>, KafkaError> {
    let mut starts = BTreeMap::new();
    let OffsetReset::ByDuration(duration) = state.queue_settings.of(group).offset_reset() else { return Ok(starts) };
    let age_ms = clock::parse_iso_duration(duration).unwrap_or_default().as_millis().try_into().unwrap_or(u64::MAX);
    let since_ms = clock::wall_ms().saturating_sub(age_ms).cast_signed();

    for topic in member.topics.iter().filter_map(|name| state.topics.get(state.topics.find(name)?)) {
        for (number, id) in (0..).zip(topic.partitions.iter()) {
            if state.groups.get(group).is_none_or(|group| !group.offsets.contains_key(id)) {
                let reader = handler.reader(Permission::DESCRIBE, &topic.name, number).await?;
                let found = reader.first_since(reader.offsets()?, since_ms).await?;
                starts.insert(*id, found.map_or(reader.end(), |found| found.offset));
            }
        }
    }
    Ok(starts)
}
