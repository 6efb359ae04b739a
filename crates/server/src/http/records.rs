//! `/v1/topics/NAME/records`: produce and consume, with the same options as in gRPC.

use super::body::{Object, Optional, decode_base64, json};
use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use super::query::{BadQuery, Query};
use super::schemas::{self, DecodedOut};
use super::{producers, response};
use crate::limits::Limits;
use crate::native::consume::PartitionConsumer;
use crate::native::{self, NativeState};
use crate::service::Service;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    ConsumeRequest, ConsumeResponse, DecodedRecord, Header, ProduceRequest, ProduceResponse, Record,
};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

pub const PARAMETERS: &[&str] = &[
    "topic_id",
    "partition",
    "offset",
    "start",
    "start_time_ms",
    "max_records",
    "max_bytes",
    "wait_ms",
    "values",
    "decode",
];

/// The maximum number of records in a response if the request sets no limit.
const DEFAULT_RECORDS_MAX: u32 = 100;

const PRODUCE_SYNTAX: &str = r#"{"record":{"value":"<base64>"}} or {"records":[{"value_text":"<text>"}, ..]}"#;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ProduceIn {
    record: Optional<Object<RecordIn>>,
    records: Optional<Vec<Object<RecordIn>>>,
    expected_offset: Optional<Integer<u64>>,
    producer_id: Optional<String>,
    sequence: Optional<Integer<u32>>,
    producer_epoch: Optional<Integer<u32>>,
    partition: Optional<Integer<u32>>,
    fencing_token: Optional<Integer<u64>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RecordIn {
    /// Null makes a tombstone.
    value: Optional<Option<String>>,
    value_text: Optional<String>,
    key: Option<String>,
    key_text: Optional<String>,
    /// A boxed slice saves memory: a `Vec` would allocate room for at least four headers.
    headers: Box<[Object<HeaderIn>]>,
    timestamp_ms: Optional<Integer<i64>>,
    #[serde(rename = "type")]
    kind: Integer<u32>,
    /// The node sets these fields. They are ignored here, so that a client can send a consumed record back.
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
    #[serde(rename = "term")]
    _term: Option<IgnoredAny>,
    #[serde(rename = "append_time_ms")]
    _append_time_ms: Option<IgnoredAny>,
    #[serde(rename = "partition")]
    _partition: Option<IgnoredAny>,
    #[serde(rename = "key_decoded")]
    _key_decoded: Option<IgnoredAny>,
    #[serde(rename = "value_decoded")]
    _value_decoded: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderIn {
    name: String,
    #[serde(default)]
    value: Optional<String>,
    #[serde(default)]
    value_text: Optional<String>,
    #[serde(default)]
    is_null: bool,
}

#[derive(Serialize)]
struct ProduceOut {
    offset: u64,
    count: u32,
    repeated: bool,
    partition: u32,
    topic_id: u32,
}

#[derive(Serialize)]
struct ConsumeOut {
    records: Vec<RecordOut>,
    next_offset: u64,
    topic_id: u32,
}

/// A record as JSON. Leaves out the same empty fields as gRPC.
#[derive(Serialize)]
pub struct RecordOut {
    offset: u64,
    /// `Some(None)` becomes null, which marks a tombstone.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_text: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_text: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    headers: Vec<HeaderOut>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp_ms: Option<i64>,
    #[serde(rename = "type", skip_serializing_if = "is_zero")]
    kind: u32,
    term: u64,
    append_time_ms: i64,
    partition: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_decoded: Option<Box<DecodedOut>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_decoded: Option<Box<DecodedOut>>,
}

#[derive(Serialize)]
struct HeaderOut {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_text: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_null: bool,
}

fn is_zero(kind: &u32) -> bool {
    *kind == 0
}

/// A record with more control characters than this is returned as base64 even if the client asked for text. JSON
/// escapes each of them in six bytes; tabs and line ends are shorter and do not count.
const CONTROL_CHARS_MAX: usize = 64 << 10;

fn has_many_control_chars(record: &Record) -> bool {
    let fields = record.headers.iter().map(|header| &header.value).chain(&record.key).chain([&record.value]);
    let mut controls = fields.flatten().filter(|byte| **byte < b' ' && !b"\t\n\r".contains(byte));
    controls.nth(CONTROL_CHARS_MAX).is_some()
}

/// A key or a value in JSON. At most one of the two forms is set.
#[derive(Default)]
struct EncodedField {
    base64: Option<String>,
    text: Option<String>,
}

impl EncodedField {
    fn new(bytes: &[u8], as_text: bool) -> EncodedField {
        match std::str::from_utf8(bytes) {
            Ok(text) if as_text => EncodedField { base64: None, text: Some(text.to_owned()) },
            _ => EncodedField { base64: Some(STANDARD.encode(bytes)), text: None },
        }
    }
}

impl RecordOut {
    /// With `as_text`, bytes that are UTF-8 are shown as text instead of base64, within [`CONTROL_CHARS_MAX`].
    pub fn of(record: Record, as_text: bool) -> RecordOut {
        let as_text = as_text && !has_many_control_chars(&record);
        let value = EncodedField::new(&record.value, as_text);
        let key = record.key.map(|key| EncodedField::new(&key, as_text)).unwrap_or_default();
        let header = |Header { name, value, is_null }| {
            let value = EncodedField::new(&value, as_text);
            HeaderOut { name, value: value.base64, value_text: value.text, is_null }
        };

        RecordOut {
            offset: record.offset,
            value: if record.tombstone { Some(None) } else { value.base64.map(Some) },
            value_text: if record.tombstone { None } else { value.text },
            key: key.base64,
            key_text: key.text,
            headers: record.headers.into_iter().map(header).collect(),
            timestamp_ms: record.timestamp_ms,
            kind: record.r#type,
            term: record.term,
            append_time_ms: record.append_time_ms,
            partition: record.partition,
            key_decoded: None,
            value_decoded: None,
        }
    }

    /// As [`RecordOut::of`] for several records. `decoded` has an entry for each of them, or is empty.
    pub fn all(records: Vec<Record>, decoded: Vec<DecodedRecord>, as_text: bool) -> Vec<RecordOut> {
        let mut shown: Vec<_> = records.into_iter().map(|record| RecordOut::of(record, as_text)).collect();
        for (record, DecodedRecord { key, value }) in shown.iter_mut().zip(decoded) {
            record.key_decoded = key.map(|key| Box::new(key.into()));
            record.value_decoded = value.map(|value| Box::new(value.into()));
        }
        shown
    }
}

pub async fn produce(
    service: &Service,
    native: &NativeState,
    topic: String,
    query: &Query,
    body: &[u8],
) -> Result<Response, HttpError> {
    let request = ProduceRequest { topic, topic_id: query.topic_id()?, ..produce_request(body)? };
    let ProduceResponse { offset, count, repeated, partition, topic_id, .. } =
        native::produce::produce(service, native, request).await?;
    Ok(response::json(&ProduceOut { offset, count, repeated, partition, topic_id }))
}

pub async fn consume(
    service: &Service,
    native: &Arc<NativeState>,
    topic: String,
    query: &Query,
) -> Result<Response, HttpError> {
    let as_text = query.values_as_text()?;
    let wants_decoding = query.flag("decode")?;
    let request = ConsumeRequest { topic, ..consume_request(query)? };
    let consumer = PartitionConsumer::open(service, native, &request).await?;
    let may_wait = request.wait_ms > 0;
    let topic_id = consumer.reader.topic_id;

    let ConsumeResponse { mut records, mut next_offset, .. } = match consumer.consume(request).await {
        // A long poll that times out at the end of the partition is not an error: the client just polls again.
        Err(ApiError::OffsetOutOfRange { asked, next, .. }) if may_wait && asked == next => {
            return Ok(response::json(&ConsumeOut { records: Vec::new(), next_offset: next, topic_id }));
        }
        consumed => consumed?,
    };

    let mut decoded = Vec::new();
    if wants_decoding {
        decoded = schemas::decode_first(&consumer, &records).await;
        next_offset = records.get(decoded.len()).map_or(next_offset, |left_out| left_out.offset);
        records.truncate(decoded.len());
    }
    Ok(response::json(&ConsumeOut { records: RecordOut::all(records, decoded, as_text), next_offset, topic_id }))
}

/// The consume request that the query describes.
pub(super) fn consume_request(query: &Query) -> Result<ConsumeRequest, BadQuery> {
    Ok(ConsumeRequest {
        max_records: query.number("max_records", 1..=u32::MAX)?.unwrap_or(DEFAULT_RECORDS_MAX),
        max_bytes: query.number("max_bytes", 1..=u32::MAX)?.unwrap_or_default(),
        wait_ms: query.number("wait_ms", 0..=u32::MAX)?.unwrap_or_default(),
        ..query.start()?
    })
}

/// How long the request may wait for new records. This time extends the deadline of its response.
pub fn wait_time(query: &Query, limits: &Limits) -> Duration {
    let wait_ms = query.number("wait_ms", 0..=u32::MAX).ok().flatten().unwrap_or_default();
    Duration::from_millis(wait_ms.min(limits.wait_ms_max).into())
}

pub(super) fn produce_request(body: &[u8]) -> Result<ProduceRequest, HttpError> {
    let parsed: ProduceIn = json(body, PRODUCE_SYNTAX)?;
    if parsed.record.0.is_some() && parsed.records.0.is_some() {
        return Err(ApiError::RecordAndRecords.into());
    }

    let record = match parsed.record.0 {
        Some(Object(given)) => Some(decode_record(given, || "record".to_owned())?),
        None => None,
    };
    let records = parsed
        .records
        .0
        .unwrap_or_default()
        .into_iter()
        .enumerate()
        .map(|(index, Object(given))| decode_record(given, || format!("records[{index}]")))
        .collect::<Result<_, _>>()?;
    let producer_id = parsed.producer_id.0.as_deref().map_or(Ok(0), producers::parse_id)?;

    Ok(ProduceRequest {
        record,
        records,
        expected_offset: parsed.expected_offset.number(),
        producer_id,
        sequence: parsed.sequence.number(),
        producer_epoch: parsed.producer_epoch.number().unwrap_or(0),
        partition: parsed.partition.number(),
        fencing_token: parsed.fencing_token.number(),
        ..ProduceRequest::default()
    })
}

/// The bytes of the field `name`, which is `key` or `value`, and is given as base64 or as text.
pub(super) fn decode_field(
    base64: Option<String>,
    text: Option<String>,
    path: &impl Fn() -> String,
    name: &'static str,
) -> Result<Option<Bytes>, BadBody> {
    match (base64, text) {
        (Some(base64), None) => decode_base64(&base64, || format!("{}.{name}", path())).map(Some),
        (None, text) => Ok(text.map(Bytes::from)),
        (Some(_), Some(_)) => {
            let what = if name == "key" {
                "has key and key_text: set one of them"
            } else {
                "has value and value_text: set one of them"
            };
            Err(BadBody::Field { field: path(), what })
        }
    }
}

/// `path` returns the position of the record in the body, for errors.
fn decode_record(given: RecordIn, path: impl Fn() -> String) -> Result<Record, BadBody> {
    let missing = |field| BadBody::Field { field, what: "has no value: set value (base64) or value_text" };
    let tombstone = given.value.0 == Some(None);
    let base64 = given.value.0.map(Option::unwrap_or_default);
    let Some(value) = decode_field(base64, given.value_text.0, &path, "value")? else {
        return Err(missing(path()));
    };
    let key = decode_field(given.key, given.key_text.0, &path, "key")?;

    let mut headers = Vec::with_capacity(given.headers.len());
    for (index, Object(header)) in given.headers.into_iter().enumerate() {
        let path = || format!("{}.headers[{index}]", path());
        let Some(value) = decode_field(header.value.0, header.value_text.0, &path, "value")? else {
            return Err(missing(path()));
        };
        headers.push(Header { name: header.name, value, is_null: header.is_null });
    }

    Ok(Record {
        tombstone,
        value,
        key,
        headers,
        timestamp_ms: given.timestamp_ms.number(),
        r#type: given.kind.0,
        ..Record::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::body::tests::{edited, names_the_position};
    use proptest::prelude::*;

    const ALL_FIELDS: &str = r#"{"records":[{"value":"aGk=","key":"aw==","headers":[{"name":"n","value":"dg=="}],
        "timestamp_ms":-5,"type":7,"offset":3,"term":1,"append_time_ms":9},{"value_text":"\u00fc","key_text":"\u00e4"}],
        "expected_offset":0,"producer_id":"9223372036854775807","sequence":4,"producer_epoch":5,"partition":6,
        "fencing_token":2}"#;

    fn refusal(body: &str) -> String {
        produce_request(body.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn a_record_with_very_many_control_characters_is_not_shown_as_text() {
        for (byte, in_key, is_text) in [(1, 0, true), (1, 1, false), (b'\n', 1, true)] {
            let value = vec![byte; CONTROL_CHARS_MAX].into();
            let key = Some(vec![byte; in_key].into());
            let shown = RecordOut::of(Record { value, key, ..Record::default() }, true);
            assert_eq!((shown.value_text.is_some(), shown.value.is_none()), (is_text, is_text), "{byte}, {in_key}");
        }
    }

    #[test]
    fn all_fields_of_a_produce_request_are_parsed() {
        let header = Header::new("n", "v");
        let first = Record {
            value: "hi".into(),
            key: Some("k".into()),
            headers: vec![header],
            timestamp_ms: Some(-5),
            r#type: 7,
            ..Record::default()
        };
        let second = Record { value: "ü".into(), key: Some("ä".into()), ..Record::default() };
        let wanted = ProduceRequest {
            records: vec![first, second],
            expected_offset: Some(0),
            producer_id: i64::MAX as u64,
            sequence: Some(4),
            producer_epoch: 5,
            partition: Some(6),
            fencing_token: Some(2),
            ..ProduceRequest::default()
        };
        assert_eq!(produce_request(ALL_FIELDS.as_bytes()).unwrap(), wanted);
    }

    #[test]
    fn a_consumed_record_can_be_sent_back() {
        let record = produce_request(ALL_FIELDS.as_bytes()).unwrap().records.remove(0);
        let kept = Record { offset: 8, term: 2, append_time_ms: 77, partition: 3, ..record.clone() };
        for as_text in [false, true] {
            let shown = serde_json::to_string(&RecordOut::of(kept.clone(), as_text)).unwrap();
            let again = produce_request(format!(r#"{{"record":{shown}}}"#).as_bytes()).unwrap();
            assert_eq!(again.record, Some(record.clone()), "{shown}");
        }
    }

    #[test]
    fn a_value_that_is_no_text_stays_base64_also_where_text_is_asked_for() {
        let record = Record { value: Bytes::from_static(b"\xff"), ..Record::default() };
        let shown = serde_json::to_value(RecordOut::of(record, true)).unwrap();
        assert_eq!((shown.get("value"), shown.get("value_text")), (Some(&"/w==".into()), None));
    }

    #[test]
    fn an_error_names_the_position_of_the_mistake() {
        let cases = [
            (r#"{"records":[{"value":""},{"value":"a"}]}"#, "records[1].value is not valid base64"),
            (
                r#"{"record":{"value":"","key":"%"}}"#,
                "record.key is not valid base64 (standard alphabet, padded): '%' at pos",
            ),
            (
                r#"{"record":{"value":"","headers":[{"name":"n","value":"="}]}}"#,
                "record.headers[0].value is not valid base64",
            ),
            (r#"{"records":[{}]}"#, "records[0] has no value"),
            (r#"{"record":{"value":"","key":"","key_text":""}}"#, "record has key and key_text"),
            (r#"{"record":{"value":"","value_text":""}}"#, "record has value and value_text"),
            (r#"{"record":{"value":""},"records":[]}"#, "both record and records are set"),
            (r#"{"record":null}"#, "invalid type: null, expected an object at line 1, column 14"),
            (r#"{"record":{"value":""},"expected_offset":null}"#, "invalid type: null, expected u64"),
            (r#"{"record":{"value":""},"offset":1}"#, "unknown field `offset`, expected one of `record`, `records`,"),
            (r#"{"record":{"value":"","val":1}}"#, "unknown field `val`"),
            (r#"{"record":{"value":""},"record":{"value":""}}"#, "duplicate field `record`"),
            (r#"{"record":{"value":"","type":4294967296}}"#, "expected u32"),
            (r#"{"records":{"value":""}}"#, "invalid type: map, expected a sequence"),
            (r#"{"record":{"value":""},"producer_id":"0"}"#, "producer_id is not an id from POST /v1/producers"),
            (r#"{"record":{"value":""},"producer_id":7}"#, "expected a string"),
            (r#"{"records":[["aGk="]]}"#, "invalid type: sequence, expected an object"),
            (r#"{"record":{"value_text":"\ud800"}}"#, "at line 1, column"),
        ];
        for (body, wanted) in cases {
            assert!(refusal(body).contains(wanted), "{body}: {}", refusal(body));
        }
        // The body is valid; the log refuses a request without records.
        assert_eq!(produce_request(b"{}").unwrap(), ProduceRequest::default());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_refused(body in proptest::collection::vec(any::<u8>(), 0..200)) {
            let failure = produce_request(&body).unwrap_err();
            prop_assert!(matches!(failure, HttpError::Body(BadBody::Empty { .. } | BadBody::Json { .. })), "{failure}");
        }

        #[test]
        fn a_body_with_mistakes_is_refused_by_place_or_understood(body in edited(ALL_FIELDS)) {
            match produce_request(&body) {
                Ok(understood) => prop_assert!(understood.record.is_none()),
                Err(HttpError::Body(error)) => prop_assert!(names_the_position(&error), "{error}"),
                Err(other) => prop_assert!(false, "{other}"),
            }
        }
    }
}
