//! Produce and InitProducerId. Each partition of a request is one entry, with its own outcome.
//!
//! **A batch that may start at any sequence goes alone.** The state machine accepts such a batch from a producer that
//! it has lost track of. If the batch before it has failed, the client would take the later success for an
//! acknowledgement of both. So the node first waits for all earlier requests of the connection. If one of them has
//! failed, the node refuses the batch and closes the connection, and the client sends its batches again in their order.

use super::error::KafkaError;
use super::frame::{ELEMENT_BYTES, Frame, reserve};
use super::handler::Handler;
use super::responses::{Response, Responses};
use super::succession::Succession;
use crate::open::Target;
use crate::service::Service;
use crate::stopping::Stopping;
use crate::valid_batch::ValidBatch;
use bytes::Bytes;
use futures_util::FutureExt as _;
use seedlog_api::ApiError;
use seedlog_auth::Action;
use seedlog_kafka::messages::{
    ByTopic, InitProducerIdRequest, InitProducerIdResponse, ProduceOptions, ProduceResponse, ProducedPartition,
};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_log::{Append, Conditions};
use seedlog_raft::{Partition, Pending};
use seedlog_records::{Batch, HEADER_BYTES, ProducerSequence};
use seedlog_runtime::Task;
use seedlog_runtime::memory::Reservation;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// The first version of Produce with record batches.
const BATCHES_FROM_VERSION: i16 = 3;

/// The partition of a batch, its bytes, and their memory.
type Arrived = (Target, Bytes, Option<Reservation>);
type Proposed = Result<Proposal, KafkaError>;

struct Proposal {
    /// A task waits for each batch, because a batch keeps its share of the node's memory until its outcome is read.
    outcome: Task<Result<ProducedPartition, KafkaError>>,
    partition: Partition,
    producer: Option<ProducerSequence>,
}

impl Proposal {
    /// The caller has the outcomes of all earlier batches of the connection.
    ///
    /// While the leader changes, a batch can overtake an earlier one that is then appended. librdkafka stops if the
    /// batch after a success is out of order. So the client learns of a gap only if the gap is still the same.
    async fn finish(self, handler: &Handler) -> Result<ProducedPartition, KafkaError> {
        let outcome = self.outcome.await;
        if let (Err(KafkaError { cause: ApiError::SequenceGap { expected, .. }, .. }), Some(sent)) =
            (&outcome, self.producer)
        {
            handler.confirm().await?;
            let now = self.partition.position_of(sent.id).filter(|now| now.epoch == sent.epoch);
            if now.is_some_and(|now| u64::from(now.sequence) != *expected) {
                return Err(ApiError::NotReady { what: "the batch has overtaken an earlier one".into() }.into());
            }
        }
        outcome
    }
}

/// The Produce requests of one connection.
#[derive(Clone, Default)]
pub struct Writes {
    has_failed: Arc<AtomicBool>,
    closing: Stopping,
}

impl Writes {
    /// Is set when the connection must take no further request.
    pub fn closing(&self) -> Stopping {
        self.closing.clone()
    }

    /// Reads and proposes the batches of a request one after the other, and queues the response.
    pub async fn produce(
        &self,
        mut handler: Handler,
        mut frame: Frame<'_>,
        responses: &Responses,
        succession: &Succession,
    ) -> io::Result<()> {
        let options: ProduceOptions = frame.field().await?;
        let mut refusal = check_options(&options, handler.version).err();
        if options.acks == 0 {
            succession.keep_open();
        } else if let Err(moved) = succession.check_write(&handler.service) {
            refusal.get_or_insert(moved);
        }
        let mut topics = Vec::new();
        for _ in 0..frame.count().await? {
            let name: String = frame.field().await?;
            let mut partitions = Vec::new();
            handler.charge_memory(ELEMENT_BYTES + name.len()).await;
            for _ in 0..frame.count().await? {
                handler.charge_memory(2 * ELEMENT_BYTES).await;
                let number = frame.field().await?;
                let proposed = match read_batch(&handler, &mut frame, &name, number, refusal.as_ref()).await? {
                    Ok(arrived) => self.propose(&handler, &name, arrived, responses).await,
                    Err(refused) => Err(refused),
                };
                // Otherwise each further batch would wait for a leader, or for memory, again.
                let is_unavailable = |error: &&KafkaError| error.code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
                refusal = refusal.or_else(|| proposed.as_ref().err().filter(is_unavailable).cloned());
                partitions.push((number, proposed));
                frame.skip_tags().await?;
            }
            frame.skip_tags().await?;
            topics.push(ByTopic { name, partitions });
        }
        frame.skip(frame.left()).await?;
        let correlation_id = (options.acks != 0).then_some(frame.header.correlation_id);
        responses.push(self.clone().respond(handler, topics, correlation_id)).await;
        Ok(())
    }

    async fn propose(
        &self,
        handler: &Handler,
        name: &str,
        (target, bytes, mut reservation): Arrived,
        responses: &Responses,
    ) -> Proposed {
        let service = &handler.service;
        let batch = check_batch(handler, &target.partition, bytes).await?;
        let any_start = batch.producer().is_some_and(|producer| target.partition.is_untracked(producer.id));
        // The wait lasts while the client reads no response, and other clients must not wait for its reservation.
        let _charge =
            reservation.take_if(|_| any_start).map(|_| service.caller().account.charge(2 * batch.bytes().len()));
        if any_start && (responses.drained().await.is_err() || self.has_failed.load(Relaxed)) {
            self.closing.set();
            return Err(ApiError::NotReady { what: "an earlier batch of this connection has failed".into() }.into());
        }
        let count = batch.count();
        let producer = batch.producer();
        let partition = target.partition.clone();
        let append = Append { partition: 0, conditions: Conditions { any_start, ..Conditions::default() }, batch };
        let bytes = service.traffic().requested(&append);
        let pending = target.partition.propose_for(service.trace(), append).await;
        let pending = pending.map_err(|error| service.produce_error(error, name))?;
        let outcome = Task::spawn(outcome(service.clone(), name.to_owned(), target, pending, count, bytes).boxed());
        Ok(Proposal { outcome, partition, producer })
    }

    /// Without a `correlation_id`, the client expects no response.
    async fn respond(
        self,
        mut handler: Handler,
        proposed: Vec<ByTopic<(i32, Proposed)>>,
        correlation_id: Option<i32>,
    ) -> Response {
        let mut response = ProduceResponse::default();
        let mut has_failed = false;
        handler.forget_confirmation();
        for topic in proposed {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for (partition, proposed) in topic.partitions {
                let produced = async { proposed?.finish(&handler).await }.await.unwrap_or_else(|error| {
                    has_failed = true;
                    let (error, error_message) = handler.report(Some(error));
                    ProducedPartition { error, error_message, ..Default::default() }
                });
                partitions.push(ProducedPartition { partition, ..produced });
            }
            response.topics.push(ByTopic { name: topic.name, partitions });
        }
        self.has_failed.fetch_or(has_failed, Relaxed);
        if has_failed && correlation_id.is_none() {
            // The client can notice nothing else.
            self.closing.set();
        }
        let response = correlation_id
            .map(|id| Response::new(Api::Produce, &response, handler.version, id, handler.charge.account()));
        handler.end();
        response.unwrap_or_default()
    }
}

fn check_options(options: &ProduceOptions, version: i16) -> Result<(), KafkaError> {
    if version < BATCHES_FROM_VERSION {
        let what = format!("the version of Produce is {version}, expected at least {BATCHES_FROM_VERSION}");
        return Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what));
    }
    if !(-1..=1).contains(&options.acks) {
        let what = format!("acks is {}, expected -1, 0 or 1", options.acks);
        return Err(KafkaError::new(ErrorCode::INVALID_REQUIRED_ACKS, what));
    }
    if options.transactional_id.as_ref().is_some_and(|id| !id.is_empty()) { Err(no_transactions()) } else { Ok(()) }
}

/// Reads the batch for a partition. The bytes of a refused batch are skipped, and take no memory.
async fn read_batch(
    handler: &Handler,
    frame: &mut Frame<'_>,
    name: &str,
    number: i32,
    refusal: Option<&KafkaError>,
) -> io::Result<Result<Arrived, KafkaError>> {
    let length = frame.length("length of a batch", frame.left()).await?;
    let admitted = async {
        refusal.cloned().map_or(Ok(()), Err)?;
        let target = handler.partition(Some(Action::Produce), name, number).await?;
        let bytes = length.saturating_sub(HEADER_BYTES);
        let max = handler.service.limits().batch_bytes_max;
        if bytes > max {
            return Err(ApiError::BatchTooLarge { bytes, max }.into());
        }
        Ok((target, reserve(&handler.service, length).await?))
    };
    match admitted.await {
        Ok((target, reservation)) => {
            let bytes = frame.bytes(length).await?;
            reservation.iter().for_each(Reservation::arrived);
            Ok(Ok((target, bytes, reservation)))
        }
        Err(refused) => frame.skip(length).await.map(|()| Err(refused)),
    }
}

async fn check_batch(handler: &Handler, partition: &Partition, bytes: Bytes) -> Result<Batch, KafkaError> {
    let service = &handler.service;
    let valid = service.examine(Batch::parse(bytes)?, ValidBatch::new::<KafkaError>).await;
    let valid = valid.map_err(|error| error.replacing(ErrorCode::INVALID_REQUEST, ErrorCode::INVALID_RECORD))?;

    if valid.check_for(Some(partition), service.limits()).is_err() {
        handler.confirm().await?;
        valid.check_for(Some(partition), service.limits())?;
    }
    Ok(valid.batch)
}

/// Waits for a batch of `count` records and `bytes` bytes.
async fn outcome(
    service: Service,
    name: String,
    target: Target,
    pending: Pending,
    count: u32,
    bytes: u64,
) -> Result<ProducedPartition, KafkaError> {
    let produced = pending.outcome().await.map_err(|error| failure(service.produce_error(error, &name), count))?;
    let offset = service.appended(produced, &target, bytes).offset;
    let mut log_append_time_ms = -1;
    // A tiny request can be the repeat of a large batch, so a repeat does not read the disk.
    if target.partition.shows_append_time()
        && !produced.repeated
        && let Ok([stored]) = Box::pin(target.partition.read(offset, 1, 1)).await.as_deref()
    {
        log_append_time_ms = stored.append_time_ms.cast_signed();
    }
    let log_start_offset = target.partition.range().0.cast_signed();
    Ok(ProducedPartition {
        base_offset: offset.cast_signed(),
        log_append_time_ms,
        log_start_offset,
        ..Default::default()
    })
}

/// Clients take DUPLICATE_SEQUENCE_NUMBER for a success, so the log must have all `count` records of the batch.
fn failure(cause: ApiError, count: u32) -> KafkaError {
    let at = |sequence| ProducerSequence { sequence: sequence as u32, ..ProducerSequence::default() };
    match cause {
        ApiError::SequenceTooOld { sequence, expected } if at(sequence).records_until(expected as u32) >= count => {
            KafkaError { code: ErrorCode::DUPLICATE_SEQUENCE_NUMBER, cause }
        }
        _ => cause.into(),
    }
}

/// With any other code, librdkafka tries until its timeout.
pub fn no_transactions() -> KafkaError {
    let what = "seedlog has no transactions: remove transactional.id from the client's settings";
    KafkaError::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, what)
}

pub async fn init_producer_id(handler: &Handler, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let registered = match request.transactional_id.as_deref() {
        Some("") => Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "the transactional id is empty")),
        Some(_) => Err(no_transactions()),
        None if (request.producer_id == -1) != (request.producer_epoch == -1) => {
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "the request has only one of producer id and epoch"))
        }
        // As in Kafka, a producer without a transactional id always gets a new id.
        None => handler.service.open_producer().await.map_err(KafkaError::from),
    };
    match registered {
        Ok(id) => InitProducerIdResponse { producer_id: id.cast_signed(), producer_epoch: 0, ..Default::default() },
        Err(error) => {
            let error = error.retried_as(ErrorCode::COORDINATOR_NOT_AVAILABLE).of_cluster();
            InitProducerIdResponse { error: handler.code(error), ..Default::default() }
        }
    }
}
