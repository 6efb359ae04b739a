//! The state machine of a producer: it holds the records that have no final result yet, and decides which batch to send
//! next. It does no I/O and reads no clock; `sender_task.rs` drives it.
//!
//! Each partition has a queue of batches, and all queues share one stream. A batch is *in doubt* if an attempt to send
//! it may have succeeded. It is *abandoned* if its callers were already told that the outcome is unknown, but it must
//! still be resent so that later batches keep their sequence numbers.

mod batch;
mod partitioning;
mod queue;

pub use batch::Delivered;
pub(super) use batch::{DeliveryResult, PendingRecord, WaitingCaller};

use super::options::{BATCH_RECORDS_MAX, ProducerOptions, REQUESTS_MAX};
use crate::conditions::Conditions;
use crate::error::{Error, Outcome};
use crate::produced::Produced;
use batch::ResultReporter;
use queue::PartitionQueue;
use seedlog_api::ApiError;
use seedlog_api::v1::Record;
use seedlog_records::{IN_FLIGHT_MAX, ProducerSequence};
use seedlog_runtime::clock::Instant;
use seedlog_trace::Context;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// A batch that is not full is held back, and collects more records, while this many batches of its partition are in
/// flight. For this limit, the batches of keyless records count as one partition.
const PARTIAL_BATCHES_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Pipeline {
    options: ProducerOptions,
    batch_bytes_max: usize,
    /// How far the deadlines of the records in a batch may differ.
    deadline_spread_max: Duration,
    /// The producer id for queues that begin a new numbering. `None` if an id must be registered first.
    id: Option<u64>,
    /// By partition. Empty until the topic is described.
    queues: Vec<PartitionQueue>,
    /// The records that wait for a description of the topic.
    unrouted: VecDeque<PendingRecord>,
    /// The partition for records without a key.
    sticky_partition: u32,
    /// The partitions that have batches to send.
    unsent: BTreeSet<u32>,
    /// Where the round robin over the partitions continues.
    next_partition: u32,
    /// The outstanding requests of the stream, in their order.
    in_flight: VecDeque<InFlightBatch>,
    /// Set after the log has refused a batch. Sending pauses until all outstanding responses have arrived, so that the
    /// recovery does not put their batches in doubt.
    is_draining: bool,
    /// Whether a queue has an abandoned batch. Such batches no longer count against the buffer limit, so no new batch
    /// is sent until they are gone.
    has_abandoned: bool,
    results: ResultReporter,
    /// Without `continue_on_error`: a failure after this time ends the producer. Each acknowledgement extends the time.
    progress_deadline: Instant,
    /// Why the producer accepts no more records.
    ended: Option<Error>,
    /// The last "not ready" error since the last acknowledgement. It explains an outage, such as a missing majority.
    not_ready: Option<Error>,
}

#[derive(Debug)]
struct InFlightBatch {
    partition: u32,
    /// Whether all earlier batches of the partition were acknowledged when this one was sent.
    was_first: bool,
    is_sticky: bool,
}

/// A batch for the stream.
#[derive(Debug, Clone)]
pub(super) struct BatchRequest {
    pub partition: u32,
    pub records: Arc<Vec<Record>>,
    pub conditions: Conditions,
    /// The span of the first record.
    pub trace: Option<Context>,
}

impl Pipeline {
    /// `memory` is the semaphore of the producer's buffer; the pipeline releases the permits of each record with its
    /// result. `random` selects the first partition for records without a key.
    pub fn new(mut options: ProducerOptions, memory: Arc<Semaphore>, random: u32, now: Instant) -> Pipeline {
        options.batch_records_max = options.batch_records_max.clamp(1, BATCH_RECORDS_MAX);
        options.continue_on_error &= options.expected_offset.is_none() && options.resume.is_none();
        Pipeline {
            batch_bytes_max: 0,
            deadline_spread_max: options.delivery_timeout / 10,
            id: options.resume.as_ref().map(|resume| resume.producer_id),
            options,
            queues: Vec::new(),
            unrouted: VecDeque::new(),
            sticky_partition: random,
            unsent: BTreeSet::new(),
            next_partition: 0,
            in_flight: VecDeque::new(),
            is_draining: false,
            has_abandoned: false,
            results: ResultReporter { memory, unsettled: 0, failure: None },
            progress_deadline: now,
            ended: None,
            not_ready: None,
        }
    }

    /// Why the producer accepts no more records, if it has ended.
    pub fn ended(&self) -> Option<&Error> {
        self.ended.as_ref()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of records without a result.
    pub fn len(&self) -> usize {
        self.results.unsettled
    }

    /// The first failure of a record since the last call.
    pub fn take_failure(&mut self) -> Option<Error> {
        self.results.failure.take()
    }

    /// No request is outstanding, so the producer may change to another stream.
    pub fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Whether records wait for [`Pipeline::apply_description`].
    pub fn needs_description(&self) -> bool {
        !self.unrouted.is_empty()
    }

    /// Whether nothing is sent until [`Pipeline::set_producer_id`].
    pub fn needs_id(&self) -> bool {
        self.id.is_none()
    }

    pub fn set_producer_id(&mut self, id: u64) {
        self.id = Some(id);
    }

    /// The earliest deadline of a record that is not in flight. Without `continue_on_error`: when all records fail.
    pub fn next_deadline(&self) -> Option<Instant> {
        if !self.has_record_deadlines() {
            return (!self.is_empty()).then_some(self.progress_deadline);
        }
        let queued = self.queues.iter().filter_map(PartitionQueue::next_deadline);
        let unrouted = self.unrouted.front().map(|pending| pending.deadline);
        queued.chain(unrouted).min()
    }

    /// Returns the next batch to send, choosing the partitions round robin, and marks it as in flight. With
    /// `resends_only`, considers only batches that were sent before.
    pub fn next_batch(&mut self, resends_only: bool) -> Option<BatchRequest> {
        let id = self.id?;
        if self.is_draining || self.in_flight.len() >= REQUESTS_MAX {
            return None;
        }

        let round_robin = self.unsent.range(self.next_partition..).chain(self.unsent.range(..self.next_partition));
        let partition = round_robin.copied().find(|partition| self.may_send(*partition, resends_only))?;
        self.next_partition = partition + 1;
        Some(self.start_sending(partition, id))
    }

    /// Marks the first unsent batch of the partition as in flight, and returns its request.
    fn start_sending(&mut self, partition: u32, id: u64) -> BatchRequest {
        let queue = &mut self.queues[partition as usize];
        let records_in_flight: u32 = queue.batches.range(..queue.sent_count).map(|batch| batch.count()).sum();
        let records_before = queue.written + u64::from(records_in_flight);
        let position = queue.position.get_or_insert(ProducerSequence { id, epoch: 0, sequence: 0 });
        let conditions = Conditions {
            producer: Some(position.after(records_in_flight)),
            expected_offset: self.options.expected_offset.map(|first| first.saturating_add(records_before)),
            fencing_token: self.options.fencing_token,
        };

        if queue.sent_count + 1 == queue.batches.len() {
            self.unsent.remove(&partition);
        }
        let batch = &mut queue.batches[queue.sent_count];
        batch.is_closed = true;
        batch.was_sent = true;
        self.in_flight.push_back(InFlightBatch {
            partition,
            was_first: queue.sent_count == 0,
            is_sticky: batch.is_sticky,
        });
        queue.sent_count += 1;
        BatchRequest { partition, records: batch.records.clone(), conditions, trace: batch.trace.as_deref().cloned() }
    }

    /// Whether the first unsent batch of the partition may be sent now.
    fn may_send(&self, partition: u32, resends_only: bool) -> bool {
        let queue = &self.queues[partition as usize];
        let batch = &queue.batches[queue.sent_count];
        if queue.sent_count >= IN_FLIGHT_MAX {
            return false;
        }
        if !batch.was_sent && (resends_only || self.has_abandoned) {
            return false;
        }
        if batch.is_closed {
            return true;
        }

        let sticky_in_flight = || self.in_flight.iter().filter(|request| request.is_sticky).count();
        let keeps_filling =
            queue.sent_count >= PARTIAL_BATCHES_MAX || (batch.is_sticky && sticky_in_flight() >= PARTIAL_BATCHES_MAX);
        !keeps_filling
    }

    /// Reverts the last [`Pipeline::next_batch`], because the stream did not accept the batch. The caller must then
    /// call [`Pipeline::handle_stream_error`].
    pub fn put_back_last_batch(&mut self) {
        if let Some(InFlightBatch { partition, .. }) = self.in_flight.pop_back() {
            self.queues[partition as usize].sent_count -= 1;
        }
    }

    /// Takes the result of the oldest outstanding request.
    ///
    /// # Errors
    /// If the stream can no longer be used. The caller must then call [`Pipeline::handle_stream_error`].
    pub fn handle_response(&mut self, response: Result<Produced, Error>, now: Instant) -> Result<(), Error> {
        let request = self.in_flight.pop_front().ok_or(Error::BadResponse { what: "a response without a request" })?;
        match self.queues[request.partition as usize].handle_response(response, request.was_first, &mut self.results) {
            Ok(()) => self.has_abandoned = self.has_abandoned && self.queues.iter().any(PartitionQueue::has_abandoned),
            Err(error) if error.is_transient() || error.outcome() == Outcome::Unknown => return Err(error),
            Err(_) => self.is_draining = true,
        }

        self.not_ready = None;
        self.progress_deadline = now + self.options.delivery_timeout;
        if self.is_draining && self.is_idle() {
            self.recover();
        }
        match &self.ended {
            Some(why) => Err(why.clone()),
            None => Ok(()),
        }
    }

    /// Handles the refusals, and prepares to resend all other batches. No more responses may arrive.
    fn recover(&mut self) {
        self.in_flight.clear();
        self.is_draining = false;

        // A queue that ends the producer must not keep the others from reporting what the log has.
        let mut first_fatal = None;
        for queue in &mut self.queues {
            queue.rewind();
            if let Err(fatal) = queue.recover(&self.options, &mut self.results) {
                first_fatal.get_or_insert(fatal);
            }
        }

        match first_fatal {
            Some(why) => self.end(&why),
            None => self.update_derived_state(),
        }
    }

    /// Updates the state that is derived from the queues, after they have dropped or renumbered batches.
    fn update_derived_state(&mut self) {
        // All queues move to a new id, except those whose first batch the log may have under the old one.
        let is_id_spent = self.id.is_some() && self.queues.iter().any(|queue| queue.spent_id == self.id);
        if is_id_spent {
            self.id = None;
            for queue in &mut self.queues {
                if !queue.is_in_doubt() {
                    queue.renumber(None);
                }
            }
        }

        self.has_abandoned = self.queues.iter().any(PartitionQueue::has_abandoned);
        let unsent = (0..).zip(&self.queues).filter(|(_, queue)| queue.sent_count < queue.batches.len());
        self.unsent = unsent.map(|(partition, _)| partition).collect();
    }

    /// Handles a stream that has ended with `error`, or did not open. A permanent error fails all records.
    ///
    /// Without `continue_on_error`, a permanent error also ends the producer. So does a transient error after the
    /// delivery timeout, unless `has_untried_node` says that another node is left to try.
    pub fn handle_stream_error(&mut self, error: &Error, now: Instant, has_untried_node: bool) {
        self.recover();

        let error = &self.most_informative_error(error);
        let progress_deadline =
            if self.is_empty() { now + self.options.delivery_timeout } else { self.progress_deadline };
        let is_late = now >= progress_deadline && !has_untried_node;
        let is_fatal = matches!(error, Error::Server(refused) if refused.is_final_for_the_producer());

        if is_fatal {
            self.end(error);
        } else if self.options.continue_on_error {
            if !error.is_transient() {
                self.fail_queued(error);
            }
        } else if is_late || !error.is_transient() {
            self.end(error);
        }
    }

    /// Returns the error to report to callers: `error` itself, unless it is a connection error and a node has explained
    /// earlier why the cluster is not ready.
    pub fn most_informative_error(&mut self, error: &Error) -> Error {
        if matches!(error, Error::Server(ApiError::NotReady { .. })) {
            self.not_ready = Some(error.clone());
        }

        let is_connection_error = error.is_transient() && !matches!(error, Error::Server(_));
        match &self.not_ready {
            Some(not_ready) if is_connection_error => not_ready.clone(),
            _ => error.clone(),
        }
    }

    /// Ends the producer. The outcome of the batches in flight is unknown.
    pub fn end(&mut self, why: &Error) {
        self.ended.get_or_insert_with(|| why.clone());
        self.in_flight.clear();
        for queue in &mut self.queues {
            queue.end(why, self.options.resume.is_some(), &mut self.results);
        }
        self.fail_queued(why);
    }

    /// Whether each record has its own deadline.
    pub fn has_record_deadlines(&self) -> bool {
        self.options.continue_on_error
    }

    /// Fails the records whose deadline is over and that are not in flight.
    pub fn expire(&mut self, now: Instant, last_error: &Error) {
        if self.has_record_deadlines() {
            self.fail_overdue(|deadline| deadline <= now, last_error);
        }
    }

    /// Fails all records that are not in flight.
    fn fail_queued(&mut self, error: &Error) {
        self.fail_overdue(|_| true, error);
    }

    fn fail_overdue(&mut self, is_overdue: impl Fn(Instant) -> bool, last_error: &Error) {
        for queue in &mut self.queues {
            queue.fail_overdue(&is_overdue, last_error, &mut self.results);
        }

        let due_count = self.unrouted.iter().take_while(|pending| is_overdue(pending.deadline)).count();
        let callers = self.unrouted.drain(..due_count).map(|pending| pending.caller).collect();
        self.results.report_failed(callers, last_error, false);
        self.update_derived_state();
    }
}

#[cfg(test)]
mod bench;
#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod tests;
