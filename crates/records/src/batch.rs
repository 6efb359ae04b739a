//! [`Batch`] is Kafka's record batch, kept in its encoded form. All header fields are big endian, and the constants
//! below give their byte positions.
//!
//! ```text
//!  0  base offset       i64     21  attributes         u16     43  producer id     i64
//!  8  length from 12 on i32     23  last offset delta  i32     51  producer epoch  i16
//! 12  leader epoch      i32     27  base timestamp     i64     53  base sequence   i32
//! 16  magic: 2          i8      35  max timestamp      i64     57  record count    i32
//! 17  CRC-32C from 21   u32                                    61  the records, compressed together
//! ```
//! A producer's records have consecutive offsets. Compaction removes records, so a stored batch can span more offsets
//! than it has records. Its last offset always belongs to a record.

use crate::{BadBatch, Builder, Compression, ProducerSequence, Record, Records};
use bytes::Bytes;

pub const HEADER_BYTES: usize = 61;
pub(crate) const LENGTH: usize = 8;
pub(crate) const LEADER_EPOCH: usize = 12;
pub(crate) const MAGIC: usize = 16;
const CRC: usize = 17;
pub(crate) const ATTRIBUTES: usize = 21;
pub(crate) const LAST_OFFSET_DELTA: usize = 23;
pub(crate) const BASE_TIMESTAMP: usize = 27;
pub(crate) const MAX_TIMESTAMP: usize = 35;
pub(crate) const PRODUCER_ID: usize = 43;
const PRODUCER_EPOCH: usize = 51;
const BASE_SEQUENCE: usize = 53;
pub(crate) const COUNT: usize = 57;
/// Bits in the second byte of the attributes.
pub(crate) const APPEND_TIME: u8 = 8;
pub(crate) const TRANSACTIONAL: u8 = 16;
pub(crate) const CONTROL: u8 = 32;

/// The bytes of exactly one batch, whose header is consistent. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch(pub(crate) Bytes);

impl Batch {
    /// Wraps `bytes` after checking only the header. [`Batch::check`] verifies the checksum and the records.
    ///
    /// # Errors
    /// The same as for [`Batch::span_of`].
    pub fn parse(bytes: Bytes) -> Result<Batch, BadBatch> {
        Batch::span_of(&bytes)?;
        Ok(Batch(bytes))
    }

    /// The number of offsets according to the header.
    ///
    /// # Errors
    /// If the version is not 2, or if the length or the two counts do not fit.
    #[inline]
    pub fn span_of(bytes: &[u8]) -> Result<u32, BadBatch> {
        if bytes.len() < HEADER_BYTES {
            return Err(BadBatch::Short { bytes: bytes.len() });
        }

        let number = |at| i32::from_be_bytes(get_field(bytes, at));
        expect_field("magic byte", bytes[MAGIC].into(), 2)?;
        expect_field("length", number(LENGTH).into(), (bytes.len() - LEADER_EPOCH) as i64)?;
        let count = u32::try_from(number(COUNT)).map_err(|_| BadBatch::Count { found: number(COUNT) })?;
        let last_delta = i64::from(number(LAST_OFFSET_DELTA));
        let has_gaps = count > 0 && last_delta >= i64::from(count);
        if !has_gaps {
            expect_field("last offset delta", last_delta, i64::from(count) - 1)?;
        }
        Ok((last_delta + 1) as u32)
    }

    /// A batch without records and offsets. Kafka clients cannot read it.
    pub fn empty() -> Batch {
        Builder::with_capacity(0).finish(Compression::None)
    }

    /// A control batch with one offset, which says that a transaction of the producer 0 has committed. Kafka clients
    /// move past it, and do not deliver it. A log does not accept such a batch.
    pub fn commit_marker() -> Batch {
        // Key: version 0, type 1 (commit). Value: version 0, coordinator epoch 0.
        let mut builder = Builder::with_capacity(0);
        builder.push(0, Some(&[0, 0, 0, 1]), Some(&[0; 6]), std::iter::empty());

        let mut bytes = Vec::from(builder.finish(Compression::None).0);
        bytes[ATTRIBUTES + 1] = TRANSACTIONAL | CONTROL;
        bytes[PRODUCER_ID..BASE_SEQUENCE].fill(0);
        Batch(finalize(bytes))
    }

    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// The number of offsets from the base offset through the last record.
    #[inline]
    pub fn span(&self) -> u32 {
        u32::from_be_bytes(get_field(&self.0, LAST_OFFSET_DELTA)).wrapping_add(1)
    }

    /// The checksum in the header.
    pub fn checksum(&self) -> u32 {
        u32::from_be_bytes(get_field(&self.0, CRC))
    }

    /// The number of records.
    #[inline]
    pub fn count(&self) -> u32 {
        u32::from_be_bytes(get_field(&self.0, COUNT))
    }

    #[inline]
    pub fn producer(&self) -> Option<ProducerSequence> {
        Batch::producer_of(&self.0)
    }

    /// The producer in the header. `None` if the id is negative, or if the header is not complete.
    #[inline]
    pub fn producer_of(bytes: &[u8]) -> Option<ProducerSequence> {
        let header = bytes.get(..HEADER_BYTES)?;
        Some(ProducerSequence {
            id: i64::from_be_bytes(get_field(header, PRODUCER_ID)).try_into().ok()?,
            epoch: u16::from_be_bytes(get_field(header, PRODUCER_EPOCH)),
            sequence: u32::from_be_bytes(get_field(header, BASE_SEQUENCE)),
        })
    }

    /// Whether the batch belongs to a transaction of its producer.
    #[inline]
    pub fn is_transactional(&self) -> bool {
        Batch::has_transactional_flag(&self.0)
    }

    /// As [`Batch::is_transactional`]. False if the header is not complete.
    #[inline]
    pub fn has_transactional_flag(bytes: &[u8]) -> bool {
        bytes.get(..HEADER_BYTES).is_some_and(|header| header[ATTRIBUTES + 1] & TRANSACTIONAL != 0)
    }

    /// Whether the batch is a marker, and has no records for applications.
    pub fn is_control(&self) -> bool {
        self.0[ATTRIBUTES + 1] & CONTROL != 0
    }

    /// The largest timestamp according to the header, in milliseconds since 1970. -1 if the header is not complete.
    #[inline]
    pub fn timestamp_ms_max_of(bytes: &[u8]) -> i64 {
        bytes.get(..HEADER_BYTES).map_or(-1, |header| i64::from_be_bytes(get_field(header, MAX_TIMESTAMP)))
    }

    /// A copy in which Kafka clients see `time_ms` as the timestamp of each record ("LogAppendTime"). A log does not
    /// accept such a batch.
    pub fn with_append_time(&self, time_ms: i64) -> Batch {
        let mut bytes = self.0.to_vec();
        bytes[ATTRIBUTES + 1] |= APPEND_TIME;
        set_field(&mut bytes, MAX_TIMESTAMP, &time_ms.to_be_bytes());
        Batch(finalize(bytes))
    }

    /// The same records from another producer and outside a transaction, with a new checksum. Copies the bytes only if
    /// they are shared.
    pub fn with_producer(self, producer: Option<ProducerSequence>) -> Batch {
        if self.producer() == producer && !self.is_transactional() {
            return self;
        }
        let mut bytes = Vec::from(self.0);
        bytes[ATTRIBUTES + 1] &= !TRANSACTIONAL;
        bytes[PRODUCER_ID..COUNT].fill(0xff);
        if let Some(ProducerSequence { id, epoch, sequence }) = producer {
            set_field(&mut bytes, PRODUCER_ID, &id.to_be_bytes());
            set_field(&mut bytes, PRODUCER_EPOCH, &epoch.to_be_bytes());
            set_field(&mut bytes, BASE_SEQUENCE, &sequence.to_be_bytes());
        }
        Batch(finalize(bytes))
    }

    /// The same records in a transaction of `producer`.
    pub fn in_transaction(self, producer: ProducerSequence) -> Batch {
        let mut bytes = Vec::from(self.with_producer(Some(producer)).0);
        bytes[ATTRIBUTES + 1] |= TRANSACTIONAL;
        Batch(finalize(bytes))
    }

    /// # Errors
    /// If the attributes have anything but a known codec and the transactional bit.
    pub fn compression(&self) -> Result<Compression, BadBatch> {
        let found = u16::from_be_bytes(get_field(&self.0, ATTRIBUTES));
        let codec = found & !u16::from(TRANSACTIONAL);
        Compression::ALL.get(usize::from(codec)).copied().ok_or(BadBatch::Attributes { found })
    }

    /// Decompresses the records. Without a codec, nothing is copied and `bytes_max` does not apply.
    ///
    /// # Errors
    /// If the records do not decompress, or have more than `bytes_max` bytes then.
    pub fn records(&self, bytes_max: usize) -> Result<Records, BadBatch> {
        let bytes = self.compression()?.decompress(self.0.slice(HEADER_BYTES..), bytes_max)?;
        Ok(Records { bytes, base_timestamp_ms: i64::from_be_bytes(get_field(&self.0, BASE_TIMESTAMP)) })
    }

    /// Validates the whole batch, and calls `visit` for each record. Returns the batch as the log stores it: with 0 as
    /// base offset and leader epoch, and with the correct maximum timestamp, which some clients omit.
    ///
    /// # Errors
    /// The first fault of the batch, or the first error of `visit`. `bytes_max` is that of [`Batch::records`].
    pub fn check<E: From<BadBatch>>(
        self,
        bytes_max: usize,
        visit: impl FnMut(&Record<'_>) -> Result<(), E>,
    ) -> Result<Batch, E> {
        expect_field("last offset delta", i64::from(self.span()) - 1, i64::from(self.count()) - 1)?;
        self.check_with_gaps(bytes_max, visit)
    }

    /// As [`Batch::check`], but the offsets of the records need not be consecutive.
    ///
    /// # Errors
    /// The same as for [`Batch::check`].
    pub fn check_with_gaps<E: From<BadBatch>>(
        self,
        bytes_max: usize,
        mut visit: impl FnMut(&Record<'_>) -> Result<(), E>,
    ) -> Result<Batch, E> {
        verify_checksum(&self.0)?;
        if let Some(ProducerSequence { id, epoch, sequence }) = self.producer() {
            ProducerSequence::new(id, epoch.into(), sequence.into())?;
        }

        let mut count = 0;
        let mut span = 0;
        let mut newest = None;
        for record in self.records(bytes_max)?.iter_from(0) {
            let record = record?;
            count += 1;
            span = record.offset_delta + 1;
            newest = newest.max(Some(record.timestamp_ms));
            visit(&record)?;
        }
        expect_field("record count", self.count().into(), count)?;
        let newest = newest.ok_or(BadBatch::Count { found: 0 })?.to_be_bytes();
        if span != self.span() {
            return Err(BadBatch::Record { index: self.count() - 1, field: "offset delta" }.into());
        }

        let stored = [(0, &[0; 8][..]), (LEADER_EPOCH, &[0; 4]), (MAX_TIMESTAMP, &newest)];
        if stored.iter().all(|(at, field)| self.0[*at..].starts_with(field)) {
            return Ok(self);
        }

        let mut bytes = Vec::from(self.0);
        for (at, field) in &stored {
            set_field(&mut bytes, *at, field);
        }
        Ok(Batch(finalize(bytes)))
    }

    /// The batch with only the records for which `keep` is true. They keep their offset deltas, and the batch ends with
    /// the last of them. It keeps its codec unless that makes it larger. A changed batch belongs to no transaction.
    ///
    /// # Errors
    /// If the records do not decode. `bytes_max` is that of [`Batch::records`].
    pub fn filter(&self, bytes_max: usize, mut keep: impl FnMut(&Record<'_>) -> bool) -> Result<Batch, BadBatch> {
        let records = self.records(bytes_max)?;
        let mut kept = self.0[..HEADER_BYTES].to_vec();
        let mut count: u32 = 0;
        let mut last_delta = 0;
        let mut newest = i64::MIN;
        let mut position = 0;
        for record in records.iter_from(0) {
            let record = record?;
            if keep(&record) {
                kept.extend_from_slice(&records.bytes[position..position + record.bytes]);
                count += 1;
                last_delta = record.offset_delta;
                newest = newest.max(record.timestamp_ms);
            }
            position += record.bytes;
        }

        if count == self.count() {
            return Ok(self.clone());
        }
        if count == 0 {
            return Ok(Batch::empty());
        }
        set_field(&mut kept, COUNT, &count.to_be_bytes());
        set_field(&mut kept, LAST_OFFSET_DELTA, &last_delta.to_be_bytes());
        set_field(&mut kept, MAX_TIMESTAMP, &newest.to_be_bytes());
        Ok(Batch(finalize(compress_if_smaller(kept, self.compression()?))))
    }
}

#[inline]
pub(crate) fn expect_field(field: &'static str, found: i64, expected: i64) -> Result<(), BadBatch> {
    if found == expected { Ok(()) } else { Err(BadBatch::Field { field, found, expected }) }
}

#[inline]
pub(crate) fn get_field<const N: usize>(batch: &[u8], at: usize) -> [u8; N] {
    *batch[at..].first_chunk().expect("the header is complete")
}

pub(crate) fn set_field(batch: &mut [u8], at: usize, field: &[u8]) {
    batch[at..at + field.len()].copy_from_slice(field);
}

pub(crate) fn verify_checksum(batch: &[u8]) -> Result<(), BadBatch> {
    let found = u32::from_be_bytes(get_field(batch, CRC));
    let computed = checksum(batch);
    if found == computed { Ok(()) } else { Err(BadBatch::Checksum { found, computed }) }
}

fn checksum(batch: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(&batch[ATTRIBUTES..])
}

/// Compresses the records of `batch` if that makes it smaller, and sets its attributes.
pub(crate) fn compress_if_smaller(mut batch: Vec<u8>, mut codec: Compression) -> Vec<u8> {
    match codec.compress(&batch[HEADER_BYTES..]) {
        Some(records) if HEADER_BYTES + records.len() < batch.len() => {
            batch = [&batch[..HEADER_BYTES], &records].concat()
        }
        _ => codec = Compression::None,
    }
    set_field(&mut batch, ATTRIBUTES, &(codec as u16).to_be_bytes());
    batch
}

/// Fills in the length and the checksum.
pub(crate) fn finalize(mut batch: Vec<u8>) -> Bytes {
    let length = (batch.len() - LEADER_EPOCH) as u32;
    let crc = checksum(&batch);
    set_field(&mut batch, LENGTH, &length.to_be_bytes());
    set_field(&mut batch, CRC, &crc.to_be_bytes());
    batch.into()
}
