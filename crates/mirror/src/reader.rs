//! Reads the records of one partition from either cluster, for comparisons.

use crate::pair::TopicPair;
use crate::piece::BATCH_BYTES_MAX;
use crate::source::{ReadRequest, Source, SourceTopic};
use crate::{Mirror, MirrorError};
use seedlog_records::{BadBatch, Batch, Record};
use seedlog_runtime::buggify::Threshold;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

/// How many offsets of both sides are compared at once.
pub(crate) const WINDOW_OFFSETS_MAX: Threshold<u64> = Threshold::new(1 << 16, "short_steps", 64);

/// A read of a well compressed partition can have far more records.
const CURSOR_RECORDS_MAX: usize = 1 << 15;

pub(crate) struct PartitionReader<'a> {
    cluster: &'a dyn Source,
    topic: &'a SourceTopic,
    partition: u32,
}

/// Both sides of one partition.
pub(crate) struct ReaderPair<'a> {
    pub original: PartitionReader<'a>,
    pub copy: PartitionReader<'a>,
}

/// What a comparison needs to know about a record.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RecordDigest {
    pub offset: u64,
    pub key_hash: Option<u64>,
    pub is_tombstone: bool,
    pub append_time_ms: i64,
    /// Of the key, the value and the headers.
    content_hash: u64,
    timestamp_ms: i64,
}

/// Reads the records of a partition one by one.
pub(crate) struct RecordCursor<'a> {
    reader: &'a PartitionReader<'a>,
    buffered: VecDeque<RecordDigest>,
    unread: Range<u64>,
}

impl RecordDigest {
    /// Whether one record is a copy of the other. A copy has its own append time. If the original shows its append
    /// time, that is the copy's timestamp.
    pub fn matches(&self, other: &RecordDigest) -> bool {
        let has_same_timestamp = self.timestamp_ms == other.timestamp_ms
            || self.timestamp_ms == other.append_time_ms
            || other.timestamp_ms == self.append_time_ms;
        has_same_timestamp && self.offset == other.offset && self.content_hash == other.content_hash
    }
}

impl Mirror {
    /// The copy must exist.
    pub(crate) fn readers<'a>(&'a self, pair: &'a TopicPair, partition: u32) -> ReaderPair<'a> {
        ReaderPair {
            original: PartitionReader { cluster: &*self.source, topic: &pair.source, partition },
            copy: PartitionReader { cluster: &self.destination, topic: pair.copy_as_source(), partition },
        }
    }
}

impl PartitionReader<'_> {
    /// Whether compaction may have removed the record at `offset`.
    pub fn may_have_compacted(&self, offset: u64) -> bool {
        let partition = self.topic.partitions.get(self.partition as usize);
        self.topic.is_compacted || partition.is_some_and(|partition| offset < partition.clean_end)
    }

    /// `None` in a gap.
    pub async fn record(&self, offset: u64) -> Result<Option<RecordDigest>, MirrorError> {
        self.first_record(offset..offset + 1).await
    }

    pub async fn first_record(&self, mut range: Range<u64>) -> Result<Option<RecordDigest>, MirrorError> {
        let mut first = None;
        while first.is_none() && !range.is_empty() {
            range.start = self.scan_once(&range, &mut |digest| first = first.or(Some(digest))).await?;
        }
        Ok(first)
    }

    /// Searches backwards, in growing windows.
    pub async fn last_record(&self, mut range: Range<u64>) -> Result<Option<RecordDigest>, MirrorError> {
        let mut width = 1;
        let mut last = None;
        while last.is_none() && !range.is_empty() {
            width = WINDOW_OFFSETS_MAX.get().min(4 * width);
            let start = range.end.saturating_sub(width).max(range.start);
            self.scan(start..range.end, |digest| last = Some(digest)).await?;
            range.end = start;
        }
        Ok(last)
    }

    /// Returns the offsets in `range` that have a record.
    pub async fn offsets(&self, range: Range<u64>) -> Result<Vec<u64>, MirrorError> {
        let mut found = Vec::new();
        self.scan(range, |digest| found.push(digest.offset)).await?;
        Ok(found)
    }

    pub fn cursor(&self, range: Range<u64>) -> RecordCursor<'_> {
        RecordCursor { reader: self, buffered: VecDeque::new(), unread: range }
    }

    /// Calls `visit` for each record in `range`, in order.
    pub async fn scan(
        &self,
        mut range: Range<u64>,
        mut visit: impl FnMut(RecordDigest) + Send,
    ) -> Result<(), MirrorError> {
        while !range.is_empty() {
            range.start = self.scan_once(&range, &mut visit).await?;
        }
        Ok(())
    }

    /// Visits the records of one read, and returns the offset after them.
    async fn scan_once(
        &self,
        range: &Range<u64>,
        visit: &mut (dyn FnMut(RecordDigest) + Send),
    ) -> Result<u64, MirrorError> {
        let PartitionReader { cluster, topic, partition } = *self;
        let records_max = u32::try_from(range.end - range.start).unwrap_or(u32::MAX);
        let bytes_max = records_max.saturating_mul(1 << 10).min(1 << 20);
        let request = ReadRequest { topic, partition, offset: range.start, records_max, bytes_max, clean_end_min: 0 };
        let read = cluster.read(request).await?;

        for stored in read.batches.into_iter().take_while(|stored| stored.first_offset < range.end) {
            let unreadable = |why: BadBatch| MirrorError::unreadable(&topic.name, partition, stored.first_offset, why);
            let batch = Batch::parse(stored.batch.clone()).map_err(unreadable)?;
            for record in batch.records(BATCH_BYTES_MAX).map_err(unreadable)?.iter_from(stored.skip) {
                let record = record.map_err(unreadable)?;
                let digest = RecordDigest {
                    offset: stored.first_offset + u64::from(record.offset_delta),
                    key_hash: record.key.map(hash_of),
                    is_tombstone: record.value.is_none(),
                    content_hash: content_hash(&record),
                    timestamp_ms: record.timestamp_ms,
                    append_time_ms: stored.append_time_ms,
                };
                if range.contains(&digest.offset) {
                    visit(digest);
                }
            }
        }
        Ok(read.next_offset)
    }
}

impl RecordCursor<'_> {
    /// The offset of the next record. `None` after the last one.
    pub async fn next_offset(&mut self) -> Result<Option<u64>, MirrorError> {
        let RecordCursor { reader, buffered, unread } = self;
        while buffered.is_empty() && !unread.is_empty() {
            let mut first_left_out = None;
            let mut buffer = |digest: RecordDigest| {
                if buffered.len() < CURSOR_RECORDS_MAX {
                    buffered.push_back(digest);
                } else {
                    first_left_out.get_or_insert(digest.offset);
                }
            };
            let read_end = reader.scan_once(unread, &mut buffer).await?;
            unread.start = first_left_out.unwrap_or(read_end);
        }
        Ok(buffered.front().map(|digest| digest.offset))
    }

    /// Takes the record that [`RecordCursor::next_offset`] has found, if it has this offset.
    pub fn take(&mut self, offset: u64) -> Option<RecordDigest> {
        self.buffered.front().filter(|digest| digest.offset == offset)?;
        self.buffered.pop_front()
    }
}

fn hash_of(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

fn content_hash(record: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    record.key.hash(&mut hasher);
    record.value.hash(&mut hasher);
    record.headers.clone().for_each(|header| header.hash(&mut hasher));
    hasher.finish()
}
