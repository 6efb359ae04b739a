//! DeleteTopics, DeleteRecords and DescribeLogDirs, and a helper for the APIs that alter a topic. The node waits until
//! each change is committed, and ignores the request's timeout.

use super::duplicates::{DuplicateKeys, distinct};
use super::error::KafkaError;
use super::handler::Handler;
use super::topic_id::{ResolvedTopic, resolve_uuid, uuid};
use crate::topics::trim::trim_partition;
use futures_util::future::join_all;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_kafka::messages::{
    ByTopic, DeleteRecordsRequest, DeleteRecordsResponse, DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic,
    DescribeLogDirsRequest, DescribeLogDirsResponse, LATEST, LogDir, PartitionSize, TopicToDelete, TrimPoint,
    TrimmedPartition,
};
use seedlog_kafka::{ErrorCode, NO_UUID};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::settings::TopicChange;
use std::collections::BTreeSet;

/// How many partitions DeleteRecords trims concurrently. Concurrent trims share disk syncs and the purge of segments.
const TRIMS_IN_FLIGHT_MAX: Threshold = Threshold::new(32, "low_concurrency", 1);
/// From this version on, DescribeLogDirs reports the size of the volume (KIP-827).
const VOLUME_BYTES_FROM_VERSION: i16 = 4;

/// Alters the topic `name`. `change` computes the change from the current topic. With `validate_only`, the change is
/// checked but not applied.
pub async fn alter_topic(
    handler: &Handler,
    permission: Permission,
    name: &str,
    validate_only: bool,
    change: impl FnOnce(&Topic) -> Result<TopicChange, KafkaError>,
) -> Result<(), KafkaError> {
    let opened = handler.open(permission, name).await?;
    let topic = handler.confirmed_topic(&opened).await?;
    let change = change(&topic)?;
    if validate_only {
        opened.dry_run(Some(&topic), change)?;
        return Ok(());
    }
    opened.set(&topic, change).await?;
    Ok(())
}

pub async fn delete(handler: &Handler, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let mut asked = request.topics;
    asked.extend(request.names.into_iter().map(|name| TopicToDelete { name: Some(name), id: NO_UUID }));
    let duplicates = DuplicateKeys::among(asked.iter().map(|topic| (&topic.name, topic.id)));

    let mut response = DeleteTopicsResponse::default();
    for topic in distinct(&asked, |topic| (&topic.name, topic.id)) {
        let deleted = match duplicates.check((&topic.name, topic.id), "topic") {
            Ok(()) => delete_one(handler, topic).await,
            Err(duplicate) => Err(duplicate),
        };
        response.topics.push(match deleted {
            Ok(topic) => DeletedTopic { topic, ..DeletedTopic::default() },
            Err(error) => {
                let error = if topic.name.is_none() { error.for_topic_id() } else { error };
                let (error, error_message) = handler.report(Some(error.for_controller_api()));
                DeletedTopic { topic: topic.clone(), error, error_message }
            }
        });
    }
    response
}

/// Returns both the name and the id of the deleted topic.
async fn delete_one(handler: &Handler, asked: &TopicToDelete) -> Result<TopicToDelete, KafkaError> {
    let (name, id) = match &asked.name {
        Some(name) if asked.id == NO_UUID => (name.clone(), None),
        None if asked.id != NO_UUID => {
            let ResolvedTopic { name, id } = resolve_uuid(handler, asked.id).await?;
            (name.to_string(), Some(id))
        }
        _ => return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "specify either a topic name or a topic id")),
    };

    let opened = handler.open(Permission::DELETE, &name).await?;
    let current = handler.confirmed_topic(&opened).await?;
    let id = id.unwrap_or(current.id());
    let deleted = opened.topic(Some(id)).await?.delete().await;
    deleted.map_err(|error| handler.service.propose_error(error, &name))?;
    Ok(TopicToDelete { name: Some(name), id: uuid(&handler.service, id) })
}

pub async fn delete_records(handler: &Handler, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let named = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|point| (&topic.name, point)));
    let points: Vec<_> = named.collect();
    // Ask the leader once, before the concurrent trims. The result is cached, so each trim reports a failure itself.
    let _ = handler.confirm().await;
    let mut results = Vec::new();
    for points in points.chunks(TRIMS_IN_FLIGHT_MAX.get()) {
        results.extend(join_all(points.iter().map(|(name, point)| trim_and_report(handler, name, point))).await);
    }

    let mut results = results.into_iter();
    let topics = request.topics.into_iter().map(|ByTopic { name, partitions }| ByTopic {
        name,
        partitions: results.by_ref().take(partitions.len()).collect(),
    });
    DeleteRecordsResponse { topics: topics.collect(), ..DeleteRecordsResponse::default() }
}

async fn trim_and_report(
    handler: &Handler,
    name: &str,
    &TrimPoint { partition, offset }: &TrimPoint,
) -> TrimmedPartition {
    match trim(handler, name, partition, offset).await {
        Ok(first) => TrimmedPartition { partition, low_watermark: first.cast_signed(), error: ErrorCode::NONE },
        Err(error) => TrimmedPartition { partition, low_watermark: -1, error: handler.report_code(error) },
    }
}

/// Deletes the records before `offset`, and returns the partition's new first offset.
async fn trim(handler: &Handler, name: &str, number: i32, offset: i64) -> Result<u64, KafkaError> {
    handler.confirm().await?;
    let opened = handler.open(Permission::DELETE, name).await?;
    let topic = handler.confirmed_topic(&opened).await?;
    let target = opened.partition_of(&topic, Some(number.cast_unsigned()))?;
    let cleanup = topic.settings().ok_or_else(|| opened.deleted())?.cleanup();
    if cleanup.compacts && !cleanup.deletes {
        return Err(KafkaError::new(ErrorCode::POLICY_VIOLATION, "the topic's cleanup.policy does not include delete"));
    }

    let (first, next) = target.partition.range();
    let asked = if offset == LATEST { next } else { offset.cast_unsigned() };
    if asked > next {
        return Err(ApiError::OffsetOutOfRange { asked, first, next, bookmark: None }.into());
    }
    Ok(trim_partition(&handler.service, name, &target, asked).await?)
}

/// Reports the sizes of the partitions in a single directory, whose path is a placeholder for the real one.
pub async fn describe_log_dirs(handler: &Handler, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let listed = match handler.check_cluster(Permission::DESCRIBE_CLUSTER) {
        Ok(()) => handler.service.visible_topics().await.map_err(KafkaError::from),
        Err(refused) => Err(refused),
    };
    let asked = request.topics.iter().flatten();
    let asked: BTreeSet<_> = asked.flat_map(|topic| topic.partitions.iter().map(|it| (&topic.name, *it))).collect();
    let topics = listed.iter().flatten().map(|topic| {
        let partitions = (0..)
            .zip(&topic.partitions)
            .filter(|(number, _)| request.topics.is_none() || asked.contains(&(&topic.name, *number)))
            .map(|(partition, it)| PartitionSize {
                partition,
                bytes: it.kept_bytes.cast_signed(),
                ..Default::default()
            });
        ByTopic { name: topic.name.clone(), partitions: partitions.collect() }
    });
    let topics = topics.filter(|topic| !topic.partitions.is_empty()).collect();
    let error = handler.report(listed.err()).0;
    if error == ErrorCode::CLUSTER_AUTHORIZATION_FAILED {
        // Before version 3, the protocol expresses this error only as an empty list.
        return DescribeLogDirsResponse { error, ..DescribeLogDirsResponse::default() };
    }

    let mut directory = LogDir { error, path: "/seedlog".to_owned(), topics, ..LogDir::default() };
    if handler.version >= VOLUME_BYTES_FROM_VERSION
        && let Ok(disk) = handler.service.monitor().disk_use().await
    {
        // The total is what the log could grow to, so other files on the volume do not count.
        directory.total_bytes = disk.bytes.saturating_add(disk.free_bytes).try_into().unwrap_or(i64::MAX);
        directory.usable_bytes = disk.free_bytes.saturating_sub(disk.reserve_bytes).try_into().unwrap_or(i64::MAX);
    }
    DescribeLogDirsResponse { directories: vec![directory], ..DescribeLogDirsResponse::default() }
}
