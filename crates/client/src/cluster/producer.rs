//! The producer of a cluster: sends records over a stream to the leader, and opens a new stream when the old one ends,
//! until each record is in the log once.

use super::pipeline::{Limits, Pipeline, Request, Settled};
use super::resolver::Resolver;
use super::tries::{PAUSE_LEAST, next_pause};
use crate::conditions::{Conditions, IN_FLIGHT_MAX, ProducerSequence, check_producer_id};
use crate::error::Error;
use crate::produce_stream::{ProduceResults, ProduceSender};
use prost::Message as _;
use rand::RngExt as _;
use seedlog_api::v1::Record;
use seedlog_records::Compression;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use seedlog_trace::Context as TraceContext;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot};

/// About how much memory a queued record takes in addition to its bytes.
const ENTRY_BYTES: usize = 128;
/// The maximum size of a request without its records.
const REQUEST_BYTES: usize = 1024;
/// The limits of a batch. A batch is one entry of the log and one message.
const BATCH_RECORDS_MAX: usize = 1024;
const BATCH_BYTES_MAX: usize = 256 << 10;

/// Options of a [`Producer`].
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    /// The producer's id, 1 to 128 bytes. By default the id is random. Two running producers must not have the same id.
    /// A later producer may send records of an earlier one with the same id again: with `resumes`, or with
    /// `batch_records_max: 1` in both.
    pub id: Option<String>,
    /// For a given id: see [`ProducerSequence::known_end`]. If the log has forgotten the producer and this value is too
    /// low, the producer ends with [`ApiError::ProducerForgotten`](crate::ApiError::ProducerForgotten). A producer with
    /// a random id learns the value by itself.
    pub known_end: u64,
    /// The sequence of the first record. Any number is valid for a new id.
    pub first_sequence: u64,
    /// About how much memory the records without a result may take, 4 GiB at most. [`Producer::send`] waits when the
    /// buffer is full.
    pub buffer_bytes_max: usize,
    /// Maximum number of records in a batch. A batch is atomic.
    pub batch_records_max: usize,
    /// The codec for the batches. The log stores and serves them compressed.
    pub compression: Compression,
    /// The log may have some of the records from an earlier producer with the same id. They are not appended again, and
    /// their result is [`ApiError::SequenceTooOld`](crate::ApiError::SequenceTooOld). Needs `continue_on_error: false`.
    pub resumes: bool,
    /// How long a record is tried. A try that has begun may end later. Without `continue_on_error`: how long the
    /// producer repeats failed requests without an acknowledgement.
    pub delivery_timeout: Duration,
    /// Send the records after a failed one. Otherwise the first failure ends the producer, and the log has a prefix of
    /// the records. Only records with an unknown outcome may be in the log after the failed one.
    pub continue_on_error: bool,
    /// Append only if the log's fencing token is not higher: see [`Conditions::fencing_token`].
    pub fencing_token: Option<u64>,
    /// Compare-and-append: the first record must get this offset, and each further record the next offset. The producer
    /// then sends one batch at a time and ends at the first failure.
    pub expected_offset: Option<u64>,
    /// The first sequence may be higher than the one that the log expects from this producer.
    pub first_after_gap: bool,
}

impl Default for ProducerOptions {
    fn default() -> ProducerOptions {
        ProducerOptions {
            id: None,
            known_end: 0,
            first_sequence: 0,
            buffer_bytes_max: 32 << 20,
            batch_records_max: BATCH_RECORDS_MAX,
            compression: Compression::None,
            resumes: false,
            delivery_timeout: Duration::from_secs(120),
            continue_on_error: true,
            fencing_token: None,
            expected_offset: None,
            first_after_gap: false,
        }
    }
}

/// Appends records to the log of a cluster: in order, each record once, many at a time.
///
/// Records that arrive while other batches are in flight are sent together as the next batch. A record never waits for
/// more records to come. When a stream ends, the producer sends all unanswered records again with the same sequences. A
/// record fails only if the log refuses it or if there is no result in time. [`ProducerOptions::continue_on_error`]
/// decides whether the later records are still sent.
///
/// Call [`Producer::close`] at the end, or wait for all deliveries. A dropped producer still sends the records that it
/// has, but only while the runtime runs. If the runtime ends first, the producer logs an error with the number of records
/// that may be lost.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let config = seedlog_agent::Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into());
/// # let node = seedlog_agent::Agent::start(config, std::sync::Arc::new(seedlog_runtime::disk::RealDisk)).await?;
/// # let address = node.rpc_addr().to_string();
/// use seedlog_client::{Cluster, ProducerOptions, Record};
///
/// let producer = Cluster::connect([&address])?.producer(ProducerOptions::default());
/// let mut deliveries = Vec::new();
/// for number in 0..1000 {
///     let record = Record { value: number.to_string().into(), ..Record::default() };
///     // Waits only if the buffer is full.
///     deliveries.push(producer.send(record).await?);
/// }
/// for (offset, delivery) in (0..).zip(deliveries) {
///     assert_eq!(delivery.await?.offset, offset);
/// }
/// // A caller that needs no offsets may drop the deliveries. `close` then says whether all records are in the log.
/// producer.close().await?;
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Producer {
    shared: Arc<Shared>,
    /// One permit for each free byte of the buffer.
    memory: Arc<Semaphore>,
    memory_max: u32,
}

/// The future result of a record. A caller that does not need the result may drop it.
#[derive(Debug)]
pub struct Delivery(oneshot::Receiver<Settled>);

#[derive(Debug)]
struct Shared {
    pipeline: Mutex<Pipeline>,
    /// Notified when there is more to send, and when the producer is dropped.
    work: Notify,
    /// The producer was dropped.
    closed: AtomicBool,
    /// Notified when the pipeline may have ended.
    over: Notify,
    id: String,
    options: ProducerOptions,
}

impl Producer {
    pub(super) fn start(resolver: Arc<Resolver>, trace: Option<TraceContext>, options: ProducerOptions) -> Producer {
        let one_by_one = options.expected_offset.is_some();
        let limits = Limits {
            batch_records_max: options.batch_records_max.clamp(1, BATCH_RECORDS_MAX),
            batch_bytes_max: BATCH_BYTES_MAX,
            in_flight_max: if one_by_one { 1 } else { IN_FLIGHT_MAX },
            delivery_timeout: options.delivery_timeout,
            continue_on_error: options.continue_on_error && !one_by_one,
            resumes: options.resumes && !options.continue_on_error,
            generated_id: options.id.is_none(),
        };
        let ProducerOptions { first_sequence, first_after_gap, known_end, .. } = options;
        let id = options.id.clone().unwrap_or_else(|| {
            let random: u128 = seedlog_runtime::rng("producer id").random();
            format!("{random:032x}")
        });
        let shared = Arc::new(Shared {
            pipeline: Mutex::new(Pipeline::new(limits, first_sequence, first_after_gap, known_end, clock::now())),
            work: Notify::new(),
            closed: false.into(),
            over: Notify::new(),
            id,
            options,
        });
        if let Err(error) = check_producer_id(&shared.id) {
            shared.end(&error);
        }
        drop(seedlog_runtime::spawn(run(resolver, trace, shared.clone())));
        let memory_max = u32::try_from(shared.options.buffer_bytes_max.max(1)).unwrap_or(u32::MAX);
        Producer { shared, memory: Arc::new(Semaphore::new(memory_max as usize)), memory_max }
    }

    /// Accepts a record as soon as the buffer has space. Waiting calls are served in their order.
    ///
    /// # Errors
    /// If the record is too large for a message, or if the producer has ended: its id is invalid or used by another
    /// producer, or the log has a higher fencing token.
    pub async fn send(&self, record: Record) -> Result<Delivery, Error> {
        self.send_within(record, None).await
    }

    /// Like [`Producer::send`], as a part of the span `trace`.
    pub(super) async fn send_within(&self, record: Record, trace: Option<TraceContext>) -> Result<Delivery, Error> {
        if record.tombstone && !record.value.is_empty() {
            return Err(Error::Server(crate::ApiError::Malformed { what: "a tombstone has no value".to_owned() }));
        }
        let bytes = record.encoded_len() + ENTRY_BYTES;
        let max = MESSAGE_BYTES_MAX - REQUEST_BYTES;
        if bytes > max {
            return Err(Error::RequestTooLarge { bytes, max });
        }
        let share = u32::try_from(bytes).unwrap_or(u32::MAX).min(self.memory_max);
        // The semaphore is never closed.
        let memory = self.memory.clone().acquire_many_owned(share).await.map_err(|_| Error::StreamEnded)?;
        let deadline = clock::now() + self.shared.options.delivery_timeout;
        let delivery = self.shared.pipeline().push(record, bytes, deadline, trace, memory)?;
        self.shared.work.notify_one();
        Ok(Delivery(delivery))
    }

    /// Waits until the producer has ended, and returns the reason. Only one caller may wait at a time.
    pub async fn ended(&self) -> Error {
        loop {
            if let Some(why) = self.shared.pipeline().ended().cloned() {
                return why;
            }
            self.shared.over.notified().await;
        }
    }

    /// Waits until each record that the producer has accepted has its result. Records that other tasks send in the
    /// meantime wait for this call.
    ///
    /// # Errors
    /// The first error of a record since the last call.
    pub async fn flush(&self) -> Result<(), Error> {
        // A record frees its share of the memory when it has its result.
        drop(self.memory.acquire_many(self.memory_max).await);
        self.shared.pipeline().take_failure().map_or(Ok(()), Err)
    }

    /// Waits for the results of all records, and ends the producer.
    ///
    /// # Errors
    /// Those of [`Producer::flush`].
    pub async fn close(self) -> Result<(), Error> {
        self.flush().await
    }

    pub(super) fn has_ended(&self) -> bool {
        self.shared.pipeline().ended().is_some()
    }

    /// The producer's id in the log.
    pub fn id(&self) -> &str {
        &self.shared.id
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Release);
        self.shared.work.notify_one();
    }
}

impl Future for Delivery {
    type Output = Settled;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Settled> {
        Pin::new(&mut self.0).poll(cx).map(|settled| {
            settled
                .unwrap_or_else(|_| Err(Error::StreamBroken { why: "the task of the producer was aborted".to_owned() }))
        })
    }
}

impl Shared {
    fn pipeline(&self) -> MutexGuard<'_, Pipeline> {
        self.pipeline.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until there is something to send. Returns false if the producer was dropped and has nothing left.
    async fn has_work(&self) -> bool {
        loop {
            if !self.pipeline().is_empty() {
                return true;
            }
            if self.closed.load(Ordering::Acquire) {
                return false;
            }
            self.work.notified().await;
        }
    }

    fn conditions(&self, request: &Request) -> Conditions {
        let Request { sequence, gap_allowed, known_end, .. } = *request;
        let ProducerOptions { first_sequence, expected_offset, fencing_token, .. } = self.options;
        let (id, generated) = (self.id.clone(), self.options.id.is_none());
        let producer = Some(ProducerSequence { id, sequence, gap_allowed, known_end, generated });
        let expected_offset = expected_offset.map(|first| first.saturating_add(sequence - first_sequence));
        Conditions { producer, expected_offset, fencing_token }
    }

    fn broken(&self, error: &Error, once_more: bool) {
        self.pipeline().broken(error, clock::now(), once_more);
        self.over.notify_one();
    }

    fn end(&self, why: &Error) {
        self.pipeline().end(why);
        self.over.notify_one();
    }
}

/// Why the producer leaves a stream.
enum Left {
    /// No batch is in flight, and there is nothing left to send or another server leads.
    Idle,
    Broken(Error),
}

/// Ends the pipeline when the task ends for any reason, so that no caller waits forever.
struct Ends(Arc<Shared>);

impl Drop for Ends {
    fn drop(&mut self) {
        let unsettled = self.0.pipeline().len();
        if unsettled > 0 {
            tracing::error!(
                records = unsettled,
                "the runtime ends before the producer knows that its records are in the log"
            );
        }
        self.0.end(&Error::StreamEnded);
    }
}

async fn run(resolver: Arc<Resolver>, trace: Option<TraceContext>, shared: Arc<Shared>) {
    let ends = Ends(shared);
    let shared = &ends.0;
    let mut pause = PAUSE_LEAST;
    // The number of failures since the last acknowledgement.
    let mut failures = 0;
    let mut last = Error::NoServer { why: "the client asked none in time".to_owned() };
    while shared.has_work().await {
        shared.pipeline().expire(clock::now(), &last);
        let Some(deadline) = shared.pipeline().next_deadline() else { continue };
        let mut acked = false;
        let left = match opened(&resolver, trace.clone(), deadline, shared.options.compression).await {
            Ok((address, sender, results)) => {
                shared.pipeline().log_reached(resolver.log_end());
                let left = stream(&resolver, shared, &address, (sender, results), &last, &mut acked).await;
                match &left {
                    Left::Broken(error) if error.is_passing() => resolver.failed(&address),
                    _ => resolver.answered(&address),
                }
                left
            }
            Err(error) => Left::Broken(error),
        };
        if acked {
            failures = 0;
        }
        if let Left::Broken(error) = left {
            failures += 1;
            shared.broken(&error, failures < resolver.count());
            last = shared.pipeline().most_telling(&error);
        }
        if acked {
            pause = PAUSE_LEAST;
        } else {
            clock::sleep(next_pause(&mut pause)).await;
        }
    }
}

async fn opened(
    resolver: &Resolver,
    trace: Option<TraceContext>,
    deadline: Instant,
    compression: Compression,
) -> Result<(String, ProduceSender, ProduceResults), Error> {
    let picked = resolver.for_produce(deadline).await?;
    match picked.client.within(trace).with_compression(compression).produce_stream().await {
        Ok((sender, results)) => Ok((picked.address, sender, results)),
        Err(error) => {
            resolver.failed(&picked.address);
            Err(error)
        }
    }
}

/// Sends batches and reads answers over one stream until the stream ends or another server leads. `last` is the error
/// for records whose deadline ends in the meantime.
async fn stream(
    resolver: &Resolver,
    shared: &Shared,
    address: &str,
    (mut sender, mut results): (ProduceSender, ProduceResults),
    last: &Error,
    acked: &mut bool,
) -> Left {
    let is_best = || resolver.best_for_produce().is_none_or(|best| best == address);
    let sending = async {
        loop {
            let best = is_best();
            let next = {
                let mut pipeline = shared.pipeline();
                if !best && pipeline.is_idle() {
                    return Left::Idle;
                }
                pipeline.next(!best)
            };
            let Some(request) = next else {
                if shared.closed.load(Ordering::Acquire) && shared.pipeline().is_empty() {
                    return Left::Idle;
                }
                shared.work.notified().await;
                continue;
            };
            let conditions = shared.conditions(&request);
            if let Some(span) = request.trace {
                sender.next_within(span);
            }
            match sender.send_if(request.records, &conditions).await {
                // There is no await since the batch was sent, so its answer was not handled yet.
                Ok(()) => shared.pipeline().went_out(),
                // The result of an earlier request has the reason.
                Err(Error::StreamEnded) => std::future::pending().await,
                Err(error) => return Left::Broken(error),
            }
        }
    };
    let answering = async {
        loop {
            match results.next().await {
                Some(Ok(produced)) => {
                    if let Err(error) = shared.pipeline().acked(produced, clock::now()) {
                        return Left::Broken(error);
                    }
                    *acked = true;
                    // Another batch may be sent now, perhaps to another server.
                    shared.work.notify_one();
                }
                Some(Err(error)) => return Left::Broken(error),
                None => return Left::Broken(results.take_ended_idle().unwrap_or(Error::StreamEnded)),
            }
        }
    };
    // Batches in flight have a deadline for their answer. Records that are not in flight need this one.
    let expiring = async {
        if !shared.pipeline().expires() {
            std::future::pending::<()>().await;
        }
        loop {
            let deadline = shared.pipeline().next_deadline();
            match deadline {
                Some(deadline) => clock::sleep_until(deadline).await,
                // A record that comes later has a later deadline.
                None => clock::sleep(shared.options.delivery_timeout).await,
            }
            shared.pipeline().expire(clock::now(), last);
            // The expired record may have been the last one.
            shared.work.notify_one();
        }
    };
    seedlog_runtime::select! {
        left = sending => left,
        left = answering => left,
        never = expiring => never,
    }
}
