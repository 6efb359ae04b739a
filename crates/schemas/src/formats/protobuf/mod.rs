//! Protobuf's binary encoding, as in <https://protobuf.dev/programming-guides/encoding/>. `protox` parses the schemas.
//!
//! The JSON follows Protobuf's own mapping, except that fields keep the names of the schema, 64-bit integers are
//! numbers, and fields without presence appear with their default values. Unknown fields and extensions are left out.

mod built_in;
mod copies;
mod files;
mod print;
mod read;
#[cfg(test)]
mod tests;
mod types;
mod well_known;
mod wire;

use super::input::Input;
use super::json_writer::JsonWriter;
use crate::schema::{DecodeError, Schema, SchemaSource};
use types::{MessageIndex, Types};

pub struct ProtobufSchema {
    source: SchemaSource,
    types: Types,
}

impl ProtobufSchema {
    /// # Errors
    /// If the schema or one of its references is invalid.
    pub fn parse(mut source: SchemaSource) -> Result<ProtobufSchema, DecodeError> {
        let files = files::parse_all(&mut source)?;
        Ok(ProtobufSchema { types: Types::new(&files)?, source })
    }

    /// Reads the positions that precede the message in Confluent's wire format: that of its type in the file, and then
    /// within each enclosing type. An empty list stands for the first type.
    fn read_message_type(&self, input: &mut Input<'_>) -> Result<MessageIndex, DecodeError> {
        let unknown = || DecodeError::new("the record names a message type that its schema does not have");
        let mut candidates = &self.types.top_level;
        let mut chosen = candidates.first();
        for _ in 0..input.signed_varint()?.cast_unsigned() {
            let position = usize::try_from(input.signed_varint()?).map_err(|_| unknown())?;
            let index = candidates.get(position).ok_or_else(unknown)?;
            candidates = &self.types.messages[*index].nested;
            chosen = Some(index);
        }
        chosen.copied().filter(|index| !self.types.messages[*index].is_map_entry).ok_or_else(unknown)
    }
}

impl Schema for ProtobufSchema {
    fn source(&self) -> &SchemaSource {
        &self.source
    }

    fn memory(&self) -> usize {
        self.source.estimated_memory() + self.types.memory()
    }

    fn write_json(&self, payload: &[u8], json: &mut Vec<u8>, bytes_max: usize) -> Result<(), DecodeError> {
        let mut input = Input(payload);
        let index = self.read_message_type(&mut input)?;
        read::write_message(&self.types, index, input.0, JsonWriter::new(json, bytes_max))
    }
}
