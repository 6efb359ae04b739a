//! ConsumerGroupHeartbeat (KIP-848). Only this node knows the caller, so it checks the permissions for the subscribed
//! topics and resolves the member's pattern. Then it passes the request to the group coordinator on the leader.

use super::error::KafkaError;
use super::handler::Handler;
use super::members::{call_coordinator, coordinator_error, joining_client};
use super::topic_id::{topic_id, uuid};
use seedlog_auth::Permission;
use seedlog_groups::{ConsumerHeartbeat, DELETED_TOPIC, JoiningClient, Request, Response};
use seedlog_kafka::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, JOIN_EPOCH};
use seedlog_kafka::{ErrorCode, Tagged};
use seedlog_state::FeatureLevel;
use seedlog_state::topics::TopicId;
use std::future::pending;

/// From this version on, a new member chooses its own id (KIP-1082).
const OWN_MEMBER_ID_FROM_VERSION: i16 = 1;

pub async fn heartbeat(
    handler: &mut Handler,
    request: ConsumerGroupHeartbeatRequest,
    client_id: Option<String>,
) -> ConsumerGroupHeartbeatResponse {
    let group = request.group.clone();
    let called = match prepare(handler, request, client_id).await {
        Ok(heartbeat) => call_coordinator(handler, Request::ConsumerHeartbeat(heartbeat.into()), pending()).await,
        Err(error) => Err(error),
    };
    let mut response = match called {
        Ok(Response::ConsumerHeartbeat(response)) => response,
        other => {
            let (error, error_message) = handler.report(Some(coordinator_error(other)));
            ConsumerGroupHeartbeatResponse { error, error_message, ..Default::default() }
        }
    };

    for topic in response.assignment.iter_mut().flat_map(|Tagged(assignment)| &mut assignment.topics) {
        topic.topic_id = uuid(&handler.service, topic.topic_id as TopicId);
    }
    // librdkafka shows only the error code, so the reason is logged.
    if let ErrorCode::GROUP_MAX_SIZE_REACHED | ErrorCode::GROUP_ID_NOT_FOUND | ErrorCode::UNSUPPORTED_VERSION =
        response.error
    {
        tracing::warn!(group, "refused a member: {}", response.error_message.as_deref().unwrap_or_default());
    }
    response
}

/// Checks the request, and adds what the coordinator needs to know about its sender.
async fn prepare(
    handler: &mut Handler,
    mut request: ConsumerGroupHeartbeatRequest,
    client_id: Option<String>,
) -> Result<ConsumerHeartbeat, KafkaError> {
    handler.open_group(Permission::READ, &request.group).await?;
    check_level(handler).await?;
    for name in request.topics.iter().flatten() {
        // No topic can have an invalid name, so the member gets no partitions for it.
        if let Err(error) = handler.open(Permission::DESCRIBE, name).await
            && error.code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        {
            return Err(error);
        }
    }

    let mut client = JoiningClient::default();
    if request.member_epoch == JOIN_EPOCH {
        client = joining_client(handler, client_id);
        if request.member_id.is_empty() && handler.version < OWN_MEMBER_ID_FROM_VERSION {
            request.member_id.clone_from(&client.new_member_id);
        }
    }
    for topic in request.owned.iter_mut().flatten() {
        topic.topic_id = topic_id(&handler.service, topic.topic_id).unwrap_or(DELETED_TOPIC).into();
    }
    let matched_topics = changed_matches(handler, &request).await?;
    Ok(ConsumerHeartbeat { request, matched_topics, client })
}

async fn check_level(handler: &Handler) -> Result<(), KafkaError> {
    let level = || handler.service.monitor().level();
    if level() < FeatureLevel::V0_2 {
        handler.confirm().await?;
    }
    if level() < FeatureLevel::V0_2 {
        let what = format!(
            "group.protocol=consumer needs feature level {}, and the cluster has level {}; run `seedlog cluster raise-level`",
            FeatureLevel::V0_2,
            level()
        );
        return Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what));
    }
    Ok(())
}

/// The visible topics that match the member's pattern. `None` if it has none, or if the group has stored this list.
async fn changed_matches(
    handler: &Handler,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<Option<Vec<TopicId>>, KafkaError> {
    if request.member_epoch < JOIN_EPOCH || local_changed_matches(handler, request).await?.is_none() {
        return Ok(None);
    }
    // A node with an old state would otherwise take a new topic from the member, or ignore a revoked permission.
    handler.confirm().await?;
    local_changed_matches(handler, request).await
}

/// As [`changed_matches`], in the applied state of this node.
async fn local_changed_matches(
    handler: &Handler,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<Option<Vec<TopicId>>, KafkaError> {
    let service = &handler.service;
    let (groups, topics) = service.monitor().groups();
    let table = groups.get(&request.group).and_then(|group| group.members.table());
    let stored = table.and_then(|table| table.get(&request.member_id)).map(|row| &row.subscription);
    let pattern = request.pattern.as_ref().or(stored.map(|stored| &stored.pattern));
    let Some(pattern) = pattern.filter(|pattern| !pattern.is_empty()) else { return Ok(None) };

    let matched = handler.kafka.topic_patterns.matches(pattern, &topics).await;
    let matched = matched.map_err(|reason| KafkaError::new(ErrorCode::INVALID_REGULAR_EXPRESSION, reason))?;

    let mut visible = Vec::new();
    for id in matched.iter() {
        handler.begin_part().await;
        if topics.get(*id).is_some_and(|topic| service.may_see_topic(&topic.name)) {
            visible.push(*id);
        }
    }
    // A request with a pattern may create the member or change its pattern, so it always carries the list.
    let is_stored = request.pattern.is_none() && stored.is_some_and(|stored| stored.matched_topics == visible);
    Ok((!is_stored).then_some(visible))
}
