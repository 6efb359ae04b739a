//! The checks of the fuzz targets `avro` and `protobuf`. An input is a schema, the separator, and a payload.

use crate::field::FieldCondition;
use crate::formats::parse;
use crate::schema::{SchemaFormat, SchemaSource};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::IgnoredAny;

const SEPARATOR: &[u8] = b"\n--\n";
const JSON_BYTES_MAX: usize = 16 << 10;

/// Checks an Avro schema and record.
pub fn avro(input: &[u8]) {
    let (schema, payload) = split(input);
    check(SchemaFormat::Avro, String::from_utf8_lossy(schema).into_owned(), payload);
    // The schema is also a record for the reader of JSON.
    check(SchemaFormat::Json, String::new(), schema);
}

/// Checks a Protobuf record, with its schema both as text and as a descriptor.
pub fn protobuf(input: &[u8]) {
    let (schema, payload) = split(input);
    check(SchemaFormat::Protobuf, String::from_utf8_lossy(schema).into_owned(), payload);
    check(SchemaFormat::Protobuf, BASE64_STANDARD.encode(schema), payload);
}

fn split(input: &[u8]) -> (&[u8], &[u8]) {
    match input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        Some(at) => (&input[..at], &input[at + SEPARATOR.len()..]),
        None => (input, &[]),
    }
}

/// Whatever is decoded must be JSON within the limit. Returns whether the payload was decoded.
fn check(format: SchemaFormat, text: String, payload: &[u8]) -> bool {
    let Ok(schema) = parse(SchemaSource { format, text, references: Vec::new() }) else { return false };
    let mut json = Vec::new();
    if schema.write_json(payload, &mut json, JSON_BYTES_MAX).is_err() {
        return false;
    }
    let text = str::from_utf8(&json).expect("the output is UTF-8");
    assert!(text.len() <= JSON_BYTES_MAX && serde_json::from_str::<IgnoredAny>(text).is_ok(), "{text}");
    "a[0].b < 1".parse::<FieldCondition>().expect("the condition is valid").comparisons[0].evaluate(&json);
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;

    const AVRO: &str = r#"{"type":"record","name":"n.R","fields":[{"name":"a","type":["null","R"]},
        {"name":"b","type":{"type":"map","values":{"type":"array","items":"double"}}},
        {"name":"c","type":{"type":"bytes","logicalType":"decimal","scale":2}},
        {"name":"d","type":{"type":"long","logicalType":"timestamp-millis"}},
        {"name":"e","type":{"type":"enum","name":"E","symbols":["X"]}},
        {"name":"f","type":{"type":"fixed","name":"F","size":12,"logicalType":"duration"}}]}"#;
    const AVRO_PAYLOAD: &[u8] = b"\x00\x02\x02k\x0212345678\x00\x00\x02\x07\x08\x00123456789012";

    const PROTOBUF: &str = r#"syntax = "proto3"; package p;
        import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
        message M { M a = 1; map<sint32, E> b = 2; repeated fixed32 c = 3; google.protobuf.Any d = 4;
          google.protobuf.Value e = 5; google.protobuf.Timestamp f = 6; google.protobuf.Duration g = 7;
          oneof o { string h = 8 [(x) = { y: 1 }]; } enum E { X = 0; } }"#;
    const PROTOBUF_PAYLOAD: &[u8] = b"\x00\x0a\x00\x12\x02\x08\x01\x1a\x041234\x22\x08\x0a\x04/p.M\x12\x00\
        \x2a\x04\x32\x02\x0a\x00\x32\x02\x08\x01\x3a\x02\x10\x01\x42\x01x";

    #[test]
    fn the_samples_hold() {
        let file = protox::file::File::from_source("a", PROTOBUF).unwrap();
        let descriptor = prost_types::FileDescriptorProto { source_code_info: None, ..file.into() }.encode_to_vec();
        assert!(check(SchemaFormat::Avro, AVRO.to_owned(), AVRO_PAYLOAD));
        assert!(check(SchemaFormat::Protobuf, PROTOBUF.to_owned(), PROTOBUF_PAYLOAD));
        assert!(check(SchemaFormat::Protobuf, BASE64_STANDARD.encode(&descriptor), PROTOBUF_PAYLOAD));

        for (target, schema, payload) in [
            ("avro", AVRO.as_bytes(), AVRO_PAYLOAD),
            ("protobuf", PROTOBUF.as_bytes(), PROTOBUF_PAYLOAD),
            ("protobuf", &descriptor, PROTOBUF_PAYLOAD),
        ] {
            // ci/fuzz starts from these lines.
            println!("sample {target} {}", BASE64_STANDARD.encode([schema, SEPARATOR, payload].concat()));
        }
    }

    #[test]
    fn the_kept_inputs_still_pass() {
        for line in include_str!("../../fuzz/corpus/avro.base64").lines() {
            avro(&BASE64_STANDARD.decode(line).unwrap());
        }
        for line in include_str!("../../fuzz/corpus/protobuf.base64").lines() {
            protobuf(&BASE64_STANDARD.decode(line).unwrap());
        }
    }
}
