//! ListOffsets: finds the start of a partition, its end, or its first record at or after a timestamp.
//!
//! The node catches up with the leader first, because a consumer treats an end offset that moves backwards as data
//! loss.

use super::duplicates::{DuplicateKeys, distinct};
use super::error::KafkaError;
use super::fetch::isolation;
use super::handler::Handler;
use crate::batches::by_time::TimestampRange;
use crate::batches::decode::inspect_batch;
use crate::batches::scan::{BatchScan, ScannedBatch};
use crate::read::Reader;
use crate::service::Service;
use futures_util::future::join_all;
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, EARLIEST, EARLIEST_LOCAL, LATEST, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, MAX_TIMESTAMP,
    OffsetQuery,
};
use seedlog_log::CandidateRange;
use seedlog_records::Batch;
use seedlog_state::topics::Isolation;
use std::cmp::Reverse;
use std::ops::Range;

const MAX_TIMESTAMP_FROM_VERSION: i16 = 7;
const EARLIEST_LOCAL_FROM_VERSION: i16 = 8;
const NO_TIMESTAMP: i64 = -1;

/// A search among evicted records waits for several requests to the bucket.
const CONCURRENT_SEARCHES_MAX: usize = 8;

pub async fn list_offsets(handler: &Handler, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let asked =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|query| (&topic.name, query.partition)));
    let duplicates = DuplicateKeys::among(asked);
    let has_tier = handler.service.monitor().state().tier.folder.is_some();
    let mut response = ListOffsetsResponse::default();
    for ByTopic { name, partitions: queries } in &request.topics {
        let answer = async |query: &OffsetQuery| {
            let found = match duplicates.check((name, query.partition), "partition") {
                Ok(()) => find_offset(handler, name, query, isolation(request.isolation_level)).await,
                Err(error) => Err(error),
            };
            let mut found =
                found.unwrap_or_else(|error| ListedOffset { error: handler.report_code(error), ..Default::default() });
            if handler.version == 0 && found.offset >= 0 && query.max_offsets > 0 {
                found.offsets.push(found.offset);
            }
            ListedOffset { partition: query.partition, ..found }
        };

        // The first query goes alone, because it asks the leader for all of them.
        let queries: Vec<&OffsetQuery> = distinct(queries, |query| query.partition).into_iter().collect();
        let mut partitions = Vec::new();
        while partitions.len() < queries.len() {
            let count = if partitions.is_empty() || !has_tier { 1 } else { CONCURRENT_SEARCHES_MAX };
            let answers: Vec<_> = queries[partitions.len()..].iter().take(count).map(|query| answer(query)).collect();
            partitions.extend(join_all(answers).await);
        }
        response.topics.push(ByTopic { name: name.clone(), partitions });
    }
    response
}

async fn find_offset(
    handler: &Handler,
    name: &str,
    query: &OffsetQuery,
    isolation: Isolation,
) -> Result<ListedOffset, KafkaError> {
    handler.confirm().await?;
    // A search reveals the timestamps of records, so it needs a stronger permission.
    let is_search = query.timestamp >= 0 || query.timestamp == MAX_TIMESTAMP;
    let permission = if is_search { Permission::DESCRIBE_OFFSETS } else { Permission::DESCRIBE };
    let reader = handler.reader(permission, name, query.partition).await?.with_isolation(isolation);
    let offsets = reader.offsets()?;

    // As in Kafka, a search also sees the records of aborted transactions, but ends at the stable end.
    // A search can find a record that was appended while it ran, so the end is read again afterwards.
    let is_readable = |found: &ListedOffset| found.offset < reader.end().cast_signed();
    let reader = reader.clone().with_isolation(Isolation::Uncommitted);

    match query.timestamp {
        EARLIEST => Ok(listed_offset(offsets.start, NO_TIMESTAMP)),
        EARLIEST_LOCAL if handler.version >= EARLIEST_LOCAL_FROM_VERSION => {
            Ok(listed_offset(reader.state()?.local_start(), NO_TIMESTAMP))
        }
        LATEST => Ok(listed_offset(offsets.end, NO_TIMESTAMP)),
        MAX_TIMESTAMP if handler.version >= MAX_TIMESTAMP_FROM_VERSION => {
            Ok(Some(search_newest(&reader).await?).filter(is_readable).unwrap_or_default())
        }
        time_ms @ 0.. => match search_by_timestamp(&reader, reader.offsets()?, time_ms).await?.filter(is_readable) {
            // Version 0 asks where to begin reading.
            None if handler.version == 0 => Ok(listed_offset(offsets.end, NO_TIMESTAMP)),
            found => Ok(found.unwrap_or_default()),
        },
        other => {
            let what = format!("ListOffsets version {} does not support the timestamp {other}", handler.version);
            Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what))
        }
    }
}

fn listed_offset(offset: u64, timestamp: i64) -> ListedOffset {
    ListedOffset { offset: offset.cast_signed(), timestamp, ..ListedOffset::default() }
}

async fn search_by_timestamp(
    reader: &Reader,
    offsets: Range<u64>,
    time_ms: i64,
) -> Result<Option<ListedOffset>, ApiError> {
    let found = reader.first_since(offsets, time_ms).await?;
    Ok(found.map(|found| listed_offset(found.offset, found.timestamp_ms)))
}

/// Among equal timestamps, the earlier record counts as the newer one.
fn rank(found: &ListedOffset) -> impl Ord + use<> {
    (found.timestamp, Reverse(found.offset))
}

/// The first record with the largest timestamp.
async fn search_newest(reader: &Reader) -> Result<ListedOffset, ApiError> {
    let mut newest = ListedOffset::default();
    for TimestampRange { offsets, shows_append_time } in reader.timestamp_ranges(reader.offsets()?).await? {
        let found = if shows_append_time {
            newest_by_append_time(reader, offsets).await?
        } else {
            newest_by_create_time(reader, offsets).await?
        };
        newest = std::cmp::max_by_key(newest, found, rank);
    }
    Ok(newest)
}

async fn newest_by_append_time(reader: &Reader, offsets: Range<u64>) -> Result<ListedOffset, ApiError> {
    let Some(time_ms) = last_append_time_ms(reader, offsets.clone()).await? else { return Ok(ListedOffset::default()) };
    Ok(search_by_timestamp(reader, offsets, time_ms.cast_signed()).await?.unwrap_or_default())
}

async fn newest_by_create_time(reader: &Reader, offsets: Range<u64>) -> Result<ListedOffset, ApiError> {
    let largest_ms = reader.state()?.timestamp_ms_max.cast_signed();
    if let Some(found) = search_by_timestamp(reader, offsets.clone(), largest_ms).await? {
        return Ok(found);
    }

    // The record with the partition's largest timestamp is not among these. Scan the offset ranges in descending order
    // of their timestamp bounds, until no range can contain a better record.
    let stretches = reader.partition.stretches(offsets.start, 0, usize::MAX).await;
    let mut stretches = stretches.map_err(|error| reader.api_error(error))?;
    stretches.sort_by_key(|stretch| Reverse(stretch.timestamp_ms_max));
    let mut newest = ListedOffset::default();
    for CandidateRange { offsets: stretch, timestamp_ms_max } in stretches {
        if rank(&listed_offset(stretch.start, timestamp_ms_max.cast_signed())) < rank(&newest) {
            break;
        }
        let overlap = stretch.start.max(offsets.start)..stretch.end.min(offsets.end);
        let found = newest_in_stretch(BatchScan::new(reader, overlap)).await?;
        newest = std::cmp::max_by_key(newest, found, rank);
    }
    Ok(newest)
}

/// The append time of the last record among these offsets. They can end with a gap, so this searches backwards.
async fn last_append_time_ms(reader: &Reader, mut unread: Range<u64>) -> Result<Option<u64>, ApiError> {
    let mut window: u64 = 1;
    let mut time_ms = None;
    while time_ms.is_none() && !unread.is_empty() {
        let from = unread.end.saturating_sub(window).max(unread.start);
        let mut scan = BatchScan::new(reader, from..unread.end);
        while let Some(scanned) = scan.next().await? {
            time_ms = Some(scanned.stored.append_time_ms);
        }
        unread.end = from;
        window = window.saturating_mul(2);
    }
    Ok(time_ms)
}

/// Finds the first record with the largest timestamp in the range of `scan`. It compares batch headers, so that most
/// batches need not be decompressed.
async fn newest_in_stretch(mut scan: BatchScan<'_>) -> Result<ListedOffset, ApiError> {
    let service = &scan.reader.service;
    let mut newest = ListedOffset::default();
    let mut newest_ms = newest.timestamp;
    let mut newest_batch = None;
    while let Some(scanned) = scan.next().await? {
        let header_ms = Batch::timestamp_ms_max_of(scanned.stored.batch.bytes());
        if scanned.skipped > 0 {
            // The start of this batch was trimmed, and the timestamp in its header may belong to a trimmed record, so
            // its records must be read. All earlier batches were trimmed too.
            newest = newest_in_batch(service, scanned).await?;
            newest_ms = newest.timestamp;
            newest_batch = None;
        } else if header_ms > newest_ms {
            newest_ms = header_ms;
            newest_batch = Some(scanned);
        }
    }
    if let Some(scanned) = newest_batch {
        newest = newest_in_batch(service, scanned).await?;
    }
    Ok(newest)
}

async fn newest_in_batch(
    service: &Service,
    ScannedBatch { stored, skipped }: ScannedBatch,
) -> Result<ListedOffset, ApiError> {
    let first_offset = stored.first_offset;
    let find = move |batch: Batch| {
        let mut newest = ListedOffset::default();
        for record in batch.records(DECOMPRESSED_BYTES_MAX)?.iter_from(skipped) {
            let record = record?;
            if record.timestamp_ms > newest.timestamp {
                newest = listed_offset(first_offset + u64::from(record.offset_delta), record.timestamp_ms);
            }
        }
        Ok(newest)
    };
    inspect_batch(service, stored.batch, find).await
}
