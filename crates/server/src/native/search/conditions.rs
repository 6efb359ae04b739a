//! Checks the content of one record against the conditions of a search: its key, a text, and fields of its value.

use crate::decoding::JSON_BYTES_MAX;
use crate::error::malformed;
use bytes::Bytes;
use regex::bytes::{Regex, RegexBuilder};
use seedlog_api::ApiError;
use seedlog_api::v1::{ComparedField, SearchRequest};
use seedlog_records::Record;
use seedlog_schemas::{Comparison, DecodeError, Decoder, FieldCondition, FieldOutcome, RecordPart};
use std::sync::atomic::{AtomicBool, Ordering};

const TEXT_BYTES_MAX: usize = 1024;

pub struct Conditions {
    key: Option<Bytes>,
    text: Option<Regex>,
    fields: Vec<FieldCheck>,
    /// Whether `key` and `text` also match the decoded record. `fields` always do.
    matches_decoded: bool,
    not_json: DecodeError,
}

struct FieldCheck {
    comparison: Comparison,
    was_found: AtomicBool,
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
                let built = RegexBuilder::new(&text_pattern(&request.text)).case_insensitive(true).build();
                Some(built.map_err(|error| malformed(format!("cannot search for this text: {error}")))?)
            }
            bytes => {
                return Err(malformed(format!("the search text has {bytes} bytes, the limit is {TEXT_BYTES_MAX}")));
            }
        };
        let comparisons = match &*request.field_condition {
            "" => Vec::new(),
            given => given.parse::<FieldCondition>().map_err(|bad| malformed(bad.to_string()))?.comparisons,
        };
        let fields =
            comparisons.into_iter().map(|comparison| FieldCheck { comparison, was_found: false.into() }).collect();
        let not_json = DecodeError::new("the value is neither JSON nor in Confluent's wire format");
        Ok(Conditions { key: request.key.clone(), text, fields, matches_decoded: request.decode, not_json })
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.text.is_none() && self.fields.is_empty()
    }

    /// Which fields the records checked so far have had.
    pub fn compared_fields(&self) -> Vec<ComparedField> {
        let describe = |it: &FieldCheck| ComparedField {
            path: it.comparison.path.clone(),
            was_found: it.was_found.load(Ordering::Relaxed),
        };
        self.fields.iter().map(describe).collect()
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
        for check in [Self::check_key, Self::check_text, Self::check_fields] {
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

    fn check_fields(&self, record: &Record<'_>, decoder: &mut Decoder) -> Result<bool, DecodeError> {
        if self.conditions.fields.is_empty() {
            return Ok(true);
        }
        let Some(value) = record.value else { return Ok(false) };
        let json =
            decoder.decode(RecordPart::Value, value, JSON_BYTES_MAX).map_or(Ok(value), |decoded| decoded.json)?;

        let mut all_hold = true;
        for FieldCheck { comparison, was_found } in &self.conditions.fields {
            // Once the record has failed, a field is evaluated only to learn whether any record has it.
            if all_hold || !was_found.load(Ordering::Relaxed) {
                let outcome = comparison.evaluate(json).ok_or_else(|| self.conditions.not_json.clone())?;
                was_found.fetch_or(outcome != FieldOutcome::Absent, Ordering::Relaxed);
                all_hold &= outcome == FieldOutcome::Holds;
            }
        }
        Ok(all_hold)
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

/// A pattern that finds `text` as it is, and as JSON libraries write it: Python escapes `ü`, Go `<`, and PHP `/`.
fn text_pattern(text: &str) -> String {
    let unicode_escape = |character: char| -> String {
        character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!(r"\u{unit:04x}")).collect()
    };
    let pattern = |character: char| {
        let mut spellings = vec![character.to_string()];
        if !character.is_ascii_alphanumeric() && !" -_.,:".contains(character) {
            let cases = [character].into_iter().chain(character.to_lowercase()).chain(character.to_uppercase());
            spellings.extend(cases.filter(|it| *it == character || !it.is_ascii()).map(unicode_escape));
        }
        match character {
            '"' | '\\' | '/' => spellings.push(format!(r"\{character}")),
            '\n' | '\r' | '\t' => spellings.push(character.escape_default().to_string()),
            _ => {}
        }
        spellings.dedup();
        format!("(?:{})", Vec::from_iter(spellings.iter().map(|it| regex::escape(it))).join("|"))
    };
    text.chars().map(pattern).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finds(text: &str, stored: &str) -> bool {
        let request = SearchRequest { text: text.to_owned(), ..SearchRequest::default() };
        Conditions::new(&request).unwrap().for_batch(stored.as_bytes()).is_some()
    }

    #[test]
    fn a_text_is_found_with_the_escapes_of_json() {
        for stored in ["Müller", r"M\u00fcller", r"M\u00DCLLER"] {
            assert!(finds("müller", stored), "{stored}");
        }
        assert!(finds(r#"a/"b"<😀"#, r#"a\/\"b\"\u003c\ud83d\ude00"#));
        assert!(!finds("müller", r"M\u00f6ller"));
        assert!(!finds(&"ü".repeat(TEXT_BYTES_MAX / 2), "ü") && !finds(&"/".repeat(TEXT_BYTES_MAX), "/"));
    }
}
