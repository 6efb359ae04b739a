//! The checks of a batch before it is proposed, for all APIs: first its bytes, then the limits of its topic.

use crate::error::malformed;
use crate::limits::{HEADER_NAMES_BYTES_MAX, Limits};
use seedlog_api::{ApiError, ELEMENTS_MAX, HEADERS_MAX, is_field};
use seedlog_broker::Partition;
use seedlog_records::{BadBatch, Batch, HEADER_BYTES, Record};
use seedlog_runtime::clock;
use seedlog_state::settings::WriteLimits;

/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;

/// A batch that every reader can decode.
pub(crate) struct ValidBatch {
    pub batch: Batch,
    extremes: Extremes,
    is_from_mirror: bool,
}

/// All that the limits of a topic need to know of the records.
#[derive(Default)]
struct Extremes {
    largest_index: usize,
    largest_bytes: usize,
    oldest_ms: Option<i64>,
    newest_ms: Option<i64>,
    /// The index of the first record without a key.
    first_without_key: Option<usize>,
}

impl ValidBatch {
    /// Checks every record of a producer's batch.
    pub fn new<E: From<BadBatch> + From<ApiError>>(batch: Batch, limits: &Limits) -> Result<ValidBatch, E> {
        ValidBatch::checked(batch, false, limits)
    }

    /// As [`ValidBatch::new`], for a batch that may have been compacted at its source. The empty batch carries a gap.
    pub fn from_mirror(batch: Batch, limits: &Limits) -> Result<ValidBatch, ApiError> {
        if batch.count() == 0 && batch == Batch::empty() {
            return Ok(ValidBatch { batch, extremes: Extremes::default(), is_from_mirror: true });
        }
        ValidBatch::checked(batch, true, limits)
    }

    fn checked<E: From<BadBatch> + From<ApiError>>(
        batch: Batch,
        is_from_mirror: bool,
        limits: &Limits,
    ) -> Result<ValidBatch, E> {
        let count = batch.count() as usize;
        let mut visited = 0;
        let mut all_headers = 0;
        let mut extremes = Extremes::default();
        let visit = |record: &Record<'_>| {
            let size = RecordSize::checked(record)?;
            extremes.add(record, size.bytes);
            all_headers += size.headers;
            visited += 1;
            if count.max(visited) + all_headers / 4 > ELEMENTS_MAX {
                let found = format!("the batch has {count} records and at least {all_headers} headers");
                let limit = format!("the limit is {ELEMENTS_MAX} records, and four headers count as one");
                return Err(E::from(malformed(format!("{found}; {limit}"))));
            }
            Ok(())
        };

        let bytes_max = limits.batch_bytes_max;
        let batch =
            if is_from_mirror { batch.check_with_gaps(bytes_max, visit)? } else { batch.check(bytes_max, visit)? };
        Ok(ValidBatch { batch, extremes, is_from_mirror })
    }

    /// Checks the limits of the partition's topic as this node knows them, or those of a new topic. They may have just
    /// been raised, so a caller lets the leader confirm them before it refuses the batch.
    pub fn check_for(&self, partition: Option<&Partition>, limits: &Limits) -> Result<(), ApiError> {
        // A topic's limits apply to new records. A mirror's source may have accepted these under other limits.
        if self.is_from_mirror {
            return self.check_batch_bytes(limits);
        }

        let checked = self.check_limits(partition.map(Partition::write_limits).unwrap_or_default(), limits);

        // The retry of a batch that is in the log succeeds, even if a limit has been lowered since.
        if checked.is_err()
            && let Some(producer) = self.batch.producer()
            && partition.is_some_and(|partition| partition.has_appended(producer, self.batch.count()))
        {
            return self.check_batch_bytes(limits);
        }
        checked
    }

    fn check_limits(&self, topic: WriteLimits, limits: &Limits) -> Result<(), ApiError> {
        let Extremes { largest_index, largest_bytes, .. } = self.extremes;
        let max = limits.record_ceiling(topic);
        if largest_bytes > max {
            return Err(ApiError::RecordTooLarge { index: largest_index, bytes: largest_bytes, max });
        }

        // The state machine checks this limit too. Refusing the batch here keeps it off the disks.
        let bytes = self.batch.bytes().len();
        if let Some(max) = topic.message_bytes_max.filter(|max| bytes > *max) {
            return Err(ApiError::BatchTooLarge { bytes, max });
        }
        self.check_batch_bytes(limits)?;

        if let Some(index) = self.extremes.first_without_key
            && topic.requires_key
        {
            return Err(ApiError::KeyRequired { index });
        }
        self.check_timestamps(topic)
    }

    fn check_batch_bytes(&self, limits: &Limits) -> Result<(), ApiError> {
        let bytes = self.batch.bytes().len() - HEADER_BYTES;
        let max = limits.batch_bytes_max;
        if bytes > max { Err(ApiError::BatchTooLarge { bytes, max }) } else { Ok(()) }
    }

    fn check_timestamps(&self, topic: WriteLimits) -> Result<(), ApiError> {
        let now_ms = || clock::wall_ms().cast_signed();
        let refuse = |timestamp_ms: i64, side: &str, max_ms: i64| {
            let found = format!("a record has the timestamp {timestamp_ms}, and the node's time is {}", now_ms());
            let what = format!("{found}; the topic's message.timestamp.{side}.max.ms is {max_ms}");
            Err(ApiError::InvalidTimestamp { what })
        };
        if let Some((oldest_ms, max_ms)) = self.extremes.oldest_ms.zip(topic.timestamp_before_ms_max)
            && now_ms().saturating_sub(oldest_ms) > max_ms
        {
            return refuse(oldest_ms, "before", max_ms);
        }
        if let Some((newest_ms, max_ms)) = self.extremes.newest_ms.zip(topic.timestamp_after_ms_max)
            && newest_ms.saturating_sub(now_ms()) > max_ms
        {
            return refuse(newest_ms, "after", max_ms);
        }
        Ok(())
    }
}

impl Extremes {
    fn add(&mut self, record: &Record<'_>, bytes: usize) {
        if bytes > self.largest_bytes {
            self.largest_index = record.offset_delta as usize;
            self.largest_bytes = bytes;
        }
        if record.key.is_none() {
            self.first_without_key.get_or_insert(record.offset_delta as usize);
        }
        let timestamp_ms = record.timestamp_ms;
        if timestamp_ms != NO_TIMESTAMP {
            self.oldest_ms = Some(self.oldest_ms.map_or(timestamp_ms, |oldest_ms| oldest_ms.min(timestamp_ms)));
            self.newest_ms = self.newest_ms.max(Some(timestamp_ms));
        }
    }
}

struct RecordSize {
    /// Of the key, the value and the headers.
    bytes: usize,
    headers: usize,
}

impl RecordSize {
    /// Fails if the record has too many headers, or if their names are too long.
    fn checked(record: &Record<'_>) -> Result<RecordSize, ApiError> {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let mut bytes = length(record.key) + length(record.value);
        let mut headers = 0;
        let mut name_bytes = 0;
        let mut has_field = false;
        for header @ (name, value) in record.headers.clone() {
            name_bytes += name.len();
            // The header for the field `type` does not count for the limits of a record.
            if !has_field && is_field(header) {
                has_field = true;
            } else {
                bytes += name.len() + length(value);
                headers += 1;
            }
        }

        let index = record.offset_delta;
        if headers > HEADERS_MAX {
            return Err(malformed(format!("record {index} has {headers} headers, the limit is {HEADERS_MAX}")));
        }
        if name_bytes > HEADER_NAMES_BYTES_MAX {
            let found = format!("the header names of record {index} have {name_bytes} bytes");
            return Err(malformed(format!("{found}, the limit is {HEADER_NAMES_BYTES_MAX}")));
        }
        Ok(RecordSize { bytes, headers: headers + usize::from(has_field) })
    }
}
