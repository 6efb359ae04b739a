//! The records and batches that wait in a producer's pipeline, and the reporting of their results to the callers.

use crate::error::{Error, Outcome};
use crate::produced::Produced;
use seedlog_api::v1::Record;
use seedlog_runtime::clock::Instant;
use seedlog_trace::Context;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// The position of a record in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Delivered {
    pub offset: u64,
    /// The log already had the record: an earlier attempt had succeeded, or an earlier run of this producer sent the
    /// record.
    pub repeated: bool,
    pub partition: u32,
    pub topic_id: u32,
}

/// The final result of a record.
pub type DeliveryResult = Result<Delivered, Error>;

/// A record that is in no batch yet.
#[derive(Debug)]
pub struct PendingRecord {
    pub record: Record,
    /// The partition that the caller chose.
    pub partition: Option<u32>,
    /// The record takes at most this many bytes in a batch.
    pub bytes: usize,
    pub deadline: Instant,
    /// The span of the call, if it has one.
    pub trace: Option<Box<Context>>,
    pub caller: WaitingCaller,
}

/// The caller that waits for the result of one record.
#[derive(Debug)]
pub struct WaitingCaller {
    pub result_sender: oneshot::Sender<DeliveryResult>,
    /// The bytes that the record occupies in the buffer. They are released with its result.
    pub memory: u32,
}

/// The records for one produce request, kept until the log acknowledges them or the producer gives up.
#[derive(Debug)]
pub struct PendingBatch {
    /// The sending task shares the records, so that it can encode and compress them without a lock.
    pub records: Arc<Vec<Record>>,
    /// One for each record. Empty if the callers were told that the outcome is unknown.
    pub callers: Vec<WaitingCaller>,
    pub bytes: usize,
    /// The deadline and the span of the first record.
    pub deadline: Instant,
    pub trace: Option<Box<Context>>,
    /// The batch takes no further record.
    pub is_closed: bool,
    /// Whether the batch has keyless records that the sticky partitioner has placed.
    pub is_sticky: bool,
    /// The batch was sent with its current epoch and sequence.
    pub was_sent: bool,
    /// Whether an attempt with the current epoch and sequence may have succeeded.
    pub maybe_written: bool,
}

impl PendingBatch {
    pub fn new(deadline: Instant, trace: Option<Box<Context>>) -> PendingBatch {
        PendingBatch {
            records: Arc::default(),
            callers: Vec::new(),
            bytes: 0,
            deadline,
            trace,
            is_closed: false,
            is_sticky: false,
            was_sent: false,
            maybe_written: false,
        }
    }

    pub fn count(&self) -> u32 {
        self.records.len() as u32
    }

    /// Moves the records from index `at` on into a new batch. The batch must still have its callers.
    pub fn split_off(&mut self, at: usize) -> PendingBatch {
        self.is_closed = true;
        let records = Arc::new(Arc::make_mut(&mut self.records).split_off(at));
        PendingBatch { records, callers: self.callers.split_off(at), trace: None, ..*self }
    }
}

/// Gives callers their results, and frees their shares of the buffer.
#[derive(Debug)]
pub struct ResultReporter {
    pub memory: Arc<Semaphore>,
    /// The number of records without a result.
    pub unsettled: usize,
    /// The first failure of a record since the last flush.
    pub failure: Option<Error>,
}

impl ResultReporter {
    pub fn report_written(&mut self, callers: Vec<WaitingCaller>, produced: Produced) {
        let Produced { first_offset, repeated, partition, topic_id, .. } = produced;
        self.settle(callers, |index| Ok(Delivered { offset: first_offset + index, repeated, partition, topic_id }));
    }

    /// Fails the records of `callers`. `last_error` is the producer's most recent error, which may concern another
    /// batch, so `maybe_written` alone determines the reported outcome.
    pub fn report_failed(&mut self, callers: Vec<WaitingCaller>, last_error: &Error, maybe_written: bool) {
        let error = if maybe_written {
            Error::Unsettled { last: Box::new(last_error.clone()) }
        } else {
            not_written(last_error)
        };
        if !callers.is_empty() {
            self.failure.get_or_insert_with(|| error.clone());
        }
        self.settle(callers, |_| Err(error.clone()));
    }

    pub fn settle(&mut self, callers: Vec<WaitingCaller>, result: impl Fn(u64) -> DeliveryResult) {
        self.unsettled -= callers.len();
        let mut memory = 0;
        for (caller, index) in callers.into_iter().zip(0..) {
            memory += caller.memory as usize;
            // The send fails if the caller has dropped the receiver.
            _ = caller.result_sender.send(result(index));
        }
        self.memory.add_permits(memory);
    }
}

/// The error of a record that is certainly not in the log.
pub fn not_written(last_error: &Error) -> Error {
    if last_error.outcome() == Outcome::NotWritten {
        return last_error.clone();
    }
    Error::NoServer { why: format!("no node accepted the record in time; the last error was: {last_error}") }
}
