//! Decodes records. All numbers and lengths are [varints](crate::varint).
//!
//! ```text
//! record: | length | attributes u8 | timestamp delta | offset delta | key | value | header count | headers |
//! header: | name | value |
//! ```

use crate::BadBatch;
use crate::varint::{take, take_bytes};
use bytes::Bytes;

/// The hard limit on headers per record, needed because a few compressed bytes can expand to millions of them. Nodes
/// apply a lower limit of their own.
const HEADERS_MAX: i64 = 4096;

/// The decompressed records of a batch. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Records {
    pub(crate) bytes: Bytes,
    pub(crate) base_timestamp_ms: i64,
}

/// A record inside [`Records::bytes`]. `None` is null, which differs from empty.
#[derive(Debug, Clone)]
pub struct Record<'a> {
    /// The record's offset minus the base offset of the batch. Without gaps, this is its position in the batch.
    pub offset_delta: u32,
    /// The encoded length.
    pub bytes: usize,
    /// The producer's time in milliseconds since 1970.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: Headers<'a>,
}

/// A name and a value. A name may occur several times.
pub type Header<'a> = (&'a str, Option<&'a [u8]>);

/// The headers of a record, in their order.
#[derive(Debug, Clone)]
pub struct Headers<'a>(&'a [u8]);

impl<'a> Iterator for Headers<'a> {
    type Item = Header<'a>;

    fn next(&mut self) -> Option<Header<'a>> {
        let name = take_bytes(&mut self.0).flatten()?;
        let name = str::from_utf8(name).ok()?;
        let value = take_bytes(&mut self.0)?;
        Some((name, value))
    }
}

impl Records {
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The records with an offset delta of at least `first_delta`. An error is the last item.
    pub fn iter_from(&self, first_delta: u32) -> impl Iterator<Item = Result<Record<'_>, BadBatch>> {
        let mut cursor =
            RecordCursor { rest: &self.bytes, base_timestamp_ms: self.base_timestamp_ms, index: 0, delta_min: 0 };
        std::iter::from_fn(move || {
            while !cursor.rest.is_empty() {
                match cursor.decode(first_delta) {
                    Ok(None) => {}
                    Ok(Some(record)) => return Some(Ok(record)),
                    Err(bad) => {
                        cursor.rest = &[];
                        return Some(Err(bad));
                    }
                }
            }
            None
        })
    }
}

struct RecordCursor<'a> {
    rest: &'a [u8],
    base_timestamp_ms: i64,
    /// The position of the next record in the batch.
    index: u32,
    /// The lowest valid offset delta for the next record, since deltas must increase.
    delta_min: u32,
}

impl<'a> RecordCursor<'a> {
    /// Moves past the next record. Returns it unless it comes before `first_delta`.
    #[inline(always)]
    fn decode(&mut self, first_delta: u32) -> Result<Option<Record<'a>>, BadBatch> {
        let index = self.index;
        let bad = |field| BadBatch::Record { index, field };
        let length_before = self.rest.len();
        let mut fields = take_bytes(&mut self.rest).flatten().ok_or_else(|| bad("length"))?;
        let bytes = length_before - self.rest.len();
        self.index += 1;

        if fields.split_off_first() != Some(&0) {
            return Err(bad("attribute byte"));
        }
        let timestamp_delta = take::<64>(&mut fields).ok_or_else(|| bad("timestamp"))?;
        let timestamp_ms = self.base_timestamp_ms.wrapping_add(timestamp_delta);
        let offset_delta = take::<32>(&mut fields).filter(|delta| *delta >= i64::from(self.delta_min));
        let offset_delta = offset_delta.ok_or_else(|| bad("offset delta"))? as u32;
        self.delta_min = offset_delta + 1;
        if offset_delta < first_delta {
            return Ok(None);
        }

        let key = take_bytes(&mut fields).ok_or_else(|| bad("key"))?;
        let value = take_bytes(&mut fields).ok_or_else(|| bad("value"))?;

        let count = take::<32>(&mut fields).filter(|count| *count >= 0).ok_or_else(|| bad("header count"))?;
        if count > HEADERS_MAX {
            return Err(BadBatch::Headers { index, count, max: HEADERS_MAX });
        }
        let mut rest = Headers(fields);
        for _ in 0..count {
            rest.next().ok_or_else(|| bad("header, or a header name that is not UTF-8"))?;
        }
        if !rest.0.is_empty() {
            return Err(bad("length"));
        }

        Ok(Some(Record { offset_delta, bytes, timestamp_ms, key, value, headers: Headers(fields) }))
    }
}
