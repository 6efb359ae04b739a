//! The background task of a producer. It takes batches from the pipeline, sends them over a produce stream to the
//! leader, and passes the responses back. When the stream fails or the leader changes, it opens a new one.

use super::options::ProducerOptions;
use super::pipeline::Pipeline;
use super::resolver::{ChosenNode, Resolver};
use super::retries::Backoff;
use crate::bookmarks::Bookmarks;
use crate::client::Client;
use crate::error::Error;
use crate::produce_stream::{ProduceResults, ProduceSender};
use crate::target::Target;
use crate::topics::require_topic;
use seedlog_runtime::clock::{self, Instant};
use seedlog_trace::Context;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// What a producer shares with its task.
#[derive(Debug)]
pub(super) struct ProducerState {
    pub pipeline: Mutex<Pipeline>,
    /// Notified when there is more to send, and when the producer is dropped.
    pub work_available: Notify,
    /// The producer was dropped.
    pub closed: AtomicBool,
    /// Notified when the pipeline may have ended.
    pub maybe_ended: Notify,
    pub options: ProducerOptions,
}

impl ProducerState {
    pub fn pipeline(&self) -> MutexGuard<'_, Pipeline> {
        self.pipeline.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until there is something to send. Returns false if the producer was dropped and has nothing left.
    async fn wait_for_work(&self) -> bool {
        loop {
            if !self.pipeline().is_empty() {
                return true;
            }
            if self.closed.load(Ordering::Acquire) {
                return false;
            }
            self.work_available.notified().await;
        }
    }

    /// Fails the queued records at their deadlines. Batches in flight are covered by the response timeout.
    async fn enforce_delivery_timeout(&self, last_error: &Error) -> ! {
        if !self.pipeline().has_record_deadlines() {
            std::future::pending::<()>().await;
        }
        loop {
            let deadline = self.pipeline().next_deadline();
            match deadline {
                Some(deadline) => clock::sleep_until(deadline).await,
                // A record that comes later has a later deadline.
                None => clock::sleep(self.options.delivery_timeout).await,
            }
            self.pipeline().expire(clock::now(), last_error);
            // The expired record may have been the last one.
            self.work_available.notify_one();
        }
    }
}

pub(super) struct SenderTask {
    resolver: Arc<Resolver>,
    shared: Arc<ProducerState>,
    /// The topic. Its id is filled in when the topic is first described.
    target: Target,
    trace: Option<Context>,
    bookmarks: Bookmarks,
    /// When to ask again whether the topic has more partitions.
    describe_at: Option<Instant>,
}

/// Ends the pipeline when the task ends for any reason, so that no caller waits forever.
impl Drop for SenderTask {
    fn drop(&mut self) {
        let unsettled = self.shared.pipeline().len();
        if unsettled > 0 {
            tracing::error!(
                records = unsettled,
                "the runtime is shutting down before the producer's records were acknowledged"
            );
        }
        self.shared.pipeline().end(&Error::StreamEnded);
        self.shared.maybe_ended.notify_one();
    }
}

impl SenderTask {
    pub fn new(
        resolver: Arc<Resolver>,
        shared: Arc<ProducerState>,
        target: Target,
        trace: Option<Context>,
        bookmarks: Bookmarks,
    ) -> SenderTask {
        SenderTask { resolver, shared, target, trace, bookmarks, describe_at: None }
    }

    pub async fn run(mut self) {
        let shared = self.shared.clone();
        let mut backoff = Backoff::default();
        // The number of failures since the last acknowledgement.
        let mut failures = 0;
        let mut last_error = Error::NoServer { why: "timed out before contacting a node".to_owned() };
        while shared.wait_for_work().await {
            shared.pipeline().expire(clock::now(), &last_error);
            let Some(deadline) = shared.pipeline().next_deadline() else { continue };

            let mut acked = false;
            let result = self.send_to_one_node(deadline, &last_error, &mut acked).await;
            if acked {
                failures = 0;
                backoff = Backoff::default();
            }
            if let Err(error) = result {
                failures += 1;
                let has_untried_node = failures < self.resolver.address_count();
                shared.pipeline().handle_stream_error(&error, clock::now(), has_untried_node);
                shared.maybe_ended.notify_one();
                last_error = shared.pipeline().most_informative_error(&error);
            }
            if !acked {
                clock::sleep(backoff.next_pause()).await;
            }
        }
    }

    /// Opens a stream to the preferred node, and sends until the stream fails or must be closed. Sets `acked` if the
    /// node acknowledges a batch.
    async fn send_to_one_node(&mut self, deadline: Instant, last_error: &Error, acked: &mut bool) -> Result<(), Error> {
        let ChosenNode { address, client } = self.resolver.pick_for_write(deadline).await?;
        let result = match self.open_stream(client).await {
            Ok(stream) => self.run_stream(&address, stream, last_error, acked).await,
            Err(error) => Err(error),
        };
        self.resolver.note_result(&address, result)
    }

    fn needs_description(&self, pipeline: &Pipeline) -> bool {
        pipeline.needs_description() || (!pipeline.is_empty() && self.describe_at.is_some_and(|at| at <= clock::now()))
    }

    /// Describes the topic and registers a producer id, if necessary, and then opens a stream.
    async fn open_stream(&mut self, client: Client) -> Result<(ProduceSender, ProduceResults), Error> {
        let client = client.with_bookmarks(Some(self.bookmarks.clone()));

        if self.needs_description(&self.shared.pipeline()) {
            let described = client.clone().with_target(self.target.clone()).describe_for_produce(None).await?;
            let topic = require_topic(described.topic)?;
            self.target.topic_id = Some(topic.id);
            let may_grow = !self.target.is_default() && self.shared.options.resume.is_none();
            self.describe_at = may_grow.then(|| clock::now() + self.resolver.refresh_every());

            let mut pipeline = self.shared.pipeline();
            pipeline.apply_description(&topic.name, topic.partitions.len(), described.batch_bytes_max);
            if let Some(why) = pipeline.ended() {
                return Err(why.clone());
            }
        }

        if self.shared.pipeline().needs_id() {
            let id = client.register_producer().await?;
            self.shared.pipeline().set_producer_id(id);
        }

        client.with_target(self.target.clone()).in_span(self.trace.clone()).produce_stream().await
    }

    /// Sends batches and reads responses over one stream. Returns without an error only while no batch is in flight.
    /// `last_error` is the error for records whose deadline ends in the meantime.
    async fn run_stream(
        &self,
        address: &str,
        (sender, mut results): (ProduceSender, ProduceResults),
        last_error: &Error,
        acked: &mut bool,
    ) -> Result<(), Error> {
        let shared = &self.shared;
        let receiving = async {
            while let Some(response) = results.next().await {
                let is_written = response.is_ok();
                shared.pipeline().handle_response(response, clock::now())?;
                *acked |= is_written;
                // Another batch may be sent now, perhaps to another node.
                shared.work_available.notify_one();
            }
            Err(results.take_ended_idle().unwrap_or(Error::StreamEnded))
        };

        seedlog_runtime::select! {
            result = self.send_batches(address, sender) => result,
            result = receiving => result,
            never = shared.enforce_delivery_timeout(last_error) => never,
        }
    }

    /// Sends batches until the producer is done, another node is preferred, or a new topic description or producer id
    /// is needed, which [`SenderTask::open_stream`] fetches.
    async fn send_batches(&self, address: &str, mut sender: ProduceSender) -> Result<(), Error> {
        let shared = &self.shared;
        // Send the batches that are ready now even if the next description is already due. Otherwise a producer whose
        // streams open slowly would make no progress.
        let mut has_waited = false;
        loop {
            let is_preferred_node = self.resolver.preferred_write_address().is_none_or(|best| best == address);
            let next = {
                let mut pipeline = shared.pipeline();
                let is_done = shared.closed.load(Ordering::Acquire) && pipeline.is_empty();
                let needs_description = self.needs_description(&pipeline);
                let must_close = !is_preferred_node || is_done || pipeline.needs_id();
                // A stream that is about to close takes no new batches, so that it becomes idle.
                let resends_only = must_close || (needs_description && has_waited);

                let next = pipeline.next_batch(resends_only);
                if (must_close || needs_description) && pipeline.is_idle() {
                    return Ok(());
                }
                next
            };
            let Some(batch) = next else {
                shared.work_available.notified().await;
                has_waited = true;
                continue;
            };

            if let Some(span) = batch.trace {
                sender.set_next_span(span);
            }
            sender.set_partition(batch.partition);
            let request = batch.conditions.request(&batch.records, shared.options.compression)?;
            if let Err(error) = sender.send_request(request).await {
                shared.pipeline().put_back_last_batch();
                if error == Error::StreamEnded {
                    // Let the receiving half report why the stream has ended.
                    std::future::pending::<()>().await;
                }
                return Err(error);
            }
        }
    }
}
