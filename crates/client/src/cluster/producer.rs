//! [`Producer`]: the public handle of an idempotent producer. It puts records into the pipeline (`pipeline.rs`), from
//! which a background task sends them (`sender_task.rs`).

use super::options::{ProducerOptions, Resume};
use super::pipeline::{DeliveryResult, PendingRecord, Pipeline, WaitingCaller};
use super::resolver::Resolver;
use super::sender_task::{ProducerState, SenderTask};
use crate::bookmarks::Bookmarks;
use crate::conditions::check_producer;
use crate::error::Error;
use crate::target::Target;
use rand::RngExt as _;
use seedlog_api::v1::Record;
use seedlog_records::ProducerSequence;
use seedlog_runtime::clock;
use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use seedlog_trace::Context as TraceContext;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::sync::{Notify, Semaphore, oneshot};

/// About how much memory a queued record takes in addition to its encoded bytes.
const RECORD_OVERHEAD_BYTES: usize = 100;
/// The maximum size of a request without its records.
const REQUEST_OVERHEAD_BYTES: usize = 2048;

/// Appends records to a topic: each record once, many at a time, and in order within each partition.
///
/// The key of a record chooses its partition, unless the caller names one. Records without a key fill a batch for one
/// partition, and then one for the next. The first record creates the topic, if the node permits this. The producer
/// ends when that topic is deleted, and with [`Error::is_other_history`] when the cluster was rolled back.
///
/// Records that arrive while other batches are in flight are sent together as the next batch. A record never waits for
/// more records to come. When a stream ends, the producer sends all outstanding records again with the same sequences.
/// A record fails only if the log refuses it or if there is no result in time. [`ProducerOptions::continue_on_error`]
/// decides whether the later records are still sent.
///
/// Call [`Producer::close`] at the end, or wait for all deliveries. A dropped producer still sends the records that it
/// has, but only while the runtime runs. If the runtime ends first, the producer logs an error with the number of
/// records that may be lost.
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
/// let producer = Cluster::connect([&address])?.topic("default").producer(ProducerOptions::default());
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
    shared: Arc<ProducerState>,
    partition: Option<u32>,
    /// One permit for each free byte of the buffer.
    memory: Arc<Semaphore>,
    memory_max: u32,
}

/// The future result of a record. A caller that does not need the result may drop it.
#[derive(Debug)]
pub struct Delivery(oneshot::Receiver<DeliveryResult>);

impl Producer {
    pub(super) fn start(
        resolver: Arc<Resolver>,
        target: Target,
        trace: Option<TraceContext>,
        bookmarks: Bookmarks,
        options: ProducerOptions,
    ) -> Producer {
        let memory_max = u32::try_from(options.buffer_bytes_max.max(1)).unwrap_or(u32::MAX);
        let memory = Arc::new(Semaphore::new(memory_max as usize));
        let random = seedlog_runtime::rng("first partition").random();
        let mut pipeline = Pipeline::new(options.clone(), memory.clone(), random, clock::now());

        if let Some(Resume { producer_id, sequences }) = &options.resume {
            let sequence = sequences.iter().copied().max().unwrap_or(0);
            if let Err(invalid) = check_producer(ProducerSequence { id: *producer_id, epoch: 0, sequence }) {
                pipeline.end(&invalid);
            }
        }

        let partition = target.partition;
        let shared = Arc::new(ProducerState {
            pipeline: Mutex::new(pipeline),
            work_available: Notify::new(),
            closed: false.into(),
            maybe_ended: Notify::new(),
            options,
        });
        let sending = SenderTask::new(resolver, shared.clone(), target, trace, bookmarks);
        drop(seedlog_runtime::spawn(sending.run()));
        Producer { shared, partition, memory, memory_max }
    }

    /// Accepts a record as soon as the buffer has space. Waiting calls are served in their order.
    ///
    /// # Errors
    /// If the record is too large for a message, or if the producer has ended. The record is not in the log.
    pub fn send(&self, record: Record) -> impl Future<Output = Result<Delivery, Error>> {
        self.send_in_span(self.partition, record, None)
    }

    /// Like [`Producer::send`], to this partition.
    pub fn send_to(&self, partition: u32, record: Record) -> impl Future<Output = Result<Delivery, Error>> {
        self.send_in_span(Some(partition), record, None)
    }

    /// Like [`Producer::send`], as a part of the span `trace`.
    pub(super) async fn send_in_span(
        &self,
        partition: Option<u32>,
        record: Record,
        trace: Option<Box<TraceContext>>,
    ) -> Result<Delivery, Error> {
        if record.tombstone && !record.value.is_empty() {
            return Err(Error::Server(crate::ApiError::Malformed {
                what: "a tombstone must not have a value".to_owned(),
            }));
        }
        let bytes = encoded_bytes_max(&record);
        let max = MESSAGE_BYTES_MAX - REQUEST_OVERHEAD_BYTES;
        if bytes > max {
            return Err(Error::RequestTooLarge { bytes, max });
        }

        let buffer_bytes = u32::try_from(bytes + RECORD_OVERHEAD_BYTES).unwrap_or(u32::MAX).min(self.memory_max);
        // The semaphore is never closed.
        let memory = self.memory.acquire_many(buffer_bytes).await.map_err(|_| Error::StreamEnded)?;

        let deadline = clock::now() + self.shared.options.delivery_timeout;
        let (result_sender, delivery) = oneshot::channel();
        let pending = PendingRecord {
            record,
            partition,
            bytes,
            deadline,
            trace,
            caller: WaitingCaller { result_sender, memory: buffer_bytes },
        };
        let has_work = self.shared.pipeline().push(pending)?;
        // The pipeline returns the permits of a whole batch at once.
        memory.forget();

        if has_work {
            self.shared.work_available.notify_one();
        }
        Ok(Delivery(delivery))
    }

    /// Waits until the producer has ended, and returns the reason. Only one caller may wait at a time.
    pub async fn ended(&self) -> Error {
        loop {
            if let Some(why) = self.shared.pipeline().ended().cloned() {
                return why;
            }
            self.shared.maybe_ended.notified().await;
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
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Release);
        self.shared.work_available.notify_one();
    }
}

impl Future for Delivery {
    type Output = DeliveryResult;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<DeliveryResult> {
        let received = std::task::ready!(Pin::new(&mut self.0).poll(cx));
        Poll::Ready(match received {
            Ok(settled) => settled,
            Err(_) => Err(Error::StreamBroken { why: "the producer task was aborted".to_owned() }),
        })
    }
}

/// An upper limit for the bytes of the record in a batch: its content, and the lengths and numbers around it.
fn encoded_bytes_max(record: &Record) -> usize {
    let framing_bytes = 28 + 8 * record.headers.len();
    let type_header_bytes = if record.r#type == 0 { 0 } else { 24 };
    seedlog_api::record_bytes(record) + framing_bytes + type_header_bytes
}
