//! ListTransactions, DescribeTransactions and DescribeProducers. The node catches up with the leader before it answers
//! them.

use super::brokers::is_coordinator;
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::transactions::{age_ms, topics_of};
use seedlog_api::v1::TransactionTopic;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ActiveProducer, ByTopic, DescribeProducersRequest, DescribeProducersResponse, DescribeTransactionsRequest,
    DescribeTransactionsResponse, DescribedTransaction, ListTransactionsRequest, ListTransactionsResponse,
    ListedTransaction, PartitionProducers,
};
use seedlog_state::State;
use seedlog_state::producers::ProducerSequence;
use seedlog_state::topics::PartitionId;
use seedlog_state::transactions::{TransactionEnding, TransactionStart, TransactionStatus, TransactionalProducer};
use std::collections::BTreeSet;

/// All states that Kafka has. One entry ends a transaction here, so the last four never occur.
const STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "CompleteCommit",
    "CompleteAbort",
    "PrepareCommit",
    "PrepareAbort",
    "PrepareEpochFence",
    "Dead",
];

fn state_name(transactional: &TransactionalProducer) -> &'static str {
    match transactional.status {
        TransactionStatus::Empty => "Empty",
        TransactionStatus::Open(_) => "Ongoing",
        TransactionStatus::Ended(TransactionEnding::Commit) => "CompleteCommit",
        TransactionStatus::Ended(TransactionEnding::Abort) => "CompleteAbort",
    }
}

/// Handles ListTransactions. Admin clients ask every broker and concatenate the results, so all nodes except the
/// coordinator return an empty list.
pub async fn list(handler: &mut Handler, request: ListTransactionsRequest) -> ListTransactionsResponse {
    let service = &handler.service.clone();
    if let Err(error) = handler.confirm().await
        && error.code.is_retriable()
    {
        let error = handler.report_code(error.with_retry_code(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        return ListTransactionsResponse { error, ..ListTransactionsResponse::default() };
    }

    let states: BTreeSet<&str> = request.states.iter().map(String::as_str).collect();
    let unknown = states.iter().filter(|state| !STATES.contains(state));
    let unknown_states = unknown.map(|state| (*state).to_owned()).collect();
    let mut response = ListTransactionsResponse { unknown_states, ..ListTransactionsResponse::default() };
    if !is_coordinator(service) {
        return response;
    }

    let producer_ids: BTreeSet<u64> = request.producer_ids.iter().map(|id| id.cast_unsigned()).collect();
    let age_ms_min = u64::try_from(request.duration_ms).ok();
    let is_wanted = |it: &TransactionalProducer| {
        (states.is_empty() || states.contains(state_name(it)))
            && (producer_ids.is_empty() || producer_ids.contains(&it.producer.id))
            && age_ms_min.is_none_or(|min| it.open().is_some_and(|open| age_ms(open) > min))
    };

    let transactions = service.monitor().state().transactions;
    for (name, transactional) in transactions.iter() {
        handler.begin_part().await;
        if is_wanted(transactional) && service.may_see_transaction(name) {
            handler.charge_memory(2 * name.len() + ELEMENT_BYTES / 2).await;
            response.transactions.push(ListedTransaction {
                transactional_id: name.to_owned(),
                producer_id: transactional.producer.id.cast_signed(),
                state: state_name(transactional).to_owned(),
            });
        }
    }
    response
}

pub async fn describe(handler: &mut Handler, request: DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let mut response = DescribeTransactionsResponse::default();
    for transactional_id in request.transactional_ids {
        let described = match describe_one(handler, &transactional_id).await {
            Ok(described) => described,
            Err(error) => DescribedTransaction {
                error: handler.report_code(error.for_coordinator_api()),
                ..DescribedTransaction::default()
            },
        };
        let bytes =
            described.topics.iter().map(|topic| ELEMENT_BYTES + 2 * topic.name.len() + 8 * topic.partitions.len());
        handler.charge_memory(bytes.sum()).await;
        response.transactions.push(DescribedTransaction { transactional_id, ..described });
    }
    response
}

async fn describe_one(handler: &Handler, name: &str) -> Result<DescribedTransaction, KafkaError> {
    handler.open_transaction(Permission::DESCRIBE_TRANSACTION, name).await?;
    handler.confirm().await?;

    let state = handler.service.monitor().state();
    let unknown = || KafkaError::new(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND, "there is no such transactional id");
    let transactional = state.transactions.get(name).ok_or_else(unknown)?;
    let open = transactional.open();
    let topics = open.map(|open| topics_of(&handler.service, &state, open)).unwrap_or_default();
    let numbers = |TransactionTopic { name, partitions }| ByTopic {
        name,
        partitions: partitions.into_iter().map(u32::cast_signed).collect(),
    };
    Ok(DescribedTransaction {
        state: state_name(transactional).to_owned(),
        timeout_ms: transactional.timeout_ms.cast_signed(),
        start_time_ms: open.map_or(-1, |open| open.began_ms.cast_signed()),
        producer_id: transactional.producer.id.cast_signed(),
        producer_epoch: transactional.producer.epoch.cast_signed(),
        topics: topics.into_iter().map(numbers).collect(),
        ..DescribedTransaction::default()
    })
}

/// Lists only the producers with an open transaction. The id of another producer would let a client write in its name.
pub async fn describe_producers(handler: &mut Handler, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let mut response = DescribeProducersResponse::default();
    for ByTopic { name, partitions: numbers } in request.topics {
        let mut partitions = Vec::new();
        for partition in numbers {
            let found = producers_in_transaction(handler, &name, partition).await;
            let (error, error_message) = handler.report(found.as_ref().err().cloned());
            let producers = found.unwrap_or_default();
            handler.charge_memory(ELEMENT_BYTES / 2 + 2 * size_of_val(&producers[..])).await;
            partitions.push(PartitionProducers { partition, error, error_message, producers });
        }
        response.topics.push(ByTopic { name, partitions });
    }
    response
}

async fn producers_in_transaction(
    handler: &Handler,
    topic: &str,
    number: i32,
) -> Result<Vec<ActiveProducer>, KafkaError> {
    handler.confirm().await?;
    let id = handler.partition(Permission::READ, topic, number).await?.partition.id();

    let state = handler.service.monitor().state();
    let open = state.topics.ranges_of(id).into_iter().flat_map(|ranges| ranges.open());
    Ok(open.filter_map(|start| describe_producer(&state, id, start)).collect())
}

fn describe_producer(state: &State, partition: PartitionId, start: TransactionStart) -> Option<ActiveProducer> {
    let transactions = &state.transactions;
    let transactional = transactions.get(transactions.name_of(start.producer_id)?)?;
    let next = transactions.sequences().position(start.producer_id, partition)?;
    Some(ActiveProducer {
        producer_id: start.producer_id.cast_signed(),
        producer_epoch: transactional.producer.epoch.into(),
        last_sequence: (next.sequence.wrapping_sub(1) & ProducerSequence::SEQUENCE_MAX).cast_signed(),
        last_timestamp: transactional.open()?.began_ms.cast_signed(),
        coordinator_epoch: 0,
        transaction_start_offset: start.first_offset.cast_signed(),
    })
}
