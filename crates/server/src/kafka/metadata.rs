//! The requests with which a client finds brokers, topics and coordinators.

use super::brokers::Brokers;
use super::duplicates::distinct;
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use super::operations;
use super::topic_id::{identify, uuid};
use crate::native::servers::shown_cluster_id;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_kafka::messages::{
    BROKER_ENDPOINTS, Broker, CONTROLLER_ENDPOINTS, DescribeClusterRequest, DescribeClusterResponse, DescribedBroker,
    FindCoordinatorRequest, FindCoordinatorResponse, MetadataRequest, MetadataResponse, MetadataTopic,
    PartitionMetadata, TopicMetadata,
};
use seedlog_kafka::{ErrorCode, NO_UUID, Uuid};
use seedlog_state::topics::is_reserved;
use std::io;

/// From this version on, Metadata finds a topic by its id.
const BY_ID_FROM_VERSION: i16 = 12;
/// The memory of a partition in a response, before its encoding.
const PARTITION_BYTES: usize = 128;

/// Whether a request creates the missing topics that its caller may write to.
enum Creation {
    Off,
    On,
    /// After one creation has failed, the request tries no further ones.
    Failed(KafkaError),
}

struct Found {
    name: String,
    topic: Topic,
}

/// Returns whether the caller has any permission.
///
/// # Errors
/// If the leader does not confirm the state of this node. Metadata has no field for that, and a client takes a missing
/// topic for a deleted one. So the connection ends, and the client asks another node.
async fn confirm(handler: &Handler) -> io::Result<bool> {
    match handler.confirm().await {
        Err(error) if error.code.is_retriable() => Err(io::Error::other(error.cause)),
        confirmed => Ok(confirmed.is_ok()),
    }
}

/// # Errors
/// As [`confirm`].
pub async fn metadata(handler: &mut Handler, request: MetadataRequest) -> io::Result<MetadataResponse> {
    let service = &handler.service.clone();
    let is_authorized = confirm(handler).await?;
    let named = request.topics.filter(|topics| handler.version > 0 || !topics.is_empty());
    let creates = named.is_some() && request.allow_auto_topic_creation && service.auto_create().is_enabled;
    let mut creation = if creates { Creation::On } else { Creation::Off };
    let asked = match named {
        Some(topics) => topics,
        None => all_topics(handler).await,
    };

    let mut results = Vec::new();
    for asked in distinct(&asked, |topic| name_or_id(handler, topic)) {
        let wanted = name_or_id(handler, asked);
        let found = match wanted {
            Wanted::Name(name) => find_by_name(handler, name, &mut creation).await,
            Wanted::Id(id) => find_by_id(handler, id).await.map_err(KafkaError::of_topic_id),
        };
        results.push((wanted, found));
    }

    let Brokers { listed, leader_id, replicas } = Brokers::for_caller(service, is_authorized);
    let (in_sync_replicas, offline_replicas) = replicas.iter().partition(|id| listed.iter().any(|it| it.id == **id));
    let each = PartitionMetadata { leader_id, replicas, in_sync_replicas, offline_replicas, ..Default::default() };
    let mut response = MetadataResponse {
        brokers: listed,
        cluster_id: is_authorized.then(|| shown_cluster_id(service.cluster_id())),
        controller_id: leader_id,
        ..MetadataResponse::default()
    };
    if request.include_cluster_operations {
        response.authorized_operations = operations::of_cluster(service);
    }
    let partitions = results.iter().flat_map(|(_, found)| found).map(|found| found.topic.partitions() as usize);
    handler.charge_memory(partitions.sum::<usize>() * PARTITION_BYTES).await;
    for (wanted, found) in results {
        response.topics.push(match found {
            Ok(found) => described(handler, found, &each, request.include_topic_operations),
            Err(error) => failed(wanted, handler.code(error)),
        });
    }
    Ok(response)
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Wanted<'a> {
    Name(&'a str),
    Id(Uuid),
}

fn name_or_id<'a>(handler: &Handler, topic: &'a MetadataTopic) -> Wanted<'a> {
    if handler.version >= BY_ID_FROM_VERSION && topic.id != NO_UUID {
        return Wanted::Id(topic.id);
    }
    Wanted::Name(topic.name.as_deref().unwrap_or_default())
}

async fn all_topics(handler: &mut Handler) -> Vec<MetadataTopic> {
    let mut names = handler.service.monitor().topic_names();
    names.retain(|name| handler.service.may_see(name));
    // The request has no elements that were counted for these topics.
    handler.charge_memory(names.iter().map(|name| 3 * name.len() + ELEMENT_BYTES).sum()).await;
    names.into_iter().map(MetadataTopic::named).collect()
}

async fn find_by_id(handler: &Handler, id: Uuid) -> Result<Found, KafkaError> {
    let identified = identify(handler, id).await?;
    let opened = handler.open(Permission::DESCRIBE, &identified.name).await?;
    let topic = opened.local(Some(identified.id)).ok_or_else(|| opened.deleted())?;
    Ok(Found { name: identified.name.to_string(), topic })
}

async fn find_by_name(handler: &Handler, name: &str, creation: &mut Creation) -> Result<Found, KafkaError> {
    let opened = handler.open(Permission::DESCRIBE, name).await?;
    let mut found = handler.topic(&opened).await;
    if let Err(missing) = &found
        && !matches!(creation, Creation::Off)
        && !is_reserved(name)
    {
        let opened = match handler.open(Permission::CREATE_ON_FIRST_USE, name).await {
            Ok(opened) => opened,
            // A producer learns of the refusal, whereas a consumer waits until someone else creates the topic.
            Err(refused) if handler.service.may(Permission::WRITE, name) => return Err(refused),
            Err(_) => return Err(missing.clone()),
        };
        if let Creation::Failed(error) = creation {
            return Err(error.clone());
        }
        let created = opened.confirmed_or_created(handler.service.kafka_partitions(), None).await;
        found = created.map_err(|error| KafkaError::from(error).retried_as(ErrorCode::LEADER_NOT_AVAILABLE));
        if let Err(error) = &found {
            *creation = Creation::Failed(error.clone());
        }
    }
    Ok(Found { name: name.to_owned(), topic: found? })
}

/// `each` has the fields that all partitions share.
fn described(handler: &Handler, found: Found, each: &PartitionMetadata, has_operations: bool) -> TopicMetadata {
    let numbers = 0..found.topic.partitions().cast_signed();
    let mut described = TopicMetadata {
        id: uuid(&handler.service, found.topic.id()),
        partitions: numbers.map(|partition| PartitionMetadata { partition, ..each.clone() }).collect(),
        ..TopicMetadata::default()
    };
    if has_operations {
        described.authorized_operations = operations::of_topic(&handler.service, &found.name);
    }
    TopicMetadata { name: Some(found.name), ..described }
}

fn failed(wanted: Wanted<'_>, error: ErrorCode) -> TopicMetadata {
    match wanted {
        Wanted::Name(name) => TopicMetadata { error, name: Some(name.to_owned()), ..TopicMetadata::default() },
        Wanted::Id(id) => TopicMetadata { error, id, ..TopicMetadata::default() },
    }
}

/// # Errors
/// As [`confirm`].
pub async fn describe_cluster(
    handler: &Handler,
    request: DescribeClusterRequest,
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
    let is_authorized = confirm(handler).await?;
    let brokers = Brokers::for_caller(service, is_authorized);
    let described = |Broker { id, host, port, rack }| DescribedBroker { id, host, port, rack, is_fenced: false };
    let mut response = DescribeClusterResponse {
        controller_id: brokers.leader_id,
        brokers: brokers.listed.into_iter().map(described).collect(),
        ..DescribeClusterResponse::default()
    };
    if is_authorized {
        response.cluster_id = shown_cluster_id(service.cluster_id());
    }
    if request.include_authorized_operations {
        response.authorized_operations = operations::of_cluster(service);
    }
    Ok(response)
}

/// The leader is the coordinator of all groups.
pub fn find_coordinator(handler: &Handler, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let brokers = Brokers::for_caller(&handler.service, handler.service.open_status().is_ok());
    let error = match brokers.listed.into_iter().find(|it| it.id == brokers.leader_id) {
        _ if !(0..=1).contains(&request.key_type) => KafkaError::new(
            ErrorCode::INVALID_REQUEST,
            format!("the key type is {}, expected 0 (group) or 1 (transaction)", request.key_type),
        ),
        Some(Broker { id, host, port, .. }) => {
            return FindCoordinatorResponse { node_id: id, host, port, ..FindCoordinatorResponse::default() };
        }
        None => KafkaError { code: ErrorCode::COORDINATOR_NOT_AVAILABLE, cause: ApiError::NoLeader },
    };
    let (error, error_message) = handler.report(Some(error));
    FindCoordinatorResponse { error, error_message, ..FindCoordinatorResponse::default() }
}
