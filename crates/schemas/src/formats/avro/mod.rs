//! Avro's binary encoding, as in <https://avro.apache.org/docs/1.12.0/specification/>.
//!
//! The JSON is meant for people, and differs from Avro's own JSON encoding: a union is just its value, bytes are
//! base64, and logical types are readable (see `logical.rs`).

mod logical;
mod parse;
mod read;
#[cfg(test)]
mod tests;

use super::json_writer::JsonWriter;
use crate::schema::{DecodeError, Schema, SchemaSource};
use logical::{BytesFormat, IntegerFormat};

/// The position of a type in [`AvroSchema::types`]. A recursive type refers to itself by it.
type TypeIndex = usize;

enum AvroType {
    Null,
    Boolean,
    /// `int` and `long` have the same encoding.
    Integer(IntegerFormat),
    Float,
    Double,
    String,
    Bytes(BytesFormat),
    Fixed {
        size: u64,
        format: BytesFormat,
    },
    /// The symbols as JSON strings.
    Enum(Vec<String>),
    Array(TypeIndex),
    Map(TypeIndex),
    Union(Vec<TypeIndex>),
    Record(Vec<RecordField>),
}

struct RecordField {
    /// The name as a JSON string with a colon, and after a comma unless the field is the first.
    prefix: String,
    type_index: TypeIndex,
}

pub struct AvroSchema {
    source: SchemaSource,
    types: Vec<AvroType>,
    root: TypeIndex,
}

impl AvroSchema {
    /// # Errors
    /// If the schema or one of its references is invalid.
    pub fn parse(source: SchemaSource) -> Result<AvroSchema, DecodeError> {
        let mut parser = parse::Parser::default();
        for reference in &source.references {
            parser.add_schema(&reference.text)?;
        }
        let root = parser.add_schema(&source.text)?;
        Ok(AvroSchema { source, types: parser.into_types(), root })
    }
}

impl Schema for AvroSchema {
    fn source(&self) -> &SchemaSource {
        &self.source
    }

    fn write_json(&self, payload: &[u8], json: &mut Vec<u8>, bytes_max: usize) -> Result<(), DecodeError> {
        let mut out = JsonWriter::new(json, bytes_max);
        match self.types[self.root] {
            // For this type, Confluent's serializers write no length, whatever the logical type is.
            AvroType::Bytes(format) => format.write(payload, &mut out),
            _ => read::write_payload(&self.types, self.root, payload, out),
        }
    }
}
