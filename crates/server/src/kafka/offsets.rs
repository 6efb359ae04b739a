//! ListOffsets: the start of a partition, its end, or its first record of a time. The leader confirms each request,
//! because a consumer treats an end that moves backwards as data loss.

use super::duplicates::{Duplicates, distinct};
use super::error::KafkaError;
use super::fetch::isolation;
use super::handler::Handler;
use crate::limits::{Limits, READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::read::{ReadLimits, Reader};
use crate::service::Service;
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, EARLIEST, LATEST, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, MAX_TIMESTAMP, OffsetQuery,
};
use seedlog_log::{Isolation, StoredBatch, Stretch};
use seedlog_records::Batch;
use seedlog_runtime::memory::Charge;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::Range;

const MAX_TIMESTAMP_FROM_VERSION: i16 = 7;

pub async fn list_offsets(handler: &Handler, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let asked =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|query| (&topic.name, query.partition)));
    let duplicates = Duplicates::among(asked);
    let mut response = ListOffsetsResponse::default();
    for ByTopic { name, partitions: queries } in &request.topics {
        let mut partitions = Vec::new();
        for query in distinct(queries, |query| query.partition) {
            let found = match duplicates.check((name, query.partition), "partition") {
                Ok(()) => find(handler, name, query, isolation(request.isolation_level)).await,
                Err(error) => Err(error),
            };
            let mut found =
                found.unwrap_or_else(|error| ListedOffset { error: handler.code(error), ..Default::default() });
            if handler.version == 0 && found.offset >= 0 && query.max_offsets > 0 {
                found.offsets.push(found.offset);
            }
            partitions.push(ListedOffset { partition: query.partition, ..found });
        }
        response.topics.push(ByTopic { name: name.clone(), partitions });
    }
    response
}

async fn find(
    handler: &Handler,
    name: &str,
    query: &OffsetQuery,
    isolation: Isolation,
) -> Result<ListedOffset, KafkaError> {
    handler.confirm().await?;
    // A timestamp is a part of a record.
    let is_search = query.timestamp >= 0 || query.timestamp == MAX_TIMESTAMP;
    let permission = if is_search { Permission::DESCRIBE_OFFSETS } else { Permission::DESCRIBE };
    let reader = handler.reader(permission, name, query.partition).await?.with_isolation(isolation);
    let offsets = reader.offsets()?;

    // As in Kafka, a search also sees the records of aborted transactions, but ends at the stable end.
    let reader = reader.with_isolation(Isolation::Uncommitted);
    let is_readable =
        |found: &ListedOffset| isolation == Isolation::Uncommitted || found.offset < offsets.end.cast_signed();

    match query.timestamp {
        EARLIEST => Ok(listed(offsets.start, -1)),
        LATEST => Ok(listed(offsets.end, -1)),
        MAX_TIMESTAMP if handler.version >= MAX_TIMESTAMP_FROM_VERSION => {
            Ok(search_newest(&reader).await?.filter(is_readable).unwrap_or_default())
        }
        time_ms @ 0.. => match search(&reader, time_ms).await?.filter(is_readable) {
            // Version 0 asks where to begin reading.
            None if handler.version == 0 => Ok(listed(offsets.end, -1)),
            found => Ok(found.unwrap_or_default()),
        },
        other => {
            let what = format!("ListOffsets version {} does not support the timestamp {other}", handler.version);
            Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what))
        }
    }
}

fn listed(offset: u64, timestamp: i64) -> ListedOffset {
    ListedOffset { offset: offset.cast_signed(), timestamp, ..ListedOffset::default() }
}

/// The first record whose timestamp is at least `time_ms`. The timestamps of producers have no order, so the search
/// reads batches: usually those of one segment.
async fn search(reader: &Reader, time_ms: i64) -> Result<Option<ListedOffset>, ApiError> {
    if reader.partition.shows_append_time() {
        let offsets = reader.offsets_since(time_ms.cast_unsigned()).await?;
        let mut scan = Scan::new(reader, offsets);
        let Some(Scanned { stored, skipped }) = scan.next().await? else { return Ok(None) };
        // The first offsets of the batch may have no records.
        let first =
            reader.service.examine(stored.batch, move |batch, _| first_since(&batch, skipped, i64::MIN)).await?;
        let append_time_ms = stored.append_time_ms.cast_signed();
        return Ok(first.map(|(delta, _)| listed(stored.first_offset + u64::from(delta), append_time_ms)));
    }

    let (mut from, end) = reader.partition.range();
    while from < end {
        let candidates = reader.partition.stretches(from, time_ms.cast_unsigned(), 1).await;
        let mut candidates = candidates.map_err(|error| reader.api_error(error))?;
        let Some(stretch) = candidates.pop() else { break };

        from = stretch.offsets.end;
        if let Some(found) = first_in(Scan::new(reader, stretch.offsets), time_ms).await? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

async fn first_in(mut scan: Scan<'_>, time_ms: i64) -> Result<Option<ListedOffset>, ApiError> {
    let service = &scan.reader.service;
    while let Some(Scanned { stored, skipped }) = scan.next().await? {
        if Batch::timestamp_ms_max_of(stored.batch.bytes()) < time_ms {
            continue;
        }
        let found = service.examine(stored.batch, move |batch, _| first_since(&batch, skipped, time_ms)).await?;
        if let Some((delta, found_ms)) = found {
            return Ok(Some(listed(stored.first_offset + u64::from(delta), found_ms)));
        }
    }
    Ok(None)
}

/// The first record with the largest timestamp.
async fn search_newest(reader: &Reader) -> Result<Option<ListedOffset>, ApiError> {
    let partition = &reader.partition;
    let state = partition.state().map_err(|error| reader.api_error(error))?;
    if partition.shows_append_time() {
        let Some(time_ms) = last_append_time_ms(reader).await? else { return Ok(None) };
        return search(reader, time_ms.cast_signed()).await;
    }
    if let Some(found) = search(reader, state.timestamp_ms_max.cast_signed()).await? {
        return Ok(Some(found));
    }

    // That record was deleted. The stretch that may have the largest timestamp of the others comes first.
    let mut stretches = partition.stretches(0, 0, usize::MAX).await.map_err(|error| reader.api_error(error))?;
    stretches.sort_by_key(|stretch| Reverse(stretch.timestamp_ms_max));
    let rank = |found: &ListedOffset| (found.timestamp, Reverse(found.offset));
    let mut newest = ListedOffset::default();
    for Stretch { offsets, timestamp_ms_max } in stretches {
        if rank(&listed(offsets.start, timestamp_ms_max.cast_signed())) < rank(&newest) {
            break;
        }
        let found = newest_in_stretch(Scan::new(reader, offsets)).await?;
        newest = std::cmp::max_by_key(newest, found, rank);
    }
    Ok(Some(newest))
}

/// The append time of the last record. A mirrored partition can end with a gap, so this searches backwards.
async fn last_append_time_ms(reader: &Reader) -> Result<Option<u64>, ApiError> {
    let mut unread = reader.offsets()?;
    let mut window: u64 = 1;
    let mut time_ms = None;
    while time_ms.is_none() && !unread.is_empty() {
        let from = unread.end.saturating_sub(window).max(unread.start);
        let mut scan = Scan::new(reader, from..unread.end);
        while let Some(scanned) = scan.next().await? {
            time_ms = Some(scanned.stored.append_time_ms);
        }
        unread.end = from;
        window = window.saturating_mul(2);
    }
    Ok(time_ms)
}

async fn newest_in_stretch(mut scan: Scan<'_>) -> Result<ListedOffset, ApiError> {
    let service = &scan.reader.service;
    let mut newest = ListedOffset::default();
    let mut newest_ms = newest.timestamp;
    let mut newest_batch = None;
    while let Some(scanned) = scan.next().await? {
        let header_ms = Batch::timestamp_ms_max_of(scanned.stored.batch.bytes());
        if scanned.skipped > 0 {
            // The header also counts the deleted records. All earlier batches are deleted, too.
            newest = newest_in(service, scanned).await?;
            newest_ms = newest.timestamp;
            newest_batch = None;
        } else if header_ms > newest_ms {
            newest_ms = header_ms;
            newest_batch = Some(scanned);
        }
    }
    if let Some(scanned) = newest_batch {
        newest = newest_in(service, scanned).await?;
    }
    Ok(newest)
}

async fn newest_in(service: &Service, Scanned { stored, skipped }: Scanned) -> Result<ListedOffset, ApiError> {
    let first_offset = stored.first_offset;
    let find = move |batch: Batch, _: &Limits| {
        let mut newest = ListedOffset::default();
        for record in batch.records(DECOMPRESSED_BYTES_MAX)?.from(skipped) {
            let record = record?;
            if record.timestamp_ms > newest.timestamp {
                newest = listed(first_offset + u64::from(record.offset_delta), record.timestamp_ms);
            }
        }
        Ok(newest)
    };
    service.examine(stored.batch, find).await
}

/// Reads the batches of a range of offsets, and leaves out those that are deleted meanwhile.
struct Scan<'a> {
    reader: &'a Reader,
    offsets: Range<u64>,
    buffered: VecDeque<StoredBatch>,
    charge: Charge,
}

struct Scanned {
    stored: StoredBatch,
    /// The number of the batch's offsets before the range.
    skipped: u32,
}

impl<'a> Scan<'a> {
    fn new(reader: &'a Reader, offsets: Range<u64>) -> Scan<'a> {
        let charge = reader.service.caller().account.charge(0);
        Scan { reader, offsets, buffered: VecDeque::new(), charge }
    }

    async fn next(&mut self) -> Result<Option<Scanned>, ApiError> {
        while !self.offsets.is_empty() {
            if let Some(stored) = self.buffered.pop_front() {
                let skipped = stored.before(self.offsets.start);
                self.offsets.start = stored.next_offset();
                return Ok(Some(Scanned { stored, skipped }));
            }
            self.refill().await?;
        }
        Ok(None)
    }

    async fn refill(&mut self) -> Result<(), ApiError> {
        let from = self.offsets.start;
        let limits = ReadLimits { records_max: READ_RECORDS_MAX, bytes_max: READ_BYTES_MAX };
        self.charge.set(0);
        match self.reader.batches(from, limits, &mut self.charge, |length| length).await {
            Ok(read) if read.batches.is_empty() => self.offsets.start = read.next_offset,
            Ok(read) => self.buffered = read.batches.into(),
            Err(ApiError::OffsetOutOfRange { first, .. }) if first > from => self.offsets.start = first,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// The offset delta and the timestamp of the batch's first such record after the `skipped` offsets.
fn first_since(batch: &Batch, skipped: u32, time_ms: i64) -> Result<Option<(u32, i64)>, ApiError> {
    for record in batch.records(DECOMPRESSED_BYTES_MAX)?.from(skipped) {
        let record = record?;
        if record.timestamp_ms >= time_ms {
            return Ok(Some((record.offset_delta, record.timestamp_ms)));
        }
    }
    Ok(None)
}
