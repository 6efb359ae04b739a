//! The requests of a transactional producer. Each one is one entry, and the state machine decides about it.

use super::commits::{self, Accepted};
use super::error::KafkaError;
use super::handler::Handler;
use super::turns::Seen;
use seedlog_api::{ApiError, DEFAULT_TOPIC};
use seedlog_auth::Permission;
use seedlog_broker::Transaction;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ByTopic,
    CommitResult, EndTxnRequest, EndTxnResponse, InitProducerIdRequest, OffsetToCommit, TxnOffset,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use seedlog_raft::ProduceError;
use seedlog_state::groups::{Committer, TransactionOffsets};
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::{Ending, ProducerEpoch, TransactionChange};

/// From these versions on, a client knows PRODUCER_FENCED (KIP-588).
const INIT_FENCED_FROM_VERSION: i16 = 4;
const FENCED_FROM_VERSION: i16 = 2;

/// InitProducerId with the transactional id `name`.
pub async fn init(
    handler: &Handler,
    name: &str,
    request: &InitProducerIdRequest,
    seen: &mut Seen,
) -> Result<ProducerEpoch, KafkaError> {
    let transaction = handler.open_transaction(Permission::WRITE, name).await?;
    let timeout_ms = check_timeout(handler, request.transaction_timeout_ms)?;
    let named = (request.producer_id != -1).then(|| producer(request.producer_id, request.producer_epoch));

    let outcome = transaction.init(named, timeout_ms, seen.index()).await;
    seen.note(None, &outcome);
    let progress =
        outcome.map_err(|error| fenced_from(INIT_FENCED_FROM_VERSION, handler, translate(handler, error)))?;
    Ok(progress.producer)
}

fn check_timeout(handler: &Handler, timeout_ms: i32) -> Result<u32, KafkaError> {
    let max = handler.service.limits().transaction_timeout_ms_max;
    u32::try_from(timeout_ms).ok().filter(|ms| (1..=max).contains(ms)).ok_or_else(|| {
        let what = format!("transaction.timeout.ms is {timeout_ms}, expected 1 to {max} (`transaction-timeout-max`)");
        // The response has no message.
        tracing::warn!("refused a producer: {what}");
        KafkaError::new(ErrorCode::INVALID_TRANSACTION_TIMEOUT, what)
    })
}

/// Checks the partitions, and begins a transaction. The state machine learns the partitions from the batches.
pub async fn add_partitions(
    handler: &Handler,
    request: AddPartitionsToTxnRequest,
    seen: &mut Seen,
) -> AddPartitionsToTxnResponse {
    let transaction = handler.open_transaction(Permission::WRITE, &request.transactional_id).await;
    let mut topics = Vec::new();
    for ByTopic { name, partitions: numbers } in request.topics {
        let mut partitions = Vec::new();
        for partition in numbers {
            let checked = match &transaction {
                Ok(_) => check_partition(handler, &name, partition).await,
                Err(refused) => Err(refused.clone()),
            };
            partitions.push(CommitResult { partition, error: handler.coordinator_code(checked) });
        }
        topics.push(ByTopic { name, partitions });
    }

    let are_valid = topics.iter().flat_map(|topic| &topic.partitions).all(|result| result.error == ErrorCode::NONE);
    let code = match transaction {
        Ok(transaction) if are_valid => {
            let producer = producer(request.producer_id, request.producer_epoch);
            handler.coordinator_code(begin(handler, &transaction, producer, seen).await)
        }
        _ => ErrorCode::OPERATION_NOT_ATTEMPTED,
    };
    commits::complete(&mut topics, code);
    AddPartitionsToTxnResponse { topics, ..AddPartitionsToTxnResponse::default() }
}

async fn check_partition(handler: &Handler, topic: &str, number: i32) -> Result<(), KafkaError> {
    handler.partition(Permission::WRITE, topic, number).await?;
    if topic == DEFAULT_TOPIC {
        // The response has no message.
        let what = BadTransaction::DefaultTopic.to_string();
        tracing::warn!("refused a transaction: {what}");
        return Err(ApiError::TopicRefused { what }.into());
    }
    Ok(())
}

pub async fn add_offsets(
    handler: &Handler,
    request: AddOffsetsToTxnRequest,
    seen: &mut Seen,
) -> AddOffsetsToTxnResponse {
    let begun = async {
        let transaction = handler.open_transaction(Permission::WRITE, &request.transactional_id).await?;
        handler.open_group(Permission::READ, &request.group).await?;
        begin(handler, &transaction, producer(request.producer_id, request.producer_epoch), seen).await
    };
    AddOffsetsToTxnResponse { error: handler.coordinator_code(begun.await), ..AddOffsetsToTxnResponse::default() }
}

async fn begin(
    handler: &Handler,
    transaction: &Transaction<'_>,
    producer: ProducerEpoch,
    seen: &mut Seen,
) -> Result<(), KafkaError> {
    let outcome = transaction.change(TransactionChange::Begin { producer }).await;
    seen.note(Some(producer), &outcome);
    outcome.map(drop).map_err(|error| fenced_from(FENCED_FROM_VERSION, handler, translate(handler, error)))
}

pub async fn end(handler: &Handler, request: EndTxnRequest, seen: &mut Seen) -> EndTxnResponse {
    let ended = end_transaction(handler, request, seen).await;
    let ended = ended.map_err(|error| fenced_from(FENCED_FROM_VERSION, handler, error));
    EndTxnResponse { error: handler.coordinator_code(ended), ..EndTxnResponse::default() }
}

async fn end_transaction(handler: &Handler, request: EndTxnRequest, seen: &mut Seen) -> Result<(), KafkaError> {
    let transaction = handler.open_transaction(Permission::WRITE, &request.transactional_id).await?;
    let producer = producer(request.producer_id, request.producer_epoch);
    let ending = if request.committed { Ending::Commit } else { Ending::Abort };
    let turn = seen.turns(producer).end;

    let outcome = transaction.change(TransactionChange::End { producer, turn, ending }).await;
    seen.note(Some(producer), &outcome);
    match outcome {
        Ok(_) => Ok(()),
        Err(error) if ending == Ending::Commit => Err(unknown_as_fenced(translate(handler, error))),
        Err(error) => Err(translate(handler, error)),
    }
}

/// The transaction takes the offsets of all valid partitions together, or none.
pub async fn commit_offsets(
    handler: &Handler,
    request: TxnOffsetCommitRequest,
    seen: &mut Seen,
) -> TxnOffsetCommitResponse {
    let TxnOffsetCommitRequest { transactional_id, group, generation, member_id: id, instance_id, .. } = request;
    let opened = async {
        let transaction = handler.open_transaction(Permission::WRITE, &transactional_id).await?;
        handler.open_group(Permission::READ, &group).await?;
        Ok(transaction)
    };
    let transaction: Result<Transaction<'_>, KafkaError> = opened.await;
    let given = request.topics.into_iter().map(plain_offsets).collect();
    let Accepted { offsets, mut results } = commits::accept(handler, transaction.as_ref().err(), given).await;

    if let Ok(transaction) = transaction
        && !offsets.is_empty()
    {
        let is_member = generation >= 0 || !id.is_empty();
        let by = is_member.then(|| Committer::Member { generation: generation.cast_unsigned(), id, instance_id });
        let offsets = TransactionOffsets { group: group.clone(), by, offsets };
        let producer = producer(request.producer_id, request.producer_epoch);
        let turn = seen.turns(producer).offsets;

        let outcome = transaction.change(TransactionChange::Offsets { producer, turn, offsets }).await;
        seen.note(Some(producer), &outcome);
        if let Err(error) = outcome {
            commits::complete(&mut results, handler.code(offsets_error(handler, error, &group)));
        }
    }
    TxnOffsetCommitResponse { topics: results, ..TxnOffsetCommitResponse::default() }
}

fn plain_offsets(topic: ByTopic<TxnOffset>) -> ByTopic<OffsetToCommit> {
    let plain = |TxnOffset { partition, offset, metadata, .. }| OffsetToCommit {
        partition,
        offset,
        metadata,
        ..OffsetToCommit::default()
    };
    ByTopic { name: topic.name, partitions: topic.partitions.into_iter().map(plain).collect() }
}

fn offsets_error(handler: &Handler, error: ProduceError, group: &str) -> KafkaError {
    match error {
        ProduceError::Refused(Refusal::Group(_)) => commits::commit_error(handler, error, group),
        error => unknown_as_fenced(translate(handler, error)),
    }
}

/// A negative number becomes one that no producer has.
fn producer(id: i64, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id: id.cast_unsigned(), epoch: epoch.cast_unsigned() }
}

/// An unknown outcome gets a code that clients retry, and never a final one.
fn translate(handler: &Handler, error: ProduceError) -> KafkaError {
    let is_out_of_turn = matches!(
        error,
        ProduceError::Refused(Refusal::Transaction(BadTransaction::OutOfTurn { .. } | BadTransaction::LateInit { .. }))
    );
    let error = KafkaError::from(handler.service.produce_error(error, ""));
    if is_out_of_turn {
        // After this code, clients retry on the same connection.
        return KafkaError { code: ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ..error };
    }
    error.retried_as(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}

/// Flink and Kafka Streams recover when they are fenced. After Kafka's code for a forgotten id, Flink restarts for ever
/// and Kafka Streams stops.
fn unknown_as_fenced(error: KafkaError) -> KafkaError {
    error.replacing(ErrorCode::INVALID_PRODUCER_ID_MAPPING, ErrorCode::INVALID_PRODUCER_EPOCH)
}

fn fenced_from(version: i16, handler: &Handler, error: KafkaError) -> KafkaError {
    if handler.version < version {
        return error;
    }
    error.replacing(ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::PRODUCER_FENCED)
}
