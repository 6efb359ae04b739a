//! A batch as Apache Kafka stores it. Unlike a [`Batch`], it can be a transaction marker, have the broker's append
//! time, or carry the delete horizon of its tombstones (KIP-534). Compaction can have removed its last records, or all.

use crate::batch::{self, APPEND_TIME, CONTROL, HEADER_BYTES, TRANSACTIONAL};
use crate::batch::{expect_field, get_field, verify_checksum};
use crate::{BadBatch, Batch, Builder, Compression, Records};
use bytes::Bytes;
use std::ops::Range;

/// Bits of the attributes.
const CODEC: u16 = 7;
pub(crate) const DELETE_HORIZON: u8 = 64;
/// The key of an abort marker ends with this type, after a version of two bytes.
const ABORT_TYPE: [u8; 2] = [0, 0];

/// The bytes of one batch with a valid checksum.
pub(crate) struct BrokerBatch {
    bytes: Bytes,
    /// The offsets that the batch had when it was written.
    pub offsets: Range<u64>,
}

impl BrokerBatch {
    /// Removes the first batch from `rest`. Returns `None` if it is incomplete, as the last one of a response may be.
    pub fn take(rest: &mut Bytes) -> Result<Option<BrokerBatch>, BadBatch> {
        let Some(&version) = rest.get(batch::MAGIC) else { return Ok(None) };
        if version < 2 {
            return Err(BadBatch::OldFormat { version });
        }
        expect_field("magic byte", version.into(), 2)?;

        let counted = u32::from_be_bytes(get_field(rest, batch::LENGTH));
        let length = batch::LEADER_EPOCH + counted as usize;
        if length < HEADER_BYTES {
            return Err(BadBatch::Short { bytes: length });
        }
        if length > rest.len() {
            return Ok(None);
        }
        let bytes = rest.split_to(length);
        verify_checksum(&bytes)?;

        let first = i64::from_be_bytes(get_field(&bytes, 0));
        let last_delta = i32::from_be_bytes(get_field(&bytes, batch::LAST_OFFSET_DELTA));
        let last = first.saturating_add(last_delta.into());
        if first < 0 || last < first || last == i64::MAX || last_delta == i32::MAX {
            return Err(BadBatch::Offsets { first, last });
        }
        Ok(Some(BrokerBatch { bytes, offsets: first.cast_unsigned()..last.cast_unsigned() + 1 }))
    }

    /// The producer whose transaction the batch belongs to, or ends.
    pub fn transactional_producer_id(&self) -> Option<i64> {
        self.has_flag(TRANSACTIONAL).then(|| i64::from_be_bytes(get_field(&self.bytes, batch::PRODUCER_ID)))
    }

    pub fn is_marker(&self) -> bool {
        self.has_flag(CONTROL)
    }

    pub fn is_abort_marker(&self, bytes_max: usize) -> Result<bool, BadBatch> {
        if !self.is_marker() || self.count() == 0 {
            return Ok(false);
        }
        let records = self.records(bytes_max)?;
        let marker = records.iter_from(0).next().transpose()?;
        Ok(marker.and_then(|marker| marker.key?.get(2..4)) == Some(&ABORT_TYPE))
    }

    /// The same records as a batch without a producer, whose deltas count from `offsets.start`. `None` if there are no
    /// records. A batch that is already as its producer wrote it is not decompressed.
    pub fn normalize(self, bytes_max: usize) -> Result<Option<Batch>, BadBatch> {
        if self.count() == 0 {
            return Ok(None);
        }
        let codec = self.codec()?;
        let span = self.offsets.end - self.offsets.start;
        if u64::from(self.count()) == span && !self.has_flag(APPEND_TIME | DELETE_HORIZON) {
            return Ok(Some(Batch::parse(self.bytes)?.with_producer(None)));
        }

        let append_time_ms = self.has_flag(APPEND_TIME).then(|| Batch::timestamp_ms_max_of(&self.bytes));
        let records = self.records(bytes_max)?;
        let mut builder = Builder::with_capacity(records.bytes().len());
        let mut count = 0;
        let mut next_delta = 0;
        for record in records.iter_from(0) {
            let record = record?;
            if u64::from(record.offset_delta) >= span {
                return Err(BadBatch::Record { index: count, field: "offset delta" });
            }
            builder.skip(record.offset_delta - next_delta);
            builder.push(append_time_ms.unwrap_or(record.timestamp_ms), record.key, record.value, record.headers);
            next_delta = record.offset_delta + 1;
            count += 1;
        }
        expect_field("record count", self.count().into(), count.into())?;
        Ok(Some(builder.finish(codec)))
    }

    fn count(&self) -> u32 {
        u32::from_be_bytes(get_field(&self.bytes, batch::COUNT))
    }

    fn has_flag(&self, flags: u8) -> bool {
        self.bytes[batch::ATTRIBUTES + 1] & flags != 0
    }

    /// Fails for an unknown attribute, which could change the meaning of the records.
    fn codec(&self) -> Result<Compression, BadBatch> {
        let found = u16::from_be_bytes(get_field(&self.bytes, batch::ATTRIBUTES));
        let known = CODEC | u16::from(APPEND_TIME | TRANSACTIONAL | CONTROL | DELETE_HORIZON);
        let codec = Compression::ALL.get(usize::from(found & CODEC)).filter(|_| found & !known == 0);
        codec.copied().ok_or(BadBatch::Attributes { found })
    }

    /// With a delete horizon, the base timestamp is that horizon, and the records' deltas count from it as usual.
    fn records(&self, bytes_max: usize) -> Result<Records, BadBatch> {
        let bytes = self.codec()?.decompress(self.bytes.slice(HEADER_BYTES..), bytes_max)?;
        Ok(Records { bytes, base_timestamp_ms: i64::from_be_bytes(get_field(&self.bytes, batch::BASE_TIMESTAMP)) })
    }
}
