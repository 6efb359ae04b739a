//! [`JsonWriter`]: writes JSON text up to a size limit.

use crate::schema::DecodeError;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

/// Each method fails once the text exceeds the limit. Every value takes at least one byte, so the limit also ends a
/// loop over a huge declared number of elements.
pub struct JsonWriter<'a> {
    json: &'a mut Vec<u8>,
    bytes_max: usize,
}

type Written = Result<(), DecodeError>;

impl<'a> JsonWriter<'a> {
    pub fn new(json: &'a mut Vec<u8>, bytes_max: usize) -> JsonWriter<'a> {
        JsonWriter { json, bytes_max }
    }

    /// Writes text that is already JSON, or punctuation.
    pub fn raw(&mut self, text: &str) -> Written {
        self.check_room(text.len())?;
        self.json.extend_from_slice(text.as_bytes());
        Ok(())
    }

    /// Writes a comma, unless an object or an array has just begun.
    pub fn separator(&mut self) -> Written {
        if matches!(self.json.last(), Some(b'{' | b'[')) { Ok(()) } else { self.raw(",") }
    }

    /// Writes an integer, a boolean, or a short string.
    pub fn value(&mut self, value: impl Serialize) -> Written {
        serde_json::to_writer(&mut *self.json, &value).expect("writing to memory cannot fail");
        self.check_room(0)
    }

    /// JSON has no numbers for NaN and infinity, so these become strings.
    pub fn float(&mut self, value: impl Serialize + Into<f64> + Copy) -> Written {
        match value.into() {
            f64::INFINITY => self.raw("\"Infinity\""),
            f64::NEG_INFINITY => self.raw("\"-Infinity\""),
            other if other.is_nan() => self.raw("\"NaN\""),
            _ => self.value(value),
        }
    }

    pub fn string(&mut self, bytes: &[u8]) -> Written {
        self.check_room(bytes.len())?;
        self.value(str::from_utf8(bytes).map_err(|_| DecodeError::new("a string is not valid UTF-8"))?)
    }

    pub fn base64(&mut self, bytes: &[u8]) -> Written {
        self.check_room(bytes.len())?;
        self.value(STANDARD.encode(bytes))
    }

    fn check_room(&self, bytes: usize) -> Written {
        if self.json.len() + bytes > self.bytes_max {
            return Err(DecodeError::new(format!("the record takes more than {} bytes as JSON", self.bytes_max)));
        }
        Ok(())
    }
}

/// A name as a JSON string. Schemas prepare these once, so that no record pays for the escaping.
pub fn quoted(name: &str) -> String {
    serde_json::Value::from(name).to_string()
}
