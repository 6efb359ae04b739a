//! The task of a producer: sends batches over a stream to the leader, and opens a new stream when the old one ends.

use super::options::ProducerOptions;
use super::pipeline::Pipeline;
use super::resolver::{Picked, Resolver};
use super::tries::{BACKOFF_MIN, next_backoff};
use crate::bookmarks::Bookmarks;
use crate::client::Client;
use crate::error::Error;
use crate::produce_stream::{ProduceResults, ProduceSender};
use crate::target::Target;
use crate::topics::present;
use seedlog_runtime::clock::{self, Instant};
use seedlog_trace::Context;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// What a producer shares with its task.
#[derive(Debug)]
pub(super) struct Shared {
    pub pipeline: Mutex<Pipeline>,
    /// Notified when there is more to send, and when the producer is dropped.
    pub work: Notify,
    /// The producer was dropped.
    pub closed: AtomicBool,
    /// Notified when the pipeline may have ended.
    pub over: Notify,
    pub options: ProducerOptions,
}

impl Shared {
    pub fn pipeline(&self) -> MutexGuard<'_, Pipeline> {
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
}

pub(super) struct Sending {
    resolver: Arc<Resolver>,
    shared: Arc<Shared>,
    /// Has the id of the topic from the first description on.
    target: Target,
    trace: Option<Context>,
    bookmarks: Bookmarks,
    /// When to ask again whether the topic has more partitions.
    describe_at: Option<Instant>,
}

/// Ends the pipeline when the task ends for any reason, so that no caller waits forever.
impl Drop for Sending {
    fn drop(&mut self) {
        let unsettled = self.shared.pipeline().len();
        if unsettled > 0 {
            tracing::error!(
                records = unsettled,
                "the runtime is shutting down before the producer's records were acknowledged"
            );
        }
        self.shared.pipeline().end(&Error::StreamEnded);
        self.shared.over.notify_one();
    }
}

impl Sending {
    pub fn new(
        resolver: Arc<Resolver>,
        shared: Arc<Shared>,
        target: Target,
        trace: Option<Context>,
        bookmarks: Bookmarks,
    ) -> Sending {
        Sending { resolver, shared, target, trace, bookmarks, describe_at: None }
    }

    pub async fn run(mut self) {
        let shared = self.shared.clone();
        let mut pause = BACKOFF_MIN;
        // The number of failures since the last acknowledgement.
        let mut failures = 0;
        let mut last_error = Error::NoServer { why: "timed out before contacting a node".to_owned() };
        while shared.has_work().await {
            shared.pipeline().expire(clock::now(), &last_error);
            let Some(deadline) = shared.pipeline().next_deadline() else { continue };

            let mut acked = false;
            let result = self.attempt(deadline, &last_error, &mut acked).await;
            if acked {
                failures = 0;
                pause = BACKOFF_MIN;
            }
            if let Err(error) = result {
                failures += 1;
                let once_more = failures < self.resolver.count();
                shared.pipeline().broken(&error, clock::now(), once_more);
                shared.over.notify_one();
                last_error = shared.pipeline().most_informative(&error);
            }
            if !acked {
                clock::sleep(next_backoff(&mut pause)).await;
            }
        }
    }

    /// Uses one node for as long as possible.
    async fn attempt(&mut self, deadline: Instant, last_error: &Error, acked: &mut bool) -> Result<(), Error> {
        let Picked { address, client } = self.resolver.for_produce(deadline).await?;
        let result = match self.open(client).await {
            Ok(stream) => self.stream(&address, stream, last_error, acked).await,
            Err(error) => Err(error),
        };
        self.resolver.noted(&address, result)
    }

    fn needs_description(&self, pipeline: &Pipeline) -> bool {
        pipeline.needs_description() || (!pipeline.is_empty() && self.describe_at.is_some_and(|at| at <= clock::now()))
    }

    /// Asks for the partitions and for an id as far as they are needed, and opens a stream.
    async fn open(&mut self, client: Client) -> Result<(ProduceSender, ProduceResults), Error> {
        let client = client.with_bookmarks(Some(self.bookmarks.clone()));

        if self.needs_description(&self.shared.pipeline()) {
            let described = client.clone().with_target(self.target.clone()).describe_for_produce(None).await?;
            let topic = present(described.topic)?;
            self.target.topic_id = Some(topic.id);
            let may_grow = !self.target.is_default() && self.shared.options.resume.is_none();
            self.describe_at = may_grow.then(|| clock::now() + self.resolver.refresh_every());

            let mut pipeline = self.shared.pipeline();
            pipeline.described(&topic.name, topic.partitions.len(), described.batch_bytes_max);
            if let Some(why) = pipeline.ended() {
                return Err(why.clone());
            }
        }

        if self.shared.pipeline().needs_id() {
            let id = client.register_producer().await?;
            self.shared.pipeline().registered(id);
        }

        client.with_target(self.target.clone()).in_span(self.trace.clone()).produce_stream().await
    }

    /// Sends batches and reads responses over one stream. Returns without an error only while no batch is in flight.
    /// `last_error` is the error for records whose deadline ends in the meantime.
    async fn stream(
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
                shared.work.notify_one();
            }
            Err(results.take_ended_idle().unwrap_or(Error::StreamEnded))
        };

        // Batches in flight have a deadline for their response. Records that are not in flight need this one.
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
                shared.pipeline().expire(clock::now(), last_error);
                // The expired record may have been the last one.
                shared.work.notify_one();
            }
        };

        seedlog_runtime::select! {
            result = self.send(address, sender) => result,
            result = receiving => result,
            never = expiring => never,
        }
    }

    /// Sends batches until the producer is done, another node is the leader, or [`Sending::open`] has something to ask.
    async fn send(&self, address: &str, mut sender: ProduceSender) -> Result<(), Error> {
        let shared = &self.shared;
        // Each stream sends what is ready when it opens, however long the opening took.
        let mut has_waited = false;
        loop {
            let is_best = self.resolver.best_for_produce().is_none_or(|best| best == address);
            let next = {
                let mut pipeline = shared.pipeline();
                let is_done = shared.closed.load(Ordering::Acquire) && pipeline.is_empty();
                let needs_description = self.needs_description(&pipeline);
                let must_close = !is_best || is_done || pipeline.needs_id();
                let old_only = must_close || (needs_description && has_waited);

                let next = pipeline.next(old_only);
                if (must_close || needs_description) && pipeline.is_idle() {
                    return Ok(());
                }
                next
            };
            let Some(batch) = next else {
                shared.work.notified().await;
                has_waited = true;
                continue;
            };

            if let Some(span) = batch.trace {
                sender.set_next_span(span);
            }
            sender.set_partition(batch.partition);
            let request = batch.conditions.request(&batch.records, shared.options.compression)?;
            if let Err(error) = sender.send_request(request).await {
                shared.pipeline().not_taken();
                if error == Error::StreamEnded {
                    // The result of an earlier request has the reason.
                    std::future::pending::<()>().await;
                }
                return Err(error);
            }
        }
    }
}
