//! The checks of a batch before it is proposed, for all APIs: first its bytes, then the limits of its topic.
//!
//! As in Kafka, the limits apply to the compressed size. Only [`DECOMPRESSED_BYTES_MAX`] bounds what a reader must
//! decompress.

use crate::error::malformed;
use crate::limits::{HEADER_NAMES_BYTES_MAX, Limits};
use crate::service::Service;
use crate::topics::defaults::new_topic_settings;
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX, HEADERS_MAX, is_type_header};
use seedlog_broker::Partition;
use seedlog_records::{BadBatch, Batch, HEADER_BYTES, Record};
use seedlog_runtime::clock;
use seedlog_state::settings::WriteLimits;

/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;

/// A batch that every reader can decode.
pub(crate) struct ValidBatch {
    pub batch: Batch,
    summary: RecordSummary,
    is_from_mirror: bool,
}

/// The properties of a batch's records that the limits of a topic apply to. Collecting them once lets the limits be
/// checked repeatedly without decoding the batch again.
#[derive(Default)]
struct RecordSummary {
    largest_index: usize,
    largest_bytes: usize,
    oldest_ms: Option<i64>,
    newest_ms: Option<i64>,
    /// The index of the first record without a key.
    first_without_key: Option<usize>,
}

impl ValidBatch {
    /// Checks every record of a producer's batch.
    pub fn new<E: From<BadBatch> + From<ApiError>>(batch: Batch) -> Result<ValidBatch, E> {
        ValidBatch::checked(batch, false)
    }

    /// As [`ValidBatch::new`], for a batch that a mirror copies from another cluster. Compaction may have left gaps in
    /// its offsets, and an empty batch is allowed so that the mirror can append only a gap.
    pub fn from_mirror(batch: Batch) -> Result<ValidBatch, ApiError> {
        if batch.count() == 0 && batch == Batch::empty() {
            return Ok(ValidBatch { batch, summary: RecordSummary::default(), is_from_mirror: true });
        }
        ValidBatch::checked(batch, true)
    }

    fn checked<E: From<BadBatch> + From<ApiError>>(batch: Batch, is_from_mirror: bool) -> Result<ValidBatch, E> {
        let mut summary = RecordSummary::default();
        let visit = |record: &Record<'_>| {
            summary.add(record, checked_size(record)?);
            Ok::<(), E>(())
        };

        let bytes_max = DECOMPRESSED_BYTES_MAX;
        let batch =
            if is_from_mirror { batch.check_with_gaps(bytes_max, visit)? } else { batch.check(bytes_max, visit)? };
        Ok(ValidBatch { batch, summary, is_from_mirror })
    }

    /// Checks the batch against the limits of the partition's topic, or those of a new topic if `partition` is `None`.
    ///
    /// This node may not know yet that a limit was raised. After an error, the caller should therefore catch up with
    /// the leader and check again.
    pub fn check_for(&self, partition: Option<&Partition>, service: &Service) -> Result<(), ApiError> {
        let limits = service.limits();
        // A topic's limits apply to new records. A mirror's source may have accepted these under other limits.
        if self.is_from_mirror {
            return self.check_node_limits(limits);
        }

        let of_new_topic = || new_topic_settings(service).write_limits();
        let checked = self.check_limits(partition.map_or_else(of_new_topic, Partition::write_limits), limits);

        // The retry of a batch that is in the log succeeds, even if a limit has been lowered since.
        if checked.is_err()
            && let Some(producer) = self.batch.producer()
            && partition.is_some_and(|partition| partition.has_appended(producer, self.batch.count()))
        {
            return self.check_node_limits(limits);
        }
        checked
    }

    /// Checks the limits of the topic and those of the node.
    pub fn check_limits(&self, topic: WriteLimits, limits: &Limits) -> Result<(), ApiError> {
        let RecordSummary { largest_index, largest_bytes, .. } = self.summary;
        let max = limits.record_bytes_ceiling(topic);
        let compressed_bytes = self.batch.bytes().len() - HEADER_BYTES;
        if largest_bytes > max && compressed_bytes > max {
            return Err(ApiError::RecordTooLarge { index: largest_index, bytes: largest_bytes, max });
        }

        // The state machine checks this limit too. Refusing the batch here keeps it off the disks.
        let bytes = self.batch.bytes().len();
        if let Some(max) = topic.message_bytes_max.filter(|max| bytes > *max) {
            return Err(ApiError::BatchTooLarge { bytes, max });
        }
        self.check_node_limits(limits)?;

        if let Some(index) = self.summary.first_without_key
            && topic.requires_key
        {
            return Err(ApiError::KeyRequired { index });
        }
        self.check_timestamps(topic)
    }

    fn check_node_limits(&self, limits: &Limits) -> Result<(), ApiError> {
        let bytes = self.batch.bytes().len() - HEADER_BYTES;
        let max = limits.batch_bytes_max;
        if bytes > max {
            return Err(ApiError::BatchTooLarge { bytes, max });
        }
        Ok(())
    }

    fn check_timestamps(&self, topic: WriteLimits) -> Result<(), ApiError> {
        let now_ms = || clock::wall_ms().cast_signed();
        let refuse = |timestamp_ms: i64, side: &str, max_ms: i64| {
            let found = format!("a record has the timestamp {timestamp_ms}, and the node's time is {}", now_ms());
            let what = format!("{found}; the topic's message.timestamp.{side}.max.ms is {max_ms}");
            Err(ApiError::InvalidTimestamp { what })
        };
        if let Some((oldest_ms, max_ms)) = self.summary.oldest_ms.zip(topic.timestamp_before_ms_max)
            && now_ms().saturating_sub(oldest_ms) > max_ms
        {
            return refuse(oldest_ms, "before", max_ms);
        }
        if let Some((newest_ms, max_ms)) = self.summary.newest_ms.zip(topic.timestamp_after_ms_max)
            && newest_ms.saturating_sub(now_ms()) > max_ms
        {
            return refuse(newest_ms, "after", max_ms);
        }
        Ok(())
    }
}

impl RecordSummary {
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

/// The total size of the key, the value and the headers. Fails if there are too many headers, or if their names are too
/// long.
fn checked_size(record: &Record<'_>) -> Result<usize, ApiError> {
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let mut bytes = length(record.key) + length(record.value);
    let mut headers = 0;
    let mut name_bytes = 0;
    let mut has_type_header = false;
    for header @ (name, value) in record.headers.clone() {
        name_bytes += name.len();
        // The API's record field `type` is stored as a header, which does not count towards the limits.
        if !has_type_header && is_type_header(header) {
            has_type_header = true;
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
    Ok(bytes)
}
