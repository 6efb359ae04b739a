//! Checks the content of one record against the conditions of a search: its key, a text, and a field of its value.

use crate::decoding::JSON_BYTES_MAX;
use crate::error::malformed;
use bytes::Bytes;
use regex::bytes::{Regex, RegexBuilder};
use seedlog_api::ApiError;
use seedlog_api::v1::SearchRequest;
use seedlog_records::Record;
use seedlog_schemas::{DecodeError, Decoder, FieldCondition, RecordPart};

const TEXT_BYTES_MAX: usize = 1024;

pub struct Conditions {
    key: Option<Bytes>,
    text: Option<Regex>,
    field: Option<FieldCondition>,
    /// Whether `key` and `text` also match the decoded record. `field` always does.
    matches_decoded: bool,
    not_json: DecodeError,
}

/// The conditions, with what is known about one batch.
pub struct BatchConditions<'a> {
    conditions: &'a Conditions,
    /// Whether the text occurs anywhere in the stored bytes.
    has_plain_text: bool,
}

pub enum Outcome {
    Match,
    NoMatch,
    /// The record fails no condition, but one of them needs a key or value that cannot be decoded.
    Undecoded(DecodeError),
}

impl Conditions {
    /// # Errors
    /// If the text is too long, or if the field condition is invalid.
    pub fn new(request: &SearchRequest) -> Result<Conditions, ApiError> {
        let text = match request.text.len() {
            0 => None,
            1..=TEXT_BYTES_MAX => {
                let built = RegexBuilder::new(&regex::escape(&request.text)).case_insensitive(true).build();
                Some(built.map_err(|error| malformed(format!("cannot search for this text: {error}")))?)
            }
            bytes => {
                return Err(malformed(format!("the search text has {bytes} bytes, the limit is {TEXT_BYTES_MAX}")));
            }
        };
        let field = match &*request.field_condition {
            "" => None,
            given => Some(given.parse::<FieldCondition>().map_err(|bad| malformed(bad.to_string()))?),
        };
        let not_json = DecodeError::new("the value is neither JSON nor in Confluent's wire format");
        Ok(Conditions { key: request.key.clone(), text, field, matches_decoded: request.decode, not_json })
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.text.is_none() && self.field.is_none()
    }

    /// Prepares the search of a batch with these decompressed bytes. `None` if none of its records can match.
    pub fn for_batch(&self, bytes: &[u8]) -> Option<BatchConditions<'_>> {
        // One pass over the whole batch is much faster than one for each field.
        let has_plain_text = self.text.as_ref().is_none_or(|text| text.is_match(bytes));
        (has_plain_text || self.matches_decoded).then_some(BatchConditions { conditions: self, has_plain_text })
    }
}

impl BatchConditions<'_> {
    pub fn check(&self, record: &Record<'_>, decoder: &mut Decoder) -> Outcome {
        let mut outcome = Outcome::Match;
        for check in [Self::check_key, Self::check_text, Self::check_field] {
            match check(self, record, decoder) {
                Ok(true) => {}
                Ok(false) => return Outcome::NoMatch,
                Err(error) => outcome = Outcome::Undecoded(error),
            }
        }
        outcome
    }

    fn check_key(&self, record: &Record<'_>, decoder: &mut Decoder) -> Result<bool, DecodeError> {
        let Some(wanted) = self.conditions.key.as_deref() else { return Ok(true) };
        if record.key == Some(wanted) {
            return Ok(true);
        }
        // The key of a string schema is found without its quotes, too.
        self.check_decoded(RecordPart::Key, record.key, decoder, |json| {
            json == wanted || json.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")) == Some(wanted)
        })
    }

    fn check_text(&self, record: &Record<'_>, decoder: &mut Decoder) -> Result<bool, DecodeError> {
        let Some(text) = &self.conditions.text else { return Ok(true) };
        if self.has_plain_text {
            let headers = record.headers.clone().flat_map(|(name, value)| [Some(name.as_bytes()), value]);
            if [record.key, record.value].into_iter().chain(headers).flatten().any(|field| text.is_match(field)) {
                return Ok(true);
            }
        }

        let in_value = self.check_decoded(RecordPart::Value, record.value, decoder, |json| text.is_match(json));
        if in_value == Ok(true) {
            return in_value;
        }
        match self.check_decoded(RecordPart::Key, record.key, decoder, |json| text.is_match(json)) {
            Ok(false) => in_value,
            in_key => in_key,
        }
    }

    fn check_field(&self, record: &Record<'_>, decoder: &mut Decoder) -> Result<bool, DecodeError> {
        let Some(field) = &self.conditions.field else { return Ok(true) };
        let Some(value) = record.value else { return Ok(false) };
        let json =
            decoder.decode(RecordPart::Value, value, JSON_BYTES_MAX).map_or(Ok(value), |decoded| decoded.json)?;
        field.matches(json).ok_or_else(|| self.conditions.not_json.clone())
    }

    /// Applies `is_match` to the JSON of a key or value. False if it is not in the wire format.
    fn check_decoded(
        &self,
        part: RecordPart,
        bytes: Option<&[u8]>,
        decoder: &mut Decoder,
        is_match: impl Fn(&[u8]) -> bool,
    ) -> Result<bool, DecodeError> {
        let bytes = bytes.filter(|_| self.conditions.matches_decoded);
        match bytes.and_then(|bytes| decoder.decode(part, bytes, JSON_BYTES_MAX)) {
            Some(decoded) => decoded.json.map(is_match),
            None => Ok(false),
        }
    }
}
