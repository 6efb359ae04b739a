//! Turns the text of a Protobuf schema and of its references into descriptors. An import never opens a file or a URL:
//! it is either a reference in the registry, or one of the standard files that are built in.

use super::copies::without_copies;
use super::print::print_file;
use crate::schema::{DecodeError, SchemaSource};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_types::FileDescriptorProto;
use protox::file::{File, FileResolver as _, GoogleFileResolver};
use std::collections::BTreeSet;

/// The limit for a schema with its references. While it is parsed, two bytes can take hundreds.
const TEXT_BYTES_MAX: usize = 192 << 10;

/// Returns the descriptors of all files, with that of the schema itself last. Where the registry has returned a
/// descriptor in base64, its text in `source` becomes readable.
pub fn parse_all(source: &mut SchemaSource) -> Result<Vec<FileDescriptorProto>, DecodeError> {
    let bytes = source.text.len() + source.references.iter().map(|file| file.text.len()).sum::<usize>();
    if bytes > TEXT_BYTES_MAX {
        return Err(DecodeError::new(format!("it has {bytes} bytes, the limit for Protobuf is {TEXT_BYTES_MAX}")));
    }
    let texts = source.references.iter_mut().map(|file| &mut file.text).chain([&mut source.text]);
    let given: Vec<_> = texts.map(parse_and_print).collect::<Result<_, _>>()?;

    let mut imports: BTreeSet<&str> = given.iter().flat_map(|file| &file.dependency).map(String::as_str).collect();
    for reference in &source.references {
        imports.remove(&*reference.name);
    }
    let built_in: Vec<_> = imports.into_iter().filter_map(built_in_file).collect();
    Ok(built_in.into_iter().chain(given).collect())
}

fn parse_and_print(text: &mut String) -> Result<FileDescriptorProto, DecodeError> {
    // The text of a schema is never valid base64, because it has braces or semicolons.
    let Ok(encoded) = STANDARD.decode(text.trim()) else { return parse_text(text) };
    let file = FileDescriptorProto::decode(&encoded[..]);
    let file = file.map_err(|error| DecodeError::new(format!("{:.200}", error.to_string())))?;
    *text = print_file(&file);
    Ok(file)
}

fn parse_text(text: &str) -> Result<FileDescriptorProto, DecodeError> {
    let file = File::from_source("schema.proto", &without_copies(text)?);
    file.map(Into::into).map_err(|error| DecodeError::new(format!("{:.200}", error.to_string())))
}

/// Confluent's registry knows some files itself, so its serializers do not register them. Besides Protobuf's well-known
/// types, these are the common ones. A field whose type is missing is shown as a number or in base64.
fn built_in_file(name: &str) -> Option<FileDescriptorProto> {
    let (package, message) = match name {
        "confluent/type/decimal.proto" => ("confluent", "Decimal {bytes value=1; uint32 precision=2; int32 scale=3;}"),
        "google/type/date.proto" => ("google", "Date {int32 year=1; int32 month=2; int32 day=3;}"),
        "google/type/latlng.proto" => ("google", "LatLng {double latitude=1; double longitude=2;}"),
        "google/type/money.proto" => ("google", "Money {string currency_code=1; int64 units=2; int32 nanos=3;}"),
        "google/type/timeofday.proto" => {
            ("google", "TimeOfDay {int32 hours=1; int32 minutes=2; int32 seconds=3; int32 nanos=4;}")
        }
        _ => return GoogleFileResolver::new().open_file(name).ok().map(Into::into),
    };
    parse_text(&format!("syntax = \"proto3\"; package {package}.type; message {message}")).ok()
}
