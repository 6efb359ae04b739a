//! The requests that create, grow, trim, measure and delete topics. Each waits for its commit, whatever its timeout.

use super::error::KafkaError;
use super::handler::Handler;
use super::settings;
use seedlog_api::ApiError;
use seedlog_api::v1::DeleteTopicRequest;
use seedlog_auth::Action;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, Config, CreatePartitionsRequest, CreateTopicsRequest, CreateTopicsResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic, DescribeLogDirsRequest,
    DescribeLogDirsResponse, LATEST, LogDir, NewPartitions, NewTopic, PartitionSize, TopicResult, TrimPoint,
    TrimmedPartition,
};
use seedlog_log::TopicChange;
use seedlog_raft::Topic;
use std::collections::BTreeSet;

pub async fn create(handler: &Handler, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let mut response = CreateTopicsResponse::default();
    for topic in request.topics {
        let created = create_one(handler, &topic, request.validate_only).await;
        response.topics.push(result(handler, topic.name, created));
    }
    response
}

async fn create_one(handler: &Handler, topic: &NewTopic, validate_only: bool) -> Result<(), KafkaError> {
    let opened = handler.open(Some(Action::Admin), &topic.name).await?;
    handler.confirm().await?;
    check_unassigned(&topic.assignments)?;
    let (factor, voters) = (topic.replication_factor, settings::voters(&handler.service));
    if factor != -1 && !(1..=voters as i16).contains(&factor) {
        let what = format!("the replication factor is {factor}, expected -1, or 1 to {voters}: the number of voters");
        return Err(KafkaError::new(ErrorCode::INVALID_REPLICATION_FACTOR, what));
    }
    let default = handler.service.kafka_partitions().cast_signed();
    let mut change = growth(0, if topic.partitions == -1 { default } else { topic.partitions })?;
    for Config { name, value } in &topic.configs {
        settings::set(&handler.service, &mut change, name, value.as_deref())?;
    }
    Ok(if validate_only { opened.dry_run(None, change) } else { opened.create(change).await.map(drop) }?)
}

pub async fn create_partitions(handler: &Handler, request: CreatePartitionsRequest) -> CreateTopicsResponse {
    let mut response = CreateTopicsResponse::default();
    for NewPartitions { name, count, assignments } in request.topics {
        let change = |topic: &Topic| {
            check_unassigned(&assignments.unwrap_or_default())?;
            growth(topic.partitions(), count)
        };
        let grown = set(handler, &name, request.validate_only, change).await;
        response.topics.push(result(handler, name, grown));
    }
    response
}

/// Makes the change that `change` returns for the topic.
pub async fn set(
    handler: &Handler,
    name: &str,
    validate_only: bool,
    change: impl FnOnce(&Topic) -> Result<TopicChange, KafkaError>,
) -> Result<(), KafkaError> {
    let opened = handler.open(Some(Action::Admin), name).await?;
    let topic = handler.topic(&opened).await?;
    let change = change(&topic)?;
    if validate_only {
        return Ok(opened.dry_run(Some(&topic), change)?);
    }
    topic.set(change).await.map(drop).map_err(|error| handler.service.produce_error(error, name).into())
}

fn growth(existing: u32, wanted: i32) -> Result<TopicChange, KafkaError> {
    if wanted <= existing.cast_signed() {
        let what = format!("the number of partitions is {wanted}, expected more than {existing}");
        return Err(KafkaError::new(ErrorCode::INVALID_PARTITIONS, what));
    }
    Ok(TopicChange { partitions: Some(wanted.cast_unsigned()), ..TopicChange::default() })
}

fn check_unassigned<T>(assignments: &[T]) -> Result<(), KafkaError> {
    let what = "replicas cannot be assigned, because each node has all partitions";
    if assignments.is_empty() { Ok(()) } else { Err(KafkaError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, what)) }
}

fn result(handler: &Handler, name: String, result: Result<(), KafkaError>) -> TopicResult {
    let error = result.err().map(|it| it.replacing(ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::NOT_CONTROLLER));
    let (error, error_message) = handler.report(error);
    TopicResult { name, error, error_message }
}

pub async fn delete(handler: &Handler, request: DeleteTopicsRequest) -> DeleteTopicsResponse {
    let mut response = DeleteTopicsResponse::default();
    for name in request.topics {
        let deleted = delete_one(handler, &name).await;
        let TopicResult { name, error, .. } = result(handler, name, deleted);
        response.topics.push(DeletedTopic { name, error });
    }
    response
}

async fn delete_one(handler: &Handler, name: &str) -> Result<(), KafkaError> {
    let topic_id = Some(handler.topic(&handler.open(Some(Action::Admin), name).await?).await?.id());
    handler.service.delete_topic(DeleteTopicRequest { topic: name.to_owned(), topic_id }).await?;
    Ok(())
}

pub async fn delete_records(handler: &Handler, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let mut response = DeleteRecordsResponse::default();
    for ByTopic { name, partitions: points } in request.topics {
        let mut partitions = Vec::new();
        for TrimPoint { partition, offset } in points {
            let (low_watermark, error) = match trim(handler, &name, partition, offset).await {
                Ok(first) => (first.cast_signed(), ErrorCode::NONE),
                Err(error) => (-1, handler.code(error)),
            };
            partitions.push(TrimmedPartition { partition, low_watermark, error });
        }
        response.topics.push(ByTopic { name, partitions });
    }
    response
}

async fn trim(handler: &Handler, name: &str, number: i32, offset: i64) -> Result<u64, KafkaError> {
    handler.confirm().await?;
    let target = handler.partition(Some(Action::Admin), name, number).await?;
    let (first, next) = target.partition.range();
    let asked = if offset == LATEST { next } else { offset.cast_unsigned() };
    if asked > next {
        return Err(ApiError::OffsetOutOfRange { asked, first, next }.into());
    }
    Ok(handler.service.trim_partition(name, &target, asked).await?)
}

/// A node has one directory. Clients do not learn its path.
pub async fn describe_log_dirs(handler: &Handler, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let listed = handler.service.open_list().await.map_err(KafkaError::from);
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
    let directory = LogDir { error: handler.report(listed.err()).0, path: "/seedlog".to_owned(), topics };
    DescribeLogDirsResponse { throttle_time_ms: 0, directories: vec![directory] }
}
