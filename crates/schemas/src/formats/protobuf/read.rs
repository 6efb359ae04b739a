//! Converts one Protobuf message to JSON.
//!
//! A field can occur several times and in any order. So each message is first split into its occurrences, which are
//! then written in the order of the schema.

use super::types::{Field, FieldType, MessageIndex, MessageType, Types};
use super::well_known::{WellKnown, duration_text, timestamp_text};
use super::wire::{WireType, WireValue, read_field};
use crate::formats::descend;
use crate::formats::input::{Input, decode_zigzag};
use crate::formats::json_writer::JsonWriter;
use crate::schema::DecodeError;
use prost_types::field_descriptor_proto::Type;

/// The most occurrences of fields in one record. A packed list counts once. Each takes 24 bytes of memory, but can take
/// two bytes in the record.
const OCCURRENCES_MAX: usize = 200_000;

type WriteResult = Result<(), DecodeError>;

/// Writes `bytes`, a message of the type `index`.
pub fn write_message(types: &Types, index: MessageIndex, bytes: &[u8], out: JsonWriter<'_>) -> WriteResult {
    let message = Occurrence { position: 0, value: WireValue::Bytes(bytes) };
    MessageConverter { types, out, occurrence_count: 0 }.write_message(index, &[message], 0)
}

#[derive(Clone, Copy)]
struct Occurrence<'a> {
    /// The position of the field in [`MessageType::fields`].
    position: usize,
    value: WireValue<'a>,
}

/// The occurrences of a message's fields, sorted by position.
struct SplitMessage<'a>(Vec<Occurrence<'a>>);

impl<'a> SplitMessage<'a> {
    fn of_field(&self, position: usize) -> &[Occurrence<'a>] {
        let start = self.0.partition_point(|it| it.position < position);
        let end = self.0.partition_point(|it| it.position <= position);
        &self.0[start..end]
    }

    fn number(&self, position: usize) -> i64 {
        match self.of_field(position).last().map(|it| it.value) {
            Some(WireValue::Number(bits)) => bits.cast_signed(),
            _ => 0,
        }
    }

    fn bytes(&self, position: usize) -> &'a [u8] {
        match self.of_field(position).last().map(|it| it.value) {
            Some(WireValue::Bytes(bytes)) => bytes,
            _ => &[],
        }
    }
}

struct MessageConverter<'a, 'json> {
    types: &'a Types,
    out: JsonWriter<'json>,
    /// Of all messages in the record so far.
    occurrence_count: usize,
}

impl<'a> MessageConverter<'a, '_> {
    /// Splits a message. If it comes in several `parts`, they are merged.
    fn split(&mut self, message: &MessageType, parts: &[Occurrence<'a>]) -> Result<SplitMessage<'a>, DecodeError> {
        let mut occurrences = Vec::new();
        for part in parts {
            let WireValue::Bytes(bytes) = part.value else { return Err(wrong_type()) };
            let mut input = Input(bytes);
            while !input.is_empty() {
                let field = read_field(&mut input)?;
                self.occurrence_count += 1;
                if self.occurrence_count > OCCURRENCES_MAX {
                    return Err(DecodeError::new(format!("the record has more than {OCCURRENCES_MAX} fields")));
                }
                // A field that the schema does not know is skipped.
                if let Some(&position) = message.positions.get(&field.number) {
                    occurrences.push(Occurrence { position, value: field.value });
                }
            }
        }
        occurrences.sort_by_key(|it| it.position);
        Ok(SplitMessage(occurrences))
    }

    fn write_message(&mut self, index: MessageIndex, parts: &[Occurrence<'a>], depth: usize) -> WriteResult {
        let depth = descend(depth)?;
        let message = &self.types.messages[index];
        let split = self.split(message, parts)?;

        // A schema can define these names differently, so nothing may rely on their fields. A timestamp and a
        // duration normally have the seconds and then the nanoseconds.
        match (message.well_known, &message.fields[..]) {
            (Some(WellKnown::Timestamp), _) => {
                if let Some(text) = timestamp_text(split.number(0), split.number(1) as i32) {
                    return self.out.value(text);
                }
            }
            (Some(WellKnown::Duration), _) => {
                return self.out.value(duration_text(split.number(0), split.number(1) as i32));
            }
            (Some(WellKnown::Any), _) => return self.write_any(&split, depth),
            (Some(WellKnown::Wrapper), [field]) => return self.write_field(field, &split.0, depth),
            (Some(WellKnown::Value), fields) => {
                // The first field is `null_value`.
                return match split.0.last().filter(|set| set.position > 0) {
                    Some(set) => self.write_field(&fields[set.position], split.of_field(set.position), depth),
                    None => self.out.raw("null"),
                };
            }
            _ => {}
        }
        self.out.raw("{")?;
        self.write_fields(message, &split, depth)?;
        self.out.raw("}")
    }

    fn write_fields(&mut self, message: &MessageType, split: &SplitMessage<'a>, depth: usize) -> WriteResult {
        // A loop over all fields of a wide message would take time without writing anything, so no limit would end it.
        let mut positions: Vec<_> =
            split.0.iter().map(|it| it.position).chain(message.always_shown.iter().copied()).collect();
        positions.sort();
        positions.dedup();
        for position in positions {
            let field = &message.fields[position];
            self.out.separator()?;
            self.out.raw(&field.prefix)?;
            self.write_field(field, split.of_field(position), depth)?;
        }
        Ok(())
    }

    /// Writes an `Any`. Its content stays in base64 unless the schema or one of its references defines the type.
    fn write_any(&mut self, any: &SplitMessage<'a>, depth: usize) -> WriteResult {
        let type_url = any.bytes(0);
        let content = [Occurrence { position: 0, value: WireValue::Bytes(any.bytes(1)) }];
        self.out.raw("{\"@type\":")?;
        self.out.string(type_url)?;

        let types = self.types;
        let full_name = str::from_utf8(type_url).ok().and_then(|url| url.rsplit('/').next());
        match full_name.and_then(|name| types.message_named(name)) {
            Some(index) if types.messages[index].well_known.is_none() => {
                let split = self.split(&types.messages[index], &content)?;
                self.write_fields(&types.messages[index], &split, depth)?;
            }
            index => {
                self.out.raw(",\"value\":")?;
                self.write_single(index.map_or(FieldType::Unknown, FieldType::Message), &content, depth)?;
            }
        }
        self.out.raw("}")
    }

    fn write_field(&mut self, field: &Field, occurrences: &[Occurrence<'a>], depth: usize) -> WriteResult {
        let types = self.types;
        match field.field_type {
            field_type if !field.is_repeated => self.write_single(field_type, occurrences, depth),
            FieldType::Message(index) if types.messages[index].is_map_entry => {
                self.write_map(&types.messages[index], occurrences, depth)
            }
            field_type => self.write_list(field_type, occurrences, depth),
        }
    }

    fn write_list(&mut self, field_type: FieldType, occurrences: &[Occurrence<'a>], depth: usize) -> WriteResult {
        let wire_type = wire_type_of(field_type);
        self.out.raw("[")?;
        for occurrence in occurrences {
            match occurrence.value {
                WireValue::Bytes(packed) if wire_type != WireType::LengthDelimited => {
                    let mut input = Input(packed);
                    while !input.is_empty() {
                        self.out.separator()?;
                        self.write_scalar(field_type, wire_type.read(&mut input)?)?;
                    }
                }
                _ => {
                    self.out.separator()?;
                    self.write_single(field_type, &[*occurrence], depth)?;
                }
            }
        }
        self.out.raw("]")
    }

    fn write_map(&mut self, entry_type: &MessageType, entries: &[Occurrence<'a>], depth: usize) -> WriteResult {
        let [key, value] = &entry_type.fields[..] else { return Err(wrong_type()) };
        let quote = match key.field_type {
            FieldType::Scalar(Type::String) => "",
            FieldType::Scalar(Type::Bytes | Type::Float | Type::Double) => return Err(wrong_type()),
            FieldType::Scalar(_) => "\"",
            _ => return Err(wrong_type()),
        };

        self.out.raw("{")?;
        for entry in entries {
            let split = self.split(entry_type, &[*entry])?;
            self.out.separator()?;
            self.out.raw(quote)?;
            self.write_single(key.field_type, split.of_field(0), depth)?;
            self.out.raw(quote)?;
            self.out.raw(":")?;
            self.write_single(value.field_type, split.of_field(1), depth)?;
        }
        self.out.raw("}")
    }

    /// Writes a field that is not repeated. The last occurrence counts, and without one the default value.
    fn write_single(&mut self, field_type: FieldType, occurrences: &[Occurrence<'a>], depth: usize) -> WriteResult {
        if let FieldType::Message(index) = field_type {
            return self.write_message(index, occurrences, depth);
        }
        let value = occurrences.last().map_or(wire_type_of(field_type).default_value(), |last| last.value);
        self.write_scalar(field_type, value)
    }

    fn write_scalar(&mut self, field_type: FieldType, value: WireValue<'_>) -> WriteResult {
        let out = &mut self.out;
        match (field_type, value) {
            (FieldType::Scalar(Type::String), WireValue::Bytes(bytes)) => out.string(bytes),
            (FieldType::Scalar(Type::Bytes) | FieldType::Unknown, WireValue::Bytes(bytes)) => out.base64(bytes),
            (FieldType::Unknown, WireValue::Number(bits)) => out.value(bits.cast_signed()),
            (FieldType::Enum(index), WireValue::Number(bits)) => match self.types.enums[index].get(&(bits as i32)) {
                Some(name) => out.raw(name),
                None => out.value(bits as i32),
            },
            (FieldType::Scalar(scalar), WireValue::Number(bits)) => match scalar {
                Type::Double => out.float(f64::from_bits(bits)),
                Type::Float => out.float(f32::from_bits(bits as u32)),
                Type::Int64 | Type::Sfixed64 => out.value(bits.cast_signed()),
                Type::Uint64 | Type::Fixed64 => out.value(bits),
                Type::Int32 | Type::Sfixed32 => out.value(bits as i32),
                Type::Uint32 | Type::Fixed32 => out.value(bits as u32),
                Type::Sint32 | Type::Sint64 => out.value(decode_zigzag(bits)),
                Type::Bool => out.value(bits != 0),
                Type::String | Type::Bytes | Type::Message | Type::Enum | Type::Group => Err(wrong_type()),
            },
            _ => Err(wrong_type()),
        }
    }
}

fn wire_type_of(field_type: FieldType) -> WireType {
    match field_type {
        FieldType::Scalar(Type::Double | Type::Fixed64 | Type::Sfixed64) => WireType::Fixed64,
        FieldType::Scalar(Type::Float | Type::Fixed32 | Type::Sfixed32) => WireType::Fixed32,
        FieldType::Scalar(Type::String | Type::Bytes) | FieldType::Message(_) | FieldType::Unknown => {
            WireType::LengthDelimited
        }
        FieldType::Scalar(_) | FieldType::Enum(_) => WireType::Varint,
    }
}

fn wrong_type() -> DecodeError {
    DecodeError::new("the record does not fit its schema: a field has another type")
}
