//! `log.v1.Search`: one bounded step of a search through a topic. The client keeps the position between two steps.
//!
//! The step merges the partitions by timestamp. It always continues with the partition that comes next in time, so it
//! reads only those that it needs. `cursor.rs` reads one partition, and `filter.rs` finds the matches in its batches.

mod cursor;
pub(crate) mod filter;

use crate::error::malformed;
use crate::limits::{READ_BYTES_MAX, READ_RECORDS_MAX};
use crate::read::Reader;
use crate::service::Service;
use cursor::{Cursor, Step};
use filter::{Filter, MatchLimits, memory_of};
use seedlog_api::ApiError;
use seedlog_api::v1::{Record, SearchRange, SearchRequest, SearchResponse};
use seedlog_auth::Permission;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::{buggify, clock};
use std::collections::{BTreeSet, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

/// A step starts no further read after this many bytes of decompressed records, or after this time.
const STEP_BYTES: usize = 32 << 20;
const STEP_TIME: Duration = Duration::from_secs(1);
/// The memory for matches that wait for their turn in the merge. A step ends if large records take four times as much.
const WAITING_BYTES: usize = 2 * READ_BYTES_MAX;
const RECORDS_DEFAULT: usize = 100;

impl Service {
    /// Returns the next matches, and the ranges that remain to be searched. Asks the leader first.
    ///
    /// # Errors
    /// As [`Service::consume`], but an offset is never out of range.
    pub async fn search(&self, mut request: SearchRequest) -> Result<SearchResponse, ApiError> {
        let mut ranges = std::mem::take(&mut request.ranges);
        let mut charge = self.caller().account.charge(ranges.capacity() * size_of::<SearchRange>());
        let opened = self.open(Permission::READ, &request.topic)?;
        self.check_bookmarks(&request.bookmarks).await?;
        let topic = opened.confirmed(request.topic_id).await?;

        let turn = self.turn_to_search().await;
        if ranges.is_empty() {
            ranges.extend((0..topic.partitions()).map(|partition| SearchRange { partition, ..SearchRange::default() }));
        }
        let records_max = match request.max_records as usize {
            0 => RECORDS_DEFAULT,
            given => given.min(READ_RECORDS_MAX),
        };
        let step = Arc::new(Step {
            filter: Filter::new(&request)?,
            limits: MatchLimits { records_max, bytes_max: WAITING_BYTES / ranges.len().max(2) },
            first_read_bytes: WAITING_BYTES / ranges.len().max(16),
            _turn: turn,
        });

        let service = Arc::new(self.clone());
        let mut partitions = BTreeSet::new();
        let mut cursors = Vec::new();
        for range in ranges {
            if !partitions.insert(range.partition) {
                return Err(malformed(format!("partition {} has two ranges", range.partition)));
            }
            let target = opened.partition_of(&topic, Some(range.partition))?;
            let reader = Reader::new(service.clone(), &request.topic, target, Permission::READ);
            cursors.push(Cursor::new(reader, step.clone(), &range)?);
        }

        let records = merge(&mut cursors, records_max, &mut charge).await?;
        let total = |count: fn(&Cursor) -> u64| cursors.iter().map(count).fold(0, u64::saturating_add);
        Ok(SearchResponse {
            records,
            remaining: cursors.iter().filter_map(Cursor::to_range).collect(),
            searched_offsets: total(Cursor::searched_offsets),
            deleted_offsets: total(|cursor| cursor.deleted_offsets),
            held_back_offsets: total(|cursor| cursor.held_back_offsets),
            topic_id: topic.id(),
            bookmark: self.bookmark(),
        })
    }
}

/// Takes matches from the cursors in the order of their timestamps, until the response is full or the step is over.
async fn merge(cursors: &mut [Cursor], records_max: usize, charge: &mut Charge) -> Result<Vec<Record>, ApiError> {
    let deadline = clock::now() + STEP_TIME;
    let step_bytes = if buggify!("short_search_step") { 1 } else { STEP_BYTES };
    let mut queue: BinaryHeap<_> = (0..cursors.len()).filter_map(|at| Some((cursors[at].priority()?, at))).collect();
    let mut records = Vec::new();
    let mut response_bytes = 0;
    let mut read_bytes = 0;
    let mut match_bytes = 0;
    let mut is_over = false;
    let mut ignores_order = false;

    while records.len() < records_max
        && response_bytes < READ_BYTES_MAX
        && let Some((_, at)) = queue.pop()
    {
        let cursor = &mut cursors[at];
        if let Some(record) = cursor.take_match() {
            response_bytes += memory_of(&record);
            records.push(record);
        } else if !is_over {
            cursor.read().await?;
            read_bytes += cursor.last_read_bytes();
            match_bytes += cursor.match_bytes();
            charge.set(match_bytes);
            is_over = read_bytes >= step_bytes || match_bytes >= 4 * WAITING_BYTES || clock::now() >= deadline;
        } else if ignores_order || is_order_too_costly(cursors, read_bytes) {
            ignores_order = true;
            continue;
        } else {
            break;
        }
        queue.extend(cursors[at].priority().map(|priority| (priority, at)));
    }
    Ok(records)
}

/// The next step must read a match again that has not had its turn. With many partitions and large batches, each step
/// would repeat most of the previous one.
fn is_order_too_costly(cursors: &[Cursor], read_bytes: usize) -> bool {
    let waiting = cursors.iter().filter(|cursor| cursor.match_bytes() > 0);
    let wasted_bytes: usize = waiting.map(Cursor::last_read_bytes).sum();
    wasted_bytes > read_bytes / 2 && cursors.iter().all(Cursor::knows_its_time)
}
