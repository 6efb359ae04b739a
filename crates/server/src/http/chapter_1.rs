//! The API of chapter 1 of the book *Distributed Services with Go*: `POST /` appends a record, and `GET /` with a body
//! reads one. The content type does not matter.

use super::body::{Object, decode_base64, json};
use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use super::response;
use crate::native::{self, NativeState};
use crate::service::Service;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest, Record};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const PRODUCE_SYNTAX: &str = r#"{"record":{"value":"<base64>"}}"#;
const CONSUME_SYNTAX: &str = r#"{"offset":<number>}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProduceIn {
    record: Object<RecordIn>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordIn {
    value: String,
    /// The book's record has an offset. It is ignored here, so that a client can send a consumed record back.
    #[serde(default, rename = "offset")]
    _offset: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ConsumeIn {
    offset: Integer<u64>,
}

#[derive(Serialize)]
struct ProduceOut {
    offset: u64,
}

#[derive(Serialize)]
struct ConsumeOut {
    record: RecordOut,
}

#[derive(Serialize)]
struct RecordOut {
    value: String,
    offset: u64,
}

pub async fn produce(service: &Service, native: &NativeState, body: &[u8]) -> Result<Response, HttpError> {
    let record = Some(Record { value: parse_value(body)?, ..Record::default() });
    let produced =
        native::produce::produce(service, native, ProduceRequest { record, ..ProduceRequest::default() }).await?;
    Ok(response::json(&ProduceOut { offset: produced.offset }))
}

pub async fn consume(service: &Service, native: &Arc<NativeState>, body: &[u8]) -> Result<Response, HttpError> {
    let offset = parse_offset(body)?;
    let consumed =
        native::consume::consume(service, native, ConsumeRequest { offset, ..ConsumeRequest::default() }).await?;
    Ok(response::json(&record_json(&consumed.record.unwrap_or_default())))
}

fn record_json(record: &Record) -> ConsumeOut {
    ConsumeOut { record: RecordOut { value: STANDARD.encode(&record.value), offset: record.offset } }
}

/// The record's value in the body of `POST /`.
pub(super) fn parse_value(body: &[u8]) -> Result<Bytes, BadBody> {
    let ProduceIn { record: Object(record) } = json(body, PRODUCE_SYNTAX)?;
    decode_base64(&record.value, || "record.value".to_owned())
}

/// The offset in the body of `GET /`.
pub(super) fn parse_offset(body: &[u8]) -> Result<u64, BadBody> {
    let ConsumeIn { offset: Integer(offset) } = json(body, CONSUME_SYNTAX)?;
    Ok(offset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::body::tests::{edited, names_the_position};
    use crate::http::response::tests::text;
    use proptest::prelude::*;

    #[tokio::test]
    async fn responses_equal_those_of_the_books_server() {
        let record = Record { value: "Let's Go #1\n".into(), offset: 7, term: 3, ..Record::default() };
        assert_eq!(text(response::json(&ProduceOut { offset: 7 })).await, (200, "{\"offset\":7}\n".into()));
        let wanted = "{\"record\":{\"value\":\"TGV0J3MgR28gIzEK\",\"offset\":7}}\n";
        assert_eq!(text(response::json(&record_json(&record))).await, (200, wanted.into()));
    }

    #[test]
    fn an_array_or_null_is_no_object() {
        for body in ["[0]", r#"[["aGk="]]"#, r#"{"record":["aGk="]}"#, r#"{"record":null}"#] {
            let BadBody::Json { what, .. } = parse_value(body.as_bytes()).unwrap_err() else { panic!("{body}") };
            assert!(what.ends_with("expected an object"), "{body}: {what}");
        }
        assert!(parse_offset(b"[0]").is_err());
    }

    #[test]
    fn chapter_1_bodies_are_read() {
        let body = br#"{"record":{"value":"TGV0J3MgR28gIzEK"}}"#;
        assert_eq!(parse_value(body).as_deref(), Ok(&b"Let's Go #1\n"[..]));
        assert_eq!(parse_offset(br#"{"offset":0}"#), Ok(0));
    }

    #[test]
    fn a_consumed_record_can_be_sent_back() {
        assert_eq!(parse_value(br#"{"record":{"value":"","offset":7}}"#).as_deref(), Ok(&b""[..]));
    }

    #[test]
    fn invalid_input_is_rejected_with_the_mistake_and_its_place() {
        let produce = |body: &str| parse_value(body.as_bytes()).unwrap_err().to_string();
        let consume = |body: &str| parse_offset(body.as_bytes()).unwrap_err().to_string();
        let cases = [
            (produce(""), "the body is empty, expected {\"record\":{\"value\":\"<base64>\"}}"),
            (produce("hello"), "expected value at line 1, column 1"),
            (
                produce("{\"record\":\n{\"val\":\"\"}}"),
                "unknown field `val`, expected `value` or `offset` at line 2, column 6",
            ),
            (produce(r#"{"record":{}}"#), "missing field `value` at line 1, column 12"),
            (produce(r#"{"value":"aGk="}"#), "unknown field `value`, expected `record`"),
            (
                produce(r#"{"record":{"value":"aG!="}}"#),
                "record.value is not valid base64 (standard alphabet, padded): '!' at",
            ),
            (produce(r#"{"record":{"value":"aG!="}}"#), "'!' at position 2"),
            (produce(r#"{"record":{"value":"aGk"}}"#), "padding is wrong or missing at position 3"),
            (produce(r#"{"record":{"value":"aGl="}}"#), "'l' has non-zero trailing bits at position 2"),
            (produce(r#"{"record":{"value":"aGk="}} x"#), "trailing characters at line 1, column 29"),
            (consume(r#"{"offset":-1}"#), "invalid value: integer `-1`, expected u64 at line 1, column 12"),
            (consume(r#"{"offset":"1"}"#), "invalid type: string \"1\", expected u64"),
            (consume(r#"{"offset":1.5}"#), "invalid type: floating point `1.5`, expected u64"),
            (consume(r#"{}"#), "missing field `offset` at line 1, column 2"),
            (consume("\u{0}"), "expected value at line 1, column 1"),
        ];
        for (error, wanted) in cases {
            assert!(error.contains(wanted), "{error:?} does not say {wanted:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_refused(body in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert!(names_the_position(&parse_value(&body).unwrap_err()));
            prop_assert!(names_the_position(&parse_offset(&body).unwrap_err()));
        }

        #[test]
        fn an_error_in_a_body_has_a_position(
            record in edited(r#"{"record":{"value":"TGV0J3MgR28gIzEK","offset":7}}"#), at in edited(r#"{"offset":17}"#)
        ) {
            for error in [parse_value(&record).err(), parse_offset(&at).err()].into_iter().flatten() {
                prop_assert!(names_the_position(&error), "{error}");
            }
        }
    }
}
