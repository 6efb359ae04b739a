//! Encodes and decodes the field types of the Kafka protocol, and defines the macro that declares messages. Each API
//! version uses either the classic or the flexible encoding. Fixed-size numbers are big endian.
//!
//! ```text
//!           classic (-1 means null)       flexible (0 means null)
//! string:   | length i16 | UTF-8 |        | length + 1 varint | UTF-8 |
//! bytes:    | length i32 | bytes |        | length + 1 varint | bytes |
//! array:    | count i32 | elements |      | count + 1 varint | elements |
//! ```
//!
//! In the flexible encoding (KIP-482), a message and each struct in an array end with optional tagged fields. This
//! codec writes none and skips all:
//!
//! ```text
//! | count varint | for each field: tag varint, length varint, bytes |
//! ```

use crate::output::Output;
use bytes::Bytes;

/// The default limit for the array elements and tagged fields of a request. The server allows this many per GiB of
/// memory, which is enough to change every setting of every topic, as MirrorMaker does.
pub const ELEMENTS_MAX: usize = 40_000;

/// Why bytes are not a valid message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadMessage {
    #[error("the message is truncated: at least {missing} bytes are missing")]
    Short { missing: usize },
    #[error("a field has length {found}, expected at least 0")]
    Length { found: i32 },
    #[error("a varint has more than 5 bytes, or is larger than {}", i32::MAX)]
    Varint,
    #[error("a string is not UTF-8")]
    Text,
    #[error("a string has {found} bytes, the limit is {STRING_BYTES_MAX}")]
    LongText { found: usize },
    #[error("the arrays of the message have at least {found} elements, the limit is {max}")]
    Elements { found: usize, max: usize },
    #[error("a record batch has an invalid header")]
    Batch,
}

/// A version of an API, and the encoding that it uses. See [`Api::version`](crate::Api::version).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    pub number: i16,
    pub is_flexible: bool,
}

impl Version {
    /// For data that never uses the flexible encoding.
    pub const fn classic(number: i16) -> Version {
        Version { number, is_flexible: false }
    }
}

/// A message, or a field of one.
///
/// Messages and array elements use the `_tagged` methods. A struct that is a direct field of another struct only groups
/// some of its fields, and so has no tagged fields of its own, unless it is wrapped in [`Tagged`].
pub trait Wire: Sized {
    const IS_STRUCT: bool = false;

    /// Appends the fields that this version of the API has. A string is cut to 32,767 bytes.
    fn encode(&self, version: Version, out: &mut impl Output);

    /// Fields that the decoder's version lacks get their default values.
    ///
    /// # Errors
    /// If the bytes are truncated or invalid, or exceed a limit.
    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage>;

    /// As [`Wire::encode`], and ends a struct with an empty list of tagged fields.
    fn encode_tagged(&self, version: Version, out: &mut impl Output) {
        self.encode(version, out);
        if Self::IS_STRUCT {
            encode_no_tags(version, out);
        }
    }

    /// As [`Wire::decode`], and skips the tagged fields at the end of a struct.
    ///
    /// # Errors
    /// If the bytes are truncated or invalid, or exceed a limit.
    fn decode_tagged(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let value = Self::decode(from)?;
        if Self::IS_STRUCT {
            from.skip_tags()?;
        }
        Ok(value)
    }
}

pub(crate) fn encode_no_tags(version: Version, out: &mut impl Output) {
    if version.is_flexible {
        Varint(0).encode(version, out);
    }
}

/// A position in the bytes of a message.
pub struct Decoder<'a> {
    pub(crate) rest: &'a [u8],
    pub(crate) version: Version,
    elements: usize,
    elements_max: usize,
}

impl<'a> Decoder<'a> {
    /// Accepts at most [`ELEMENTS_MAX`] elements, because an element is much larger in memory than on the wire.
    pub fn of_request(bytes: &'a [u8], version: Version) -> Decoder<'a> {
        Decoder { rest: bytes, version, elements: 0, elements_max: ELEMENTS_MAX }
    }

    /// Accepts at most `elements_max` elements.
    pub fn with_limit(self, elements_max: usize) -> Decoder<'a> {
        Decoder { elements_max, ..self }
    }

    /// Accepts at most one element for each byte.
    pub fn of_response(bytes: &'a [u8], version: Version) -> Decoder<'a> {
        Decoder { elements_max: bytes.len(), ..Decoder::of_request(bytes, version) }
    }

    /// The number of array elements and tagged fields so far.
    pub fn elements(&self) -> usize {
        self.elements
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], BadMessage> {
        let missing = length.saturating_sub(self.rest.len());
        self.rest.split_off(..length).ok_or(BadMessage::Short { missing })
    }

    fn count_elements(&mut self, count: usize) -> Result<(), BadMessage> {
        self.elements += count;
        if self.elements > self.elements_max {
            return Err(BadMessage::Elements { found: self.elements, max: self.elements_max });
        }
        Ok(())
    }

    pub(crate) fn skip_tags(&mut self) -> Result<(), BadMessage> {
        if !self.version.is_flexible {
            return Ok(());
        }

        let Varint(count) = Varint::decode(self)?;
        self.count_elements(count)?;
        for _ in 0..count {
            let _tag = Varint::decode(self)?;
            let Varint(length) = Varint::decode(self)?;
            self.take(length)?;
        }
        Ok(())
    }

    /// Reads a length that has the type `L` in the classic encoding. `None` means null.
    fn length<L: Wire + Into<i32>>(&mut self) -> Result<Option<usize>, BadMessage> {
        if self.version.is_flexible {
            let Varint(plus_one) = Varint::decode(self)?;
            return Ok(plus_one.checked_sub(1));
        }
        match L::decode(self)?.into() {
            -1 => Ok(None),
            found => usize::try_from(found).map(Some).map_err(|_| BadMessage::Length { found }),
        }
    }
}

const UNEXPECTED_NULL: BadMessage = BadMessage::Length { found: -1 };

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Wire for $number {
            fn encode(&self, _: Version, out: &mut impl Output) {
                out.append(&self.to_be_bytes());
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
                Ok(Self::from_be_bytes(from.take(size_of::<Self>())?.try_into().expect("the length is right")))
            }
        }
    )*};
}

numbers!(i8, i16, u16, i32, i64, u128);

/// The id of a topic.
pub type Uuid = u128;
/// Stands for a missing id.
pub const NO_UUID: Uuid = 0;

/// A number up to `i32::MAX` in one to five bytes. Each byte has seven bits of the number, the lowest ones first, and
/// its high bit says whether another byte follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Varint(pub usize);

impl Wire for Varint {
    fn encode(&self, _: Version, out: &mut impl Output) {
        let mut rest = self.0;
        while rest >= 0x80 {
            out.append(&[rest as u8 | 0x80]);
            rest >>= 7;
        }
        out.append(&[rest as u8]);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let mut value = 0_u64;
        for position in 0..5 {
            let byte = from.take(1)?[0];
            value |= u64::from(byte & 0x7f) << (7 * position);
            if byte < 0x80 {
                let value = i32::try_from(value).map_err(|_| BadMessage::Varint)?;
                return Ok(Varint(value as usize));
            }
        }
        Err(BadMessage::Varint)
    }
}

/// The length before bytes or an array. `None` means null.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Length(pub Option<usize>);

impl Wire for Length {
    fn encode(&self, version: Version, out: &mut impl Output) {
        if version.is_flexible {
            Varint(self.0.map_or(0, |length| length + 1)).encode(version, out);
        } else {
            self.0.map_or(-1, |length| length as i32).encode(version, out);
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        from.length::<i32>().map(Length)
    }
}

/// The limit in both encodings.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

fn encode_string_length(length: Option<usize>, version: Version, out: &mut impl Output) {
    if version.is_flexible {
        Length(length).encode(version, out);
    } else {
        length.map_or(-1, |length| length as i16).encode(version, out);
    }
}

impl Wire for bool {
    fn encode(&self, _: Version, out: &mut impl Output) {
        out.append(&[(*self).into()]);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Ok(i8::decode(from)? != 0)
    }
}

impl Wire for String {
    fn encode(&self, version: Version, out: &mut impl Output) {
        let length = self.floor_char_boundary(STRING_BYTES_MAX);
        encode_string_length(Some(length), version, out);
        out.append(&self.as_bytes()[..length]);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Option::<String>::decode(from)?.ok_or(UNEXPECTED_NULL)
    }
}

impl Wire for Option<String> {
    fn encode(&self, version: Version, out: &mut impl Output) {
        match self {
            Some(text) => text.encode(version, out),
            None => encode_string_length(None, version, out),
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let Some(length) = from.length::<i16>()? else { return Ok(None) };
        if length > STRING_BYTES_MAX {
            return Err(BadMessage::LongText { found: length });
        }

        let bytes = from.take(length)?;
        let text = str::from_utf8(bytes).map_err(|_| BadMessage::Text)?;
        Ok(Some(text.to_owned()))
    }
}

/// Null is read as empty: no API tells the two apart.
impl Wire for Bytes {
    fn encode(&self, version: Version, out: &mut impl Output) {
        Length(Some(self.len())).encode(version, out);
        out.append(self);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let length = from.length::<i32>()?.unwrap_or(0);
        from.take(length).map(Bytes::copy_from_slice)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, version: Version, out: &mut impl Output) {
        Length(Some(self.len())).encode(version, out);
        for element in self {
            element.encode_tagged(version, out);
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Option::<Vec<T>>::decode(from)?.ok_or(UNEXPECTED_NULL)
    }
}

impl<T: Wire> Wire for Option<Vec<T>> {
    fn encode(&self, version: Version, out: &mut impl Output) {
        match self {
            Some(elements) => elements.encode(version, out),
            None => Length(None).encode(version, out),
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let Some(count) = from.length::<i32>()? else { return Ok(None) };
        from.count_elements(count)?;
        let elements = (0..count).map(|_| T::decode_tagged(from)).collect::<Result<_, _>>()?;
        Ok(Some(elements))
    }
}

/// A struct that is a field of another struct, and has tagged fields of its own.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tagged<T>(pub T);

impl<T: Wire> Wire for Tagged<T> {
    fn encode(&self, version: Version, out: &mut impl Output) {
        self.0.encode_tagged(version, out);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        T::decode_tagged(from).map(Tagged)
    }
}

/// One byte precedes a nullable struct: -1 for null, and otherwise 1.
impl<T: Wire> Wire for Option<Tagged<T>> {
    fn encode(&self, version: Version, out: &mut impl Output) {
        let marker: i8 = if self.is_some() { 1 } else { -1 };
        marker.encode(version, out);
        if let Some(value) = self {
            value.encode(version, out);
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        if i8::decode(from)? < 0 { Ok(None) } else { Tagged::decode(from).map(Some) }
    }
}

/// Declares structs that implement [`Wire`]. A field is `name: Type [versions] = default`, and the last two parts are
/// optional.
macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        $name:ident $(<$parameter:ident>)? {
            $($(#[$field_doc:meta])* $field:ident: $type:ty $([$versions:expr])? $(= $default:expr)?),* $(,)?
        }
    )*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $name $(<$parameter>)? {
            $($(#[$field_doc])* pub $field: $type,)*
        }

        impl $(<$parameter: Default>)? Default for $name $(<$parameter>)? {
            fn default() -> Self {
                $name { $($field: None $(.or(Some($default)))?.unwrap_or_default(),)* }
            }
        }

        // A message may have no fields.
        #[allow(unused_variables, unused_mut)]
        impl $(<$parameter: $crate::Wire + Default>)? $crate::Wire for $name $(<$parameter>)? {
            const IS_STRUCT: bool = true;

            fn encode(&self, version: $crate::Version, out: &mut impl $crate::Output) {
                $($(if ($versions).contains(&version.number))? {
                    $crate::Wire::encode(&self.$field, version, out);
                })*
            }

            fn decode(from: &mut $crate::Decoder<'_>) -> Result<Self, $crate::BadMessage> {
                let mut message = Self::default();
                $($(if ($versions).contains(&from.version.number))? {
                    message.$field = $crate::Wire::decode(from)?;
                })*
                Ok(message)
            }
        }
    )*};
}

pub(crate) use messages;
