//! `log.v1.Consume`: a single read from one partition, which optionally waits for records (a long poll). The streaming
//! variant in `consume_stream.rs` builds on this module.

use super::NativeState;
use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::read::{ReadLimits, Reader, record_count_from};
use crate::service::{ClientQuota, Service};
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Record, Start, StoredBatch};
use seedlog_auth::Permission;
use seedlog_records::HEADER_BYTES;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::{Task, clock};
use seedlog_state::quotas::QuotaKind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tracing::Instrument as _;

/// Returns the record, or the records, at the requested start. If there is none yet, waits up to `wait_ms`.
///
/// # Errors
/// [`ApiError::OffsetOutOfRange`] with the valid range if there is still no record.
/// [`ApiError::RecordRemoved`] if the request asks for the single record at an offset in a gap.
pub async fn consume(
    service: &Service,
    native: &Arc<NativeState>,
    request: ConsumeRequest,
) -> Result<ConsumeResponse, ApiError> {
    PartitionConsumer::open(service, native, &request).await?.consume(request).await
}

/// The result of a read. It has no record if the read has found only a gap.
pub(crate) struct ChargedResponse {
    pub response: ConsumeResponse,
    /// Counts the memory of the response.
    pub charge: Charge,
}

/// Serves the consume requests for one partition.
#[derive(Clone)]
pub(crate) struct PartitionConsumer {
    pub reader: Reader,
    pub native: Arc<NativeState>,
}

impl PartitionConsumer {
    /// Checks the caller's permission and the request, and finds the requested partition.
    pub async fn open(
        service: &Service,
        native: &Arc<NativeState>,
        request: &ConsumeRequest,
    ) -> Result<PartitionConsumer, ApiError> {
        let opened = service.open(Permission::READ, &request.topic)?;
        service.check_bookmarks(&request.bookmarks).await?;
        check_start(request)?;
        let target = opened.partition(request.topic_id, request.partition).await?;
        let reader = Reader::new(Arc::new(service.clone()), &request.topic, target, Permission::READ);
        Ok(PartitionConsumer { reader, native: native.clone() })
    }

    pub async fn consume(&self, request: ConsumeRequest) -> Result<ConsumeResponse, ApiError> {
        let shape = ResponseShape::of(&request, READ_BYTES_MAX)?;
        let may_wait = request.wait_ms > 0;

        // A long poll at an offset needs the leader only if no record arrives.
        if may_wait && shape.is_by_offset && request.offset >= self.reader.end() {
            return self.wait_and_read(request.offset, &request, shape).await;
        }

        match self.read_now(&request, shape).await {
            // Waiting helps only past the end: trimmed records do not come back.
            Err(ApiError::OffsetOutOfRange { asked, next, .. }) if may_wait && asked >= next => {
                self.wait_and_read(asked, &request, shape).await
            }
            response => response,
        }
    }

    /// Waits up to `wait_ms` for the request's first record, which is not before `offset`. If none arrives, the read
    /// asks the leader before it reports the end.
    async fn wait_and_read(
        &self,
        offset: u64,
        request: &ConsumeRequest,
        shape: ResponseShape,
    ) -> Result<ConsumeResponse, ApiError> {
        let wait_ms = request.wait_ms.min(self.reader.service.limits().wait_ms_max);
        let wait_max = Duration::from_millis(wait_ms.into());

        if request.start() == Start::Time {
            let waited = clock::timeout(wait_max, self.reader.wait_for_time(offset, request.start_time_ms)).await;
            return match waited {
                Ok(start) => self.read_at(start?, shape).await,
                Err(_elapsed) => self.read_now(request, shape).await,
            };
        }

        if let Ok(waited) = clock::timeout(wait_max, self.reader.wait(offset)).await {
            waited?;
        }
        self.read_at(offset, shape).await
    }

    async fn read_now(&self, request: &ConsumeRequest, shape: ResponseShape) -> Result<ConsumeResponse, ApiError> {
        loop {
            match self.read_at_start(request, shape).await {
                // A trim came between finding the start and reading there: find the start again.
                Err(error) if is_start_trimmed(&error, request) => {}
                response => return response,
            }
        }
    }

    async fn read_at_start(&self, request: &ConsumeRequest, shape: ResponseShape) -> Result<ConsumeResponse, ApiError> {
        if request.start() != Start::Time {
            let start = self.start(request).await?;
            return self.read_at(start, shape).await;
        }

        let offsets = self.reader.offsets_since(request.start_time_ms).await?;
        if offsets.is_empty() {
            // Do not read at the end: a record appended there since may be older than the requested time.
            return Err(self.reader.service.out_of_range(offsets.end, self.reader.first()..offsets.end));
        }
        self.read_at(offsets.start, shape).await
    }

    /// Reads one response at `offset`. A read of a single record skips gaps, unless the client named the offset.
    async fn read_at(&self, mut offset: u64, shape: ResponseShape) -> Result<ConsumeResponse, ApiError> {
        loop {
            let ChargedResponse { response, .. } = self.fetch(offset, shape).await?;
            if shape.field != ResponseField::Record {
                return Ok(response);
            }

            // A later offset means that `offset` lies in a gap.
            let next = response.record.as_ref().map_or(response.next_offset, |record| record.offset);
            if shape.is_by_offset && next > offset {
                return Err(ApiError::RecordRemoved { asked: offset, next });
            }
            if response.record.is_some() {
                return Ok(response);
            }
            offset = next;
        }
    }

    /// Reads once from the offset `from`, and builds a response of the given shape.
    ///
    /// The read runs in its own task, because the transport stops polling this future when a client does not read its
    /// responses. A suspended read would hold one of the few read permits, as well as memory that is not charged yet.
    /// The task ends as soon as its connection must close.
    pub(crate) async fn fetch(&self, from: u64, shape: ResponseShape) -> Result<ChargedResponse, ApiError> {
        let consumer = self.clone();
        let reading = async move {
            let read = pin!(consumer.fetch_in_task(from, shape));
            consumer.reader.service.caller().account.while_open(read).await
        };
        match Task::spawn(reading.in_current_span()).await {
            Some(fetched) => fetched,
            None => Err(ApiError::NotReady { what: "the node is closing this connection".into() }),
        }
    }

    async fn fetch_in_task(&self, from: u64, shape: ResponseShape) -> Result<ChargedResponse, ApiError> {
        let quota = self.reader.service.wait_for_quota(QuotaKind::Consumer).await?;
        let quota_bytes = quota.as_ref().map_or(usize::MAX, ClientQuota::response_bytes_max);
        let limits = ReadLimits::for_response(shape.records_max, shape.bytes_max.min(quota_bytes));
        let account = &self.reader.service.caller().account;
        // A read past the end asks the leader, and must not delay the other reads of the connection.
        let _permit = if from < self.reader.end() { account.begin_read().await } else { None };
        let mut charge = account.charge(0);
        let read = self.reader.batches(from, limits, &mut charge, |length| length - HEADER_BYTES).await?;
        let types = self.reader.partition.timestamp_types();
        let batches: Vec<StoredBatch> =
            read.batches.iter().map(|batch| self.reader.to_message(batch, from, &types)).collect();

        let bookmark = self.reader.service.bookmark();
        let mut response = ConsumeResponse {
            topic_id: self.reader.topic_id,
            bookmark,
            next_offset: read.next_offset,
            ..ConsumeResponse::default()
        };
        let bytes: usize;
        let record_count: u64;
        if shape.field == ResponseField::Batches {
            bytes = batches.iter().map(|it| it.batch.len() - HEADER_BYTES).sum();
            record_count = read.batches.iter().map(|stored| record_count_from(stored, from)).sum();
            response.batches = batches;
        } else {
            // Decoded records can take far more memory than their batches, and are charged only afterwards.
            account.wait_for_memory().await;
            bytes = self.decode_into(&mut response, &batches, from, limits)?;
            record_count = response.records.len() as u64;

            // A limit may have ended the response before the last record that was read.
            if let Some((record, stored)) = response.records.last().zip(read.batches.last())
                && record.offset + 1 < stored.next_offset()
            {
                response.next_offset = record.offset + 1;
            }
        }

        self.reader.service.usage().traffic.consumed.add(record_count, bytes as u64);
        self.reader.service.charge_native_call(QuotaKind::Consumer, bytes);
        let headers: usize = response.records.iter().map(|record| record.headers.len()).sum();
        let elements = response.batches.len() + response.records.len() + headers;
        charge.set(bytes + elements * size_of::<Record>());

        if shape.field == ResponseField::Record {
            response.record = response.records.pop();
        } else {
            response.end_offset = read.partition.stable_end();
            response.clean_end = read.partition.compaction.clean_end;
            response.tombstones_end = read.partition.compaction.tombstones_end;
        }
        Ok(ChargedResponse { response, charge })
    }

    /// Sets the records of `response`, and returns their size in bytes.
    fn decode_into(
        &self,
        response: &mut ConsumeResponse,
        batches: &[StoredBatch],
        from: u64,
        limits: ReadLimits,
    ) -> Result<usize, ApiError> {
        let decoded =
            self.native.decoder.records(self.reader.partition.id(), batches, limits.records_max, limits.bytes_max);
        let undecodable =
            |bad| ApiError::Internal { what: format!("a batch at or after offset {from} is invalid: {bad}") };
        let (records, bytes) = decoded.map_err(undecodable)?;
        response.records = records;
        Ok(bytes)
    }

    /// The offset at which the request starts.
    pub(crate) async fn start(&self, request: &ConsumeRequest) -> Result<u64, ApiError> {
        match Start::try_from(request.start) {
            Ok(Start::Offset) => Ok(request.offset),
            Ok(Start::Earliest) => Ok(self.reader.first()),
            Ok(Start::Latest) => self.reader.confirmed_end().await,
            Ok(Start::Time) => self.reader.offsets_since(request.start_time_ms).await.map(|offsets| offsets.start),
            Err(_) => Err(ApiError::Malformed { what: format!("{} is not a valid start", request.start) }),
        }
    }
}

/// Refuses an `offset` or `start_time_ms` that does not apply to the request's `start`. Ignoring it would silently
/// start the read somewhere else than the client intended.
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

/// Whether a trim has removed the start offset that the node looked up, so that the lookup should be repeated. Always
/// false if the client named the offset itself.
pub(crate) fn is_start_trimmed(error: &ApiError, request: &ConsumeRequest) -> bool {
    let trimmed = matches!(error, ApiError::OffsetOutOfRange { asked, first, .. } if asked < first);
    trimmed && request.start() != Start::Offset
}

/// How many records one response carries, and in which field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ResponseShape {
    pub field: ResponseField,
    pub records_max: usize,
    pub bytes_max: usize,
    /// Whether the client has named an offset. A read of one record must then return no other one.
    pub is_by_offset: bool,
}

/// The field of `ConsumeResponse` that carries the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseField {
    /// A single record, as the clients of *Distributed Services with Go* expect.
    Record,
    Records,
    Batches,
}

impl ResponseShape {
    /// `default_bytes` is the approximate size of a response if the request sets no limit.
    pub fn of(request: &ConsumeRequest, default_bytes: usize) -> Result<ResponseShape, ApiError> {
        let bytes_max =
            if request.max_bytes == 0 { default_bytes } else { (request.max_bytes as usize).min(READ_BYTES_MAX) };
        let field = if request.batches { ResponseField::Batches } else { ResponseField::Records };
        let is_by_offset = request.start == i32::from(Start::Offset);
        match request.max_records as usize {
            0 if request.batches => Ok(ResponseShape { field, records_max: READ_RECORDS_MAX, bytes_max, is_by_offset }),
            0 if request.max_bytes == 0 => {
                Ok(ResponseShape { field: ResponseField::Record, records_max: 1, bytes_max: 1, is_by_offset })
            }
            0 => Err(ApiError::Malformed { what: "max_bytes is set without max_records".into() }),
            records => Ok(ResponseShape { field, records_max: records.min(READ_RECORDS_MAX), bytes_max, is_by_offset }),
        }
    }
}

#[cfg(all(test, feature = "http"))]
mod tests {
    use super::*;
    use crate::stage::ServingNode;
    use crate::testing::serving;
    use seedlog_runtime::memory::accounts;
    use seedlog_runtime::rpc::Caller;

    #[tokio::test]
    async fn the_read_of_a_connection_that_must_close_ends_and_keeps_no_batches() {
        let caller = Caller { account: accounts().open(), ..Caller::default() };
        let ServingNode { service, native, .. } = serving().await;
        let service = service.called_by(Some(&caller));
        assert!(consume(&service, &native, ConsumeRequest::default()).await.is_ok());
        caller.account.close();
        let read = clock::timeout(Duration::from_secs(30), consume(&service, &native, ConsumeRequest::default())).await;
        assert!(matches!(read, Ok(Err(ApiError::NotReady { .. }))), "{read:?}");
    }
}
