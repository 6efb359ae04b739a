//! Prints the records of `seedlog consume` as plain values, as JSON objects, or according to `--format`.

use super::format::FormatString;
use super::pipe;
use crate::failure::Failure;
use crate::output::original_bytes::OriginalBytes;
use crate::output::{self, StdoutState};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedlog_client::{Header, Record};
use seedlog_runtime::blocking;
use serde::Serialize;
use std::io::{self, Write};

/// How records are printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordLayout {
    /// The value and a newline.
    Line,
    /// The value alone.
    Raw,
    Json,
    Format(FormatString),
    /// The value of a tombstone is printed as `NULL`.
    WithNull(Box<RecordLayout>),
}

impl RecordLayout {
    /// Writes the records to stdout on another thread, so that signals are still handled while the pipe is full.
    /// `stored` has the same records before they were decoded.
    pub async fn print(
        &self,
        records: &[Record],
        stored: &[Record],
        buffer: &mut Vec<u8>,
    ) -> Result<StdoutState, Failure> {
        self.fill(buffer, records, stored)?;
        let bytes = std::mem::take(buffer);
        let (written, bytes) = blocking(move || (output::bytes(&bytes), bytes)).await;
        *buffer = bytes;
        written
    }

    /// As [`RecordLayout::print`], and waits for the reader of a pipe. Returns how many of the records it has taken
    /// completely, which is fewer than all only if it is gone.
    pub async fn hand_over(
        &self,
        records: &[Record],
        stored: &[Record],
        buffer: &mut Vec<u8>,
    ) -> Result<usize, Failure> {
        let record_ends = self.fill(buffer, records, stored)?;
        let bytes = std::mem::take(buffer);
        let (taken_bytes, bytes) = blocking(move || (pipe::hand_over(&bytes), bytes)).await;
        *buffer = bytes;
        taken_bytes.map(|taken_bytes| record_ends.partition_point(|end| *end <= taken_bytes))
    }

    /// Replaces the content of `buffer` by the records, and returns where each of them ends.
    fn fill(&self, buffer: &mut Vec<u8>, records: &[Record], stored: &[Record]) -> Result<Vec<usize>, Failure> {
        buffer.clear();
        let write =
            |(record, stored)| output::check_write(self.write_decoded(buffer, record, stored)).map(|_| buffer.len());
        records.iter().zip(stored).map(write).collect()
    }

    pub fn write(&self, out: &mut impl Write, record: &Record) -> io::Result<()> {
        self.write_decoded(out, record, record)
    }

    fn write_decoded(&self, out: &mut impl Write, record: &Record, stored: &Record) -> io::Result<()> {
        match self {
            RecordLayout::Raw => return out.write_all(&record.value),
            RecordLayout::Format(format) => return format.write(out, record),
            RecordLayout::WithNull(layout) if record.tombstone => {
                return layout.write_decoded(out, &Record { value: "NULL".into(), ..record.clone() }, stored);
            }
            RecordLayout::WithNull(layout) => return layout.write_decoded(out, record, stored),
            RecordLayout::Line => out.write_all(&record.value)?,
            RecordLayout::Json => {
                serde_json::to_writer(&mut *out, &JsonRecord::of(record, stored)).map_err(io::Error::from)?
            }
        }
        out.write_all(b"\n")
    }
}

/// Returns `(Some(text), None)` if the bytes are valid UTF-8, and `(None, Some(base64))` otherwise.
fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) {
    match str::from_utf8(bytes) {
        Ok(text) => (Some(text), None),
        Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

/// A record as JSON, without the fields that the record does not have. `_text` in a name means that the value is text;
/// otherwise it is base64.
#[derive(Serialize)]
struct JsonRecord<'a> {
    partition: u32,
    offset: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_text: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Option<String>>,
    term: u64,
    append_time_ms: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_text: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<JsonHeader<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    r#type: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_original: Option<OriginalBytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_original: Option<OriginalBytes>,
}

#[derive(Serialize)]
struct JsonHeader<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_text: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_null: bool,
}

impl JsonRecord<'_> {
    fn of<'a>(record: &'a Record, stored: &Record) -> JsonRecord<'a> {
        let (value_text, value) = text_or_base64(&record.value);
        let (key_text, key) = record.key.as_deref().map_or((None, None), text_or_base64);
        let (value, value_text) = if record.tombstone { (Some(None), None) } else { (value.map(Some), value_text) };
        JsonRecord {
            partition: record.partition,
            offset: record.offset,
            value_text,
            value,
            term: record.term,
            append_time_ms: record.append_time_ms,
            key_text,
            key,
            headers: record.headers.iter().map(JsonHeader::of).collect(),
            timestamp_ms: record.timestamp_ms,
            r#type: Some(record.r#type).filter(|r#type| *r#type != 0),
            value_original: OriginalBytes::of(&stored.value, &record.value).filter(|_| !record.tombstone),
            key_original: stored
                .key
                .as_ref()
                .zip(record.key.as_ref())
                .and_then(|(stored, shown)| OriginalBytes::of(stored, shown)),
        }
    }
}

impl JsonHeader<'_> {
    fn of(header: &Header) -> JsonHeader<'_> {
        let (value_text, value) = text_or_base64(&header.value);
        JsonHeader { name: &header.name, value_text, value, is_null: header.is_null }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(record: &Record, layout: &RecordLayout) -> String {
        let mut out = Vec::new();
        layout.write(&mut out, record).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_value_is_a_line_or_the_bytes_as_they_are() {
        let record = Record { value: "a\tb\r".into(), key: Some("k".into()), ..Record::default() };
        assert_eq!(written(&record, &RecordLayout::Line), "a\tb\r\n");
        assert_eq!(written(&record, &RecordLayout::Raw), "a\tb\r");
    }

    #[test]
    fn as_json_a_record_is_one_line_without_its_empty_fields() {
        let plain = Record { value: "a\n".into(), offset: 3, term: 1, append_time_ms: 5, ..Record::default() };
        assert_eq!(
            written(&plain, &RecordLayout::Json),
            "{\"partition\":0,\"offset\":3,\"value_text\":\"a\\n\",\"term\":1,\"append_time_ms\":5}\n"
        );
        let headers = vec![Header::new("h", "v")];
        let full = Record { key: Some("k".into()), headers, timestamp_ms: Some(0), r#type: 2, ..plain };
        assert_eq!(
            written(&full, &RecordLayout::Json),
            "{\"partition\":0,\"offset\":3,\"value_text\":\"a\\n\",\"term\":1,\"append_time_ms\":5,\"key_text\":\"k\",\
             \"headers\":[{\"name\":\"h\",\"value_text\":\"v\"}],\"timestamp_ms\":0,\"type\":2}\n"
        );
    }

    #[test]
    fn as_json_bytes_that_are_not_text_are_base64_and_the_name_says_so() {
        let bytes = Record { value: vec![0xff].into(), key: Some(vec![0xfe].into()), ..Record::default() };
        let wanted =
            "{\"partition\":0,\"offset\":0,\"value\":\"/w==\",\"term\":0,\"append_time_ms\":0,\"key\":\"/g==\"}\n";
        assert_eq!(written(&bytes, &RecordLayout::Json), wanted);
    }
}
