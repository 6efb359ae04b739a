//! The types of fields. All numbers are big endian, and a length of -1 means null.
//!
//! ```text
//! string: | length i16 | UTF-8 |      bytes: | length i32 | bytes |      array: | count i32 | elements |
//! ```

use bytes::Bytes;

/// The most elements of all arrays of one request. A request for all topics and partitions has a third of them.
pub const ELEMENTS_MAX: usize = 32 << 10;

/// Why bytes are no valid message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadMessage {
    #[error("the message lacks at least {missing} bytes")]
    Short { missing: usize },
    #[error("a field has the length {found}, expected at least 0")]
    Length { found: i32 },
    #[error("a string is not UTF-8")]
    Text,
    #[error("the arrays of the message have at least {found} elements, the limit is {max}")]
    Elements { found: usize, max: usize },
    #[error("a record batch has an invalid header")]
    Batch,
}

/// A message, or a field of one.
pub trait Wire: Sized {
    /// Appends the fields that this version of the API has. A string is cut to 32,767 bytes.
    fn encode(&self, version: i16, out: &mut Vec<u8>);

    /// Fields that the decoder's version lacks get their default values.
    ///
    /// # Errors
    /// The first fault of the bytes.
    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage>;
}

/// A position in the bytes of a message.
pub struct Decoder<'a> {
    pub(crate) rest: &'a [u8],
    pub(crate) version: i16,
    elements: usize,
    elements_max: usize,
}

impl<'a> Decoder<'a> {
    /// Accepts at most [`ELEMENTS_MAX`] elements, because an element is much larger in memory than on the wire.
    pub fn of_request(bytes: &'a [u8], version: i16) -> Decoder<'a> {
        Decoder { rest: bytes, version, elements: 0, elements_max: ELEMENTS_MAX }
    }

    /// Accepts at most one element for each byte.
    pub fn of_response(bytes: &'a [u8], version: i16) -> Decoder<'a> {
        Decoder { elements_max: bytes.len(), ..Decoder::of_request(bytes, version) }
    }

    /// The number of elements in all arrays so far.
    pub fn elements(&self) -> usize {
        self.elements
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], BadMessage> {
        let missing = length.saturating_sub(self.rest.len());
        self.rest.split_off(..length).ok_or(BadMessage::Short { missing })
    }

    /// Reads a length of the type `L`. `None` means null.
    fn length<L: Wire + Into<i32>>(&mut self) -> Result<Option<usize>, BadMessage> {
        match L::decode(self)?.into() {
            -1 => Ok(None),
            found => usize::try_from(found).map(Some).map_err(|_| BadMessage::Length { found }),
        }
    }
}

const NULL: BadMessage = BadMessage::Length { found: -1 };

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Wire for $number {
            fn encode(&self, _: i16, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
                Ok(Self::from_be_bytes(from.take(size_of::<Self>())?.try_into().expect("the length is right")))
            }
        }
    )*};
}

numbers!(i8, i16, i32, i64);

impl Wire for bool {
    fn encode(&self, _: i16, out: &mut Vec<u8>) {
        out.push((*self).into());
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Ok(i8::decode(from)? != 0)
    }
}

impl Wire for String {
    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        let length = self.floor_char_boundary(i16::MAX as usize);
        (length as i16).encode(version, out);
        out.extend_from_slice(&self.as_bytes()[..length]);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Option::<String>::decode(from)?.ok_or(NULL)
    }
}

impl Wire for Option<String> {
    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        match self {
            Some(text) => text.encode(version, out),
            None => (-1_i16).encode(version, out),
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let Some(length) = from.length::<i16>()? else { return Ok(None) };
        Ok(Some(str::from_utf8(from.take(length)?).map_err(|_| BadMessage::Text)?.to_owned()))
    }
}

/// Null is read as empty: no API tells the two apart.
impl Wire for Bytes {
    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        (self.len() as i32).encode(version, out);
        out.extend_from_slice(self);
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let length = from.length::<i32>()?.unwrap_or(0);
        from.take(length).map(Bytes::copy_from_slice)
    }
}

impl<T: Wire> Wire for Vec<T> {
    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        (self.len() as i32).encode(version, out);
        self.iter().for_each(|element| element.encode(version, out));
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        Option::<Vec<T>>::decode(from)?.ok_or(NULL)
    }
}

impl<T: Wire> Wire for Option<Vec<T>> {
    fn encode(&self, version: i16, out: &mut Vec<u8>) {
        match self {
            Some(elements) => elements.encode(version, out),
            None => (-1_i32).encode(version, out),
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let Some(count) = from.length::<i32>()? else { return Ok(None) };
        from.elements += count;
        if from.elements > from.elements_max {
            return Err(BadMessage::Elements { found: from.elements, max: from.elements_max });
        }
        (0..count).map(|_| T::decode(from)).collect::<Result<_, _>>().map(Some)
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

        impl $(<$parameter>)? Default for $name $(<$parameter>)? {
            fn default() -> Self {
                $name { $($field: None $(.or(Some($default)))?.unwrap_or_default(),)* }
            }
        }

        // A message may have no fields.
        #[allow(unused_variables, unused_mut)]
        impl $(<$parameter: $crate::Wire>)? $crate::Wire for $name $(<$parameter>)? {
            fn encode(&self, version: i16, out: &mut Vec<u8>) {
                $($(if ($versions).contains(&version))? {
                    $crate::Wire::encode(&self.$field, version, out);
                })*
            }

            fn decode(from: &mut $crate::Decoder<'_>) -> Result<Self, $crate::BadMessage> {
                let mut message = Self::default();
                $($(if ($versions).contains(&from.version))? {
                    message.$field = $crate::Wire::decode(from)?;
                })*
                Ok(message)
            }
        }
    )*};
}

pub(crate) use messages;
