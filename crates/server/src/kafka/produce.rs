//! Produce. The batch for each partition becomes one Raft entry, which succeeds or fails separately.
//!
//! [`ProducePipeline::produce`] reads, checks and proposes the batches of a request. The connection then reads its next
//! request, while [`ProducePipeline::respond`] waits for the outcomes.
//!
//! **Batches of untracked producers are not pipelined.** If the state machine no longer tracks a producer, it accepts
//! any sequence number from it (`any_start`). A batch could then succeed although its predecessor failed, and the
//! client would treat both as acknowledged. The node therefore waits for all earlier requests of the connection first.
//! If one of them failed, it refuses the batch and closes the connection, so that the client resends its batches in
//! order.

use super::error::KafkaError;
use super::frame::{ELEMENT_BYTES, Frame, reserve};
use super::handler::Handler;
use super::leader_change::LeaderChangeNotice;
use super::responses::{Response, ResponseQueue};
use super::throttle::Throttle;
use crate::batches::decode::inspect_batch;
use crate::batches::valid_batch::ValidBatch;
use crate::service::Service;
use crate::stopping::StopSignal;
use crate::write::{ProposedWrite, Write};
use bytes::Bytes;
use futures_util::FutureExt as _;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::Partition;
use seedlog_kafka::messages::{ByTopic, ProduceOptions, ProduceResponse, ProducedPartition, RecordError};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_records::{Batch, HEADER_BYTES, ProducerSequence};
use seedlog_runtime::Task;
use seedlog_runtime::memory::Reservation;
use seedlog_state::entry::{Append, Conditions};
use seedlog_state::quotas::QuotaKind;
use seedlog_state::refusal::BadTransaction;
use seedlog_state::topics::Isolation;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// The first version of Produce with record batches.
const BATCHES_FROM_VERSION: i16 = 3;

/// A batch that has passed the permission and size checks, but has not been read from the connection yet.
struct AdmittedBatch {
    partition: Partition,
    /// The memory of a large batch.
    reservation: Option<Reservation>,
}

/// What the batches of one request share.
struct RequestState {
    transactional_id: Option<String>,
    /// Once this is set, all remaining batches of the request fail with it.
    refusal: Option<KafkaError>,
}

/// One partition of a request, after its batch was proposed or refused.
struct PartitionWrite {
    number: i32,
    proposal: Result<BatchProposal, KafkaError>,
}

struct BatchProposal {
    /// The task that waits for the commit. A batch holds memory until its outcome is taken, so this must not depend on
    /// how fast the client reads responses.
    outcome: Task<Result<ProducedPartition, KafkaError>>,
    partition: Partition,
    producer: Option<ProducerSequence>,
}

/// The state that the pipelined Produce requests of one connection share.
#[derive(Clone, Default)]
pub struct ProducePipeline {
    /// Whether any batch on this connection has failed.
    has_failed: Arc<AtomicBool>,
    closing: StopSignal,
}

impl ProducePipeline {
    /// Returns the signal that is set when the connection must stop reading requests.
    pub fn closing(&self) -> StopSignal {
        self.closing.clone()
    }

    /// Reads and proposes the batches of a request one after the other, and queues the response.
    pub async fn produce(
        &self,
        mut handler: Handler,
        mut frame: Frame<'_>,
        responses: &ResponseQueue,
        leader_change: &LeaderChangeNotice,
        throttle: &mut Throttle,
    ) -> io::Result<()> {
        let request_bytes = frame.bytes_left();
        let options: ProduceOptions = frame.read_field().await?;
        let mut refusal = check_options(&options, handler.version).err();
        if options.acks == 0 {
            leader_change.keep_open();
        } else if let Err(moved) = leader_change.check_write(&handler.service) {
            refusal.get_or_insert(moved);
        }

        let mut request_state = RequestState { transactional_id: options.transactional_id, refusal };
        let topic_count = frame.read_count().await?;
        let mut topics = Vec::new();
        for _ in 0..topic_count {
            let topic = self.produce_topic(&mut handler, &mut frame, &mut request_state, responses).await?;
            topics.push(topic);
        }
        frame.skip(frame.bytes_left()).await?;

        let client_id = frame.header.client_id.as_deref().unwrap_or_default();
        let throttle_time_ms = throttle.charge(&handler.service, QuotaKind::Producer, client_id, request_bytes);
        let correlation_id = if options.acks == 0 { None } else { Some(frame.header.correlation_id) };
        let response = self.clone().respond(handler, topics, correlation_id, throttle_time_ms);
        responses.push(response).await;
        Ok(())
    }

    /// Reads and proposes the batches of one topic. The bytes of a refused batch are skipped, and take no memory.
    async fn produce_topic(
        &self,
        handler: &mut Handler,
        frame: &mut Frame<'_>,
        request_state: &mut RequestState,
        responses: &ResponseQueue,
    ) -> io::Result<ByTopic<PartitionWrite>> {
        let RequestState { transactional_id, refusal } = request_state;
        let name: String = frame.read_field().await?;
        handler.charge_memory(ELEMENT_BYTES + name.len()).await;

        let partition_count = frame.read_count().await?;
        let mut partitions = Vec::new();
        for _ in 0..partition_count {
            handler.charge_memory(2 * ELEMENT_BYTES).await;
            let number = frame.read_field().await?;
            let length = frame.read_length("length of a batch", frame.bytes_left()).await?;

            let admitted = match refusal {
                Some(error) => Err(error.clone()),
                None => admit_batch(handler, &name, number, length).await,
            };
            let proposal = match admitted {
                Ok(admitted) => {
                    let bytes = frame.read_bytes(length).await?;
                    self.propose(handler, transactional_id.as_deref(), &name, admitted, bytes, responses).await
                }
                Err(error) => {
                    frame.skip(length).await?;
                    Err(error)
                }
            };

            // There is no leader or no memory. Fail the remaining batches at once, instead of letting each time out.
            if let Err(error) = &proposal
                && error.code == ErrorCode::NOT_LEADER_OR_FOLLOWER
                && refusal.is_none()
            {
                *refusal = Some(error.clone());
            }
            partitions.push(PartitionWrite { number, proposal });
            frame.skip_tags().await?;
        }

        frame.skip_tags().await?;
        Ok(ByTopic { name, partitions })
    }

    /// Validates and proposes one batch, without waiting for its commit.
    async fn propose(
        &self,
        handler: &Handler,
        transactional_id: Option<&str>,
        topic: &str,
        admitted: AdmittedBatch,
        bytes: Bytes,
        responses: &ResponseQueue,
    ) -> Result<BatchProposal, KafkaError> {
        let service = &handler.service;
        let AdmittedBatch { partition, reservation } = admitted;
        if let Some(reservation) = &reservation {
            reservation.mark_request_received();
        }

        let batch = check_batch(handler, &partition, bytes).await?;
        let summary = BatchSummary { record_count: batch.count(), is_transactional: batch.is_transactional() };
        let producer = batch.producer();
        if batch.is_transactional() {
            Box::pin(check_transactional_id(handler, transactional_id, producer)).await?;
        }

        let any_start = producer.is_some_and(|producer| partition.is_next_sequence_unknown(producer.id));
        let _charge;
        if any_start {
            // A client that does not read its responses can prolong this wait indefinitely. Release the reservation,
            // which other clients may need, and charge the memory to this connection instead.
            if let Some(reservation) = reservation {
                _charge = service.caller().account.charge(2 * batch.bytes().len());
                drop(reservation);
            }
            self.wait_for_earlier_requests(responses).await?;
        }

        let conditions = Conditions { any_start, ..Conditions::default() };
        let append = Append { partition: partition.id(), conditions, gap: 0, batch };
        let write = Write::new(service, topic, append).propose(&partition, service.trace()).await?;

        let outcome = wait_for_commit(service.clone(), topic.to_owned(), partition.clone(), write, summary);
        Ok(BatchProposal { outcome: Task::spawn(outcome.boxed()), partition, producer })
    }

    /// Waits until all earlier requests of the connection have their responses.
    ///
    /// # Errors
    /// If an earlier batch has failed, or the client is gone. The connection then closes.
    async fn wait_for_earlier_requests(&self, responses: &ResponseQueue) -> Result<(), ApiError> {
        let is_client_gone = responses.wait_until_drained().await.is_err();
        if is_client_gone || self.has_failed.load(Relaxed) {
            self.closing.set();
            return Err(ApiError::NotReady { what: "an earlier batch on this connection failed".into() });
        }
        Ok(())
    }

    /// Waits for the outcomes of a request. Without a `correlation_id`, the client expects no response.
    async fn respond(
        self,
        mut handler: Handler,
        topics: Vec<ByTopic<PartitionWrite>>,
        correlation_id: Option<i32>,
        throttle_time_ms: i32,
    ) -> Response {
        // `PartitionWrite::finish` needs a state that is newer than the outcomes of the earlier requests.
        handler.forget_confirmation();

        let mut message = ProduceResponse { throttle_time_ms, ..ProduceResponse::default() };
        let mut has_failed = false;
        for topic in topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for write in topic.partitions {
                let partition = write.number;
                match write.finish(&handler).await {
                    Ok(produced) => partitions.push(ProducedPartition { partition, ..produced }),
                    Err(error) => {
                        has_failed = true;
                        let record_errors = record_errors(&error.cause);
                        let (error, error_message) = handler.report(Some(error));
                        partitions.push(ProducedPartition {
                            partition,
                            error,
                            record_errors,
                            error_message,
                            ..Default::default()
                        });
                    }
                }
            }
            message.topics.push(ByTopic { name: topic.name, partitions });
        }

        if has_failed {
            self.has_failed.store(true, Relaxed);
            if correlation_id.is_none() {
                // With acks=0, a closed connection is the only way to tell the client.
                self.closing.set();
            }
        }

        let response = match correlation_id {
            Some(id) => Response::new(Api::Produce, &message, handler.version, id, handler.charge.account()),
            None => Response::default(),
        };
        handler.end();
        response
    }
}

impl PartitionWrite {
    /// Returns the outcome for the client. The caller has the outcomes of all earlier batches of the connection.
    async fn finish(self, handler: &Handler) -> Result<ProducedPartition, KafkaError> {
        let proposal = self.proposal?;
        let outcome = proposal.outcome.await;

        // During a leader change, a batch can overtake an earlier one and be refused for a sequence gap, which the
        // earlier batch then fills. librdkafka treats an out-of-order error after a success as fatal. So report the gap
        // only if the expected sequence is still the same, and let the client retry otherwise.
        if let Err(error) = &outcome
            && let ApiError::SequenceGap { expected, .. } = error.cause
            && let Some(sent) = proposal.producer
        {
            handler.confirm().await?;
            if let Some(current) = proposal.partition.position_of(sent.id)
                && current.epoch == sent.epoch
                && u64::from(current.sequence) != expected
            {
                return Err(
                    ApiError::NotReady { what: "the batch reached the leader before an earlier one".into() }.into()
                );
            }
        }
        outcome
    }
}

/// Names only the first record without a key, so that a small request cannot cause a large response.
fn record_errors(cause: &ApiError) -> Vec<RecordError> {
    let ApiError::KeyRequired { index } = cause else { return Vec::new() };
    vec![RecordError { index: *index as i32, message: Some(cause.to_string()) }]
}

fn check_options(options: &ProduceOptions, version: i16) -> Result<(), KafkaError> {
    if version < BATCHES_FROM_VERSION {
        let what = format!("the Produce version is {version}, expected at least {BATCHES_FROM_VERSION}");
        return Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what));
    }
    if !(-1..=1).contains(&options.acks) {
        let what = format!("acks is {}, expected -1, 0 or 1", options.acks);
        return Err(KafkaError::new(ErrorCode::INVALID_REQUIRED_ACKS, what));
    }
    Ok(())
}

/// Checks the permission and the `length` of a batch that is still unread, and waits for its memory.
async fn admit_batch(handler: &Handler, topic: &str, number: i32, length: usize) -> Result<AdmittedBatch, KafkaError> {
    let target = handler.partition(Permission::WRITE, topic, number).await?;

    let bytes = length.saturating_sub(HEADER_BYTES);
    let max = handler.service.limits().batch_bytes_max;
    if bytes > max {
        return Err(ApiError::BatchTooLarge { bytes, max }.into());
    }

    let reservation = reserve(&handler.service, length).await?;
    Ok(AdmittedBatch { partition: target.partition, reservation })
}

async fn check_batch(handler: &Handler, partition: &Partition, bytes: Bytes) -> Result<Batch, KafkaError> {
    let service = &handler.service;
    let batch = Batch::parse(bytes)?;
    let checked = inspect_batch(service, batch, ValidBatch::new::<KafkaError>).await;
    let valid = checked.map_err(|error| error.replace_code(ErrorCode::INVALID_REQUEST, ErrorCode::INVALID_RECORD))?;

    // The topic's limits may have just been raised, so the leader confirms them before a refusal.
    if valid.check_for(Some(partition), service).is_err() {
        handler.confirm().await?;
        // The only malformed batch at this point is one with too many records, which Java's producer can split.
        let too_large =
            |error| KafkaError::from(error).replace_code(ErrorCode::INVALID_REQUEST, ErrorCode::MESSAGE_TOO_LARGE);
        valid.check_for(Some(partition), service).map_err(too_large)?;
    }
    Ok(valid.batch)
}

/// Checks that the caller may use the request's transactional id, and that the batch's producer id belongs to it.
async fn check_transactional_id(
    handler: &Handler,
    transactional_id: Option<&str>,
    producer: Option<ProducerSequence>,
) -> Result<(), KafkaError> {
    let Some(name) = transactional_id.filter(|name| !name.is_empty()) else {
        let what = "the batch is transactional, but the request has no transactional id";
        return Err(KafkaError::new(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED, what));
    };
    let transaction = handler.open_transaction(Permission::WRITE, name).await?;

    // A producer id never moves to another transactional id, so only a refusal needs the leader.
    let is_owner = || producer.is_some_and(|producer| transaction.has_producer(producer.id));
    if !is_owner() {
        handler.confirm().await?;
    }
    if !is_owner() {
        return Err(ApiError::UnknownTransaction { what: BadTransaction::UnknownProducer.to_string() }.into());
    }
    Ok(())
}

/// What [`write_error`] needs to know of a batch.
#[derive(Clone, Copy)]
struct BatchSummary {
    record_count: u32,
    is_transactional: bool,
}

async fn wait_for_commit(
    service: Service,
    topic: String,
    partition: Partition,
    write: ProposedWrite,
    batch: BatchSummary,
) -> Result<ProducedPartition, KafkaError> {
    let outcome = write.outcome(&service, &topic).await;
    let produced = outcome.map_err(|error| write_error(error, batch))?;

    let mut log_append_time_ms = -1;
    // The append time is read back from the log, but not for a duplicate: a tiny request that reuses the sequence of a
    // large batch could otherwise cause a large disk read.
    if partition.timestamp_types().shows_append_time(u64::MAX) && !produced.repeated {
        let uncommitted = partition.clone().with_isolation(Isolation::Uncommitted);
        let read_back = Box::pin(uncommitted.read(produced.first_offset, 1, 1)).await;
        if let Ok(read) = read_back
            && let Some(stored) = read.batches.first()
            && stored.first_offset == produced.first_offset
            && partition.timestamp_types().shows_append_time(stored.append_time_ms)
        {
            log_append_time_ms = stored.append_time_ms.cast_signed();
        }
    }

    let (log_start_offset, _) = partition.range();
    Ok(ProducedPartition {
        base_offset: produced.first_offset.cast_signed(),
        log_append_time_ms,
        log_start_offset: log_start_offset.cast_signed(),
        ..Default::default()
    })
}

/// Translates the error of a write. Clients treat DUPLICATE_SEQUENCE_NUMBER as a success, so they get it only if the
/// log has all records of the batch. In a transaction, an old sequence does not prove that: the records with this
/// sequence may have been aborted.
fn write_error(cause: ApiError, batch: BatchSummary) -> KafkaError {
    if let ApiError::SequenceTooOld { sequence, expected } = cause
        && !batch.is_transactional
    {
        let batch_start = ProducerSequence { sequence: sequence as u32, ..ProducerSequence::default() };
        let records_in_log = batch_start.records_until(expected as u32);
        if records_in_log >= batch.record_count {
            return KafkaError { code: ErrorCode::DUPLICATE_SEQUENCE_NUMBER, cause };
        }
    }
    cause.into()
}
