//! [`Local`]: reads partitions from one node. It asks only for offsets that the node has applied, because the node
//! serves these without a leader.

use seedlog_client::{Client, Error, Fetch, Partition, Record, Start, TailError};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

const FETCH_RECORDS_MAX: u64 = 4096;

pub struct Local {
    client: Client,
    parts: VecDeque<Part>,
    fetched: VecDeque<Record>,
}

/// What is left to fetch of a partition.
struct Part {
    number: u32,
    offsets: Range<u64>,
}

impl Local {
    /// `client` must have the topic's id, or the node would ask the leader for it.
    pub fn new(client: Client) -> Local {
        Local { client, parts: VecDeque::new(), fetched: VecDeque::new() }
    }

    /// Adds the records of `partition` from `start` on. A start past the end is no error, because other nodes may have
    /// this offset.
    pub async fn add(&mut self, number: u32, partition: &Partition, start: Start) -> Result<(), Error> {
        let end = partition.stable_end();
        let first = match start {
            Start::Offset(offset) => offset,
            Start::Earliest => partition.first_offset,
            Start::Latest => end,
            Start::Time(since_ms) => self.first_since(number, partition.first_offset..end, since_ms).await?,
        };
        self.parts.push_back(Part { number, offsets: first..end });
        Ok(())
    }

    /// The first of the `offsets` that was appended at `since_ms` or later, or else their end. This is a binary search,
    /// because the node's own search asks the leader. Append times never decrease.
    async fn first_since(&self, number: u32, mut offsets: Range<u64>, since_ms: i64) -> Result<u64, Error> {
        let client = self.client.partition(number);
        while !offsets.is_empty() {
            let middle = offsets.start.midpoint(offsets.end);
            let oldest = first_record(&client, middle..offsets.end).await?;
            if let Some(older) = oldest.filter(|record| record.append_time_ms < since_ms) {
                offsets.start = older.offset + 1;
            } else {
                offsets.end = middle;
            }
        }
        Ok(offsets.start)
    }

    /// `None` is the end of the last partition.
    pub async fn next(&mut self) -> Result<Option<Record>, TailError> {
        while self.fetched.is_empty()
            && let Some(Part { number, offsets }) = self.parts.front_mut()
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
                // Later records may have replaced the missing ones.
                offsets.end = offsets.end.max(page.end_offset);
            }

            offsets.start = page.next_offset;
            self.fetched = page.records.into();
            self.fetched.retain(|record| record.offset < offsets.end);
        }
        Ok(self.fetched.pop_front())
    }
}

/// The first record with one of the `offsets`. Compaction may have removed all of them.
async fn first_record(partition: &Client, mut offsets: Range<u64>) -> Result<Option<Record>, Error> {
    while !offsets.is_empty() {
        let fetch = Fetch { start: Start::Offset(offsets.start), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        let mut page = partition.fetch_page(fetch).await?;
        if let Some(record) = page.records.pop() {
            return Ok(Some(record).filter(|record| record.offset < offsets.end));
        }
        offsets.start = page.next_offset;
    }
    Ok(None)
}
