//! Assigns each new record of a producer to a partition, and adds it to a batch in that partition's queue.
//!
//! The partition is the one that the caller names, or else the one for the record's key. Keyless records stay with one
//! partition until its batch is closed, as with Kafka's sticky partitioner.

use super::Pipeline;
use super::batch::{PendingBatch, PendingRecord, not_written};
use super::queue::PartitionQueue;
use crate::error::Error;
use seedlog_api::ApiError;
use seedlog_records::{ProducerSequence, partition_of_key};
use seedlog_runtime::buggify;
use std::sync::Arc;

/// The limit for a batch with several records, unless the node has a lower one.
const BATCH_BYTES_MAX: u64 = 1 << 20;

/// Where a record goes.
enum Route {
    /// The record must go to this partition.
    Fixed(u32),
    /// Any partition would do, and this one's batch is being filled.
    Sticky(u32),
}

impl Pipeline {
    /// Queues a record. Returns whether the sending task may have new work.
    ///
    /// # Errors
    /// If the producer has ended.
    pub fn push(&mut self, pending: PendingRecord) -> Result<bool, Error> {
        if let Some(ended) = &self.ended {
            return Err(not_written(ended));
        }

        if self.is_empty() {
            self.progress_deadline = pending.deadline;
        }
        self.results.unsettled += 1;

        if self.unrouted.is_empty()
            && let Some(route) = self.choose_partition(&pending)
        {
            return Ok(self.add_to_batch(route, pending));
        }
        self.unrouted.push_back(pending);
        Ok(true)
    }

    /// Applies the topic's partition count and batch size limit. Each record that has waited for them now gets a
    /// partition, or fails.
    pub fn apply_description(&mut self, name: &str, partitions: usize, batch_bytes_max: u64) {
        self.batch_bytes_max = batch_bytes_max.min(BATCH_BYTES_MAX) as usize;
        match &self.options.resume {
            // Each run must choose the same partitions, even if the topic has grown.
            Some(resume) => {
                for &sequence in &resume.sequences[self.queues.len()..] {
                    let position = ProducerSequence { id: resume.producer_id, epoch: 0, sequence };
                    self.queues.push(PartitionQueue::at(Some(position)));
                }
            }
            None => self.queues.resize_with(partitions.max(self.queues.len()), PartitionQueue::default),
        }

        while let Some(pending) = self.unrouted.pop_front() {
            if let Some(route) = self.choose_partition(&pending) {
                self.add_to_batch(route, pending);
                continue;
            }

            let name = name.to_owned();
            let partitions = self.queues.len() as u32;
            let error = Error::Server(match pending.partition {
                Some(partition) => ApiError::UnknownPartition { name, partition, partitions },
                None => ApiError::PartitionRequired { name, partitions },
            });
            self.results.report_failed(vec![pending.caller], &error, false);
            if !self.options.continue_on_error {
                self.end(&error);
            }
        }
        self.unrouted.shrink_to_fit();
    }

    /// Chooses the partition of a record. Returns `None` if the partition is not known to exist, or if the caller
    /// should have named one.
    fn choose_partition(&mut self, pending: &PendingRecord) -> Option<Route> {
        let partitions = self.queues.len() as u32;
        if let Some(partition) = pending.partition {
            return (partition < partitions).then_some(Route::Fixed(partition));
        }
        if partitions == 1 {
            return Some(Route::Fixed(0));
        }
        if partitions == 0 || self.options.expected_offset.is_some() {
            return None;
        }
        if let Some(key) = &pending.record.key {
            return Some(Route::Fixed(partition_of_key(key, partitions)));
        }
        if self.options.resume.is_some() {
            return None;
        }

        self.sticky_partition %= partitions;
        if !self.fits_last_batch(self.sticky_partition, pending) {
            self.queues[self.sticky_partition as usize].close_last_batch();
            self.sticky_partition = (self.sticky_partition + 1) % partitions;
        }
        Some(Route::Sticky(self.sticky_partition))
    }

    /// Whether the last batch of the partition takes the record. A request belongs to one span, so a record with a span
    /// begins a batch. The records of a batch fail together, so their deadlines must be close.
    fn fits_last_batch(&self, partition: u32, pending: &PendingRecord) -> bool {
        self.queues[partition as usize].batches.back().is_some_and(|last| {
            !last.is_closed
                && last.bytes + pending.bytes <= self.batch_bytes_max
                && pending.trace.is_none()
                && (!self.has_record_deadlines() || pending.deadline - last.deadline <= self.deadline_spread_max)
        })
    }

    /// Returns whether the record has started a batch or filled one.
    fn add_to_batch(&mut self, route: Route, pending: PendingRecord) -> bool {
        let (Route::Fixed(partition) | Route::Sticky(partition)) = route;
        let starts_batch = !self.fits_last_batch(partition, &pending);
        let queue = &mut self.queues[partition as usize];
        if starts_batch {
            queue.close_last_batch();
            queue.batches.push_back(PendingBatch::new(pending.deadline, pending.trace));
            self.unsent.insert(partition);
        }

        let batch = queue.batches.back_mut().expect("the record fits, or has begun a batch");
        Arc::make_mut(&mut batch.records).push(pending.record);
        batch.callers.push(pending.caller);
        batch.bytes += pending.bytes;
        batch.is_sticky |= matches!(route, Route::Sticky(_));
        batch.is_closed = batch.callers.len() >= self.options.batch_records_max
            || batch.bytes >= self.batch_bytes_max
            || (starts_batch && buggify!("short_batch"));
        starts_batch || batch.is_closed
    }
}
