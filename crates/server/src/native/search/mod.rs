//! `log.v1.Search`: finds the records of a topic by key, text, field or time. Each request runs one step, which is
//! limited in time and bytes. The node keeps no state between steps: the client sends the remaining ranges back.
//!
//! The step merges the partitions by timestamp. It always continues with the partition that comes next in time, so it
//! reads only those that it needs. `cursor.rs` reads one partition, `filter.rs` finds the matches in its batches, and
//! `conditions.rs` checks one record.

mod conditions;
mod cursor;
pub(crate) mod filter;

use crate::decoding::access::registry_view;
use crate::error::malformed;
use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::native::NativeState;
use crate::read::Reader;
use crate::service::Service;
use cursor::{SearchCursor, SearchStep};
use filter::{Filter, Match, MatchLimits};
use seedlog_api::ApiError;
use seedlog_api::v1::{SearchRange, SearchRequest, SearchResponse};
use seedlog_auth::Permission;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::{buggify, clock};
use std::collections::{BTreeSet, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

/// A step starts no further read after this many bytes of decompressed records, or after this time.
const STEP_BYTES_MAX: usize = 32 << 20;
const STEP_DURATION_MAX: Duration = Duration::from_secs(1);
/// The memory budget for the buffered matches of all cursors. Large records can exceed it; at four times this size, the
/// step stops reading.
const PENDING_MATCH_BYTES: usize = 2 * READ_BYTES_MAX;
const RECORDS_DEFAULT: usize = 100;

/// Returns the next matches, and the ranges that remain to be searched. Asks the leader first.
///
/// # Errors
/// As `consume`, but an offset is never out of range.
pub async fn search(
    service: &Service,
    native: &NativeState,
    mut request: SearchRequest,
) -> Result<SearchResponse, ApiError> {
    let mut ranges = std::mem::take(&mut request.ranges);
    let mut charge = service.caller().account.charge(ranges.capacity() * size_of::<SearchRange>());
    let opened = service.open(Permission::READ, &request.topic)?;
    service.check_bookmarks(&request.bookmarks).await?;
    let topic = opened.confirmed(request.topic_id).await?;

    let permit = native.acquire_search_permit().await;
    if ranges.is_empty() {
        ranges.extend((0..topic.partitions()).map(|partition| SearchRange { partition, ..SearchRange::default() }));
    }
    let records_max = match request.max_records as usize {
        0 => RECORDS_DEFAULT,
        given => given.min(READ_RECORDS_MAX),
    };
    let step = Arc::new(SearchStep {
        filter: Filter::new(&request, registry_view(service, native.schema_registry.as_ref(), &request.topic))?,
        limits: MatchLimits { records_max, bytes_max: PENDING_MATCH_BYTES / ranges.len().max(2) },
        first_read_bytes: PENDING_MATCH_BYTES / ranges.len().max(16),
        _permit: permit,
    });

    let readers_service = Arc::new(service.clone());
    let mut partitions = BTreeSet::new();
    let mut cursors = Vec::new();
    for range in ranges {
        if !partitions.insert(range.partition) {
            return Err(malformed(format!("partition {} has two ranges", range.partition)));
        }
        let target = opened.partition_of(&topic, Some(range.partition))?;
        let reader = Reader::new(readers_service.clone(), &request.topic, target, Permission::READ);
        cursors.push(SearchCursor::new(reader, step.clone(), &range)?);
    }

    let mut response = SearchResponse::default();
    for Match { record, decoded, .. } in merge(&mut cursors, records_max, &mut charge).await? {
        response.records.push(record);
        response.decoded.extend(decoded.map(|decoded| *decoded));
    }

    let total = |count: fn(&SearchCursor) -> u64| cursors.iter().map(count).fold(0, u64::saturating_add);
    let has_decoded = request.decode || !request.field_condition.is_empty();
    let mut failures = cursors.iter().filter(|it| it.undecoded_records() > 0).map(|it| &it.decode_failures);
    Ok(SearchResponse {
        undecoded_records: has_decoded.then(|| total(SearchCursor::undecoded_records)),
        decode_error: failures.clone().find_map(|it| it.first.clone()).unwrap_or_default(),
        has_transient_decode_error: failures.any(|it| it.has_transient),
        compared_fields: step.filter.conditions.compared_fields(),
        remaining: cursors.iter().filter_map(SearchCursor::to_range).collect(),
        searched_offsets: total(SearchCursor::searched_offsets),
        deleted_offsets: total(|cursor| cursor.deleted_offsets),
        held_back_offsets: total(|cursor| cursor.held_back_offsets),
        topic_id: topic.id(),
        bookmark: service.bookmark(),
        ..response
    })
}

/// Takes matches from the cursors in the order of their timestamps, until the response is full or the step is over.
async fn merge(cursors: &mut [SearchCursor], records_max: usize, charge: &mut Charge) -> Result<Vec<Match>, ApiError> {
    let deadline = clock::now() + STEP_DURATION_MAX;
    let step_bytes = if buggify!("short_search_step") { 1 } else { STEP_BYTES_MAX };
    let mut queue: BinaryHeap<_> =
        (0..cursors.len()).filter_map(|index| Some((cursors[index].priority()?, index))).collect();
    let mut records = Vec::new();
    let mut response_bytes = 0;
    let mut read_bytes = 0;
    let mut match_bytes = 0;
    let mut is_over = false;
    let mut ignores_order = false;

    while records.len() < records_max
        && response_bytes < READ_BYTES_MAX
        && let Some((_, index)) = queue.pop()
    {
        let cursor = &mut cursors[index];
        if let Some(found) = cursor.take_match() {
            response_bytes += found.memory();
            records.push(found);
        } else if !is_over {
            match cursor.read().await {
                // The caller gets the matches before the failure, and the error in its next step.
                Err(_) if !records.is_empty() => break,
                read => read?,
            }
            read_bytes += cursor.last_read_bytes();
            match_bytes += cursor.match_bytes();
            charge.set(match_bytes);
            is_over = read_bytes >= step_bytes || match_bytes >= 4 * PENDING_MATCH_BYTES || clock::now() >= deadline;
        } else if ignores_order || is_order_too_costly(cursors, read_bytes) {
            ignores_order = true;
            continue;
        } else {
            break;
        }
        queue.extend(cursors[index].priority().map(|priority| (priority, index)));
    }
    Ok(records)
}

/// Whether a finished step should return its buffered matches out of timestamp order instead of discarding them.
///
/// Discarded matches must be read again. With many partitions and large batches, each step would then repeat most of
/// the previous one.
fn is_order_too_costly(cursors: &[SearchCursor], read_bytes: usize) -> bool {
    let waiting = cursors.iter().filter(|cursor| cursor.match_bytes() > 0);
    let wasted_bytes: usize = waiting.map(SearchCursor::last_read_bytes).sum();
    wasted_bytes > read_bytes / 2 && cursors.iter().all(SearchCursor::has_known_priority)
}
