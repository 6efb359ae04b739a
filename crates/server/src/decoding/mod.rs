//! Decodes the key and the value of a record for a response, with the node's schema registry (see `seedlog-schemas`).
//!
//! Only callers that ask for it get here. Producers and Kafka's consumers never wait for the registry.

pub(crate) mod access;

use seedlog_api::v1::{DecodedData, DecodedRecord, Record};
use seedlog_api::{DECOMPRESSED_BYTES_MAX, record_bytes};
use seedlog_schemas::{Decoder, RecordPart};

/// The most JSON for one key or value.
pub const JSON_BYTES_MAX: usize = 4 << 20;

/// Decodes the parts of `record` that are in the wire format. Can block while it waits for the registry.
pub fn decode_record(decoder: &mut Decoder, record: &Record) -> DecodedRecord {
    // With its JSON, a record is no larger than the largest plain one, so that it fits into a response.
    let mut bytes_left = DECOMPRESSED_BYTES_MAX.saturating_sub(record_bytes(record));
    let mut decode = |part, bytes: &[u8]| {
        let decoded = decoder.decode(part, bytes, bytes_left.min(JSON_BYTES_MAX))?;
        let format = decoded.format.map_or("", |format| format.name()).to_owned();
        let data = DecodedData { schema_id: decoded.schema_id, format, ..DecodedData::default() };
        Some(match decoded.json {
            Ok(json) => {
                bytes_left -= json.len();
                DecodedData { json: String::from_utf8_lossy(json).into_owned(), ..data }
            }
            Err(error) => DecodedData { error: error.to_string(), is_transient: error.is_transient(), ..data },
        })
    };
    let key = record.key.as_deref().and_then(|key| decode(RecordPart::Key, key));
    DecodedRecord { key, value: decode(RecordPart::Value, &record.value) }
}

/// The approximate memory of a decoded record, in bytes.
pub fn decoded_bytes(decoded: &DecodedRecord) -> usize {
    let texts = decoded.key.iter().chain(&decoded.value).map(|data| data.json.len() + data.error.len());
    size_of::<DecodedRecord>() + texts.sum::<usize>()
}
