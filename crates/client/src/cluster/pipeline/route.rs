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
            && let Some((partition, is_sticky)) = self.choose(&entry)
        {
            return Ok(self.add(partition, is_sticky, entry));
        }
        self.unrouted.push_back(entry);
        Ok(true)
    }

    /// Takes the description of the topic. Each record that has waited for it gets a partition now, or fails.
    pub fn described(&mut self, name: &str, partitions: usize, batch_bytes_max: u64) {
        self.batch_bytes_max = batch_bytes_max.min(BATCH_BYTES_MAX) as usize;
        match &self.options.resume {
            // Each run must choose the same partitions, also if the topic has grown.
            Some(resume) => self.queues.extend(
                resume.sequences[self.queues.len()..]
                    .iter()
                    .map(|&sequence| Queue::at(Some(ProducerSequence { id: resume.producer_id, epoch: 0, sequence }))),
            ),
            None => self.queues.resize_with(partitions.max(self.queues.len()), Queue::default),
        }
        while let Some(entry) = self.unrouted.pop_front() {
            if let Some((partition, is_sticky)) = self.choose(&entry) {
                self.add(partition, is_sticky, entry);
                continue;
            }
            let (name, partitions) = (name.to_owned(), self.queues.len() as u32);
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

    /// The partition of the record, and whether any other one would be right, too.
    fn choose(&mut self, entry: &Entry) -> Option<(u32, bool)> {
        let partitions = self.queues.len() as u32;
        match (entry.partition, &entry.record.key) {
            (Some(partition), _) => (partition < partitions).then_some((partition, false)),
            _ if partitions == 1 => Some((0, false)),
            _ if partitions == 0 || self.options.expected_offset.is_some() => None,
            (None, Some(key)) => Some((partition_of_key(key, partitions), false)),
            (None, None) if self.options.resume.is_some() => None,
            (None, None) => {
                self.sticky %= partitions;
                if !self.fits(self.sticky, entry) {
                    self.queues[self.sticky as usize]
                        .batches
                        .back_mut()
                        .into_iter()
                        .for_each(|last| last.is_closed = true);
                    self.sticky = (self.sticky + 1) % partitions;
                }
                Some((self.sticky, true))
            }
        }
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

    /// Returns whether a batch has begun or is full.
    fn add(&mut self, partition: u32, is_sticky: bool, entry: Entry) -> bool {
        let begins = !self.fits(partition, &entry);
        let batches = &mut self.queues[partition as usize].batches;
        if begins {
            batches.back_mut().into_iter().for_each(|last| last.is_closed = true);
            batches.push_back(Batch::new(entry.deadline, entry.trace));
            self.unsent.insert(partition);
        }
        let batch = batches.back_mut().expect("the record fits, or has begun a batch");
        Arc::make_mut(&mut batch.records).push(entry.record);
        batch.callers.push(entry.caller);
        batch.bytes += entry.bytes;
        batch.is_sticky |= is_sticky;
        batch.is_closed = batch.callers.len() >= self.options.batch_records_max
            || batch.bytes >= self.batch_bytes_max
            || (begins && buggify!("short_batch"));
        begins || batch.is_closed
    }
}
