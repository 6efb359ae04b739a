//! Parses the schemas of the three formats.
//!
//! The readers of Avro and Protobuf are our own. The libraries build a whole record in memory before it can be bounded,
//! and either recurse without limit or allocate the lengths that a record declares. These readers write JSON directly.

mod avro;
mod input;
mod json_writer;
mod protobuf;

use crate::schema::{DecodeError, Schema, SchemaFormat, SchemaSource};
use jiff::SignedDuration;
use jiff::civil::DateTime;
use json_writer::JsonWriter;
use serde::de::IgnoredAny;
use std::sync::Arc;

/// The deepest nesting of records, messages, arrays and maps.
const DEPTH_MAX: usize = 64;
/// The longest name of a type, including its namespace. Each nested type repeats the name of its scope.
const FULL_NAME_BYTES_MAX: usize = 512;

/// Parses a schema with its references.
///
/// # Errors
/// If the schema is invalid, or exceeds a limit.
pub fn parse(source: SchemaSource) -> Result<Arc<dyn Schema>, DecodeError> {
    Ok(match source.format {
        SchemaFormat::Avro => Arc::new(avro::AvroSchema::parse(source)?),
        SchemaFormat::Protobuf => Arc::new(protobuf::ProtobufSchema::parse(source)?),
        SchemaFormat::Json => Arc::new(JsonSchema { source }),
    })
}

/// Returns the depth of a value inside one at `depth`.
fn descend(depth: usize) -> Result<usize, DecodeError> {
    if depth >= DEPTH_MAX {
        return Err(DecodeError::new(format!("the record is nested more than {DEPTH_MAX} levels deep")));
    }
    Ok(depth + 1)
}

/// The date and time in UTC at `nanos` after 1970. `None` outside the years -9999 to 9999.
fn utc_time(nanos: i128) -> Option<DateTime> {
    // jiff's `Timestamp` ends before 9999-12-31, which many applications use for "never".
    jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0).checked_add(SignedDuration::try_from_nanos_i128(nanos)?).ok()
}

/// Joins a scope, which may be empty, and a name with a dot.
fn qualified_name(scope: &str, name: &str) -> Result<String, DecodeError> {
    let bytes = scope.len() + name.len();
    if bytes > FULL_NAME_BYTES_MAX {
        return Err(DecodeError::new(format!("a name has {bytes} bytes, the limit is {FULL_NAME_BYTES_MAX}")));
    }
    Ok(if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") })
}

/// With JSON Schema, the payload is already JSON. It is not validated against the schema.
struct JsonSchema {
    source: SchemaSource,
}

impl Schema for JsonSchema {
    fn source(&self) -> &SchemaSource {
        &self.source
    }

    fn write_json(&self, payload: &[u8], json: &mut Vec<u8>, bytes_max: usize) -> Result<(), DecodeError> {
        let not_json = |error: &dyn std::fmt::Display| DecodeError::new(format!("the record is not JSON: {error}"));
        let text = str::from_utf8(payload).map_err(|error| not_json(&error))?;
        serde_json::from_str::<IgnoredAny>(text).map_err(|error| not_json(&error))?;
        JsonWriter::new(json, bytes_max).raw(text)
    }
}
