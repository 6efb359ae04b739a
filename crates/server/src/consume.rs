//! `log.v1.Consume`: reads records once, and waits for them if the request says so. `consume_stream.rs` is the tail.

use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::open::Target;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Record, Start, StoredBatch};
use seedlog_auth::Action;
use seedlog_log::TopicId;
use seedlog_raft::{Partition, ReadError};
use seedlog_records::HEADER_BYTES;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::{Task, buggify, clock};
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

impl Service {
    /// Returns the record, or the records, at the requested start. If there is none yet, waits up to `wait_ms`.
    ///
    /// # Errors
    /// [`ApiError::OffsetOutOfRange`] with the valid range if there is still no record.
    pub async fn consume(&self, request: ConsumeRequest) -> Result<ConsumeResponse, ApiError> {
        Reader::open(self, &request).await?.consume(request).await
    }
}

/// Reads one partition for one caller.
#[derive(Clone)]
pub(crate) struct Reader {
    pub service: Service,
    pub partition: Partition,
    pub topic_id: TopicId,
    /// The number of the partition in its topic.
    number: u32,
    /// The name in the request.
    topic: String,
}

/// The result of a read, with at least one record.
pub(crate) struct Fetched {
    pub response: ConsumeResponse,
    /// The offset after the last record.
    pub next: u64,
    /// Counts the memory of the response.
    pub charge: Charge,
}

impl Reader {
    pub async fn open(service: &Service, request: &ConsumeRequest) -> Result<Reader, ApiError> {
        let opened = service.open(Action::Consume, &request.topic)?;
        check_start(request)?;
        let Target { partition, topic_id, number } = opened.partition(request.topic_id, request.partition).await?;
        Ok(Reader { service: service.clone(), partition, topic_id, number, topic: request.topic.clone() })
    }

    fn failed(&self, error: ReadError) -> ApiError {
        self.service.read_error(error, &self.topic)
    }

    pub async fn consume(&self, request: ConsumeRequest) -> Result<ConsumeResponse, ApiError> {
        let shape = Shape::of(&request, READ_BYTES_MAX)?;
        match self.once(&request, shape).await {
            // Waiting helps only past the end: trimmed records do not come back.
            Err(ApiError::OffsetOutOfRange { asked, next, .. }) if asked >= next && request.wait_ms > 0 => {
                let wait = Duration::from_millis(request.wait_ms.min(self.service.limits().wait_ms_max).into());
                let waited = clock::timeout(wait, async {
                    seedlog_runtime::select! {
                        () = self.service.stopping().wait() => Err(ApiError::ShuttingDown),
                        start = self.wait_for_start(asked, &request) => start,
                    }
                });
                // After the wait, with or without a new record, the read below gives the current response.
                let start = waited.await.ok().transpose()?;
                // The access control list may have changed during the wait.
                self.service.open(Action::Consume, &self.topic)?;
                match start {
                    None if request.start() == Start::Time => self.once(&request, shape).await,
                    // The end has moved since, so read at the offset that this request waited for.
                    _ => self.read(start.unwrap_or(asked), shape).await,
                }
            }
            response => response,
        }
    }

    /// Waits for `appended`, unless new records may never reach this node: the client then asks another one.
    pub(crate) async fn while_in_service<T>(&self, appended: impl Future<Output = T>) -> Result<T, ApiError> {
        seedlog_runtime::select! {
            done = appended => Ok(done),
            why = self.service.monitor().out_of_service() => Err(ApiError::NotReady { what: why.to_string() }),
        }
    }

    async fn once(&self, request: &ConsumeRequest, shape: Shape) -> Result<ConsumeResponse, ApiError> {
        loop {
            match self.at_start(request, shape).await {
                // A trim came between finding the start and reading there: find the start again.
                Err(error) if is_overtaken(&error, request) => {}
                response => return response,
            }
        }
    }

    async fn at_start(&self, request: &ConsumeRequest, shape: Shape) -> Result<ConsumeResponse, ApiError> {
        if request.start() == Start::Time {
            let offsets = self.since(request).await?;
            if offsets.is_empty() {
                // Do not read at the end: a record appended there since may be older than the requested time.
                let (first, _) = self.partition.range();
                return Err(ApiError::OffsetOutOfRange { asked: offsets.end, first, next: offsets.end });
            }
            return self.read(offsets.start, shape).await;
        }
        self.read(self.start(request).await?, shape).await
    }

    /// Waits for the first record of a request that found none before the offset `end`, and returns its offset. If a
    /// trim may have deleted this record, the offset is a trimmed one, so that the read fails and skips nothing.
    pub(crate) async fn wait_for_start(&self, end: u64, request: &ConsumeRequest) -> Result<u64, ApiError> {
        if request.start() != Start::Time {
            return self.while_in_service(self.partition.wait_for(end)).await.map(|()| end);
        }
        let unseen = self.while_in_service(self.partition.wait_for_time(end, start_time_ms(request))).await?;
        let found = self.since(request).await?.start;
        Ok(if found <= self.partition.range().0 { found.min(unseen) } else { found })
    }

    async fn read(&self, offset: u64, shape: Shape) -> Result<ConsumeResponse, ApiError> {
        Ok(self.fetch(offset, shape).await?.response)
    }

    /// The read is a task, because the transport stops polling when a client does not read its responses. The read
    /// would then keep one of the few places for reads, and its records would not count. The task ends as soon as its
    /// connection must close.
    pub(crate) async fn fetch(&self, from: u64, shape: Shape) -> Result<Fetched, ApiError> {
        let reader = self.clone();
        let read =
            async move { reader.service.caller().account.while_open(pin!(reader.fetch_here(from, shape))).await };
        Task::spawn(read).await.ok_or_else(|| ApiError::NotReady { what: "the node closes this connection".into() })?
    }

    async fn fetch_here(&self, from: u64, shape: Shape) -> Result<Fetched, ApiError> {
        let Shape { field, records_max, bytes_max } = shape;
        let records_max = if buggify!("few_records") { 1 } else { records_max };
        let account = &self.service.caller().account;
        // A read past the end asks the leader, and must not delay the other reads of the connection.
        let _turn = if from < self.partition.range().1 { account.begin_read().await } else { None };
        let kept = self.partition.read(from, records_max, bytes_max).await.map_err(|error| self.failed(error))?;
        let mut next = kept.last().map_or(from, seedlog_log::StoredBatch::next_offset);
        let batches: Vec<StoredBatch> = kept.iter().map(|stored| sent(stored, self.number, from)).collect();
        let mut response = ConsumeResponse { topic_id: self.topic_id, ..ConsumeResponse::default() };
        let mut bytes = batches.iter().map(|it| it.batch.len() - HEADER_BYTES).sum();
        // The batches count before the next wait, because further reads go on meanwhile.
        let mut charge = account.charge(bytes);
        if field == Field::Batches {
            response.batches = batches;
        } else {
            // Decoded records can take far more memory than their batches, and count only afterwards.
            account.turn().await;
            let undecodable =
                |bad| ApiError::Internal { what: format!("a batch from offset {from} on is invalid: {bad}") };
            (response.records, bytes) = self
                .service
                .decoder()
                .records(self.partition.id(), &batches, records_max, bytes_max)
                .map_err(undecodable)?;
            next = from + response.records.len() as u64;
        }
        if field != Field::Record {
            response.run_id = self.service.run_id();
            response.entry_index = kept.iter().rfind(|stored| stored.first_offset < next).map_or(0, |last| last.index);
        }
        self.service.traffic().consumed.add(next - from, bytes as u64);
        let elements =
            response.records.iter().map(|record| 1 + record.headers.len()).sum::<usize>() + response.batches.len();
        charge.set(bytes + elements * size_of::<Record>());
        response.record = response.records.pop_if(|_| field == Field::Record);
        Ok(Fetched { response, next, charge })
    }

    /// The offset at which the request starts.
    pub(crate) async fn start(&self, request: &ConsumeRequest) -> Result<u64, ApiError> {
        match Start::try_from(request.start) {
            Ok(Start::Offset) => Ok(request.offset),
            Ok(Start::Earliest) => Ok(self.partition.range().0),
            Ok(Start::Latest) => self.end().await,
            Ok(Start::Time) => self.since(request).await.map(|offsets| offsets.start),
            Err(_) => Err(ApiError::Malformed { what: format!("{} is not a valid start", request.start) }),
        }
    }

    /// The offsets of all records from the requested time on.
    pub(crate) async fn since(&self, request: &ConsumeRequest) -> Result<Range<u64>, ApiError> {
        self.partition.offsets_since(start_time_ms(request)).await.map_err(|error| self.failed(error))
    }

    /// The end of the partition, confirmed by the leader. This node may not have applied everything yet.
    async fn end(&self) -> Result<u64, ApiError> {
        self.partition.confirmed_range().await.map(|(_, next)| next).map_err(|error| self.failed(error))
    }
}

/// Refuses a field that the start of the request does not use. The reader would miss the records that it has asked for.
fn check_start(request: &ConsumeRequest) -> Result<(), ApiError> {
    let start = request.start();
    let unused =
        |field| ApiError::Malformed { what: format!("{field} is set, and {} does not use it", start.as_str_name()) };
    if request.offset != 0 && start != Start::Offset {
        return Err(unused("offset"));
    }
    if request.start_time_ms != 0 && start != Start::Time {
        return Err(unused("start_time_ms"));
    }
    Ok(())
}

/// Whether a trim removed the start that was found for the request. A client that asked for an offset gets the error.
pub(crate) fn is_overtaken(error: &ApiError, request: &ConsumeRequest) -> bool {
    let trimmed = matches!(error, ApiError::OffsetOutOfRange { asked, first, .. } if asked < first);
    trimmed && request.start() != Start::Offset
}

/// A time before 1970 means the start of the partition.
fn start_time_ms(request: &ConsumeRequest) -> u64 {
    u64::try_from(request.start_time_ms).unwrap_or(0)
}

/// How many records one response carries, and in which field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shape {
    pub field: Field,
    pub records_max: usize,
    pub bytes_max: usize,
}

/// A field of `ConsumeResponse`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    /// Clients of the book expect this one.
    Record,
    Records,
    Batches,
}

impl Shape {
    /// `bytes` is the approximate size of a response if the request sets no limit.
    pub fn of(request: &ConsumeRequest, bytes: usize) -> Result<Shape, ApiError> {
        let bytes_max = if request.max_bytes == 0 { bytes } else { (request.max_bytes as usize).min(READ_BYTES_MAX) };
        let field = if request.batches { Field::Batches } else { Field::Records };
        match request.max_records as usize {
            0 if request.batches => Ok(Shape { field, records_max: READ_RECORDS_MAX, bytes_max }),
            0 if request.max_bytes == 0 => Ok(Shape { field: Field::Record, records_max: 1, bytes_max: 1 }),
            0 => Err(ApiError::Malformed { what: "max_bytes is set without max_records".into() }),
            records => Ok(Shape { field, records_max: records.min(READ_RECORDS_MAX), bytes_max }),
        }
    }
}

/// The batch for a reader that begins at the offset `from`.
fn sent(stored: &seedlog_log::StoredBatch, partition: u32, from: u64) -> StoredBatch {
    StoredBatch {
        partition,
        batch: stored.batch.bytes().clone(),
        first_offset: stored.first_offset,
        skip: stored.before(from),
        term: stored.term,
        append_time_ms: i64::try_from(stored.append_time_ms).unwrap_or(i64::MAX),
    }
}

#[cfg(all(test, feature = "http"))]
mod tests {
    use super::*;
    use seedlog_runtime::memory::accounts;
    use seedlog_runtime::rpc::Caller;

    #[tokio::test]
    async fn the_read_of_a_connection_that_must_close_ends_and_keeps_no_batches() {
        let caller = Caller { account: accounts().open(), ..Caller::default() };
        let service = crate::testing::serving().await.called_by(Some(&caller));
        assert!(service.consume(ConsumeRequest::default()).await.is_ok());
        caller.account.close();
        let read = clock::timeout(Duration::from_secs(30), service.consume(ConsumeRequest::default())).await;
        assert!(matches!(read, Ok(Err(ApiError::NotReady { .. }))), "{read:?}");
    }
}
