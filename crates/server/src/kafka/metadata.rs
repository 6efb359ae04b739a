//! Metadata, DescribeCluster and FindCoordinator, with which a client discovers brokers, topics and coordinators.

use super::brokers::{Brokers, single_address};
use super::duplicates::distinct;
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use super::operations;
use super::replicas::declared_factor;
use super::topic_id::{resolve_uuid, uuid};
use super::versions::ClientSoftware;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_kafka::messages::{
    BROKER_ENDPOINTS, Broker, CONTROLLER_ENDPOINTS, COORDINATOR_LIST_FROM_VERSION, CoordinatorNode,
    DescribeClusterRequest, DescribeClusterResponse, DescribedBroker, FindCoordinatorRequest, FindCoordinatorResponse,
    FoundCoordinator, MetadataRequest, MetadataResponse, MetadataTopic, PartitionMetadata, TopicMetadata,
};
use seedlog_kafka::{ErrorCode, NO_UUID, Uuid};
use seedlog_state::topics::is_reserved;
use std::io;

/// From this version on, Metadata finds a topic by its id.
const BY_ID_FROM_VERSION: i16 = 12;
/// The memory of a partition in a response, before its encoding.
const PARTITION_BYTES: usize = 128;

/// Whether a request creates the missing topics that its caller may write to.
enum AutoCreation {
    Off,
    On,
    /// After one creation has failed, the request tries no further ones.
    Failed(KafkaError),
}

struct NamedTopic {
    name: String,
    topic: Topic,
}

/// Catches up with the leader, and returns whether the caller has any permission.
///
/// # Errors
/// If this node cannot catch up. Metadata has no field for such an error, and a client would treat a topic that is
/// missing from stale metadata as deleted. The connection is closed instead, and the client asks another node.
async fn confirm_and_authorize(handler: &Handler) -> io::Result<bool> {
    match handler.confirm().await {
        Err(error) if error.code.is_retriable() => Err(io::Error::other(error.cause)),
        confirmed => Ok(confirmed.is_ok()),
    }
}

/// Handles Metadata, and creates missing topics if both the request and the node's settings allow it.
///
/// # Errors
/// As [`confirm_and_authorize`].
pub async fn metadata(
    handler: &mut Handler,
    request: MetadataRequest,
    software: &ClientSoftware,
) -> io::Result<MetadataResponse> {
    let service = &handler.service.clone();
    let is_authorized = confirm_and_authorize(handler).await?;
    // In version 0, an empty list asks for all topics.
    let named = request.topics.filter(|topics| handler.version > 0 || !topics.is_empty());
    let creates = named.is_some() && request.allow_auto_topic_creation && service.auto_create().is_enabled;
    let mut creation = if creates { AutoCreation::On } else { AutoCreation::Off };
    let lists_all = named.is_none();
    let asked = match named {
        Some(topics) => topics,
        None => all_topics(handler).await,
    };

    let mut results = Vec::new();
    for topic in distinct(&asked, |topic| name_or_id(handler, topic)) {
        let wanted = name_or_id(handler, topic);
        let found = match wanted {
            TopicNameOrId::Name(name) => find_by_name(handler, name, &mut creation).await,
            TopicNameOrId::Id(id) => find_by_id(handler, id).await.map_err(KafkaError::for_topic_id),
        };
        // A topic can be deleted after its name was listed.
        let is_gone = found.as_ref().is_err_and(|error| error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        if !(lists_all && is_gone) {
            results.push((wanted, found));
        }
    }

    let brokers = Brokers::for_caller(service, is_authorized);
    let mut response = MetadataResponse {
        brokers: brokers_for_client(service, software, &brokers),
        cluster_id: is_authorized.then(|| service.cluster_id().to_string()),
        controller_id: brokers.leader_id,
        ..MetadataResponse::default()
    };
    if request.include_cluster_operations {
        response.authorized_operations = operations::of_cluster(service);
    }
    let partitions = results.iter().flat_map(|(_, found)| found).map(|found| found.topic.partitions() as usize);
    handler.charge_memory(partitions.sum::<usize>() * PARTITION_BYTES).await;
    for (wanted, found) in results {
        response.topics.push(match found {
            Ok(found) => describe_topic(handler, found, &brokers, request.include_topic_operations),
            Err(error) => failed_topic(wanted, handler.report_code(error)),
        });
    }
    Ok(response)
}

/// The brokers that the caller's library can cope with.
fn brokers_for_client(service: &Service, software: &ClientSoftware, brokers: &Brokers) -> Vec<Broker> {
    // Sarama can send its name after its first request, or never. These are its default client id and Terraform's.
    let is_sarama = matches!(service.caller().client_id.as_deref(), Some("sarama" | "terraform-provider-kafka"));
    let gets_all = single_address(service).is_none() || software.identifies_brokers_by_id() || is_sarama;
    brokers.listed.iter().take(if gets_all { usize::MAX } else { 1 }).cloned().collect()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TopicNameOrId<'a> {
    Name(&'a str),
    Id(Uuid),
}

fn name_or_id<'a>(handler: &Handler, topic: &'a MetadataTopic) -> TopicNameOrId<'a> {
    if handler.version >= BY_ID_FROM_VERSION && topic.id != NO_UUID {
        return TopicNameOrId::Id(topic.id);
    }
    TopicNameOrId::Name(topic.name.as_deref().unwrap_or_default())
}

async fn all_topics(handler: &mut Handler) -> Vec<MetadataTopic> {
    let mut names = handler.service.monitor().topic_names();
    names.retain(|name| handler.service.may_see_topic(name));
    // The request did not list these topics, so their memory has not been charged yet.
    handler.charge_memory(names.iter().map(|name| 3 * name.len() + ELEMENT_BYTES).sum()).await;
    names.into_iter().map(MetadataTopic::named).collect()
}

async fn find_by_id(handler: &Handler, id: Uuid) -> Result<NamedTopic, KafkaError> {
    let resolved = resolve_uuid(handler, id).await?;
    let opened = handler.open(Permission::DESCRIBE, &resolved.name).await?;
    let topic = opened.local(Some(resolved.id)).ok_or_else(|| opened.deleted())?;
    Ok(NamedTopic { name: resolved.name.to_string(), topic })
}

async fn find_by_name(handler: &Handler, name: &str, creation: &mut AutoCreation) -> Result<NamedTopic, KafkaError> {
    let opened = handler.open(Permission::DESCRIBE, name).await?;
    let topic = match handler.confirmed_topic(&opened).await {
        Err(missing) if !matches!(creation, AutoCreation::Off) && !is_reserved(name) => {
            auto_create(handler, name, missing, creation).await?
        }
        found => found?,
    };
    Ok(NamedTopic { name: name.to_owned(), topic })
}

/// Creates a topic whose lookup has failed with `missing`.
async fn auto_create(
    handler: &Handler,
    name: &str,
    missing: KafkaError,
    creation: &mut AutoCreation,
) -> Result<Topic, KafkaError> {
    let opened = match handler.open(Permission::CREATE_ON_FIRST_USE, name).await {
        Ok(opened) => opened,
        // A producer learns of the refusal, whereas a consumer waits until someone else creates the topic.
        Err(refused) if handler.service.may(Permission::WRITE, name) => return Err(refused),
        Err(_) => return Err(missing),
    };
    if let AutoCreation::Failed(error) = creation {
        return Err(error.clone());
    }
    let created = opened.confirmed_or_created(handler.kafka.default_partitions, None).await;
    created.map_err(|error| {
        let error = KafkaError::from(error).with_retry_code(ErrorCode::LEADER_NOT_AVAILABLE);
        *creation = AutoCreation::Failed(error.clone());
        error
    })
}

fn describe_topic(handler: &Handler, found: NamedTopic, brokers: &Brokers, includes_operations: bool) -> TopicMetadata {
    let factor = declared_factor(&found.topic);
    let describe_partition = |number: u32| {
        let replicas = brokers.replicas(factor, number);
        let (in_sync_replicas, offline_replicas) = replicas.iter().partition(|id| brokers.is_listed(**id));
        let partition = number.cast_signed();
        let leader_id = brokers.leader_id;
        PartitionMetadata { partition, leader_id, replicas, in_sync_replicas, offline_replicas, ..Default::default() }
    };
    let mut described = TopicMetadata {
        id: uuid(&handler.service, found.topic.id()),
        partitions: (0..found.topic.partitions()).map(describe_partition).collect(),
        ..TopicMetadata::default()
    };
    if includes_operations {
        described.authorized_operations = operations::of_topic(&handler.service, &found.name);
    }
    TopicMetadata { name: Some(found.name), ..described }
}

fn failed_topic(wanted: TopicNameOrId<'_>, error: ErrorCode) -> TopicMetadata {
    match wanted {
        TopicNameOrId::Name(name) => TopicMetadata { error, name: Some(name.to_owned()), ..TopicMetadata::default() },
        TopicNameOrId::Id(id) => TopicMetadata { error, id, ..TopicMetadata::default() },
    }
}

/// Handles DescribeCluster.
///
/// # Errors
/// As [`confirm_and_authorize`].
pub async fn describe_cluster(
    handler: &Handler,
    request: DescribeClusterRequest,
    software: &ClientSoftware,
) -> io::Result<DescribeClusterResponse> {
    if request.endpoint_type != BROKER_ENDPOINTS {
        let code = match request.endpoint_type {
            CONTROLLER_ENDPOINTS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
        };
        let what = format!("the endpoint type is {}, expected {BROKER_ENDPOINTS} (brokers)", request.endpoint_type);
        let (error, error_message) = handler.report(Some(KafkaError::new(code, what)));
        return Ok(DescribeClusterResponse { error, error_message, ..DescribeClusterResponse::default() });
    }

    let service = &handler.service;
    let is_authorized = confirm_and_authorize(handler).await?;
    let brokers = Brokers::for_caller(service, is_authorized);
    let described = |Broker { id, host, port, rack }| DescribedBroker { id, host, port, rack, is_fenced: false };
    let mut response = DescribeClusterResponse {
        controller_id: brokers.leader_id,
        brokers: brokers_for_client(service, software, &brokers).into_iter().map(described).collect(),
        ..DescribeClusterResponse::default()
    };
    if is_authorized {
        response.cluster_id = service.cluster_id().to_string();
    }
    if request.include_authorized_operations {
        response.authorized_operations = operations::of_cluster(service);
    }
    Ok(response)
}

/// Handles FindCoordinator. The leader coordinates all groups and transactions.
pub async fn find_coordinator(handler: &mut Handler, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let found = coordinator(handler, request.key_type);
    if handler.version < COORDINATOR_LIST_FROM_VERSION {
        let (error, error_message) = handler.report(found.clone().err());
        return FindCoordinatorResponse { error, error_message, node: found.unwrap_or_default(), ..Default::default() };
    }

    let node = found.clone().unwrap_or_default();
    handler.charge_memory(request.keys.len() * 2 * node.host.len()).await;
    let for_key = |key| {
        let (error, error_message) = handler.report(found.as_ref().err().cloned());
        FoundCoordinator { key, node: node.clone(), error, error_message }
    };
    FindCoordinatorResponse { coordinators: request.keys.into_iter().map(for_key).collect(), ..Default::default() }
}

fn coordinator(handler: &Handler, key_type: i8) -> Result<CoordinatorNode, KafkaError> {
    if !(0..=1).contains(&key_type) {
        let what = format!("the key type is {key_type}, expected 0 (group) or 1 (transaction)");
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
    }
    let brokers = Brokers::for_caller(&handler.service, handler.service.open_status().is_ok());
    match brokers.listed.into_iter().find(|it| it.id == brokers.leader_id) {
        Some(Broker { id, host, port, .. }) => Ok(CoordinatorNode { id, host, port }),
        None => Err(KafkaError { code: ErrorCode::COORDINATOR_NOT_AVAILABLE, cause: ApiError::NoLeader }),
    }
}
