//! Evaluates a [`Comparison`] while it reads a JSON document.

use super::{Comparison, FieldOutcome, Number, Operator};
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::cmp::Ordering;
use std::fmt;

impl Comparison {
    /// `None` if the document is not JSON, or is nested more than 128 levels deep along the path.
    pub fn evaluate(&self, json: &[u8]) -> Option<FieldOutcome> {
        let mut deserializer = serde_json::Deserializer::from_slice(json);
        let outcome = ValueMatcher { comparison: self, path: &self.path }.deserialize(&mut deserializer).ok()?;
        deserializer.end().ok()?;
        // The matcher looks for an equal value in either case.
        Some(match (self.operator, outcome) {
            (Operator::NotEqual, FieldOutcome::Holds) => FieldOutcome::Fails,
            (Operator::NotEqual, FieldOutcome::Fails) => FieldOutcome::Holds,
            _ => outcome,
        })
    }

    /// `ordering` is that of the found value to the given one. `None` means that they have different types.
    fn outcome(&self, ordering: Option<Ordering>) -> FieldOutcome {
        let holds = match (self.operator, ordering) {
            (Operator::Equal | Operator::NotEqual, _) => ordering == Some(Ordering::Equal),
            (_, None) => return FieldOutcome::Absent,
            (Operator::Less, Some(ordering)) => ordering.is_lt(),
            (Operator::LessOrEqual, Some(ordering)) => ordering.is_le(),
            (Operator::Greater, Some(ordering)) => ordering.is_gt(),
            (Operator::GreaterOrEqual, Some(ordering)) => ordering.is_ge(),
        };
        if holds { FieldOutcome::Holds } else { FieldOutcome::Fails }
    }

    fn compare_number(&self, found: Number) -> Option<Ordering> {
        let as_float = |number| match number {
            Number::Integer(integer) => integer as f64,
            Number::Float(float) => float,
        };
        match (found, self.value.number?) {
            (Number::Integer(found), Number::Integer(given)) => Some(found.cmp(&given)),
            (found, given) => as_float(found).partial_cmp(&as_float(given)),
        }
    }

    /// Decimals and Protobuf's 64-bit integers are strings in JSON, and are ordered as the numbers that they are.
    fn compare_string(&self, found: &str) -> Option<Ordering> {
        match (self.operator.is_ordering(), self.value.number, self.value.time) {
            (true, Some(_), _) => self.compare_number(Number::parse(found)?),
            (true, _, Some(time)) => time.order_of(found),
            _ => Some(found.cmp(&self.value.text)),
        }
    }

    fn compare_keyword(&self, found: &str) -> Option<Ordering> {
        (!self.value.is_quoted && self.value.text == found).then_some(Ordering::Equal)
    }
}

/// Reads one JSON value.
#[derive(Clone, Copy)]
struct ValueMatcher<'a> {
    comparison: &'a Comparison,
    /// The part of the path that lies inside this value. Empty if this is the value to compare.
    path: &'a str,
}

impl<'a> ValueMatcher<'a> {
    fn scalar(self, compare: impl FnOnce(&Comparison) -> Option<Ordering>) -> FieldOutcome {
        if self.path.is_empty() { self.comparison.outcome(compare(self.comparison)) } else { FieldOutcome::Absent }
    }

    /// The matcher for what follows a name or an index in the path. `None` if `rest` continues that name.
    fn inner(self, rest: &'a str) -> Option<ValueMatcher<'a>> {
        let path = if rest.is_empty() || rest.starts_with('[') { rest } else { rest.strip_prefix('.')? };
        Some(ValueMatcher { path, ..self })
    }

    fn for_element(self, position: usize) -> Option<ValueMatcher<'a>> {
        let Some((index, rest)) = self.path.strip_prefix('[').and_then(|path| path.split_once(']')) else {
            return Some(self);
        };
        self.inner(rest).filter(|_| index.parse() == Ok(position))
    }
}

impl<'de> DeserializeSeed<'de> for ValueMatcher<'_> {
    type Value = FieldOutcome;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<FieldOutcome, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueMatcher<'_> {
    type Value = FieldOutcome;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_keyword("null")))
    }

    fn visit_bool<E>(self, found: bool) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_keyword(if found { "true" } else { "false" })))
    }

    fn visit_i64<E>(self, found: i64) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_number(Number::Integer(found.into()))))
    }

    fn visit_u64<E>(self, found: u64) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_number(Number::Integer(found.into()))))
    }

    fn visit_f64<E>(self, found: f64) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_number(Number::Float(found))))
    }

    fn visit_str<E>(self, found: &str) -> Result<FieldOutcome, E> {
        Ok(self.scalar(|it| it.compare_string(found)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<FieldOutcome, A::Error> {
        let mut outcome = self.scalar(|_| None);
        for position in 0.. {
            let element = match self.for_element(position) {
                Some(matcher) => elements.next_element_seed(matcher)?,
                None => elements.next_element::<IgnoredAny>()?.map(|_| FieldOutcome::Absent),
            };
            let Some(element) = element else { break };
            outcome = outcome.max(element);
        }
        Ok(outcome)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<FieldOutcome, A::Error> {
        // An object differs from every value, so that `customer != null` holds.
        let mut outcome = self.scalar(|_| None);
        while let Some(matcher) = fields.next_key_seed(NameMatcher(self))? {
            match matcher {
                Some(matcher) => outcome = outcome.max(fields.next_value_seed(matcher)?),
                None => drop(fields.next_value::<IgnoredAny>()?),
            }
        }
        Ok(outcome)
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
        Ok(parent.path.strip_prefix(name).filter(|_| !parent.path.is_empty()).and_then(|rest| parent.inner(rest)))
    }
}
