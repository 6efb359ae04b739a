//! CreateTopics and CreatePartitions. The node waits until each change is committed, and ignores the request's timeout.

use super::describe_configs::{self, CONFIG_BYTES};
use super::duplicates::{DuplicateKeys, distinct};
use super::error::KafkaError;
use super::handler::Handler;
use super::topic_id::uuid;
use super::{replicas, topics};
use crate::topics::configs::{check_config, key_named, voter_count};
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_kafka::messages::{
    Config, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    CreatedConfig, CreatedTopic, DescribedConfig, NewPartitions, NewTopic, TopicResult,
};
use seedlog_kafka::{ErrorCode, NO_UUID};
use seedlog_state::settings::{ConfigChange, TopicChange};
use seedlog_state::topics::TopicInfo;

pub async fn create(handler: &mut Handler, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let duplicates = DuplicateKeys::among(request.topics.iter().map(|topic| &topic.name));
    let mut response = CreateTopicsResponse::default();
    for topic in distinct(&request.topics, |topic| &topic.name) {
        let created = match duplicates.check(&topic.name, "topic") {
            Ok(()) => create_one(handler, topic, request.validate_only).await,
            Err(duplicate) => Err(duplicate),
        };
        let result = created.unwrap_or_else(|error| {
            let (error, error_message) = handler.report(Some(error.for_controller_api()));
            CreatedTopic { name: topic.name.clone(), error, error_message, ..CreatedTopic::default() }
        });
        handler.charge_memory(result.configs.as_ref().map_or(0, Vec::len) * CONFIG_BYTES).await;
        response.topics.push(result);
    }
    response
}

async fn create_one(handler: &Handler, topic: &NewTopic, validate_only: bool) -> Result<CreatedTopic, KafkaError> {
    let opened = handler.open(Permission::CREATE, &topic.name).await?;
    handler.confirm().await?;
    // Applications create their topics at every start and tolerate only this error, so it takes precedence over invalid
    // settings.
    if opened.local(None).is_some() {
        return Err(ApiError::TopicExists { name: topic.name.clone() }.into());
    }

    let change = initial_settings(handler, topic)?;
    if validate_only {
        return Ok(CreatedTopic { id: NO_UUID, ..describe_new_topic(handler, opened.dry_run(None, change)?) });
    }
    Ok(describe_new_topic(handler, opened.create(change).await?))
}

fn initial_settings(handler: &Handler, topic: &NewTopic) -> Result<TopicChange, KafkaError> {
    let service = &handler.service;
    let (partitions, factor) = partitions_and_factor(handler, topic)?;
    let replication_factor = factor.filter(|_| replicas::stores_factors(service));
    let mut change = TopicChange { replication_factor, ..partition_increase(0, partitions)? };
    for Config { name, value } in &topic.configs {
        let key = key_named(name)?;
        let value =
            value.clone().ok_or_else(|| ApiError::InvalidConfig { what: format!("the value of {name} is null") })?;
        change.configs.insert(key, check_config(service, key, ConfigChange::Set(value))?);
    }
    Ok(change)
}

/// The factor is `None` if the client leaves it to the cluster.
fn partitions_and_factor(handler: &Handler, topic: &NewTopic) -> Result<(i32, Option<u16>), KafkaError> {
    let Handler { service, kafka, .. } = handler;
    let NewTopic { partitions, replication_factor: factor, ref assignments, .. } = *topic;
    if !assignments.is_empty() {
        if partitions != -1 || factor != -1 {
            let what = "with assigned replicas, the number of partitions and the replication factor must be -1";
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
        }
        return Ok((assignments.len() as i32, Some(replicas::check_for_new_topic(service, assignments)?)));
    }

    let voters = voter_count(service);
    if factor != -1 && !(1..=voters as i16).contains(&factor) {
        let what = format!("the replication factor is {factor}, expected -1, or 1 to {voters}: the number of voters");
        return Err(KafkaError::new(ErrorCode::INVALID_REPLICATION_FACTOR, what));
    }
    let partitions = if partitions == -1 { kafka.default_partitions.cast_signed() } else { partitions };
    Ok((partitions, factor.try_into().ok()))
}

/// Describes a new topic. As in Kafka, the details require the permission to describe the topic's settings.
fn describe_new_topic(handler: &Handler, info: TopicInfo) -> CreatedTopic {
    let service = &handler.service;
    let id = uuid(service, info.id);
    if !service.may(Permission::DESCRIBE_CONFIGS, &info.name) {
        return CreatedTopic { name: info.name, id, ..CreatedTopic::default() };
    }

    let shortened = |DescribedConfig { config, source, .. }| CreatedConfig { config, source, ..Default::default() };
    CreatedTopic {
        name: info.name,
        id,
        partitions: info.partitions.len() as i32,
        replication_factor: info.settings.replication_factor.map_or(voter_count(service) as i16, u16::cast_signed),
        configs: Some(describe_configs::of_topic(service, &info.settings).into_iter().map(shortened).collect()),
        ..CreatedTopic::default()
    }
}

pub async fn create_partitions(handler: &Handler, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let duplicates = DuplicateKeys::among(request.topics.iter().map(|topic| &topic.name));
    let mut response = CreatePartitionsResponse::default();
    for NewPartitions { name, count, assignments } in distinct(&request.topics, |topic| &topic.name) {
        let change = |topic: &Topic| {
            let increase = partition_increase(topic.partitions(), *count)?;
            // Some clients send an empty list instead of none.
            if let Some(assignments) = assignments.as_deref().filter(|assignments| !assignments.is_empty()) {
                replicas::check_for_new_partitions(&handler.service, topic, *count, assignments)?;
            }
            Ok(increase)
        };
        let grown = match duplicates.check(name, "topic") {
            Ok(()) => topics::alter_topic(handler, Permission::ALTER, name, request.validate_only, change).await,
            Err(duplicate) => Err(duplicate),
        };
        let (error, error_message) = handler.report(grown.err().map(KafkaError::for_controller_api));
        response.topics.push(TopicResult { name: name.clone(), error, error_message });
    }
    response
}

/// Returns the change that increases the number of partitions from `existing` to `wanted`.
fn partition_increase(existing: u32, wanted: i32) -> Result<TopicChange, KafkaError> {
    if wanted <= existing.cast_signed() {
        let what = format!("the number of partitions is {wanted}, expected more than {existing}");
        return Err(KafkaError::new(ErrorCode::INVALID_PARTITIONS, what));
    }
    Ok(TopicChange { partitions: Some(wanted.cast_unsigned()), ..TopicChange::default() })
}
