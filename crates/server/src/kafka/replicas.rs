//! Assignments of replicas, and the APIs that change and list them.
//!
//! All voters store every partition, so only the length of an assignment is kept: it is the replication factor that
//! Metadata shows for the topic. Declarative tools compare it with their own, and may recreate a topic that differs.

use super::brokers::Brokers;
use super::error::KafkaError;
use super::handler::Handler;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ByTopic,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, NewReplicas, ReassignedPartition,
    ReplicaAssignment, Replicas,
};
use seedlog_state::FeatureLevel;
use seedlog_state::settings::TopicChange;
use std::collections::BTreeSet;

pub fn declared_factor(topic: &Topic) -> Option<u16> {
    topic.settings()?.replication_factor
}

/// Whether the cluster's feature level lets topics store a factor.
pub fn stores_factors(service: &Service) -> bool {
    service.monitor().level() >= FeatureLevel::V0_3
}

fn invalid(what: impl ToString) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_REPLICA_ASSIGNMENT, what.to_string())
}

/// Checks the replicas of one partition, and returns their number.
fn check_list(ids: &[i32], is_known: impl Fn(i32) -> bool) -> Result<u16, KafkaError> {
    for (position, id) in ids.iter().enumerate() {
        if !is_known(*id) {
            return Err(invalid(format!("the assignment names the broker {id}, which does not exist")));
        }
        if ids[..position].contains(id) {
            return Err(invalid(format!("the assignment names the broker {id} twice")));
        }
    }
    if ids.is_empty() { Err(invalid("the assignment names no broker")) } else { Ok(ids.len() as u16) }
}

/// Checks that each of the lists has `factor` brokers.
fn check_lists<'a>(
    is_known: impl Fn(i32) -> bool,
    lists: impl Iterator<Item = &'a [i32]>,
    factor: usize,
) -> Result<(), KafkaError> {
    for ids in lists {
        if usize::from(check_list(ids, &is_known)?) != factor {
            return Err(invalid(format!("a partition has {} replicas, and the others have {factor}", ids.len())));
        }
    }
    Ok(())
}

/// Checks the assignments of a new topic, of which there must be some, and returns its replication factor.
pub fn check_for_new_topic(service: &Service, assignments: &[ReplicaAssignment]) -> Result<u16, KafkaError> {
    let numbers: BTreeSet<i32> = assignments.iter().map(|assignment| assignment.partition).collect();
    if !numbers.into_iter().eq(0..assignments.len() as i32) {
        return Err(invalid("the assigned partitions must be numbered from 0, without gaps or repetitions"));
    }
    let factor = assignments[0].broker_ids.len();
    let brokers = Brokers::for_caller(service, true);
    check_lists(|id| brokers.is_known(id), assignments.iter().map(|it| &it.broker_ids[..]), factor)?;
    Ok(factor as u16)
}

/// Checks the assignments of the partitions with which `topic` grows to `total`.
pub fn check_for_new_partitions(
    service: &Service,
    topic: &Topic,
    total: i32,
    assignments: &[Replicas],
) -> Result<(), KafkaError> {
    let added = total.cast_unsigned() - topic.partitions();
    if assignments.len() != added as usize {
        return Err(invalid(format!("there are {} assignments for {added} new partitions", assignments.len())));
    }
    let brokers = Brokers::for_caller(service, true);
    let current = brokers.replicas(declared_factor(topic), 0);
    let is_known = |id| brokers.is_known(id) || current.contains(&id);
    check_lists(is_known, assignments.iter().map(|it| &it.broker_ids[..]), current.len())
}

/// Handles AlterPartitionReassignments. A reassignment is complete when it is accepted.
pub async fn reassign(
    handler: &Handler,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let mut response = AlterPartitionReassignmentsResponse::default();
    let refusal = handler.check_cluster(Permission::REASSIGN).err();
    (response.error, response.error_message) = handler.report(refusal.clone());

    for ByTopic { name, partitions } in request.topics {
        let reassigned = match &refusal {
            Some(refusal) => Err(refusal.clone()),
            None => reassign_topic(handler, &name, &partitions).await,
        };
        let results = reassigned.unwrap_or_else(|error| vec![Err(error); partitions.len()]);
        let report = |(asked, result): (&NewReplicas, Result<u16, KafkaError>)| {
            let (error, error_message) = handler.report(result.err().map(KafkaError::for_controller_api));
            ReassignedPartition { partition: asked.partition, error, error_message }
        };
        response.topics.push(ByTopic { name, partitions: partitions.iter().zip(results).map(report).collect() });
    }
    response
}

/// Returns the number of replicas that each of the `asked` partitions has afterwards, or why it is unchanged.
async fn reassign_topic(
    handler: &Handler,
    name: &str,
    asked: &[NewReplicas],
) -> Result<Vec<Result<u16, KafkaError>>, KafkaError> {
    let service = &handler.service;
    let opened = handler.open(Permission::REASSIGN, name).await?;
    let topic = handler.confirmed_topic(&opened).await?;
    let brokers = Brokers::for_caller(service, true);
    let current = brokers.replicas(declared_factor(&topic), 0);

    let check = |NewReplicas { partition, broker_ids }: &NewReplicas| {
        let partition = partition.cast_unsigned();
        let partitions = topic.partitions();
        if partition >= partitions {
            return Err(ApiError::UnknownPartition { name: name.to_owned(), partition, partitions }.into());
        }
        let no_reassignment = || KafkaError::new(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, "there is nothing to cancel");
        check_list(broker_ids.as_ref().ok_or_else(no_reassignment)?, |id| brokers.is_known(id) || current.contains(&id))
    };
    let results: Vec<_> = asked.iter().map(check).collect();
    let named: BTreeSet<i32> = asked.iter().map(|it| it.partition).collect();
    let common_factor = results.first().and_then(|first| first.as_ref().ok());
    let is_for_all =
        named.len() == topic.partitions() as usize && results.iter().all(|it| it.as_ref().ok() == common_factor);
    // A topic without a factor follows the membership, until all its partitions are assigned.
    let declares = is_for_all && stores_factors(service) && declared_factor(&topic).is_none();
    let is_change = |factor: &u16| declares || usize::from(*factor) != current.len();
    let Some(factor) = results.iter().flatten().copied().find(is_change) else { return Ok(results) };

    let changed = if !stores_factors(service) {
        let level = FeatureLevel::V0_3;
        Err(invalid(format!(
            "a change of the replication factor needs feature level {level}; see `seedlog cluster raise-level`"
        )))
    } else if is_for_all {
        let change = TopicChange { replication_factor: Some(factor), ..TopicChange::default() };
        topic.set(change).await.map(drop).map_err(|error| service.propose_error(error, name).into())
    } else {
        Err(invalid("to change the replication factor, give all partitions of the topic the same number of replicas"))
    };
    let outcome = |factor| if is_change(&factor) { changed.clone().map(|()| factor) } else { Ok(factor) };
    Ok(results.into_iter().map(|result| result.and_then(outcome)).collect())
}

/// Handles ListPartitionReassignments. None is ever in progress.
pub async fn list_reassignments(
    handler: &Handler,
    _: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let refusal = handler.check_cluster(Permission::DESCRIBE_CLUSTER).err();
    let (error, error_message) = handler.report(refusal);
    ListPartitionReassignmentsResponse { error, error_message, ..Default::default() }
}
