//! Reads the records of one server as a stream.

use crate::error::Error;
use seedlog_api::v1::{ConsumeResponse, Record, StoredBatch};
use seedlog_runtime::rpc::wire;
use std::collections::VecDeque;
use tonic::Streaming;

/// The records of a log in order, including future records.
#[derive(Debug)]
pub struct Tail {
    answers: Streaming<ConsumeResponse>,
    /// Each batch is decompressed only when its turn comes.
    batches: VecDeque<StoredBatch>,
    received: VecDeque<Record>,
}

impl Tail {
    pub(crate) fn new(answers: Streaming<ConsumeResponse>) -> Tail {
        Tail { answers, batches: VecDeque::new(), received: VecDeque::new() }
    }

    /// Waits for the next record. Returns `None` when the server ends the stream without an error. Dropping the future
    /// loses no record.
    ///
    /// # Errors
    /// The stream has ended. To continue, open a new stream at the offset after the last record.
    pub async fn next(&mut self) -> Option<Result<Record, Error>> {
        loop {
            if let Some(record) = self.received.pop_front() {
                return Some(Ok(record));
            }
            if let Some(batch) = self.batches.front() {
                let Ok(records) = batch.decode_records() else {
                    return Some(Err(Error::BadAnswer { what: "a batch that does not decode" }));
                };
                self.received = records.into();
                self.batches.pop_front();
                continue;
            }
            let answer = match self.answers.message().await {
                Ok(answer) => wire(answer?),
                Err(status) => Err(status),
            };
            match answer {
                Ok(answer) if answer.batches.is_empty() => {
                    return Some(Err(Error::BadAnswer { what: "an answer without a batch" }));
                }
                Ok(answer) => self.batches = answer.batches.into(),
                Err(status) => return Some(Err(status.into())),
            }
        }
    }
}
