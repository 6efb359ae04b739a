//! Lets a client check a record against the size limits that DescribeTopic reports, before it sends the record.

use crate::v1::{DescribeTopicResponse, Record};
use crate::{encode, record_bytes};
use seedlog_records::{Compression, HEADER_BYTES};

/// The name of the topic setting that limits the size of a compressed batch.
pub const MAX_MESSAGE_BYTES: &str = "max.message.bytes";

impl DescribeTopicResponse {
    /// The topic's own `max.message.bytes`, if it has one.
    pub fn message_bytes_max(&self) -> Option<u64> {
        self.configs.iter().find(|config| config.name == MAX_MESSAGE_BYTES)?.value.parse().ok()
    }

    /// Whether a batch with only this record is within the topic's size limits.
    pub fn has_room_for(&self, record: &Record, codec: Compression) -> bool {
        if record_bytes(record) as u64 <= self.record_bytes_max {
            return true;
        }
        // A topic's own `max.message.bytes` applies to the compressed batch, so a larger record may still fit.
        if self.message_bytes_max().is_none() {
            return false;
        }
        let batch = encode(std::slice::from_ref(record), 0, codec);
        batch.is_ok_and(|batch| (batch.bytes().len() - HEADER_BYTES) as u64 <= self.batch_bytes_max)
    }
}
