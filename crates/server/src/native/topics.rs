//! The calls of `log.v1.AdminService` that list, describe and change topics.

use crate::batches::by_time::timestamp_ms_max;
use crate::limits::LIST_PAGE_BYTES;
use crate::service::{AuthorizedTopic, Service};
use crate::topics::configs::{check_config, describe_configs, key_named};
use crate::topics::trim::{check_no_open_transaction_before, trim_partition};
use crate::transactions::blocking_transactions;
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    ContinueAtRequest, ContinueAtResponse, CreateTopicRequest, CreateTopicResponse, DeleteTopicRequest,
    DeleteTopicResponse, DescribeTopicRequest, DescribeTopicResponse, Fencing, ListTopicsRequest, ListTopicsResponse,
    Partition, ProducerPosition, Retention, SetTopicRequest, SetTopicResponse, Topic, TopicChange, TrimRequest,
    TrimResponse,
};
use seedlog_auth::Permission;
use seedlog_state::settings::{CleanupPolicy, ConfigChange, ConfigKey, MirrorConditions, Settings};
use seedlog_state::topics::TopicInfo;

/// The API's name for Kafka's empty cleanup policy.
const NO_CLEANUP: &str = "none";

/// Creates a topic with the given settings.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the change may or may not be made.
pub async fn create_topic(service: &Service, request: CreateTopicRequest) -> Result<CreateTopicResponse, ApiError> {
    let opened = service.open(Permission::CREATE, &request.topic)?;
    let settings = parse_change(service, request.settings)?;
    let created = opened.create(settings).await?;
    Ok(CreateTopicResponse { topic: Some(topic_message(created)) })
}

/// Returns one page of the topics that the caller may see, and the disk usage of the log.
///
/// # Errors
/// If the caller may use no topic, or if there is no leader.
pub async fn list_topics(service: &Service, request: ListTopicsRequest) -> Result<ListTopicsResponse, ApiError> {
    let disk = service.open_status()?.disk_use().await.map_err(|error| service.read_error(error, ""))?;
    // The list can be large, so it is built only after all waiting is done.
    service.confirm().await?;
    let all = service.monitor().state().topics;
    let mut wanted = all.iter().filter(|topic| *topic.name > *request.after && service.may_see_topic(&topic.name));
    let mut topics = Vec::new();
    let mut list_bytes = 0;
    while list_bytes <= LIST_PAGE_BYTES.get()
        && let Some(topic) = wanted.next().and_then(|topic| all.info(topic.partitions[0])).map(topic_message)
    {
        list_bytes += topic.encoded_len();
        topics.push(topic);
    }

    let segments = u32::try_from(disk.segments).unwrap_or(u32::MAX);
    let (relocated_bytes, _) = service.monitor().relocated();
    Ok(ListTopicsResponse {
        topics,
        segments,
        bytes: disk.bytes,
        live_bytes: service.monitor().live_bytes(),
        relocated_bytes,
        has_more: wanted.next().is_some(),
    })
}

/// Returns a topic's partitions, settings and limits, and optionally the position of a producer. With
/// `for_produce`, a missing topic may be created. With `local`, the node answers from its own state.
///
/// # Errors
/// Any [`ApiError`].
pub async fn describe_topic(
    service: &Service,
    request: DescribeTopicRequest,
) -> Result<DescribeTopicResponse, ApiError> {
    let DescribeTopicRequest { topic: name, topic_id, producer_id, for_produce, local, bookmarks } = request;
    let opened = service.open(if for_produce { Permission::WRITE } else { Permission::DESCRIBE }, &name)?;
    service.check_bookmarks(&bookmarks).await?;

    let producer_id = Some(producer_id).filter(|id| *id != 0);
    if local && (for_produce || producer_id.is_some()) {
        return Err(ApiError::Malformed { what: "local cannot be used with producer_id or for_produce".into() });
    }

    let topic = match topic_id {
        _ if local => opened.local(topic_id).ok_or_else(|| opened.unknown())?,
        None if for_produce => opened.confirmed_or_created(1, producer_id).await?,
        _ => opened.confirmed(topic_id).await?,
    };

    // Read first, so that the offsets below include the producer's records.
    let known_positions = producer_id.and_then(|id| topic.producer(id));
    let info = topic.info().ok_or_else(|| opened.deleted())?;
    let mut positions = Vec::new();
    if let Some(id) = producer_id {
        positions = known_positions.ok_or(ApiError::ProducerForgotten { id })?;
        // The topic may have got partitions between the two reads.
        positions.resize(info.partitions.len(), Default::default());
    }
    let positions = positions.iter().map(|it| ProducerPosition { epoch: it.epoch.into(), next_sequence: it.sequence });

    let limits = service.limits().of_topic(info.settings.write_limits());
    Ok(DescribeTopicResponse {
        configs: describe_configs(service, &info.settings),
        blocking_transactions: blocking_transactions(service, info.id),
        declared_replication_factor: info.settings.replication_factor.map(u32::from),
        topic: Some(topic_message(info)),
        producer: positions.collect(),
        record_bytes_max: limits.record_bytes_max as u64,
        batch_bytes_max: limits.batch_bytes_max as u64,
        counted_ms: service.monitor().counted_ms(),
        bookmark: service.bookmark(),
    })
}

/// Changes a topic's settings or adds partitions.
///
/// # Errors
/// As [`create_topic`]; [`ApiError::Fenced`] if the topic's token is newer already.
pub async fn set_topic(service: &Service, request: SetTopicRequest) -> Result<SetTopicResponse, ApiError> {
    let opened = open_to_change(service, &request)?;
    let topic = opened.topic(request.topic_id).await?;
    let set = opened.set(&topic, parse_change(service, request.change.clone())?).await?;
    Ok(SetTopicResponse { topic: Some(topic_message(set)) })
}

/// Checks the permissions for a change. As in Kafka, adding partitions needs `ALTER`, and the rest `ALTER_CONFIGS`.
fn open_to_change<'a>(service: &'a Service, request: &'a SetTopicRequest) -> Result<AuthorizedTopic<'a>, ApiError> {
    let mut change = request.change.clone().unwrap_or_default();
    if change.partitions.take().is_some() {
        let opened = service.open(Permission::ALTER, &request.topic)?;
        if change == Default::default() {
            return Ok(opened);
        }
    }
    service.open(Permission::ALTER_CONFIGS, &request.topic)
}

/// Deletes a topic with all its records.
///
/// # Errors
/// As [`create_topic`].
pub async fn delete_topic(service: &Service, request: DeleteTopicRequest) -> Result<DeleteTopicResponse, ApiError> {
    let topic = service.open(Permission::DELETE, &request.topic)?.topic(request.topic_id).await?;
    let deleted = topic.delete().await.map_err(|error| service.propose_error(error, &request.topic))?;
    Ok(DeleteTopicResponse { topic: Some(topic_message(deleted)) })
}

/// Deletes the records of a partition before `first_offset`.
///
/// # Errors
/// As [`create_topic`]; [`ApiError::OffsetOutOfRange`] if the offset is past the end of the partition.
pub async fn trim(service: &Service, request: TrimRequest) -> Result<TrimResponse, ApiError> {
    let opened = service.open(Permission::DELETE, &request.topic)?;
    let target = opened.partition(request.topic_id, request.partition).await?;
    // An offset past the end is probably meant for another partition. Refuse it instead of deleting all records.
    let asked = request.first_offset;
    let (_, local_end) = target.partition.range();
    if asked > local_end {
        opened.confirmed(Some(target.topic_id)).await?;
        let (first, next) = target.partition.range();
        if asked > next {
            return Err(service.out_of_range(asked, first..next));
        }
    }
    Ok(TrimResponse { first_offset: trim_partition(service, opened.name(), &target, asked).await? })
}

/// For mirrors: moves the end of a partition forward, and deletes all its records.
///
/// # Errors
/// As [`create_topic`]; [`ApiError::ExpectedOffset`] if the partition ends after the offset.
pub async fn continue_at(service: &Service, request: ContinueAtRequest) -> Result<ContinueAtResponse, ApiError> {
    let target =
        service.open(Permission::DELETE, &request.topic)?.partition(request.topic_id, request.partition).await?;
    // The state machine would delete the records of an open transaction, and take its later ones for committed.
    // A mirrored topic accepts no new transactions, so the confirmed state has all of them.
    service.confirm().await?;
    check_no_open_transaction_before(service, &target, request.offset).await?;
    target
        .partition
        .continue_at(
            request.offset,
            request.expected_offset,
            request.fencing_token,
            request.mirror_claim,
            request.source_clean_end,
        )
        .await
        .map_err(|error| service.propose_error(error, &request.topic))?;
    Ok(ContinueAtResponse {})
}

/// Validates a topic change from the API and converts it to the state machine's form, in which retention and the
/// cleanup policy are Kafka topic settings.
fn parse_change(
    service: &Service,
    given: Option<TopicChange>,
) -> Result<seedlog_state::settings::TopicChange, ApiError> {
    let TopicChange {
        partitions,
        bytes_max,
        age_ms_max,
        fencing_token,
        token_required,
        mirror_of,
        cleanup_policy,
        configs,
        mirror_conditions,
    } = given.unwrap_or_default();
    let mirror_conditions = mirror_conditions.map(|given| MirrorConditions {
        claim: given.claim,
        fencing_token: given.fencing_token,
        end_offset_sum: given.end_offset_sum,
    });
    let mut change = seedlog_state::settings::TopicChange {
        partitions,
        fencing_token,
        token_required,
        mirror_of,
        mirror_conditions,
        ..Default::default()
    };
    let mut add = |key: ConfigKey, config| {
        let checked = check_config(service, key, config)?;
        if change.configs.insert(key, checked).is_some() {
            return Err(ApiError::InvalidConfig { what: format!("{} is given twice", key.definition().name) });
        }
        Ok(())
    };

    for (key, limit) in [(ConfigKey::RetentionBytes, bytes_max), (ConfigKey::RetentionMs, age_ms_max)] {
        let value = match limit {
            None => continue,
            // No limit is 0 in the API, and -1 in Kafka.
            Some(0) => -1,
            Some(limit) => i64::try_from(limit).unwrap_or(i64::MAX),
        };
        add(key, ConfigChange::Set(value.to_string()))?;
    }
    if let Some(policy) = cleanup_policy {
        if policy.trim().is_empty() {
            let what = "the cleanup policy is empty, expected `delete`, `compact`, `compact,delete` or `none`";
            return Err(ApiError::InvalidConfig { what: what.to_owned() });
        }
        let list = if policy == NO_CLEANUP { String::new() } else { policy };
        add(ConfigKey::CleanupPolicy, ConfigChange::Set(list))?;
    }
    for config in configs {
        add(key_named(&config.name)?, config.value.map_or(ConfigChange::Reset, ConfigChange::Set))?;
    }
    Ok(change)
}

fn topic_message(TopicInfo { name, id, settings, partitions }: TopicInfo) -> Topic {
    let retention = settings.retention();
    let cleanup_policy = match settings.cleanup() {
        CleanupPolicy { compacts: false, deletes: true } => "delete",
        CleanupPolicy { compacts: true, deletes: false } => "compact",
        CleanupPolicy { compacts: true, deletes: true } => "compact,delete",
        CleanupPolicy { compacts: false, deletes: false } => NO_CLEANUP,
    };
    let is_compacted = settings.cleanup().compacts;
    let timestamp_types = settings.timestamp_types();
    let Settings { fence, mirror_of, mirror_claim, configs, .. } = settings;
    let partitions = partitions.iter().map(|partition| Partition {
        first_offset: partition.first_offset,
        next_offset: partition.next_offset,
        bytes: partition.total_bytes(),
        evicted_end: partition.evicted.end,
        evicted_bytes: partition.evicted.bytes,
        relocated_bytes: partition.relocated_bytes,
        last_time_ms: i64::try_from(partition.last_time_ms).unwrap_or(i64::MAX),
        clean_end: partition.compaction.clean_end,
        dirty_bytes: if is_compacted { partition.dirty_bytes() } else { 0 },
        tombstones_end: partition.compaction.tombstones_end,
        source_clean_end: partition.compaction.source_clean_end,
        first_open_offset: partition.first_open_offset,
        gaps_end: partition.gaps_end,
        first_reset_offset: partition.first_reset_offset,
        timestamp_ms_max: timestamp_ms_max(partition, &timestamp_types),
    });
    Topic {
        name,
        id,
        partitions: partitions.collect(),
        retention: Some(Retention { bytes_max: retention.bytes_max, age_ms_max: retention.age_ms_max }),
        fencing: Some(Fencing { token: fence.token, required: fence.required }),
        mirror_of,
        mirror_claim,
        cleanup_policy: cleanup_policy.to_owned(),
        has_own_bytes_max: configs.contains_key(&ConfigKey::RetentionBytes),
        has_own_age_ms_max: configs.contains_key(&ConfigKey::RetentionMs),
    }
}
