//! Splits a Protobuf message into its fields, without a schema.

use crate::formats::input::Input;
use crate::schema::DecodeError;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WireType {
    Varint,
    Fixed64,
    LengthDelimited,
    Fixed32,
}

#[derive(Clone, Copy)]
pub enum WireValue<'a> {
    /// The bits of a varint or of a number with a fixed size.
    Number(u64),
    Bytes(&'a [u8]),
}

pub struct WireField<'a> {
    pub number: u64,
    pub value: WireValue<'a>,
}

impl WireType {
    pub fn read<'a>(self, input: &mut Input<'a>) -> Result<WireValue<'a>, DecodeError> {
        Ok(match self {
            WireType::Varint => WireValue::Number(input.varint()?),
            WireType::Fixed64 => WireValue::Number(u64::from_le_bytes(input.array()?)),
            WireType::Fixed32 => WireValue::Number(u32::from_le_bytes(input.array()?).into()),
            WireType::LengthDelimited => {
                let length = input.varint()?;
                WireValue::Bytes(input.take(length)?)
            }
        })
    }

    /// The value of a field that the message does not have.
    pub fn default_value(self) -> WireValue<'static> {
        if self == WireType::LengthDelimited { WireValue::Bytes(&[]) } else { WireValue::Number(0) }
    }
}

pub fn read_field<'a>(input: &mut Input<'a>) -> Result<WireField<'a>, DecodeError> {
    let tag = input.varint()?;
    let wire_type = match tag & 7 {
        _ if tag >> 3 == 0 => return Err(DecodeError::new("the record is not Protobuf: it has a field number 0")),
        0 => WireType::Varint,
        1 => WireType::Fixed64,
        2 => WireType::LengthDelimited,
        5 => WireType::Fixed32,
        3 | 4 => return Err(DecodeError::new("the record has a group of proto2, which is not supported")),
        other => return Err(DecodeError::new(format!("the record is not Protobuf: it has the wire type {other}"))),
    };
    Ok(WireField { number: tag >> 3, value: wire_type.read(input)? })
}
