//! Reads the records of one partition from either cluster, for comparisons.

use super::pair::TopicPair;
use super::piece::BATCH_BYTES_MAX;
use super::source::{ReadRequest, Source, SourceTopic};
use super::{Mirror, MirrorError};
use seedlog_records::{BadBatch, Batch, Record};
use seedlog_runtime::buggify::Threshold;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;

/// How many offsets of both sides are compared at once.
pub(super) const WINDOW_OFFSETS_MAX: Threshold<u64> = Threshold::new(1 << 16, "short_steps", 64);

pub(super) struct PartitionReader<'a> {
    cluster: &'a dyn Source,
    topic: &'a SourceTopic,
    partition: u32,
}

/// Both sides of one partition.
pub(super) struct ReaderPair<'a> {
    pub original: PartitionReader<'a>,
    pub copy: PartitionReader<'a>,
}

/// What a comparison needs to know about a record.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecordDigest {
    pub offset: u64,
    /// Of the key, the value and the headers.
    pub content_hash: u64,
    timestamp_ms: i64,
    append_time_ms: i64,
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
    pub(super) fn readers<'a>(&'a self, pair: &'a TopicPair, partition: u32) -> ReaderPair<'a> {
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
            range.start = self.scan_once(&range, &mut |digest, _| first = first.or(Some(digest))).await?;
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
            self.scan(start..range.end, |digest, _| last = Some(digest)).await?;
            range.end = start;
        }
        Ok(last)
    }

    /// Returns the offsets in `range` that have a record.
    pub async fn offsets(&self, range: Range<u64>) -> Result<Vec<u64>, MirrorError> {
        let mut found = Vec::new();
        self.scan(range, |digest, _| found.push(digest.offset)).await?;
        Ok(found)
    }

    /// Calls `visit` for each record in `range`, in order.
    pub async fn scan(
        &self,
        mut range: Range<u64>,
        mut visit: impl FnMut(RecordDigest, &Record<'_>) + Send,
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
        visit: &mut (dyn FnMut(RecordDigest, &Record<'_>) + Send),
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
                    content_hash: content_hash(&record),
                    timestamp_ms: record.timestamp_ms,
                    append_time_ms: stored.append_time_ms,
                };
                if range.contains(&digest.offset) {
                    visit(digest, &record);
                }
            }
        }
        Ok(read.next_offset)
    }
}

fn content_hash(record: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    record.key.hash(&mut hasher);
    record.value.hash(&mut hasher);
    record.headers.clone().for_each(|header| header.hash(&mut hasher));
    hasher.finish()
}
