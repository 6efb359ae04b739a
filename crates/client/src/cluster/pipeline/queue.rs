//! A producer's queue of batches for one partition: their sequence numbers, and what happens when a batch is refused or
//! times out.
//!
//! The log accepts no gap in the sequence numbers, so if it certainly lacks the first batch, it also lacks all later
//! ones. Only then may the batches be renumbered. Renumbering starts a new producer epoch, so that the log rejects
//! delayed requests with the old numbers.

use super::batch::{PendingBatch, ResultReporter};
use crate::cluster::options::ProducerOptions;
use crate::error::{Error, Outcome};
use crate::produced::Produced;
use seedlog_api::ApiError;
use seedlog_records::ProducerSequence;
use seedlog_runtime::clock::Instant;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub struct PartitionQueue {
    pub batches: VecDeque<PendingBatch>,
    /// The id, the epoch and the sequence of the first batch. `None`: the queue starts over with the producer's id.
    pub position: Option<ProducerSequence>,
    /// A producer id that this queue can no longer use, because the log has forgotten it or its epochs are exhausted.
    pub spent_id: Option<u64>,
    /// The number of records before the first batch that are in the log.
    pub written: u64,
    /// How many batches, from the front, were sent since the last [`PartitionQueue::rewind`].
    pub sent_count: usize,
    /// How many of these have a response, but stay queued because the first one failed.
    answered_count: usize,
    /// Why the log refused the first batch, if another attempt cannot help.
    pub refusal: Option<Error>,
}

impl PartitionQueue {
    pub fn at(position: Option<ProducerSequence>) -> PartitionQueue {
        PartitionQueue { position, ..PartitionQueue::default() }
    }

    /// Handles the response to the oldest outstanding batch. `was_first` says whether all earlier batches were
    /// acknowledged when this one was sent.
    ///
    /// # Errors
    /// If the response is an error, or acknowledges a different number of records than the batch has.
    pub fn handle_response(
        &mut self,
        response: Result<Produced, Error>,
        was_first: bool,
        results: &mut ResultReporter,
    ) -> Result<(), Error> {
        let batch = &mut self.batches[self.answered_count];
        let response = match response {
            Ok(produced) if produced.count != batch.count() => {
                Err(Error::BadResponse { what: "a response for a different number of records" })
            }
            response => response,
        };

        match &response {
            Ok(produced) if self.answered_count == 0 => {
                self.sent_count -= 1;
                let written = self.pop_written();
                results.report_written(written.callers, *produced);
                return Ok(());
            }
            // The batch may have reached the leader before the previous one.
            Err(Error::Server(ApiError::SequenceGap { .. } | ApiError::ExpectedOffset { .. })) if !was_first => {}
            Err(error) if error.outcome() == Outcome::NotWritten => {
                if self.answered_count == 0 && !error.is_transient() {
                    self.refusal = Some(error.clone());
                }
            }
            _ => batch.maybe_written = true,
        }

        self.answered_count += 1;
        response.map(|_| ())
    }

    fn pop_written(&mut self) -> PendingBatch {
        let batch = self.batches.pop_front().expect("the caller has seen the batch");
        self.position = self.position.map(|position| position.after(batch.count()));
        self.written += u64::from(batch.count());
        batch
    }

    /// Makes the first batch the next one to send. No more responses may arrive.
    pub fn rewind(&mut self) {
        for outstanding in self.batches.range_mut(self.answered_count..self.sent_count) {
            outstanding.maybe_written = true;
        }
        self.sent_count = 0;
        self.answered_count = 0;
    }

    /// Stops adding records to the last batch.
    pub fn close_last_batch(&mut self) {
        if let Some(last) = self.batches.back_mut() {
            last.is_closed = true;
        }
    }

    /// Whether the log may have the first batch, now or later.
    pub fn is_in_doubt(&self) -> bool {
        self.sent_count > 0 || self.batches.front().is_some_and(|first| first.maybe_written)
    }

    /// Whether a batch stays only so that the later ones keep their sequences.
    pub fn has_abandoned(&self) -> bool {
        self.batches.front().is_some_and(|first| first.callers.is_empty())
    }

    /// Decides what follows from the refusal of the first batch. No batch is in flight.
    ///
    /// # Errors
    /// If the producer must end.
    pub fn recover(&mut self, options: &ProducerOptions, results: &mut ResultReporter) -> Result<(), Error> {
        use ApiError::*;
        let Some(error) = self.refusal.take() else { return Ok(()) };
        let resumes = options.resume.is_some();
        match &error {
            Error::Server(SequenceTooOld { expected, .. }) if resumes => {
                self.skip_to(*expected as u32, &error, results)
            }
            _ if self.is_in_doubt() => return Err(error),
            Error::Server(ProducerForgotten { .. }) if !resumes => self.renumber(None),
            Error::Server(refused) if refused.is_final_for_the_producer() => return Err(error),
            // One record may be the cause. Halve the batch, until only this record fails.
            Error::Server(refused) if refused.is_caused_by_the_records() && self.batches[0].callers.len() > 1 => {
                self.split_first(self.batches[0].callers.len() / 2);
                // The split adds a batch, so more batches could be in doubt than the five whose offsets the log
                // remembers. A new epoch removes the doubt. A resuming producer needs no offsets.
                if !resumes {
                    self.raise_epoch();
                }
            }
            _ if options.continue_on_error => {
                results.report_failed(std::mem::take(&mut self.batches[0].callers), &error, false);
                self.raise_epoch();
            }
            _ => return Err(error),
        }
        Ok(())
    }

    fn split_first(&mut self, at: usize) {
        let rest = self.batches[0].split_off(at);
        self.batches.insert(1, rest);
    }

    /// Removes the records before the sequence `expected`, which an earlier run of a resuming producer has already
    /// appended. Their offsets are unknown, so their callers get `error`.
    fn skip_to(&mut self, expected: u32, error: &Error, results: &mut ResultReporter) {
        while let (Some(position), Some(first)) = (self.position, self.batches.front()) {
            let known = position.records_until(expected);
            if known == 0 {
                break;
            }

            if known < first.count() {
                self.split_first(known as usize);
            }
            let written = self.pop_written();
            results.settle(written.callers, |_| Err(error.clone()));
        }
    }

    fn raise_epoch(&mut self) {
        let next_epoch = match self.position {
            Some(position) if position.epoch < ProducerSequence::EPOCH_MAX => {
                Some(ProducerSequence { epoch: position.epoch + 1, sequence: 0, ..position })
            }
            _ => None,
        };
        self.renumber(next_epoch);
    }

    /// Renumbers the batches starting at `position`, or under a new producer id if it is `None`. Drops the batches for
    /// which no caller waits.
    pub fn renumber(&mut self, position: Option<ProducerSequence>) {
        assert!(!self.is_in_doubt(), "the log would append the first batch twice");
        if position.is_none()
            && let Some(before) = self.position
        {
            self.spent_id = Some(before.id);
        }

        self.position = position;
        self.batches.retain(|batch| !batch.callers.is_empty());
        for batch in &mut self.batches {
            batch.was_sent = false;
            batch.maybe_written = false;
        }
    }

    /// The deadline of the oldest batch that is not in flight.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.batches.range(self.sent_count..).find(|batch| !batch.callers.is_empty()).map(|batch| batch.deadline)
    }

    /// Fails the overdue batches that are not in flight. If the first batch is in doubt, those that were sent before
    /// stay queued for resending, and their callers are told that the outcome is unknown.
    pub fn fail_overdue(
        &mut self,
        is_overdue: impl Fn(Instant) -> bool,
        last_error: &Error,
        results: &mut ResultReporter,
    ) {
        if !self.next_deadline().is_some_and(&is_overdue) {
            return;
        }

        // Later batches take over the sequence numbers of the failed ones, which is safe only in a new epoch.
        if !self.is_in_doubt() && self.batches[0].was_sent {
            self.raise_epoch();
        }

        for batch in self.batches.range_mut(self.sent_count..) {
            if !batch.callers.is_empty() && !is_overdue(batch.deadline) {
                break;
            }
            results.report_failed(std::mem::take(&mut batch.callers), last_error, batch.was_sent);
        }
        self.batches.retain(|batch| batch.was_sent || !batch.callers.is_empty());
    }

    /// Fails all batches. Normally, a batch can be in the log only if all earlier ones can. This does not hold if the
    /// producer `resumes`, because another run may fill the gap before a delayed request arrives.
    pub fn end(&mut self, why: &Error, resumes: bool, results: &mut ResultReporter) {
        self.rewind();
        self.refusal = None;
        let mut maybe_written = true;
        for batch in self.batches.drain(..) {
            maybe_written = batch.maybe_written && (maybe_written || resumes);
            results.report_failed(batch.callers, why, maybe_written);
        }
    }
}
