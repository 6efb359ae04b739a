use super::*;
use crate::schema::{SchemaFile, SchemaFormat};

fn long(value: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(((value << 1) ^ (value >> 63)).cast_unsigned(), &mut bytes);
    bytes
}

fn decode_with(references: &[&str], schema: &str, payload: &[u8]) -> Result<String, String> {
    let references = references.iter().map(|text| SchemaFile { name: String::new(), text: (*text).to_owned() });
    let source = SchemaSource { format: SchemaFormat::Avro, text: schema.to_owned(), references: references.collect() };
    let mut json = Vec::new();
    let decoded = AvroSchema::parse(source).and_then(|schema| schema.write_json(payload, &mut json, 1 << 16));
    decoded.map(|()| String::from_utf8(json).unwrap()).map_err(|error| error.to_string())
}

fn decode(schema: &str, payload: &[u8]) -> Result<String, String> {
    decode_with(&[], schema, payload)
}

#[test]
fn each_type_is_read() {
    let cases: [(&str, &[u8], &str); 14] = [
        (r#""null""#, b"", "null"),
        (r#""boolean""#, b"\x01", "true"),
        (r#""long""#, b"\x7f", "-64"),
        (r#""float""#, &0.1_f32.to_le_bytes(), "0.1"),
        (r#""double""#, &f64::NAN.to_le_bytes(), r#""NaN""#),
        (r#"{"type":"string"}"#, b"\x06a\"b", r#""a\"b""#),
        (r#""bytes""#, b"hi", r#""aGk=""#),
        (r#"{"type":"bytes","logicalType":"decimal","scale":2}"#, &513_i16.to_be_bytes(), "5.13"),
        (r#"["null","bytes"]"#, b"\x02\x04hi", r#""aGk=""#),
        (r#"{"type":"fixed","name":"F","size":2}"#, b"hi", r#""aGk=""#),
        (r#"{"type":"enum","name":"E","symbols":["A","B"]}"#, b"\x02", r#""B""#),
        (r#"{"type":"array","items":"long"}"#, b"\x04\x06\x36\x01\x02\x02\x00", "[3,27,1]"),
        (r#"{"type":"map","values":"int"}"#, b"\x04\x02a\x02\x02b\x04\x00", r#"{"a":1,"b":2}"#),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"a","type":"long"},{"name":"b","type":"string"}]}"#,
            b"\x36\x06foo",
            r#"{"a":27,"b":"foo"}"#,
        ),
    ];
    for (schema, payload, json) in cases {
        assert_eq!(decode(schema, payload).as_deref(), Ok(json), "{schema}");
    }
}

#[test]
fn logical_types_are_readable() {
    let integers = [
        ("date", 20_000, r#""2024-10-04""#),
        ("date", 2_932_896, r#""9999-12-31""#),
        ("time-millis", 3_600_001, r#""01:00:00.001""#),
        ("time-micros", -1, "-1"),
        ("timestamp-millis", 1_700_000_000_123, r#""2023-11-14T22:13:20.123Z""#),
        ("timestamp-micros", i64::MAX, "9223372036854775807"),
        ("local-timestamp-nanos", -1, r#""1969-12-31T23:59:59.999999999""#),
        ("unknown", 5, "5"),
    ];
    for (name, value, json) in integers {
        let schema = format!(r#"{{"type":"long","logicalType":"{name}"}}"#);
        assert_eq!(decode(&schema, &long(value)).as_deref(), Ok(json), "{name}");
    }

    let fixed: [(&str, &[u8], &str); 5] = [
        (r#""decimal","scale":2"#, &1250_i16.to_be_bytes(), "12.50"),
        (r#""decimal","scale":3"#, b"\xfb", "-0.005"),
        (r#""decimal""#, &i128::MAX.to_be_bytes(), "170141183460469231731687303715884105727"),
        (r#""uuid""#, &0xab_u128.to_be_bytes(), r#""00000000-0000-0000-0000-0000000000ab""#),
        (r#""duration""#, b"\x01\0\0\0\x02\0\0\0\x03\0\0\0", r#"{"days":2,"milliseconds":3,"months":1}"#),
    ];
    for (logical, payload, json) in fixed {
        let schema = format!(r#"{{"type":"fixed","name":"F","size":{},"logicalType":{logical}}}"#, payload.len());
        let decoded: serde_json::Value = decode(&schema, payload).unwrap().parse().unwrap();
        assert_eq!(decoded, json.parse::<serde_json::Value>().unwrap(), "{logical}");
        assert_eq!(decode(&schema, payload).unwrap().len(), json.len(), "{logical}");
    }
}

#[test]
fn names_are_resolved_in_their_namespace_and_in_references() {
    let customer = r#"{"type":"record","name":"shop.Customer","fields":[{"name":"id","type":"int"}]}"#;
    let order = r#"{"type":"record","name":"Order","namespace":"shop","fields":[
        {"name":"buyer","type":"Customer"},{"name":"payer","type":"shop.Customer"}]}"#;
    assert_eq!(decode_with(&[customer], order, b"\x02\x04").as_deref(), Ok(r#"{"buyer":{"id":1},"payer":{"id":2}}"#));
    assert_eq!(decode(order, b"\x02\x04").unwrap_err(), r#"the type "Customer" is not defined"#);
}

#[test]
fn deep_nesting_is_refused() {
    let list = r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#;
    assert!(decode(list, &[[2; 63].as_slice(), &[0]].concat()).is_ok());
    assert!(decode(list, &vec![2; 1 << 20]).unwrap_err().contains("more than 64 levels"));

    let endless = r#"{"type":"record","name":"E","fields":[{"name":"self","type":"E"}]}"#;
    assert!(decode(endless, b"").unwrap_err().contains("more than 64 levels"));
    assert!(decode(&"[".repeat(100_000), b"").unwrap_err().contains("recursion limit"));
}

#[test]
fn huge_declared_lengths_are_refused() {
    for length in [i64::MAX, i64::MIN, -1] {
        assert!(decode(r#""string""#, &long(length)).unwrap_err().contains("a field has"));
    }
    let nulls = r#"{"type":"array","items":"null"}"#;
    assert!(decode(nulls, &long(i64::MAX)).unwrap_err().contains("more than 65536 bytes as JSON"));
    let fixed = r#"{"type":"fixed","name":"F","size":18446744073709551615}"#;
    assert!(decode(fixed, b"x").unwrap_err().contains("only 1 are left"));
}

#[test]
fn a_record_of_another_schema_is_refused() {
    assert!(decode(r#""int""#, b"\x02\x02").unwrap_err().contains("1 bytes are left over"));
    assert!(decode(r#"["null"]"#, b"\x02").unwrap_err().contains("option 1 of a union"));
    assert!(decode(r#""string""#, b"\x02\xff").unwrap_err().contains("UTF-8"));
}
