//! The requests of a transactional producer: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit and
//! EndTxn. An idempotent producer sends only the first.
//!
//! There is no transaction coordinator. Each request becomes one Raft entry, which the state machine accepts or
//! refuses. `turns.rs` explains how delayed requests are detected.

use super::commits::{self, CheckedOffsets};
use super::error::KafkaError;
use super::handler::Handler;
use super::turns::ConnectionTurns;
use seedlog_api::{ApiError, DEFAULT_TOPIC};
use seedlog_auth::Permission;
use seedlog_broker::Transaction;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ByTopic,
    CommitResult, EndTxnRequest, EndTxnResponse, InitProducerIdRequest, InitProducerIdResponse, OffsetToCommit,
    TxnOffset, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use seedlog_raft::ProposeError;
use seedlog_state::groups::TransactionOffsets;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, TransactionEnding};

/// From these versions on, a client knows PRODUCER_FENCED (KIP-588).
const INIT_FENCED_FROM_VERSION: i16 = 4;
const FENCED_FROM_VERSION: i16 = 2;

pub async fn init_producer_id(
    handler: &Handler,
    request: InitProducerIdRequest,
    turns: &mut ConnectionTurns,
) -> InitProducerIdResponse {
    let registered = match request.transactional_id.as_deref() {
        _ if (request.producer_id == -1) != (request.producer_epoch == -1) => {
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "the request has only one of producer id and epoch"))
        }
        Some(name) => init_transactional(handler, name, &request, turns).await,
        // As in Kafka, a producer without a transactional id always gets a new id.
        None => init_idempotent(handler).await,
    };
    match registered {
        Ok(ProducerEpoch { id, epoch }) => InitProducerIdResponse {
            producer_id: id.cast_signed(),
            producer_epoch: epoch.cast_signed(),
            ..Default::default()
        },
        Err(error) => InitProducerIdResponse { error: handler.report_code(error), ..Default::default() },
    }
}

async fn init_idempotent(handler: &Handler) -> Result<ProducerEpoch, KafkaError> {
    match handler.service.register_producer().await {
        Ok(id) => Ok(ProducerEpoch { id, epoch: 0 }),
        Err(error) => Err(KafkaError::from(error).with_retry_code(ErrorCode::COORDINATOR_NOT_AVAILABLE).for_cluster()),
    }
}

/// InitProducerId with the transactional id `name`.
async fn init_transactional(
    handler: &Handler,
    name: &str,
    request: &InitProducerIdRequest,
    turns: &mut ConnectionTurns,
) -> Result<ProducerEpoch, KafkaError> {
    let transaction = handler.open_transaction(Permission::WRITE, name).await?;
    let timeout_ms = check_timeout(handler, request.transaction_timeout_ms)?;
    let previous = (request.producer_id != -1).then(|| to_producer_epoch(request.producer_id, request.producer_epoch));

    let outcome = transaction.init(previous, timeout_ms, turns.seen_index()).await;
    turns.record_outcome(None, &outcome);
    let progress = outcome
        .map_err(|error| fenced_from_version(INIT_FENCED_FROM_VERSION, handler, transaction_error(handler, error)))?;
    Ok(progress.producer)
}

fn check_timeout(handler: &Handler, timeout_ms: i32) -> Result<u32, KafkaError> {
    let max = handler.service.limits().transaction_timeout_ms_max;
    u32::try_from(timeout_ms).ok().filter(|ms| (1..=max).contains(ms)).ok_or_else(|| {
        let what = format!("transaction.timeout.ms is {timeout_ms}, expected 1 to {max} (`transaction-timeout-max`)");
        // The response has no field for a message, so the reason is logged.
        tracing::warn!("refused a producer: {what}");
        KafkaError::new(ErrorCode::INVALID_TRANSACTION_TIMEOUT, what)
    })
}

/// Checks the partitions, and begins a transaction. The state machine learns the partitions from the batches.
pub async fn add_partitions(
    handler: &Handler,
    request: AddPartitionsToTxnRequest,
    turns: &mut ConnectionTurns,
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
            partitions.push(CommitResult { partition, error: handler.report_coordinator_code(checked) });
        }
        topics.push(ByTopic { name, partitions });
    }

    let are_valid = topics.iter().flat_map(|topic| &topic.partitions).all(|result| result.error == ErrorCode::NONE);
    let code = match transaction {
        Ok(transaction) if are_valid => {
            let producer = to_producer_epoch(request.producer_id, request.producer_epoch);
            handler.report_coordinator_code(begin(handler, &transaction, producer, turns).await)
        }
        _ => ErrorCode::OPERATION_NOT_ATTEMPTED,
    };
    commits::set_remaining_codes(&mut topics, code);
    AddPartitionsToTxnResponse { topics, ..AddPartitionsToTxnResponse::default() }
}

async fn check_partition(handler: &Handler, topic: &str, number: i32) -> Result<(), KafkaError> {
    handler.partition(Permission::WRITE, topic, number).await?;
    if topic == DEFAULT_TOPIC {
        // The response has no field for a message, so the reason is logged.
        let what = BadTransaction::DefaultTopic.to_string();
        tracing::warn!("refused a transaction: {what}");
        return Err(ApiError::TopicRefused { what }.into());
    }
    Ok(())
}

/// Handles AddOffsetsToTxn, which only begins the transaction. The offsets follow in TxnOffsetCommit.
pub async fn add_offsets(
    handler: &Handler,
    request: AddOffsetsToTxnRequest,
    turns: &mut ConnectionTurns,
) -> AddOffsetsToTxnResponse {
    let begun = async {
        let transaction = handler.open_transaction(Permission::WRITE, &request.transactional_id).await?;
        handler.open_group(Permission::READ, &request.group).await?;
        begin(handler, &transaction, to_producer_epoch(request.producer_id, request.producer_epoch), turns).await
    };
    AddOffsetsToTxnResponse {
        error: handler.report_coordinator_code(begun.await),
        ..AddOffsetsToTxnResponse::default()
    }
}

async fn begin(
    handler: &Handler,
    transaction: &Transaction<'_>,
    producer: ProducerEpoch,
    turns: &mut ConnectionTurns,
) -> Result<(), KafkaError> {
    let outcome = transaction.change(TransactionChange::Begin { producer }).await;
    turns.record_outcome(Some(producer), &outcome);
    outcome
        .map(drop)
        .map_err(|error| fenced_from_version(FENCED_FROM_VERSION, handler, transaction_error(handler, error)))
}

pub async fn end(handler: &Handler, request: EndTxnRequest, turns: &mut ConnectionTurns) -> EndTxnResponse {
    let ended = end_transaction(handler, request, turns).await;
    let ended = ended.map_err(|error| fenced_from_version(FENCED_FROM_VERSION, handler, error));
    EndTxnResponse { error: handler.report_coordinator_code(ended), ..EndTxnResponse::default() }
}

async fn end_transaction(
    handler: &Handler,
    request: EndTxnRequest,
    turns: &mut ConnectionTurns,
) -> Result<(), KafkaError> {
    let transaction = handler.open_transaction(Permission::WRITE, &request.transactional_id).await?;
    let producer = to_producer_epoch(request.producer_id, request.producer_epoch);
    let ending = if request.committed { TransactionEnding::Commit } else { TransactionEnding::Abort };
    let turn = turns.of_producer(producer).end;

    let outcome = transaction.change(TransactionChange::End { producer, turn, ending }).await;
    turns.record_outcome(Some(producer), &outcome);
    match outcome {
        Ok(_) => Ok(()),
        Err(error) if ending == TransactionEnding::Commit => Err(unknown_as_fenced(transaction_error(handler, error))),
        Err(error) => Err(transaction_error(handler, error)),
    }
}

/// Handles TxnOffsetCommit. The offsets of all valid partitions are added to the transaction atomically.
pub async fn commit_offsets(
    handler: &Handler,
    request: TxnOffsetCommitRequest,
    turns: &mut ConnectionTurns,
) -> TxnOffsetCommitResponse {
    let TxnOffsetCommitRequest { transactional_id, group, generation, member_id: id, instance_id, .. } = request;
    let opened = async {
        let transaction = handler.open_transaction(Permission::WRITE, &transactional_id).await?;
        handler.open_group(Permission::READ, &group).await?;
        Ok(transaction)
    };
    let transaction: Result<Transaction<'_>, KafkaError> = opened.await;
    let given = request.topics.into_iter().map(to_commit_offsets).collect();
    let CheckedOffsets { offsets, mut results } =
        commits::check_offsets(handler, transaction.as_ref().err(), given).await;

    if let Ok(transaction) = transaction
        && !offsets.is_empty()
    {
        let has_identity = generation >= 0 || !id.is_empty();
        let by = has_identity.then(|| commits::committer(handler, &group, generation, id, instance_id));
        let offsets = TransactionOffsets { group: group.clone(), by, offsets };
        let producer = to_producer_epoch(request.producer_id, request.producer_epoch);
        let turn = turns.of_producer(producer).offsets;

        let outcome = transaction.change(TransactionChange::Offsets { producer, turn, offsets }).await;
        turns.record_outcome(Some(producer), &outcome);
        if let Err(error) = outcome {
            commits::set_remaining_codes(&mut results, handler.report_code(offsets_error(handler, error, &group)));
        }
    }
    TxnOffsetCommitResponse { topics: results, ..TxnOffsetCommitResponse::default() }
}

fn to_commit_offsets(topic: ByTopic<TxnOffset>) -> ByTopic<OffsetToCommit> {
    let convert = |TxnOffset { partition, offset, metadata, .. }| OffsetToCommit {
        partition,
        offset,
        metadata,
        ..OffsetToCommit::default()
    };
    ByTopic { name: topic.name, partitions: topic.partitions.into_iter().map(convert).collect() }
}

fn offsets_error(handler: &Handler, error: ProposeError, group: &str) -> KafkaError {
    match error {
        ProposeError::Refused(Refusal::Group(_)) => commits::commit_error(handler, error, group),
        error => unknown_as_fenced(transaction_error(handler, error)),
    }
}

/// Converts the signed fields of a request. A negative value maps to an id or epoch that no producer has.
fn to_producer_epoch(id: i64, epoch: i16) -> ProducerEpoch {
    ProducerEpoch { id: id.cast_unsigned(), epoch: epoch.cast_unsigned() }
}

/// Translates a failed proposal. An unknown outcome gets a code that clients retry, and never a final one.
fn transaction_error(handler: &Handler, error: ProposeError) -> KafkaError {
    let is_out_of_turn = matches!(
        error,
        ProposeError::Refused(Refusal::Transaction(BadTransaction::OutOfTurn { .. } | BadTransaction::LateInit { .. }))
    );
    let error = KafkaError::from(handler.service.propose_error(error, ""));
    if is_out_of_turn {
        // After this code, clients retry on the same connection.
        return KafkaError { code: ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ..error };
    }
    error.with_retry_code(ErrorCode::COORDINATOR_NOT_AVAILABLE)
}

/// Reports an unknown producer id as a fenced producer, from which Flink and Kafka Streams recover. After
/// INVALID_PRODUCER_ID_MAPPING, Flink would restart endlessly and Kafka Streams would stop.
fn unknown_as_fenced(error: KafkaError) -> KafkaError {
    error.replace_code(ErrorCode::INVALID_PRODUCER_ID_MAPPING, ErrorCode::INVALID_PRODUCER_EPOCH)
}

/// Reports an old epoch as PRODUCER_FENCED if the request has at least this `version`.
fn fenced_from_version(version: i16, handler: &Handler, error: KafkaError) -> KafkaError {
    if handler.version < version {
        return error;
    }
    error.replace_code(ErrorCode::INVALID_PRODUCER_EPOCH, ErrorCode::PRODUCER_FENCED)
}
