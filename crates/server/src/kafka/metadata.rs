//! The requests with which a client finds brokers, topics and coordinators.

use super::brokers::Brokers;
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use super::produce::no_transactions;
use crate::servers::shown_cluster_id;
use seedlog_api::ApiError;
use seedlog_auth::Action;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    Broker, FindCoordinatorRequest, FindCoordinatorResponse, MetadataRequest, MetadataResponse, PartitionMetadata,
    SaslHandshakeRequest, SaslHandshakeResponse, TopicMetadata,
};
use std::collections::BTreeSet;
use std::io;

/// # Errors
/// If the leader does not confirm the state of this node. The response has no field for that, and a client takes a
/// missing topic for a deleted one. So the connection ends, and the client asks another node.
pub async fn metadata(handler: &mut Handler, request: MetadataRequest) -> io::Result<MetadataResponse> {
    let service = &handler.service.clone();
    let has_rights = match handler.confirm().await {
        Err(error) if error.code.is_retriable() => return Err(io::Error::other(error.cause)),
        confirmed => confirmed.is_ok(),
    };
    let (names, creates) = match request.topics.filter(|names| handler.version > 0 || !names.is_empty()) {
        Some(names) => (names, request.allow_auto_topic_creation && service.auto_create_topics()),
        None => {
            let names: Vec<_> = service.monitor().topic_names().into_iter().filter(|it| service.may_see(it)).collect();
            // The request has no elements that were counted for these topics.
            handler.count(names.iter().map(|name| 2 * name.len() + ELEMENT_BYTES).sum()).await;
            (names, false)
        }
    };
    let (mut counts, mut seen, mut failed_creation) = (Vec::new(), BTreeSet::new(), None);
    for name in &names {
        if seen.insert(name) {
            counts.push((name, partitions(handler, name, creates, &mut failed_creation).await));
        }
    }
    let Brokers { listed, leader_id, replicas } = Brokers::for_caller(service, has_rights);
    let (in_sync_replicas, offline_replicas) = replicas.iter().partition(|id| listed.iter().any(|it| it.id == **id));
    let each = PartitionMetadata { leader_id, replicas, in_sync_replicas, offline_replicas, ..Default::default() };
    let topics = counts.into_iter().map(|(name, count)| {
        let numbers = 0..count.as_ref().map_or(0, |count| count.cast_signed());
        let partitions = numbers.map(|partition| PartitionMetadata { partition, ..each.clone() }).collect();
        TopicMetadata { error: handler.report(count.err()).0, name: name.clone(), partitions, ..Default::default() }
    });
    Ok(MetadataResponse {
        brokers: listed,
        cluster_id: has_rights.then(|| shown_cluster_id(service.cluster_id())),
        controller_id: leader_id,
        topics: topics.collect(),
        ..MetadataResponse::default()
    })
}

/// The number of partitions of a topic. With `creates`, a caller who may write to a missing topic creates it. After one
/// creation has failed, a request tries no further ones.
async fn partitions(
    handler: &Handler,
    name: &str,
    creates: bool,
    failed_creation: &mut Option<KafkaError>,
) -> Result<u32, KafkaError> {
    let found = handler.topic(&handler.open(None, name).await?).await;
    if found.is_err()
        && creates
        && let Ok(opened) = handler.open(Some(Action::Produce), name).await
    {
        failed_creation.clone().map_or(Ok(()), Err)?;
        let failed = |error| KafkaError::from(error).retried_as(ErrorCode::LEADER_NOT_AVAILABLE);
        let created = opened.confirmed_or_created(handler.service.kafka_partitions(), None).await;
        return Ok(created.map_err(|error| failed_creation.insert(failed(error)).clone())?.partitions());
    }
    Ok(found?.partitions())
}

/// The leader is the coordinator of all groups.
pub fn find_coordinator(handler: &Handler, request: FindCoordinatorRequest) -> FindCoordinatorResponse {
    let brokers = Brokers::for_caller(&handler.service, handler.service.open_status().is_ok());
    let error = match brokers.listed.into_iter().find(|it| it.id == brokers.leader_id) {
        _ if request.key_type != 0 => no_transactions(),
        Some(Broker { id, host, port, .. }) => {
            return FindCoordinatorResponse { node_id: id, host, port, ..FindCoordinatorResponse::default() };
        }
        None => KafkaError { code: ErrorCode::COORDINATOR_NOT_AVAILABLE, cause: ApiError::NoLeader },
    };
    let (error, error_message) = handler.report(Some(error));
    FindCoordinatorResponse { error, error_message, ..FindCoordinatorResponse::default() }
}

/// The response has no message, but clients print the list of mechanisms. librdkafka prints 32 characters.
pub fn sasl_handshake(handler: &Handler, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    let what = "none (seedlog has no SASL)";
    let error = handler.code(KafkaError::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, what));
    SaslHandshakeResponse { error, mechanisms: vec![what.to_owned()] }
}
