//! [`Tail`]: reads one partition from one node as a stream. This file also validates and decodes the batches of a read
//! response, for all kinds of tail.

use crate::bookmarks::CallBookmarks;
use crate::error::Error;
use seedlog_api::v1::{ConsumeResponse, Record, StoredBatch};
use seedlog_records::Batch;
use seedlog_runtime::rpc::wire;
use std::collections::VecDeque;
use std::sync::Arc;
use tonic::Streaming;

pub(crate) const UNDECODABLE: Error = Error::BadResponse { what: "a batch that does not decode" };
const WRONG_OFFSET: Error = Error::BadResponse { what: "a batch with the wrong offset" };
pub(crate) const WRONG_NEXT_OFFSET: Error = Error::BadResponse { what: "a response with the wrong next offset" };

/// The records of a partition in order, including future records.
#[derive(Debug)]
pub struct Tail {
    /// The address of the node.
    address: Arc<str>,
    responses: Streaming<ConsumeResponse>,
    received: RecordBuffer,
    /// The offset after the received records and gaps.
    received_end: u64,
    topic_id: Option<u32>,
    bookmarks: CallBookmarks,
}

impl Tail {
    pub(crate) fn new(address: Arc<str>, responses: Streaming<ConsumeResponse>, bookmarks: CallBookmarks) -> Tail {
        Tail { address, responses, received: RecordBuffer::default(), received_end: 0, topic_id: None, bookmarks }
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
        self.next_before(u64::MAX).await
    }

    /// Like [`Tail::next`], but also returns `None` if no record is left before the offset `end`, which must be after
    /// the start of the stream.
    ///
    /// # Errors
    /// As [`Tail::next`].
    pub async fn next_before(&mut self, end: u64) -> Option<Result<Record, Error>> {
        loop {
            match self.received.pop() {
                Some(Ok(record)) if record.offset >= end => {
                    self.received.put_back(record);
                    return None;
                }
                None if self.received_end < end => {}
                next => return next,
            }

            match self.receive(None).await.transpose()? {
                Ok(fetched) => {
                    self.received = RecordBuffer::new(fetched.batches);
                    self.received_end = fetched.next_offset;
                }
                Err(error) => return Some(Err(error)),
            }
        }
    }

    /// Waits for the next response, which continues at the offset `from` if this is known. `None` is the stream's end.
    pub(crate) async fn receive(&mut self, from: Option<u64>) -> Result<Option<FetchedBatches>, Error> {
        let received = self.responses.message().await.map_err(|status| Error::from(status).at_node(&self.address));
        let Some(response) = received? else { return Ok(None) };
        let response = wire(response)?;

        self.bookmarks.note_response(response.bookmark);
        self.topic_id = Some(response.topic_id);
        FetchedBatches::new(response, from).map(Some)
    }
}

/// The batches of one response. There is none if compaction has removed all records that the read covered.
#[derive(Debug)]
pub struct FetchedBatches {
    pub batches: Vec<StoredBatch>,
    /// Where the next read starts.
    pub next_offset: u64,
    /// This field and the next two describe the partition at the time of the read: see [`Partition`](crate::Partition).
    pub end_offset: u64,
    pub clean_end: u64,
    pub tombstones_end: u64,
}

impl FetchedBatches {
    /// Validates the offsets in `response`. `from` is the offset at which the read started, if it is known.
    pub(crate) fn new(response: ConsumeResponse, from: Option<u64>) -> Result<FetchedBatches, Error> {
        let ConsumeResponse { batches, next_offset, end_offset, clean_end, tombstones_end, .. } = response;
        let from = from.unwrap_or(0);
        if next_offset <= from || next_offset < checked_end_offset(&batches, from)? {
            return Err(WRONG_NEXT_OFFSET);
        }
        Ok(FetchedBatches { batches, next_offset, end_offset, clean_end, tombstones_end })
    }
}

/// The records of one response that the caller has not taken yet. A batch is decompressed only when its first record is
/// needed.
#[derive(Debug, Default)]
pub(crate) struct RecordBuffer {
    batches: VecDeque<StoredBatch>,
    pub decoded: std::vec::IntoIter<Record>,
}

impl RecordBuffer {
    pub fn new(batches: Vec<StoredBatch>) -> RecordBuffer {
        RecordBuffer { batches: batches.into(), ..RecordBuffer::default() }
    }

    /// About the number of records that are left.
    pub fn count(&self) -> usize {
        let count = |stored: &StoredBatch| Batch::parse(stored.batch.clone()).map_or(0, |it| it.count()) as usize;
        self.decoded.len() + self.batches.iter().map(count).sum::<usize>()
    }

    fn put_back(&mut self, record: Record) {
        let records: Vec<Record> = std::iter::once(record).chain(&mut self.decoded).collect();
        self.decoded = records.into_iter();
    }

    pub fn pop(&mut self) -> Option<Result<Record, Error>> {
        loop {
            if let Some(record) = self.decoded.next() {
                return Some(Ok(record));
            }
            let stored = self.batches.front_mut()?;
            let Ok(records) = stored.take_records() else { return Some(Err(UNDECODABLE)) };
            self.decoded = records.into_iter();
            if Batch::span_of(&stored.batch).is_ok_and(|span| stored.skip >= span) {
                self.batches.pop_front();
            }
        }
    }
}

/// The offset after the batches of a response.
///
/// # Errors
/// If the batches begin before the offset `next`, or overlap.
fn checked_end_offset(batches: &[StoredBatch], mut next: u64) -> Result<u64, Error> {
    for stored in batches {
        let span = Batch::span_of(&stored.batch).map_err(|_| UNDECODABLE)?;
        let end = stored.first_offset.checked_add(span.into()).ok_or(WRONG_OFFSET)?;
        if stored.skip >= span || stored.first_offset + u64::from(stored.skip) < next {
            return Err(WRONG_OFFSET);
        }
        next = end;
    }
    Ok(next)
}
