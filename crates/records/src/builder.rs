//! Encodes records as a batch.

use crate::batch::{self, HEADER_BYTES, compress_if_smaller, finalize, set_field};
use crate::varint::{bytes_len, len, put, put_bytes};
use crate::{Batch, Compression, Header};

/// Builds a batch without a producer id. The batch must stay below 2 GiB.
#[derive(Debug)]
pub struct Builder {
    bytes: Vec<u8>,
    count: i32,
    /// The offset delta of the next record.
    next_delta: i32,
    /// The first and the largest timestamp.
    timestamps: Option<(i64, i64)>,
}

impl Builder {
    /// `bytes` is the expected length of the records.
    pub fn with_capacity(bytes: usize) -> Builder {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + bytes);
        bytes.resize(HEADER_BYTES, 0);
        Builder { bytes, count: 0, next_delta: 0, timestamps: None }
    }

    /// Leaves out this many offsets. A record must follow, and the batch must span fewer than 2^31 offsets.
    pub fn skip(&mut self, offsets: u32) {
        self.next_delta = self.next_delta.wrapping_add_unsigned(offsets);
    }

    /// Adds a record. The fields are those of [`Record`](crate::Record).
    pub fn push<'a>(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = Header<'a>> + Clone,
    ) {
        let (first, largest) = self.timestamps.get_or_insert((timestamp_ms, timestamp_ms));
        *largest = timestamp_ms.max(*largest);
        let delta = timestamp_ms.wrapping_sub(*first);
        let offset_delta = self.next_delta.into();
        let count = headers.clone().count() as i64;
        let header_bytes: usize =
            headers.clone().map(|(name, value)| bytes_len(Some(name.as_bytes())) + bytes_len(value)).sum();
        let length = 1 + len(delta) + len(offset_delta) + bytes_len(key) + bytes_len(value) + len(count) + header_bytes;

        let out = &mut self.bytes;
        put(out, length as i64);
        out.push(0);
        put(out, delta);
        put(out, offset_delta);
        put_bytes(out, key);
        put_bytes(out, value);
        put(out, count);
        for (name, value) in headers {
            put_bytes(out, Some(name.as_bytes()));
            put_bytes(out, value);
        }
        self.count += 1;
        self.skip(1);
    }

    /// Uses the codec only if it makes the batch smaller.
    pub fn finish(self, codec: Compression) -> Batch {
        let Builder { bytes, count, next_delta, timestamps } = self;
        let mut bytes = compress_if_smaller(bytes, codec);

        let (first, largest) = timestamps.unwrap_or((-1, -1));
        bytes[batch::MAGIC] = 2;
        set_field(&mut bytes, batch::LAST_OFFSET_DELTA, &next_delta.wrapping_sub(1).to_be_bytes());
        set_field(&mut bytes, batch::BASE_TIMESTAMP, &first.to_be_bytes());
        set_field(&mut bytes, batch::MAX_TIMESTAMP, &largest.to_be_bytes());
        // Producer id, epoch and sequence are -1.
        bytes[batch::PRODUCER_ID..batch::COUNT].fill(0xff);
        set_field(&mut bytes, batch::COUNT, &count.to_be_bytes());
        Batch(finalize(bytes))
    }
}

/// Records with these values, no keys and the timestamp 0.
impl<V: AsRef<[u8]>> FromIterator<V> for Batch {
    fn from_iter<I: IntoIterator<Item = V>>(values: I) -> Batch {
        let mut builder = Builder::with_capacity(0);
        for value in values {
            builder.push(0, None, Some(value.as_ref()), std::iter::empty());
        }
        builder.finish(Compression::None)
    }
}
