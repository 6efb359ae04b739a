//! Converts an input line of `seedlog produce` into a record. A line is a value, a key and a value separated by a
//! delimiter, or a whole record in JSON.

use crate::args::escapes;
use crate::failure::Failure;
use crate::output::original_bytes::OriginalBytes;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use seedlog_client::{Header, Record};
use seedlog_runtime::text::without_bom;
use serde::Deserialize;
use std::ops::Range;
use std::sync::Once;

/// What all records of the input have in common.
#[derive(Debug, Clone, Default)]
pub struct RecordTemplate {
    /// Each line is a record as `consume --output json` prints it.
    json: bool,
    /// Each line has its key before the first occurrence of this text.
    key_delimiter: Option<Vec<u8>>,
    key: Option<Bytes>,
    headers: Vec<Header>,
    /// An empty value stands for a tombstone.
    tombstones: bool,
    /// Up to this line, each line has the key that version 0.2 gave it, or none. See `ResumeState::lenient_lines`.
    pub lenient_lines: u64,
}

/// The record that an input line describes.
#[derive(Debug, PartialEq)]
pub struct ParsedLine {
    pub record: Record,
    /// The partition that the line names.
    pub partition: Option<u32>,
}

/// A line that is not a record.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRecord {
    #[error("line {number} is not a record: {why}; for example: {{\"value_text\":\"hi\",\"key_text\":\"k\"}}")]
    Json { number: u64, why: String },
    #[error("line {number} does not have the key delimiter; --key gives such lines a key")]
    NoDelimiter { number: u64 },
}

impl RecordTemplate {
    /// # Errors
    /// If a header is not NAME=VALUE.
    pub fn new(
        json: bool,
        key_delimiter: Option<&str>,
        key: Option<&str>,
        headers: &[String],
    ) -> Result<RecordTemplate, Failure> {
        if key_delimiter == Some("") {
            return Err(Failure::usage("--key-delimiter is empty; for example: --key-delimiter :"));
        }

        let header = |given: &String| match given.split_once('=') {
            Some((name, value)) if !name.is_empty() => Ok(Header::new(name, value.to_owned())),
            _ => {
                let example = "expected NAME=VALUE, such as --header content-type=text/plain";
                Err(Failure::usage(format!("--header {given:?}: {example}")))
            }
        };
        let headers = headers.iter().map(header).collect::<Result<_, _>>()?;
        let key_delimiter = key_delimiter.map(escapes::unescaped);
        Ok(RecordTemplate {
            json,
            key_delimiter,
            key: key.map(|key| Bytes::copy_from_slice(key.as_bytes())),
            headers,
            ..RecordTemplate::default()
        })
    }

    /// With `tombstones`, a line with an empty value becomes a tombstone.
    pub fn with_tombstones(self, tombstones: bool) -> RecordTemplate {
        RecordTemplate { tombstones, ..self }
    }

    /// Whether line `number` is blank in an input in which an empty line cannot be a record.
    pub fn skips(&self, line: &[u8], number: u64) -> bool {
        let is_blank = || without_bom(line).trim_ascii().is_empty() && self.split_position(line).is_none();
        (self.json || (self.key_delimiter.is_some() && number > self.lenient_lines)) && is_blank()
    }

    fn needs_delimiter(&self, number: u64) -> bool {
        self.key_delimiter.is_some() && self.key.is_none() && number > self.lenient_lines
    }

    /// Makes a record of line `number`, which is given without its `\n`.
    ///
    /// # Errors
    /// If the line lacks the key delimiter, or should be JSON and is not a record.
    pub fn record_of_line(&self, line: &Bytes, number: u64) -> Result<ParsedLine, BadRecord> {
        if self.json {
            return self.json_record(line, number);
        }
        let text = line.strip_suffix(b"\r").unwrap_or(line);
        // Each of several concatenated files can have a byte order mark.
        let line = line.slice_ref(if number == 1 || number > self.lenient_lines { without_bom(text) } else { text });
        match self.split_position(&line) {
            Some(delimiter) => Ok(self.record(Some(line.slice(..delimiter.start)), line.slice(delimiter.end..))),
            None if self.needs_delimiter(number) => Err(BadRecord::NoDelimiter { number }),
            None => Ok(self.record_of_value(line)),
        }
    }

    /// Makes a record with exactly these bytes.
    pub fn record_of_value(&self, value: Bytes) -> ParsedLine {
        self.record(self.key.clone(), value)
    }

    fn record(&self, key: Option<Bytes>, value: Bytes) -> ParsedLine {
        let tombstone = self.tombstones && value.is_empty();
        let record = Record { value, key, tombstone, headers: self.headers.clone(), ..Record::default() };
        ParsedLine { record, partition: None }
    }

    fn json_record(&self, input: &Bytes, number: u64) -> Result<ParsedLine, BadRecord> {
        let bad = |why: String| BadRecord::Json { number, why };
        if without_bom(input).trim_ascii_start().starts_with(b"[") {
            return Err(bad("it is an array; `jq -c '.[]'` puts each record on a line of its own".to_owned()));
        }
        let given: JsonRecord = serde_json::from_slice(without_bom(input)).map_err(|error| bad(error.to_string()))?;
        // `consume` always prints the offset.
        let is_handwritten = given.offset.is_none();
        // Bytes are given either as base64 in the field `NAME`, or as plain text in `NAME_text`.
        let decoded = |name: &str, base64: Option<&str>, text: Option<&str>| match (base64, text) {
            (Some(_), Some(_)) => Err(bad(format!("it has {name} and {name}_text: set one of them"))),
            (None, text) => Ok(text.map(|text| Bytes::copy_from_slice(text.as_bytes()))),
            (Some(base64), None) => {
                let not_base64 = |error| bad(format!("{name} is not base64 ({error}); use {name}_text for text"));
                let decoded = STANDARD.decode(base64).map_err(not_base64)?;
                if is_handwritten && !base64.is_empty() && !base64.ends_with('=') {
                    warn_of_base64(name, base64, number);
                }
                Ok(Some(decoded.into()))
            }
        };
        let needed = |name: &str, decoded: Option<Bytes>| decoded.ok_or_else(|| bad(format!("it has no {name}")));
        let mut headers = self.headers.clone();
        for header in &given.headers {
            let value = decoded("value", header.value.as_deref(), header.value_text.as_deref())?;
            let value = needed("value_text in a header", value.or(header.is_null.then(Bytes::new)))?;
            if header.is_null && !value.is_empty() {
                return Err(bad(format!("the header {:?} has is_null and a value", header.name)));
            }
            headers.push(Header { name: header.name.clone(), value, is_null: header.is_null });
        }

        if headers.len() > seedlog_api::HEADERS_MAX {
            return Err(bad(format!("it has {} headers, the limit is {}", headers.len(), seedlog_api::HEADERS_MAX)));
        }

        let undecoded = |name: &str, shown: Option<Bytes>, original: Option<OriginalBytes>| match original {
            Some(original) => original.into_bytes(name, shown.as_deref()).map(Some).map_err(bad),
            None => Ok(shown),
        };
        let key = decoded("key", given.key.as_deref(), given.key_text.as_deref())?;
        let key = undecoded("key", key, given.key_original)?.or_else(|| self.key.clone());
        let tombstone = given.value == Some(None);
        let value =
            decoded("value", given.value.map(Option::unwrap_or_default).as_deref(), given.value_text.as_deref())?;
        let value = needed("value_text", undecoded("value", value, given.value_original)?)?;
        let timestamp_ms = given.timestamp_ms;
        let record = Record { value, key, tombstone, headers, timestamp_ms, r#type: given.r#type, ..Record::default() };
        Ok(ParsedLine { record, partition: given.partition })
    }

    /// Where the first key delimiter is.
    fn split_position(&self, line: &[u8]) -> Option<Range<usize>> {
        let delimiter = self.key_delimiter.as_deref()?;
        let at = line.windows(delimiter.len()).position(|part| part == delimiter)?;
        Some(at..at + delimiter.len())
    }
}

/// Any word of four or eight letters is valid base64. One warning is enough for a file.
fn warn_of_base64(name: &str, given: &str, number: u64) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        eprintln!(
            "seedlog: warning: line {number}: the {name} \"{given:.40}\" is decoded as base64; use {name}_text for text"
        );
    });
}

/// Distinguishes a field that is `null`, which becomes `Some(None)`, from a missing one.
fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

/// An input line of `--json`. Fields that only a node sets are ignored, so that the output of `consume` is valid input.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonRecord {
    /// Null makes a tombstone.
    #[serde(default, deserialize_with = "present")]
    value: Option<Option<String>>,
    value_text: Option<String>,
    key: Option<String>,
    key_text: Option<String>,
    value_original: Option<OriginalBytes>,
    key_original: Option<OriginalBytes>,
    #[serde(default)]
    headers: Vec<JsonHeader>,
    timestamp_ms: Option<i64>,
    partition: Option<u32>,
    #[serde(default)]
    r#type: u32,
    offset: Option<u64>,
    #[serde(rename = "term")]
    _term: Option<u64>,
    #[serde(rename = "append_time_ms")]
    _append_time_ms: Option<i64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonHeader {
    name: String,
    value: Option<String>,
    value_text: Option<String>,
    #[serde(default)]
    is_null: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(name: &str, value: &'static str) -> Header {
        Header::new(name, value)
    }

    #[test]
    fn a_line_is_a_value_and_the_flags_add_the_other_fields() {
        let template = RecordTemplate::new(false, None, Some("k"), &["a=1=2".to_owned(), "b=".to_owned()]).unwrap();
        let record = template.record_of_line(&"{}".into(), 1).unwrap().record;
        let headers = vec![header("a", "1=2"), header("b", "")];
        assert_eq!(record, Record { value: "{}".into(), key: Some("k".into()), headers, ..Record::default() });
        for given in ["a", "=1", ""] {
            let refused = RecordTemplate::new(false, None, None, &[given.to_owned()]).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("--header {given:?}: expected NAME=VALUE")), "{refused}");
        }
    }

    #[test]
    fn a_key_ends_at_the_first_delimiter() {
        let template = RecordTemplate::new(false, Some("::"), Some("k"), &[]).unwrap();
        for (line, key, value) in
            [("a::b::c", "a", "b::c"), ("::", "", ""), ("\u{feff}a::b", "a", "b"), ("a:b", "k", "a:b")]
        {
            let record = template.record_of_line(&line.into(), 1).unwrap().record;
            assert_eq!((record.key.unwrap(), record.value), (key.into(), value.into()), "{line}");
        }
        assert!(RecordTemplate::new(false, Some(""), None, &[]).is_err());
    }

    #[test]
    fn a_json_line_is_a_whole_record_and_goes_before_the_flags() {
        let template = RecordTemplate::new(true, None, Some("k"), &["a=1".to_owned()]).unwrap();
        let line = r#"{"offset":3,"value":"YQo=","term":1,"append_time_ms":5,"key":"aw==","headers":[{"name":"h","value":"dg=="}],"timestamp_ms":0,"type":2,"partition":2}"#;
        let headers = vec![header("a", "1"), header("h", "v")];
        let wanted = Record {
            value: "a\n".into(),
            key: Some("k".into()),
            headers: headers.clone(),
            timestamp_ms: Some(0),
            r#type: 2,
            ..Record::default()
        };
        assert_eq!(template.record_of_line(&line.into(), 1), Ok(ParsedLine { record: wanted, partition: Some(2) }));
        let short = template.record_of_line(&r#"{"value":""}"#.into(), 1).unwrap().record;
        assert_eq!((short.key.unwrap(), short.headers.len(), short.timestamp_ms), ("k".into(), 1, None));
        let text = r#"{"value_text":"ü","key_text":"a","headers":[{"name":"h","value_text":"v"}]}"#;
        let text = template.record_of_line(&text.into(), 1).unwrap().record;
        assert_eq!(
            (text.value, text.key.unwrap(), text.headers[1].value.clone()),
            ("ü".into(), "a".into(), "v".into())
        );
    }

    #[test]
    fn a_json_line_that_is_no_record_is_named_by_number() {
        let template = RecordTemplate::new(true, None, None, &[]).unwrap();
        for (line, wanted) in [
            ("hi", "line 7 is not a record: expected value at line 1 column 1"),
            (r#" [{"value_text":"a"}]"#, "it is an array"),
            (r#"{"value_text":"a","value_original":{"bytes":"","text_crc":1}}"#, "value_text was changed"),
            ("{}", "it has no value_text"),
            (r#"{"value":"","value_text":""}"#, "it has value and value_text: set one of them"),
            (r#"{"value":"a b"}"#, "value is not base64"),
            (r#"{"value":"","kee":""}"#, "unknown field `kee`"),
            (r#"{"value":1}"#, "invalid type: integer `1`, expected a string"),
        ] {
            let error = template.record_of_line(&line.to_owned().into(), 7).unwrap_err().to_string();
            assert!(error.contains(wanted), "{line}: {error}");
        }
    }
}
