//! The records of a producer without a final result, in one queue for each partition. All queues share one stream.
//! This module does no I/O and reads no clock.

mod batch;
mod queue;
mod route;

pub use batch::Delivered;
pub(super) use batch::{Caller, Entry, Settled};

use super::options::{BATCH_RECORDS_MAX, ProducerOptions, REQUESTS_MAX};
use crate::conditions::Conditions;
use crate::error::{Error, Outcome};
use crate::produced::Produced;
use batch::Results;
use queue::Queue;
use seedlog_api::ApiError;
use seedlog_api::v1::Record;
use seedlog_records::{IN_FLIGHT_MAX, ProducerSequence};
use seedlog_runtime::clock::Instant;
use seedlog_trace::Context;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// A batch that is not full is sent only while fewer than this many batches of its partition are outstanding. Otherwise
/// new records gather in it. The batches of records without a key count together, as if they had one partition.
const PARTIAL_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Pipeline {
    options: ProducerOptions,
    batch_bytes_max: usize,
    /// How far the deadlines of the records in a batch may differ.
    deadline_spread: Duration,
    /// The registered id, for queues that start over.
    id: Option<u64>,
    /// By partition. Empty until the topic is described.
    queues: Vec<Queue>,
    /// The records that wait for a description of the topic.
    unrouted: VecDeque<Entry>,
    /// The partition for records without a key.
    sticky: u32,
    /// The partitions with batches to send, and the one whose turn is next.
    unsent: BTreeSet<u32>,
    turn: u32,
    /// The outstanding requests of the stream, in their order.
    in_flight: VecDeque<InFlight>,
    /// The log has refused a batch. Nothing is sent until all responses are there, so that no batch stays in doubt.
    is_draining: bool,
    /// Batches without callers do not count for the buffer. No new batch is sent while one exists, which bounds them.
    has_abandoned: bool,
    results: Results,
    /// Without `continue_on_error`: a failure after this time ends the producer. Each acknowledgement extends the time.
    due: Instant,
    /// Why the producer accepts no more records.
    ended: Option<Error>,
    /// What a node said since the last acknowledgement about the missing majority.
    not_ready: Option<Error>,
}

#[derive(Debug)]
struct InFlight {
    partition: u32,
    was_first: bool,
    is_sticky: bool,
}

/// A batch for the stream.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub partition: u32,
    pub records: Arc<Vec<Record>>,
    pub conditions: Conditions,
    /// The span of the first record.
    pub trace: Option<Context>,
}

impl Pipeline {
    /// `memory` gets the permits of each record back. `random` decides where records without a key begin.
    pub fn new(mut options: ProducerOptions, memory: Arc<Semaphore>, random: u32, now: Instant) -> Pipeline {
        options.batch_records_max = options.batch_records_max.clamp(1, BATCH_RECORDS_MAX);
        options.continue_on_error &= options.expected_offset.is_none() && options.resume.is_none();
        Pipeline {
            batch_bytes_max: 0,
            deadline_spread: options.delivery_timeout / 10,
            id: options.resume.as_ref().map(|resume| resume.producer_id),
            options,
            queues: Vec::new(),
            unrouted: VecDeque::new(),
            sticky: random,
            unsent: BTreeSet::new(),
            turn: 0,
            in_flight: VecDeque::new(),
            is_draining: false,
            has_abandoned: false,
            results: Results { memory, unsettled: 0, failure: None },
            due: now,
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

    /// Whether records wait for [`Pipeline::described`].
    pub fn needs_description(&self) -> bool {
        !self.unrouted.is_empty()
    }

    /// Whether nothing is sent until [`Pipeline::registered`].
    pub fn needs_id(&self) -> bool {
        self.id.is_none()
    }

    pub fn registered(&mut self, id: u64) {
        self.id = Some(id);
    }

    /// The earliest deadline of a record that is not in flight. Without `continue_on_error`: when all records fail.
    pub fn next_deadline(&self) -> Option<Instant> {
        if !self.expires() {
            return (!self.is_empty()).then_some(self.due);
        }
        let queued = self.queues.iter().filter_map(Queue::next_deadline);
        let unrouted = self.unrouted.front().map(|entry| entry.deadline);
        queued.chain(unrouted).min()
    }

    /// The next batch for the stream, which is in flight from now on. The partitions take turns. With `old_only`, only
    /// batches that were sent before.
    pub fn next(&mut self, old_only: bool) -> Option<Request> {
        let id = self.id?;
        if self.is_draining || self.in_flight.len() >= REQUESTS_MAX {
            return None;
        }

        let round_robin = self.unsent.range(self.turn..).chain(self.unsent.range(..self.turn));
        let partition = round_robin.copied().find(|partition| self.may_send(*partition, old_only))?;
        self.turn = partition + 1;

        let queue = &mut self.queues[partition as usize];
        let records_in_flight: u32 = queue.batches.range(..queue.sent).map(|batch| batch.count()).sum();
        let records_before = queue.written + u64::from(records_in_flight);
        let position = queue.position.get_or_insert(ProducerSequence { id, epoch: 0, sequence: 0 });
        let conditions = Conditions {
            producer: Some(position.after(records_in_flight)),
            expected_offset: self.options.expected_offset.map(|first| first.saturating_add(records_before)),
            fencing_token: self.options.fencing_token,
        };

        if queue.sent + 1 == queue.batches.len() {
            self.unsent.remove(&partition);
        }
        let batch = &mut queue.batches[queue.sent];
        batch.is_closed = true;
        batch.was_sent = true;
        self.in_flight.push_back(InFlight { partition, was_first: queue.sent == 0, is_sticky: batch.is_sticky });
        queue.sent += 1;
        Some(Request { partition, records: batch.records.clone(), conditions, trace: batch.trace.as_deref().cloned() })
    }

    /// Whether the first unsent batch of the partition may be sent now.
    fn may_send(&self, partition: u32, old_only: bool) -> bool {
        let queue = &self.queues[partition as usize];
        let batch = &queue.batches[queue.sent];
        if queue.sent >= IN_FLIGHT_MAX {
            return false;
        }
        if !batch.was_sent && (old_only || self.has_abandoned) {
            return false;
        }
        if batch.is_closed {
            return true;
        }

        let sticky_in_flight = || self.in_flight.iter().filter(|request| request.is_sticky).count();
        let keeps_filling = queue.sent >= PARTIAL_MAX || (batch.is_sticky && sticky_in_flight() >= PARTIAL_MAX);
        !keeps_filling
    }

    /// The stream did not take the last batch from [`Pipeline::next`]. [`Pipeline::broken`] must follow.
    pub fn not_taken(&mut self) {
        if let Some(InFlight { partition, .. }) = self.in_flight.pop_back() {
            self.queues[partition as usize].sent -= 1;
        }
    }

    /// Takes the result of the oldest outstanding request.
    ///
    /// # Errors
    /// If the producer must leave the stream. [`Pipeline::broken`] must follow.
    pub fn handle_response(&mut self, response: Result<Produced, Error>, now: Instant) -> Result<(), Error> {
        let request = self.in_flight.pop_front().ok_or(Error::BadResponse { what: "a response without a request" })?;
        match self.queues[request.partition as usize].handle_response(response, request.was_first, &mut self.results) {
            Ok(()) => self.has_abandoned = self.has_abandoned && self.queues.iter().any(Queue::has_abandoned),
            Err(error) if error.is_transient() || error.outcome() == Outcome::Unknown => return Err(error),
            Err(_) => self.is_draining = true,
        }

        self.not_ready = None;
        self.due = now + self.options.delivery_timeout;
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
            None => self.review(),
        }
    }

    /// Updates the state that is derived from the queues, after they have dropped or renumbered batches.
    fn review(&mut self) {
        let is_id_spent = self.id.is_some() && self.queues.iter().any(|queue| queue.spent_id == self.id);
        if is_id_spent {
            self.id = None;
            for queue in &mut self.queues {
                if !queue.is_in_doubt() {
                    queue.renumber(None);
                }
            }
        }

        self.has_abandoned = self.queues.iter().any(Queue::has_abandoned);
        let unsent = (0..).zip(&self.queues).filter(|(_, queue)| queue.sent < queue.batches.len());
        self.unsent = unsent.map(|(partition, _)| partition).collect();
    }

    /// The stream has ended with `error`, or did not open. Fails all records if no further attempt can succeed. Without
    /// `continue_on_error`, also ends the producer, and does so when there is no time for another attempt.
    /// `once_more`: try again even if the time is over, because one node was not tried yet.
    pub fn broken(&mut self, error: &Error, now: Instant, once_more: bool) {
        self.recover();

        let error = &self.most_informative(error);
        let due = if self.is_empty() { now + self.options.delivery_timeout } else { self.due };
        let is_late = now >= due && !once_more;
        let is_fatal = matches!(error, Error::Server(refused) if refused.is_final_for_the_producer());

        if is_fatal {
            self.end(error);
        } else if self.options.continue_on_error {
            if !error.is_transient() {
                self.give_up(|_| true, error);
            }
        } else if is_late || !error.is_transient() {
            self.end(error);
        }
    }

    /// The error to report after `error`. A node that names the missing voters says more than a connection that
    /// failed afterwards.
    pub fn most_informative(&mut self, error: &Error) -> Error {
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
        self.give_up(|_| true, why);
    }

    /// Whether each record has its own deadline.
    pub fn expires(&self) -> bool {
        self.options.continue_on_error
    }

    /// Fails the records whose deadline is over and that are not in flight.
    pub fn expire(&mut self, now: Instant, last: &Error) {
        if self.expires() {
            self.give_up(|deadline| deadline <= now, last);
        }
    }

    fn give_up(&mut self, is_due: impl Fn(Instant) -> bool, last: &Error) {
        for queue in &mut self.queues {
            queue.give_up(&is_due, last, &mut self.results);
        }

        let due_count = self.unrouted.iter().take_while(|entry| is_due(entry.deadline)).count();
        let callers = self.unrouted.drain(..due_count).map(|entry| entry.caller).collect();
        self.results.failed(callers, last, false);
        self.review();
    }
}

#[cfg(test)]
mod bench;
#[cfg(test)]
mod random_tests;
#[cfg(test)]
mod tests;
