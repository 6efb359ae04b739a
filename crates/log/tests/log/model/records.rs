//! The content of batches.

use super::dice::Dice;
use bytes::Bytes;
use seedlog_records::{Batch, Builder, Compression};

#[derive(Debug, Clone, Copy)]
pub struct BatchShape {
    pub records: u64,
    pub distinct_keys: u64,
    pub value_bytes_max: u64,
    pub codec: Compression,
    pub seed: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Record {
    pub offset: u64,
    pub timestamp_ms: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<RecordHeader>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct RecordHeader {
    name: String,
    value: Option<Bytes>,
}

impl BatchShape {
    pub fn build(self) -> Batch {
        let mut dice = Dice(self.seed);
        let mut builder = Builder::with_capacity(0);
        let headers = [("trace", Some(&b"7"[..])), ("", Some(&b""[..])), ("trace", None)];
        let base_ms = dice.below(200).cast_signed() - 20;
        for _ in 0..self.records {
            let key = match dice.below(16) {
                0 => None,
                1 => Some(Vec::new()),
                _ => Some(dice.below(self.distinct_keys).to_string().into_bytes()),
            };
            let value = match dice.below(8) {
                0 | 1 => None,
                2 => Some(Vec::new()),
                _ => Some(vec![dice.pick(b"abcdefgh\0"); dice.below(self.value_bytes_max + 1) as usize]),
            };
            let headers = headers.into_iter().take(dice.pick(&[0, 0, 0, 1, 3]));
            builder.push(base_ms + dice.below(10).cast_signed(), key.as_deref(), value.as_deref(), headers);
        }
        builder.finish(self.codec)
    }
}

pub fn decode_records(batch: &Batch, base_offset: u64) -> Vec<Record> {
    let records = batch.records(16 << 20).unwrap();
    let share = |field: Option<&[u8]>| field.map(|bytes| records.bytes().slice_ref(bytes));
    let decoded = records.iter_from(0).map(Result::unwrap).map(|record| Record {
        offset: base_offset + u64::from(record.offset_delta),
        timestamp_ms: record.timestamp_ms,
        key: share(record.key),
        value: share(record.value),
        headers: record.headers.map(|(name, value)| RecordHeader { name: name.into(), value: share(value) }).collect(),
    });
    decoded.collect()
}
