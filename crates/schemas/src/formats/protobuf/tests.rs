use super::*;
use crate::schema::{SchemaFile, SchemaFormat};
use base64::Engine as _;
use prost::Message as _;
use prost::encoding::encode_varint;

fn schema(references: &[(&str, &str)], text: &str) -> Result<ProtobufSchema, DecodeError> {
    let references = references.iter().map(|(name, text)| SchemaFile { name: (*name).into(), text: (*text).into() });
    let references = references.collect();
    ProtobufSchema::parse(SchemaSource { format: SchemaFormat::Protobuf, text: text.to_owned(), references })
}

fn decode_payload(schema: &ProtobufSchema, payload: &[u8]) -> Result<String, String> {
    let mut json = Vec::new();
    let decoded = schema.write_json(payload, &mut json, 1 << 20);
    decoded.map(|()| String::from_utf8(json).unwrap()).map_err(|error| error.to_string())
}

/// Decodes a message of the first type in `definitions`.
fn decode(definitions: &str, message: &[u8]) -> Result<String, String> {
    let schema = schema(&[], &format!("syntax = \"proto3\"; {definitions}")).map_err(|error| error.to_string())?;
    decode_payload(&schema, &[&[0], message].concat())
}

fn number(field: u64, value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(field << 3, &mut bytes);
    encode_varint(value, &mut bytes);
    bytes
}

fn nested(field: u64, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_varint(field << 3 | 2, &mut bytes);
    encode_varint(content.as_ref().len() as u64, &mut bytes);
    [&bytes, content.as_ref()].concat()
}

#[test]
fn each_scalar_type_is_read() {
    let cases = [
        ("int32", number(1, u64::MAX), "-1"),
        ("uint64", number(1, u64::MAX), "18446744073709551615"),
        ("sint64", number(1, 3), "-2"),
        ("bool", number(1, 1), "true"),
        ("float", [&[0x0d][..], &0.1_f32.to_le_bytes()].concat(), "0.1"),
        ("sfixed64", [&[0x09][..], &(-5_i64).to_le_bytes()].concat(), "-5"),
        ("string", nested(1, "a\"b"), r#""a\"b""#),
        ("bytes", nested(1, "hi"), r#""aGk=""#),
        ("E", number(1, 1), r#""B""#),
        ("E", number(1, 9), "9"),
        ("repeated int32", [nested(1, [1, 2]), number(2, 0), number(1, 3)].concat(), "[1,2,3]"),
        ("map<int32, string>", [nested(1, number(1, 7)), nested(1, nested(2, "x"))].concat(), r#"{"7":"","0":"x"}"#),
    ];
    for (field_type, message, json) in cases {
        let definitions = format!("message M {{ {field_type} a = 1; enum E {{ A = 0; B = 1; }} }}");
        assert_eq!(decode(&definitions, &message), Ok(format!(r#"{{"a":{json}}}"#)), "{field_type}");
    }
}

#[test]
fn missing_fields_have_defaults_unless_they_have_presence_and_repeats_are_merged() {
    let definitions = "message M { int32 a = 1; optional int32 b = 2; M c = 3; oneof o { string d = 4; } }";
    assert_eq!(decode(definitions, b"").as_deref(), Ok(r#"{"a":0}"#));
    let message = [nested(3, number(2, 5)), number(1, 1), nested(3, number(1, 6)), number(1, 2)].concat();
    assert_eq!(decode(definitions, &message).as_deref(), Ok(r#"{"a":2,"c":{"a":6,"b":5}}"#));
}

#[test]
fn well_known_types_have_their_own_form() {
    let any = |url: &str, content: Vec<u8>| [nested(1, url), nested(2, content)].concat();
    let cases = [
        (
            "timestamp",
            "Timestamp",
            [number(1, 1_700_000_000), number(2, 5_000_000)].concat(),
            "\"2023-11-14T22:13:20.005Z\"",
        ),
        ("timestamp", "Timestamp", number(1, 1 << 62), r#"{"seconds":4611686018427387904,"nanos":0}"#),
        ("duration", "Duration", [number(1, 10), number(2, 500_000_000)].concat(), r#""10.5s""#),
        ("wrappers", "Int32Value", Vec::new(), "0"),
        ("struct", "Struct", nested(1, [nested(1, "k"), nested(2, nested(3, "v"))].concat()), r#"{"k":"v"}"#),
        ("any", "Any", any("x/N", number(1, 4)), r#"{"@type":"x/N","n":4}"#),
        ("any", "Any", any("x/Other", b"hi".into()), r#"{"@type":"x/Other","value":"aGk="}"#),
    ];
    for (file, name, content, json) in cases {
        let definitions = format!(
            "import \"google/protobuf/{file}.proto\"; message M {{ google.protobuf.{name} a = 1; }} \
             message N {{ int32 n = 1; }}"
        );
        assert_eq!(decode(&definitions, &nested(1, content)), Ok(format!(r#"{{"a":{json}}}"#)), "{name}");
    }
}

#[test]
fn the_positions_before_the_message_select_its_type() {
    let text =
        "syntax = \"proto3\"; message A { int32 a = 1; } message B { map<int32, A> m = 1; message C { A c = 1; } }";
    let schema = schema(&[], text).unwrap();
    assert_eq!(decode_payload(&schema, b"\x02\x02").as_deref(), Ok(r#"{"m":{}}"#));
    assert_eq!(decode_payload(&schema, b"\x04\x02\x00\x0a\x00").as_deref(), Ok(r#"{"c":{"a":0}}"#));
    for payload in [&b"\x02\x04"[..], b"\x01\x00\x00", b"\xfe\xff\xff\xff\x0f\x00\x00"] {
        assert!(decode_payload(&schema, payload).unwrap_err().contains("does not have"));
    }
}

#[test]
fn a_map_entry_that_is_spelled_out_is_a_map_and_has_a_position() {
    let text = "syntax = \"proto3\"; message Order { repeated .Order.LabelsEntry labels = 1; map<int32, int32> m = 2;
        message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }
        message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } }";
    let as_text = schema(&[], text).unwrap();
    let order = [&[0][..], &nested(1, [nested(1, "env"), nested(2, "prod")].concat())].concat();
    assert_eq!(decode_payload(&as_text, &order).as_deref(), Ok(r#"{"labels":{"env":"prod"},"m":{}}"#));

    let descriptor = base64::prelude::BASE64_STANDARD.encode(files::parse_text(text).unwrap().encode_to_vec());
    for schema in [as_text, schema(&[], &descriptor).unwrap()] {
        assert_eq!(decode_payload(&schema, b"\x04\x00\x02\x08\x2a").as_deref(), Ok(r#"{"paid":42}"#));
    }
}

#[test]
fn a_schema_with_only_a_public_import_stands_for_that_file() {
    let wrapper = schema(&[], "syntax = \"proto3\"; import public \"google/type/interval.proto\";").unwrap();
    let payload = [&[0][..], &nested(2, number(1, 60))].concat();
    assert_eq!(decode_payload(&wrapper, &payload).as_deref(), Ok(r#"{"end_time":"1970-01-01T00:01:00Z"}"#));
}

#[test]
fn an_import_is_a_reference_and_never_a_file() {
    let order = "syntax = \"proto3\"; package shop.orders; import \"Cargo.toml\"; message Order { Customer c = 1; }";
    let customer = "syntax = \"proto3\"; package shop; message Customer { int32 id = 1; }";
    let payload = [&[0][..], &nested(1, number(1, 42))].concat();
    let with_reference = schema(&[("Cargo.toml", customer)], order).unwrap();
    assert_eq!(decode_payload(&with_reference, &payload).as_deref(), Ok(r#"{"c":{"id":42}}"#));
    assert_eq!(decode_payload(&schema(&[], order).unwrap(), &payload).as_deref(), Ok(r#"{"c":"CCo="}"#));
}

#[test]
fn a_descriptor_in_base64_is_accepted_and_printed() {
    let text = "syntax = \"proto3\";\npackage shop;\n\nmessage Order {\n  repeated int64 ids = 1;\n}\n";
    let descriptor = prost_types::FileDescriptorProto::from(protox::file::File::from_source("a", text).unwrap());
    let schema = schema(&[], &base64::prelude::BASE64_STANDARD.encode(descriptor.encode_to_vec())).unwrap();
    assert_eq!(schema.source().text, text);
    assert_eq!(decode_payload(&schema, b"\x00\x08\x07").as_deref(), Ok(r#"{"ids":[7]}"#));
}

#[test]
fn deep_nesting_is_refused() {
    let deep = (0..1000).fold(Vec::new(), |inner, _| nested(1, inner));
    assert!(decode("message M { M a = 1; }", &deep).unwrap_err().contains("more than 64 levels"));

    let deep = (0..1000).fold(Vec::new(), |inner, _| [nested(1, "/google.protobuf.Any"), nested(2, inner)].concat());
    let definitions = "import \"google/protobuf/any.proto\"; message M { google.protobuf.Any a = 1; }";
    assert!(decode(definitions, &nested(1, deep)).unwrap_err().contains("more than 64 levels"));

    for level in ["message M {", "option (a) = { b {", "message M { oneof o { group G = 1 {"] {
        assert!(decode(&level.repeat(5000), b"").is_err(), "{level}");
    }
}

#[test]
fn huge_lengths_and_counts_are_refused() {
    let definitions = "message M { repeated M a = 1; }";
    assert!(decode(definitions, b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\x7f").unwrap_err().contains("are left"));
    assert!(decode(definitions, &nested(1, "").repeat(300_000)).unwrap_err().contains("more than 200000 fields"));
    assert!(decode(definitions, &nested(1, "").repeat(150_000)).unwrap_err().contains("bytes as JSON"));

    assert!(decode(&" ".repeat(200_000), b"").unwrap_err().contains("the limit for Protobuf"));
    assert!(decode(&"message M {}".repeat(10_001), b"").unwrap_err().contains("more than 10000 types"));
    assert!(decode(&format!("package {}; message M {{}}", "p".repeat(600)), b"").unwrap_err().contains("a name has"));
}

#[test]
fn the_parser_copies_neither_options_nor_long_names() {
    let options = vec!["(o) = 1"; 100].join(",");
    let text = format!("message M {{ extensions 100, 101, 102 to 103 [{options}]; }}");
    let files = files::parse_all(&mut SchemaSource { format: SchemaFormat::Protobuf, text, references: Vec::new() });
    let ranges = files.unwrap().remove(0).message_type.remove(0).extension_range;
    assert_eq!(ranges.iter().map(|range| range.options.is_some()).collect::<Vec<_>>(), [false; 3]);

    let long_name = vec!["part"; 200].join(" /* ; */ .");
    let refused = schema(&[], &format!("extend {long_name} {{ optional int32 a = 1; }}")).err().unwrap();
    assert!(refused.to_string().contains("a name has"), "{refused}");
}
