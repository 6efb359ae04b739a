//! Chooses the partition of a record, and its batch there.

use super::Pipeline;
use super::batch::{Batch, Entry, not_written};
use super::queue::Queue;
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
    pub fn push(&mut self, entry: Entry) -> Result<bool, Error> {
        if let Some(ended) = &self.ended {
            return Err(not_written(ended));
        }

        if self.is_empty() {
            self.due = entry.deadline;
        }
        self.results.unsettled += 1;

        if self.unrouted.is_empty()
            && let Some(route) = self.choose(&entry)
        {
            return Ok(self.add(route, entry));
        }
        self.unrouted.push_back(entry);
        Ok(true)
    }

    /// Takes the description of the topic. Each record that has waited for it gets a partition now, or fails.
    pub fn described(&mut self, name: &str, partitions: usize, batch_bytes_max: u64) {
        self.batch_bytes_max = batch_bytes_max.min(BATCH_BYTES_MAX) as usize;
        match &self.options.resume {
            // Each run must choose the same partitions, even if the topic has grown.
            Some(resume) => {
                for &sequence in &resume.sequences[self.queues.len()..] {
                    let position = ProducerSequence { id: resume.producer_id, epoch: 0, sequence };
                    self.queues.push(Queue::at(Some(position)));
                }
            }
            None => self.queues.resize_with(partitions.max(self.queues.len()), Queue::default),
        }

        while let Some(entry) = self.unrouted.pop_front() {
            if let Some(route) = self.choose(&entry) {
                self.add(route, entry);
                continue;
            }

            let name = name.to_owned();
            let partitions = self.queues.len() as u32;
            let error = Error::Server(match entry.partition {
                Some(partition) => ApiError::UnknownPartition { name, partition, partitions },
                None => ApiError::PartitionRequired { name, partitions },
            });
            self.results.failed(vec![entry.caller], &error, false);
            if !self.options.continue_on_error {
                self.end(&error);
            }
        }
        self.unrouted.shrink_to_fit();
    }

    /// `None` if the record's partition is unknown, or if the caller must name one.
    fn choose(&mut self, entry: &Entry) -> Option<Route> {
        let partitions = self.queues.len() as u32;
        if let Some(partition) = entry.partition {
            return (partition < partitions).then_some(Route::Fixed(partition));
        }
        if partitions == 1 {
            return Some(Route::Fixed(0));
        }
        if partitions == 0 || self.options.expected_offset.is_some() {
            return None;
        }
        if let Some(key) = &entry.record.key {
            return Some(Route::Fixed(partition_of_key(key, partitions)));
        }
        if self.options.resume.is_some() {
            return None;
        }

        self.sticky %= partitions;
        if !self.fits(self.sticky, entry) {
            self.queues[self.sticky as usize].close_last_batch();
            self.sticky = (self.sticky + 1) % partitions;
        }
        Some(Route::Sticky(self.sticky))
    }

    /// Whether the last batch of the partition takes the record. A request belongs to one span, so a record with a span
    /// begins a batch. The records of a batch fail together, so their deadlines must be close.
    fn fits(&self, partition: u32, entry: &Entry) -> bool {
        self.queues[partition as usize].batches.back().is_some_and(|last| {
            !last.is_closed
                && last.bytes + entry.bytes <= self.batch_bytes_max
                && entry.trace.is_none()
                && (!self.expires() || entry.deadline - last.deadline <= self.deadline_spread)
        })
    }

    /// Returns whether the record has started a batch or filled one.
    fn add(&mut self, route: Route, entry: Entry) -> bool {
        let (Route::Fixed(partition) | Route::Sticky(partition)) = route;
        let begins = !self.fits(partition, &entry);
        let queue = &mut self.queues[partition as usize];
        if begins {
            queue.close_last_batch();
            queue.batches.push_back(Batch::new(entry.deadline, entry.trace));
            self.unsent.insert(partition);
        }

        let batch = queue.batches.back_mut().expect("the record fits, or has begun a batch");
        Arc::make_mut(&mut batch.records).push(entry.record);
        batch.callers.push(entry.caller);
        batch.bytes += entry.bytes;
        batch.is_sticky |= matches!(route, Route::Sticky(_));
        batch.is_closed = batch.callers.len() >= self.options.batch_records_max
            || batch.bytes >= self.batch_bytes_max
            || (begins && buggify!("short_batch"));
        begins || batch.is_closed
    }
}
