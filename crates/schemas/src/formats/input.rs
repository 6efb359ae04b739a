//! [`Input`]: the unread bytes of a payload. A declared length is checked against them before anything is allocated.

use crate::schema::DecodeError;

#[derive(Clone, Copy)]
pub struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn take(&mut self, length: u64) -> Result<&'a [u8], DecodeError> {
        let left = self.0.len();
        let taken = usize::try_from(length).ok().and_then(|length| self.0.split_off(..length));
        taken.ok_or_else(|| DecodeError::new(format!("a field has {length} bytes, but only {left} are left")))
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        Ok(self.take(N as u64)?.try_into().expect("the slice has N bytes"))
    }

    /// Reads a number in groups of seven bits, as Avro and Protobuf write it.
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        prost::encoding::decode_varint(&mut self.0).map_err(|_| DecodeError::new("a number is cut off or too long"))
    }

    /// Reads a signed number in zigzag encoding.
    pub fn signed_varint(&mut self) -> Result<i64, DecodeError> {
        self.varint().map(decode_zigzag)
    }
}

pub fn decode_zigzag(encoded: u64) -> i64 {
    (encoded >> 1).cast_signed() ^ -(encoded & 1).cast_signed()
}
