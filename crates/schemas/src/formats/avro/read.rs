//! Converts one Avro value to JSON.

use super::{AvroType, TypeIndex};
use crate::formats::descend;
use crate::formats::input::Input;
use crate::formats::json_writer::JsonWriter;
use crate::schema::DecodeError;

/// Writes `payload`, which must be exactly one value of the type `root`.
pub fn write_payload(
    types: &[AvroType],
    root: TypeIndex,
    payload: &[u8],
    out: JsonWriter<'_>,
) -> Result<(), DecodeError> {
    let mut reader = Reader { types, input: Input(payload), out };
    reader.value(root, 0)?;
    match reader.input.0.len() {
        0 => Ok(()),
        left => Err(DecodeError::new(format!("the record does not fit its schema: {left} bytes are left over"))),
    }
}

struct Reader<'a, 'json> {
    types: &'a [AvroType],
    input: Input<'a>,
    out: JsonWriter<'json>,
}

impl<'a> Reader<'a, '_> {
    fn value(&mut self, mut index: TypeIndex, depth: usize) -> Result<(), DecodeError> {
        let types = self.types;
        // A union adds no level to the JSON. The parser has bounded the nesting of unions.
        while let AvroType::Union(branches) = &types[index] {
            index = *self.choice(branches)?;
        }
        match &types[index] {
            AvroType::Null => self.out.raw("null"),
            AvroType::Boolean => self.out.value(self.input.array()? != [0]),
            AvroType::Integer(format) => format.write(self.input.signed_varint()?, &mut self.out),
            AvroType::Float => self.out.float(f32::from_le_bytes(self.input.array()?)),
            AvroType::Double => self.out.float(f64::from_le_bytes(self.input.array()?)),
            AvroType::String => self.string(),
            AvroType::Bytes(format) => format.write(self.bytes()?, &mut self.out),
            AvroType::Fixed { size, format } => format.write(self.input.take(*size)?, &mut self.out),
            AvroType::Enum(symbols) => {
                let symbol = self.choice(symbols)?;
                self.out.raw(symbol)
            }
            AvroType::Array(item) => {
                self.out.raw("[")?;
                self.blocks(|reader| reader.value(*item, descend(depth)?))?;
                self.out.raw("]")
            }
            AvroType::Map(value) => {
                self.out.raw("{")?;
                self.blocks(|reader| {
                    reader.string()?;
                    reader.out.raw(":")?;
                    reader.value(*value, descend(depth)?)
                })?;
                self.out.raw("}")
            }
            AvroType::Record(fields) => {
                let depth = descend(depth)?;
                self.out.raw("{")?;
                for field in fields {
                    self.out.raw(&field.prefix)?;
                    self.value(field.type_index, depth)?;
                }
                self.out.raw("}")
            }
            AvroType::Union(_) => unreachable!("the loop has chosen a branch"),
        }
    }

    /// Reads the elements of an array or a map. They come in blocks, each with its count, until an empty one.
    fn blocks(&mut self, element: impl Fn(&mut Self) -> Result<(), DecodeError>) -> Result<(), DecodeError> {
        loop {
            let count = self.input.signed_varint()?;
            if count == 0 {
                return Ok(());
            }
            // A negative count is followed by the size of the block.
            if count < 0 {
                self.input.varint()?;
            }
            for _ in 0..count.unsigned_abs() {
                self.out.separator()?;
                element(self)?;
            }
        }
    }

    fn choice<T>(&mut self, options: &'a [T]) -> Result<&'a T, DecodeError> {
        let position = self.input.signed_varint()?;
        let chosen = usize::try_from(position).ok().and_then(|position| options.get(position));
        chosen.ok_or_else(|| {
            DecodeError::new(format!("the record selects option {position} of a union or enum with {}", options.len()))
        })
    }

    fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.input.signed_varint()?;
        self.input.take(length.try_into().map_err(|_| DecodeError::new(format!("a field has {length} bytes")))?)
    }

    fn string(&mut self) -> Result<(), DecodeError> {
        let bytes = self.bytes()?;
        self.out.string(bytes)
    }
}
