//! Reads the records of one node as a stream.

use crate::bookmarks::CallBookmarks;
use crate::error::Error;
use seedlog_api::v1::{ConsumeResponse, Record, StoredBatch};
use seedlog_records::Batch;
use seedlog_runtime::rpc::wire;
use std::collections::VecDeque;
use tonic::Streaming;

pub(crate) const UNDECODABLE: Error = Error::BadResponse { what: "a batch that does not decode" };
const NO_BATCH: Error = Error::BadResponse { what: "a response without a batch" };

/// The records of a partition in order, including future records.
#[derive(Debug)]
pub struct Tail {
    responses: Streaming<ConsumeResponse>,
    received: Received,
    topic_id: Option<u32>,
    bookmarks: CallBookmarks,
}

impl Tail {
    pub(crate) fn new(responses: Streaming<ConsumeResponse>, bookmarks: CallBookmarks) -> Tail {
        Tail { responses, received: Received::default(), topic_id: None, bookmarks }
    }

    /// The topic id, from the first record on. A later stream should name it, so that it reads the same topic.
    pub fn topic_id(&self) -> Option<u32> {
        self.topic_id
    }

    /// Waits for the next record. Returns `None` when the node ends the stream without an error. Dropping the future
    /// loses no record.
    ///
    /// # Errors
    /// The stream has ended. To continue, open a new stream at the offset after the last record.
    pub async fn next(&mut self) -> Option<Result<Record, Error>> {
        loop {
            if let Some(record) = self.received.pop() {
                return Some(record);
            }
            match self.receive(None).await.transpose()? {
                Ok(fetched) => self.received = Received::new(fetched.batches),
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Waits for the next response, which must begin at the offset `from` if this is known. `None` is the stream's end.
    pub(crate) async fn receive(&mut self, from: Option<u64>) -> Result<Option<Fetched>, Error> {
        let Some(response) = self.responses.message().await? else { return Ok(None) };
        let response = wire(response)?;

        self.bookmarks.note_response(response.bookmark);
        self.topic_id = Some(response.topic_id);
        Fetched::new(response, from).map(Some)
    }
}

/// The batches of one response, at least one.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub batches: Vec<StoredBatch>,
    /// Where the next read starts.
    pub next_offset: u64,
}

impl Fetched {
    /// Checks the response to a read from the offset `from`, if this is known.
    pub fn new(response: ConsumeResponse, from: Option<u64>) -> Result<Fetched, Error> {
        let next_offset = end_of(&response.batches, from)?;
        Ok(Fetched { batches: response.batches, next_offset })
    }
}

/// The records of one response. Each batch is decompressed only when its turn comes.
#[derive(Debug, Default)]
pub(crate) struct Received {
    batches: VecDeque<StoredBatch>,
    pub decoded: std::vec::IntoIter<Record>,
}

impl Received {
    pub fn new(batches: Vec<StoredBatch>) -> Received {
        Received { batches: batches.into(), ..Received::default() }
    }

    /// About the number of records that are left.
    pub fn count(&self) -> usize {
        let count = |stored: &StoredBatch| Batch::count_of(&stored.batch).unwrap_or(0) as usize;
        self.decoded.len() + self.batches.iter().map(count).sum::<usize>()
    }

    pub fn pop(&mut self) -> Option<Result<Record, Error>> {
        loop {
            if let Some(record) = self.decoded.next() {
                return Some(Ok(record));
            }
            let Ok(records) = self.batches.front()?.decode_records() else { return Some(Err(UNDECODABLE)) };
            self.decoded = records.into_iter();
            self.batches.pop_front();
        }
    }
}

/// The offset after the batches of a response.
///
/// # Errors
/// Unless the batches begin at the offset `next`, if it is known, and have no gap.
fn end_of(batches: &[StoredBatch], mut next: Option<u64>) -> Result<u64, Error> {
    for stored in batches {
        let count = Batch::count_of(&stored.batch).map_err(|_| UNDECODABLE)?;
        if stored.skip >= count || next.is_some_and(|next| next != stored.first_offset + u64::from(stored.skip)) {
            return Err(Error::BadResponse { what: "a batch with the wrong offset" });
        }
        next = Some(stored.first_offset + u64::from(count));
    }
    next.filter(|_| !batches.is_empty()).ok_or(NO_BATCH)
}
