//! Decodes records. All numbers and lengths are [varints](crate::varint).
//!
//! ```text
//! record: | length | attributes u8 | timestamp delta | offset delta | key | value | header count | headers |
//! header: | name | value |
//! ```

use crate::BadBatch;
use crate::varint::{take, take_bytes};
use bytes::Bytes;

/// A few compressed bytes can hold millions of headers. A node has a lower limit.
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
    /// The position in the batch, from 0.
    pub index: u32,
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

    /// The records from the position `first` on. An error is the last item.
    pub fn from(&self, first: u32) -> impl Iterator<Item = Result<Record<'_>, BadBatch>> {
        let mut rest = &self.bytes[..];
        let mut index = 0;
        std::iter::from_fn(move || {
            while !rest.is_empty() {
                let this = index;
                let before = rest.len();
                index += 1;
                let record = match take_bytes(&mut rest).flatten() {
                    Some(_) if this < first => continue,
                    Some(fields) => self.decode(this, before - rest.len(), fields),
                    None => Err(BadBatch::Record { index: this, field: "length" }),
                };
                if record.is_err() {
                    rest = &[];
                }
                return Some(record);
            }
            None
        })
    }

    fn decode<'a>(&self, index: u32, bytes: usize, mut fields: &'a [u8]) -> Result<Record<'a>, BadBatch> {
        let bad = |field| BadBatch::Record { index, field };
        if fields.split_off_first() != Some(&0) {
            return Err(bad("attribute byte"));
        }
        let timestamp_delta = take::<64>(&mut fields).ok_or_else(|| bad("timestamp"))?;
        let timestamp_ms = self.base_timestamp_ms.wrapping_add(timestamp_delta);
        let offset_delta = take::<32>(&mut fields);
        if offset_delta != Some(i64::from(index)) {
            return Err(bad("offset delta"));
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

        Ok(Record { index, bytes, timestamp_ms, key, value, headers: Headers(fields) })
    }
}
