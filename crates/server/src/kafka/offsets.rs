//! ListOffsets: the start of a partition, its end, or its first record of a time. The leader confirms each request,
//! because a reader takes an end that goes back for lost records.

use super::error::KafkaError;
use super::handler::Handler;
use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_auth::Action;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, EARLIEST, LATEST, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, OffsetQuery,
};
use seedlog_raft::{Partition, ReadError};
use seedlog_records::Batch;
use std::collections::BTreeSet;

pub async fn list_offsets(handler: &Handler, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let (mut response, mut seen) = (ListOffsetsResponse::default(), BTreeSet::new());
    for ByTopic { name, partitions: queries } in &request.topics {
        let mut partitions = Vec::new();
        for query in queries {
            let found = match seen.insert((name, query.partition)) {
                true => find(handler, name, query).await,
                false => Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "the request names a partition twice")),
            };
            let found = found.unwrap_or_else(|error| ListedOffset { error: handler.code(error), ..Default::default() });
            partitions.push(ListedOffset { partition: query.partition, ..found });
        }
        response.topics.push(ByTopic { name: name.clone(), partitions });
    }
    response
}

async fn find(handler: &Handler, name: &str, query: &OffsetQuery) -> Result<ListedOffset, KafkaError> {
    handler.confirm().await?;
    // A timestamp is a part of a record.
    let action = (query.timestamp >= 0).then_some(Action::Consume);
    let partition = handler.partition(action, name, query.partition).await?.partition;
    let (first, end) = partition.local_range().map_err(|error| handler.service.read_error(error, name))?;
    match query.timestamp {
        EARLIEST => Ok(listed(first, -1)),
        LATEST => Ok(listed(end, -1)),
        time_ms @ 0.. => Ok(search(handler, name, &partition, time_ms).await?.unwrap_or_default()),
        other => {
            let what = format!("the timestamp is {other}, expected at least {EARLIEST}");
            Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what))
        }
    }
}

fn listed(offset: u64, timestamp: i64) -> ListedOffset {
    ListedOffset { offset: offset.cast_signed(), timestamp, ..ListedOffset::default() }
}

/// The first record whose timestamp is at least `time_ms`. The timestamps of producers have no order, so the search
/// reads batches: usually those of one segment.
async fn search(
    handler: &Handler,
    name: &str,
    partition: &Partition,
    time_ms: i64,
) -> Result<Option<ListedOffset>, ApiError> {
    let (service, by_append_time) = (&handler.service, partition.shows_append_time());
    let offsets = match by_append_time {
        true => partition.offsets_since(time_ms.cast_unsigned()).await,
        false => partition.offsets_to_search(time_ms.cast_unsigned()).await,
    };
    let mut offsets = offsets.map_err(|error| service.read_error(error, name))?;
    while !offsets.is_empty() {
        let batches = match partition.read(offsets.start, READ_RECORDS_MAX, READ_BYTES_MAX).await {
            // A trim has passed the search.
            Err(ReadError::OutOfRange { first, .. }) if first > offsets.start => {
                offsets.start = first;
                continue;
            }
            read => read.map_err(|error| service.read_error(error, name))?,
        };
        let _charge = service.caller().account.charge(batches.iter().map(|it| it.batch.bytes().len()).sum());
        for stored in batches {
            if by_append_time {
                return Ok(Some(listed(offsets.start, stored.append_time_ms.cast_signed())));
            }
            let skipped = stored.before(std::mem::replace(&mut offsets.start, stored.next_offset()));
            if Batch::timestamp_ms_max_of(stored.batch.bytes()) >= time_ms
                && let Some((index, found_ms)) =
                    service.examine(stored.batch, move |batch, _| first_since(&batch, skipped, time_ms)).await?
            {
                return Ok(Some(listed(stored.first_offset + u64::from(index), found_ms)));
            }
        }
    }
    Ok(None)
}

/// The position and the timestamp of the batch's first such record after the `skipped` ones.
fn first_since(batch: &Batch, skipped: u32, time_ms: i64) -> Result<Option<(u32, i64)>, ApiError> {
    for record in batch.records(DECOMPRESSED_BYTES_MAX)?.from(skipped) {
        let record = record?;
        if record.timestamp_ms >= time_ms {
            return Ok(Some((record.index, record.timestamp_ms)));
        }
    }
    Ok(None)
}
