//! [`SingleNodeReader`] is the fallback of `seedlog consume` when the cluster has no leader. It reads partitions from
//! one node, and requests only offsets that this node has applied, which the node can serve on its own.

use seedlog_client::{Client, Fetch, Partition, Record, Start, TailError};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const FETCH_RECORDS_MAX: u64 = 4096;

pub struct SingleNodeReader {
    client: Client,
    parts: VecDeque<PartitionRange>,
    fetched: VecDeque<Record>,
}

/// What is left to fetch of a partition.
struct PartitionRange {
    number: u32,
    offsets: Range<u64>,
    /// The start time, until a record has reached it. The records before that one are read and dropped, because the
    /// node's own search asks the leader, and timestamps have no order that would allow a binary search.
    since_ms: Option<i64>,
}

impl SingleNodeReader {
    /// `client` must have the topic's id, or the node would ask the leader for it.
    pub fn new(client: Client) -> SingleNodeReader {
        SingleNodeReader { client, parts: VecDeque::new(), fetched: VecDeque::new() }
    }

    /// Adds the records of `partition` from `start` on. A start past the end is no error, because other nodes may have
    /// this offset.
    pub fn add(&mut self, number: u32, partition: &Partition, start: Start) {
        let end = partition.stable_end();
        let mut part = PartitionRange { number, offsets: partition.first_offset..end, since_ms: None };
        match start {
            Start::Earliest => {}
            Start::Latest => part.offsets.start = end,
            Start::Offset(offset) => part.offsets.start = offset,
            Start::Time(since_ms) => part.since_ms = Some(since_ms),
        }
        self.parts.push_back(part);
    }

    /// Drops the rest of the current partition.
    pub fn end_partition(&mut self) {
        self.parts.pop_front();
        self.fetched.clear();
    }

    /// Returns the next record, or `None` after the end of the last partition.
    pub async fn next(&mut self) -> Result<Option<Record>, TailError> {
        while self.fetched.is_empty()
            && let Some(PartitionRange { number, offsets, since_ms }) = self.parts.front_mut()
        {
            if offsets.start >= offsets.end {
                self.parts.pop_front();
                continue;
            }

            let records_max = (offsets.end - offsets.start).min(FETCH_RECORDS_MAX) as u32;
            let fetch = Fetch { start: Start::Offset(offsets.start), records_max, bytes_max: 0, wait: Duration::ZERO };
            let fetched = self.client.partition(*number).fetch_page(fetch).await;
            let page = fetched.map_err(|error| TailError { partition: Some(*number), error })?;

            let has_gap = (page.records.len() as u64) < page.next_offset - offsets.start;
            if has_gap {
                // Compaction may have replaced the missing records by newer ones, so read to the current end.
                offsets.end = offsets.end.max(page.end_offset);
            }

            offsets.start = page.next_offset;
            self.fetched = page.records.into();
            self.fetched.retain(|record| record.offset < offsets.end);

            if let Some(ms) = *since_ms {
                let is_older = |record: &&Record| record.timestamp_ms.unwrap_or(record.append_time_ms) < ms;
                let older_count = self.fetched.iter().take_while(is_older).count();
                self.fetched.drain(..older_count);
                if !self.fetched.is_empty() {
                    *since_ms = None;
                }
            }
        }
        Ok(self.fetched.pop_front())
    }
}
