//! [`FieldCondition`]: compares one field of a JSON document with a value, without building the document in memory.

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::fmt;
use std::str::FromStr;

const CONDITION_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadFieldCondition {
    #[error("the field condition has {bytes} bytes, the limit is {CONDITION_BYTES_MAX}")]
    TooLong { bytes: usize },
    #[error("the field condition is {given:?}, expected FIELD = VALUE, such as customer.id = 42")]
    Syntax { given: String },
}

/// A condition such as `customer.id = 42`.
///
/// The path names nested fields. An array matches if one of its elements does. A value without quotes equals a string
/// with that text, and also a number, a boolean or null. A value in double quotes equals only a string.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldCondition {
    path: String,
    text: String,
    is_quoted: bool,
    integer: Option<i128>,
    float: Option<f64>,
}

impl FromStr for FieldCondition {
    type Err = BadFieldCondition;

    fn from_str(given: &str) -> Result<FieldCondition, BadFieldCondition> {
        if given.len() > CONDITION_BYTES_MAX {
            return Err(BadFieldCondition::TooLong { bytes: given.len() });
        }
        let bad = || BadFieldCondition::Syntax { given: given.to_owned() };
        let (path, value) = given.split_once('=').ok_or_else(bad)?;
        let path = path.trim();
        // As in JSONPath and jq.
        let path = path.strip_prefix("$.").or(path.strip_prefix('.')).unwrap_or(path);
        let value = value.strip_prefix('=').unwrap_or(value).trim();
        // `a != 1` and `a >= 1` would silently match nothing.
        if path.is_empty() || path.ends_with(['!', '<', '>', '~']) || value.is_empty() {
            return Err(bad());
        }

        let path = path.to_owned();
        let quoted = if value.starts_with('"') {
            Some(serde_json::from_str(value).map_err(|_| bad())?)
        } else {
            value.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).map(str::to_owned)
        };
        Ok(match quoted {
            Some(text) => FieldCondition { path, text, is_quoted: true, integer: None, float: None },
            None => {
                let text = value.to_owned();
                FieldCondition { path, text, is_quoted: false, integer: value.parse().ok(), float: value.parse().ok() }
            }
        })
    }
}

impl FieldCondition {
    /// Whether the document meets the condition. `None` if it is not JSON, or is nested more than 128 levels deep along
    /// the path.
    pub fn matches(&self, json: &[u8]) -> Option<bool> {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let is_match = ValueMatcher { condition: self, path: Some(&self.path) }.deserialize(&mut deserializer).ok()?;
        deserializer.end().ok()?;
        Some(is_match)
    }

    fn equals_integer(&self, found: i128) -> bool {
        // Floats would round ids of more than 53 bits.
        self.integer.map_or(self.float == Some(found as f64), |integer| integer == found)
    }

    fn equals_literal(&self, found: &str) -> bool {
        !self.is_quoted && self.text == found
    }
}

/// Reads one JSON value, and returns whether it meets the condition.
#[derive(Clone, Copy)]
struct ValueMatcher<'a> {
    condition: &'a FieldCondition,
    /// The part of the path that lies inside this value. `None` if this is the value to compare.
    path: Option<&'a str>,
}

impl<'de> DeserializeSeed<'de> for ValueMatcher<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueMatcher<'_> {
    type Value = bool;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.equals_literal("null"))
    }

    fn visit_bool<E>(self, found: bool) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.equals_literal(if found { "true" } else { "false" }))
    }

    fn visit_i64<E>(self, found: i64) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.equals_integer(found.into()))
    }

    fn visit_u64<E>(self, found: u64) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.equals_integer(found.into()))
    }

    fn visit_f64<E>(self, found: f64) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.float == Some(found))
    }

    fn visit_str<E>(self, found: &str) -> Result<bool, E> {
        Ok(self.path.is_none() && self.condition.text == found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        let mut is_match = false;
        while let Some(element_matches) = elements.next_element_seed(self)? {
            is_match |= element_matches;
        }
        Ok(is_match)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<bool, A::Error> {
        let mut is_match = false;
        while let Some(matcher) = fields.next_key_seed(NameMatcher(self))? {
            match matcher {
                Some(matcher) => is_match |= fields.next_value_seed(matcher)?,
                None => drop(fields.next_value::<IgnoredAny>()?),
            }
        }
        Ok(is_match)
    }
}

/// Reads the name of a field, and returns the matcher for its value if the path leads through it.
struct NameMatcher<'a>(ValueMatcher<'a>);

impl<'de, 'a> DeserializeSeed<'de> for NameMatcher<'a> {
    type Value = Option<ValueMatcher<'a>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'a> Visitor<'_> for NameMatcher<'a> {
    type Value = Option<ValueMatcher<'a>>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the name of a field")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        let NameMatcher(parent) = self;
        // A name may itself contain dots, as in {"http.status": 200}.
        Ok(match parent.path.and_then(|path| path.strip_prefix(name)) {
            Some("") => Some(ValueMatcher { path: None, ..parent }),
            Some(rest) => rest.strip_prefix('.').map(|path| ValueMatcher { path: Some(path), ..parent }),
            None => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"id": 9007199254740993, "customer": {"id": 42, "name": "Ada L"}, "code": "7", "paid": true,
        "items": [{"sku": "a"}, {"sku": "b"}], "total": 12.50, "note": null, "http.status": 200}"#;

    fn matches(condition: &str, json: &str) -> Option<bool> {
        condition.parse::<FieldCondition>().unwrap().matches(json.as_bytes())
    }

    #[test]
    fn a_field_is_compared_by_its_path_and_its_type() {
        let equal = [
            "customer.id = 42",
            "$.customer.id==42.0",
            "customer.name = Ada L",
            "customer.name = 'Ada L'",
            "id = 9007199254740993",
            "code = 7",
            r#"code = "7""#,
            "paid = true",
            "items.sku = b",
            "total = 12.5",
            "note = null",
            "http.status = 200",
        ];
        for condition in equal {
            assert_eq!(matches(condition, ORDER), Some(true), "{condition}");
        }
        let different = [
            "id = 42",
            "id = 9007199254740992",
            "customer = 42",
            r#"customer.id = "42""#,
            "customer.id.x = 42",
            "customer.name = ada l",
            r#"paid = "true""#,
            "missing = null",
        ];
        for condition in different {
            assert_eq!(matches(condition, ORDER), Some(false), "{condition}");
        }
    }

    #[test]
    fn a_document_that_is_not_json_or_too_deep_has_no_result() {
        for json in ["", "a = 1", r#"{"a": 1} x"#, &"[".repeat(100_000), &format!(r#"{{"b":{}"#, "[".repeat(100_000))] {
            assert_eq!(matches("a = 1", json), None);
        }
    }

    #[test]
    fn other_comparisons_are_refused() {
        for given in ["", "a", "= 1", "a =", "a != 1", "a >= 1", r#"a = "open"#, &"a=1".repeat(400)] {
            assert!(given.parse::<FieldCondition>().is_err(), "{given}");
        }
    }
}
