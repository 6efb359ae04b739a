//! The records of one request, and the callers that wait for their results.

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
pub type Settled = Result<Delivered, Error>;

/// A record that is in no batch yet.
#[derive(Debug)]
pub struct Entry {
    pub record: Record,
    /// The partition that the caller chose.
    pub partition: Option<u32>,
    /// The record takes at most this many bytes in a batch.
    pub bytes: usize,
    pub deadline: Instant,
    /// The span of the call, if it has one.
    pub trace: Option<Box<Context>>,
    pub caller: Caller,
}

#[derive(Debug)]
pub struct Caller {
    pub settled: oneshot::Sender<Settled>,
    /// The permits of the buffer that become free with the result.
    pub memory: u32,
}

#[derive(Debug)]
pub struct Batch {
    /// The sending task shares the records, so that it can encode and compress them without a lock.
    pub records: Arc<Vec<Record>>,
    /// One for each record. Empty if the callers were told that the outcome is unknown.
    pub callers: Vec<Caller>,
    pub bytes: usize,
    /// The deadline and the span of the first record.
    pub deadline: Instant,
    pub trace: Option<Box<Context>>,
    /// The batch takes no further record.
    pub is_closed: bool,
    /// The batch has records for which any partition was right.
    pub is_sticky: bool,
    /// The batch was sent with its current epoch and sequence.
    pub was_sent: bool,
    /// At least one of these attempts was not refused by the log.
    pub maybe_written: bool,
}

impl Batch {
    pub fn new(deadline: Instant, trace: Option<Box<Context>>) -> Batch {
        Batch {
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

    /// Returns the records from the position `at` on as a batch of their own. The callers must still wait.
    pub fn split_off(&mut self, at: usize) -> Batch {
        self.is_closed = true;
        let records = Arc::new(Arc::make_mut(&mut self.records).split_off(at));
        Batch { records, callers: self.callers.split_off(at), trace: None, ..*self }
    }
}

/// Gives callers their results, and frees their shares of the buffer.
#[derive(Debug)]
pub struct Results {
    pub memory: Arc<Semaphore>,
    /// The number of records without a result.
    pub unsettled: usize,
    /// The first failure of a record since the last flush.
    pub failure: Option<Error>,
}

impl Results {
    pub fn written(&mut self, callers: Vec<Caller>, produced: Produced) {
        let Produced { first_offset, repeated, partition, topic_id, .. } = produced;
        self.settle(callers, |index| Ok(Delivered { offset: first_offset + index, repeated, partition, topic_id }));
    }

    /// `last` is the error of the last attempt. It may be that of another record, and says nothing about earlier
    /// attempts.
    pub fn failed(&mut self, callers: Vec<Caller>, last: &Error, maybe_written: bool) {
        let error = if maybe_written { Error::Unsettled { last: Box::new(last.clone()) } } else { not_written(last) };
        if !callers.is_empty() {
            self.failure.get_or_insert_with(|| error.clone());
        }
        self.settle(callers, |_| Err(error.clone()));
    }

    pub fn settle(&mut self, callers: Vec<Caller>, result: impl Fn(u64) -> Settled) {
        self.unsettled -= callers.len();
        let mut memory = 0;
        for (caller, index) in callers.into_iter().zip(0..) {
            memory += caller.memory as usize;
            // The send fails if the caller has dropped the receiver.
            _ = caller.settled.send(result(index));
        }
        self.memory.add_permits(memory);
    }
}

/// The error of a record that is certainly not in the log.
pub fn not_written(last: &Error) -> Error {
    if last.outcome() == Outcome::NotWritten {
        return last.clone();
    }
    Error::NoServer { why: format!("no node accepted the record in time; the last error was: {last}") }
}
