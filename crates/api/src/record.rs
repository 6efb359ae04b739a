//! Converts between `log.v1.Record` and the records of a batch.

use crate::ApiError;
use crate::ELEMENTS_MAX;
use crate::v1::{Header, Record, StoredBatch};
use bytes::Bytes;
use seedlog_records::{BadBatch, Batch, Builder, Compression};

/// The header that stores `Record::type` as a decimal number, because Kafka's record format has no such field.
const TYPE_HEADER: &str = "seedlog.type";
/// The maximum decompressed size of any batch in a log.
pub const DECOMPRESSED_BYTES_MAX: usize = 6 << 20;

/// Encodes records without their offsets, terms and append times. A record without a timestamp gets `now_ms`.
///
/// # Errors
/// If a tombstone or a null header has a value.
pub fn encode(records: &[Record], now_ms: u64, codec: Compression) -> Result<Batch, ApiError> {
    let mut builder = Builder::with_capacity(records.iter().map(|record| 16 + record_bytes(record)).sum());
    for (index, record) in records.iter().enumerate() {
        if record.tombstone && !record.value.is_empty() {
            return Err(ApiError::Malformed { what: format!("record {index} is a tombstone, but has a value") });
        }
        if record.headers.iter().any(|header| header.is_null && !header.value.is_empty()) {
            return Err(ApiError::Malformed { what: format!("a header of record {index} is null, but has a value") });
        }

        let time = record.timestamp_ms.unwrap_or(now_ms as i64);
        let key = record.key.as_deref();
        let value = (!record.tombstone).then_some(&record.value[..]);
        let headers =
            record.headers.iter().map(|header| (&*header.name, (!header.is_null).then_some(&header.value[..])));
        if record.r#type == 0 {
            builder.push(time, key, value, headers);
            continue;
        }
        let kind = record.r#type.to_string();
        builder.push(time, key, value, headers.chain([(TYPE_HEADER, Some(kind.as_bytes()))]));
    }
    Ok(builder.finish(codec))
}

impl Header {
    pub fn new(name: impl Into<String>, value: impl Into<Bytes>) -> Header {
        Header { name: name.into(), value: value.into(), is_null: false }
    }
}

/// Whether the header is the one that stores the field `type` of `log.v1.Record`.
pub fn is_type_header((name, value): seedlog_records::Header<'_>) -> bool {
    name == TYPE_HEADER && value.is_some_and(|value| value.len() <= 10)
}

impl StoredBatch {
    /// Decodes the records, omitting those that `skip` excludes. The results share the memory of the batch.
    ///
    /// # Errors
    /// If the batch does not decode.
    pub fn decode_records(&self) -> Result<Vec<Record>, BadBatch> {
        let batch = Batch::parse(self.batch.clone())?;
        let records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        let mut decoded = Vec::with_capacity(ELEMENTS_MAX.min(batch.count() as usize));
        for record in records.iter_from(self.skip) {
            decoded.push(self.record(record?, |part| records.bytes().slice_ref(part)));
        }
        Ok(decoded)
    }

    /// As [`StoredBatch::decode_records`], but stops after [`ELEMENTS_MAX`] records and headers,
    /// and advances `skip` past them. A small batch can hold a million records, which take 20 times the memory when
    /// they are decoded. Returns no records if none are left.
    ///
    /// # Errors
    /// If the batch does not decode.
    pub fn take_records(&mut self) -> Result<Vec<Record>, BadBatch> {
        let batch = Batch::parse(self.batch.clone())?;
        if self.skip >= batch.span() {
            return Ok(Vec::new());
        }

        let records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        let mut decoded = Vec::with_capacity(ELEMENTS_MAX.min(batch.count() as usize));
        let mut elements = 0;
        let mut next_delta = batch.span();
        for record in records.iter_from(self.skip) {
            let record = record?;
            if elements >= ELEMENTS_MAX {
                next_delta = record.offset_delta;
                break;
            }
            let record = self.record(record, |part| records.bytes().slice_ref(part));
            elements += 1 + record.headers.len();
            decoded.push(record);
        }
        self.skip = next_delta;
        Ok(decoded)
    }

    /// The timestamp that consumers see: the append time if the topic uses it, or else the producer's `produced_ms`.
    pub fn timestamp_ms(&self, produced_ms: i64) -> i64 {
        if self.shows_append_time { self.append_time_ms } else { produced_ms }
    }

    /// Converts a record of this batch. `to_bytes` copies or shares its bytes.
    pub fn record(&self, record: seedlog_records::Record<'_>, to_bytes: impl Fn(&[u8]) -> Bytes) -> Record {
        let mut out = Record {
            offset: self.first_offset + u64::from(record.offset_delta),
            partition: self.partition,
            term: self.term,
            append_time_ms: self.append_time_ms,
            timestamp_ms: Some(self.timestamp_ms(record.timestamp_ms)),
            key: record.key.map(&to_bytes),
            value: to_bytes(record.value.unwrap_or_default()),
            tombstone: record.value.is_none(),
            ..Record::default()
        };

        let header = |(name, value): seedlog_records::Header<'_>| Header {
            name: name.to_owned(),
            value: to_bytes(value.unwrap_or_default()),
            is_null: value.is_none(),
        };
        out.headers.extend(record.headers.map(header));

        // `encode` writes the type last, and without a sign or leading zeros. All other headers belong to the client.
        let last =
            out.headers.last().filter(|last| last.name == TYPE_HEADER && matches!(last.value[..], [b'1'..=b'9', ..]));
        if let Some(kind) = last.and_then(|last| str::from_utf8(&last.value).ok()?.parse().ok()) {
            out.r#type = kind;
            out.headers.pop();
        }
        out
    }
}

impl From<BadBatch> for ApiError {
    fn from(bad: BadBatch) -> ApiError {
        match bad {
            BadBatch::TooLarge { bytes, max, .. } => ApiError::DecompressedTooLarge { bytes, max },
            _ => ApiError::Malformed { what: bad.to_string() },
        }
    }
}

/// The size of a record for the purpose of the size limit: its key, value and headers, without encoding overhead.
pub fn record_bytes(record: &Record) -> usize {
    let headers: usize = record.headers.iter().map(|header| header.name.len() + header.value.len()).sum();
    record.value.len() + record.key.as_ref().map_or(0, Bytes::len) + headers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_batch_is_decoded_in_parts() {
        let batch = encode(&vec![Record::default(); 70_000], 0, Compression::Lz4).unwrap().bytes().clone();
        let mut stored = StoredBatch { batch, skip: 2, ..StoredBatch::default() };
        let whole = stored.decode_records().unwrap();
        let parts = [(); 3].map(|()| stored.take_records().unwrap());
        assert_eq!(parts.each_ref().map(Vec::len), [65_536, 4_462, 0]);
        assert!(parts.concat() == whole);
    }

    #[test]
    fn each_field_comes_back_and_the_log_adds_the_position() {
        let headers = ["no number", "5"].map(|value| Header::new(TYPE_HEADER, value)).to_vec();
        let records = [
            Record::default(),
            Record { value: "v".into(), headers, r#type: 7, timestamp_ms: Some(-3), ..Record::default() },
            Record { key: Some("".into()), tombstone: true, offset: 99, ..Record::default() },
        ];
        let batch = encode(&records, 50, Compression::Lz4).unwrap().bytes().clone();
        let stored = StoredBatch {
            batch,
            first_offset: 10,
            skip: 1,
            term: 2,
            append_time_ms: 60,
            partition: 3,
            shows_append_time: false,
        };
        let at = |offset, time, record: &Record| Record {
            offset,
            partition: 3,
            term: 2,
            append_time_ms: 60,
            timestamp_ms: Some(time),
            ..record.clone()
        };
        assert_eq!(stored.decode_records().unwrap(), [at(11, -3, &records[1]), at(12, 50, &records[2])]);
        assert!(encode(&[Record { tombstone: true, ..records[1].clone() }], 0, Compression::None).is_err());
    }
}
