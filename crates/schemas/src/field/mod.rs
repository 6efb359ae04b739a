//! [`FieldCondition`]: compares fields of a JSON document with values. `syntax.rs` parses a condition, and `matcher.rs`
//! evaluates it without building the document in memory.

mod matcher;
mod syntax;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use std::cmp::Ordering;
pub use syntax::BadFieldCondition;

/// A condition such as `customer.id = 42 and items[0].price < 10`. A document must meet all its comparisons.
#[derive(Debug, Clone, PartialEq)]
pub struct FieldCondition {
    pub comparisons: Vec<Comparison>,
}

/// One field, an operator and a value. The path names nested fields. An array without an index matches if one of its
/// elements does; with `!=`, none of them may be equal.
#[derive(Debug, Clone, PartialEq)]
pub struct Comparison {
    pub path: String,
    operator: Operator,
    value: Literal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// A value without quotes equals a string with that text, and also a number, a boolean or null. A value in quotes
/// equals only a string.
#[derive(Debug, Clone, PartialEq)]
struct Literal {
    text: String,
    is_quoted: bool,
    number: Option<Number>,
    time: Option<Time>,
}

/// Integers stay exact, because floats would round ids of more than 53 bits.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Number {
    Integer(i128),
    Float(f64),
}

/// A time in ISO 8601. Without a zone, it is compared with the day or the local time as a record has written it.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Time {
    Instant(Timestamp),
    Local(DateTime),
    Day(Date),
}

/// How a document relates to one comparison. Of several values, the highest outcome counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldOutcome {
    /// The path leads to no value that can be compared.
    Absent,
    Fails,
    Holds,
}

impl Operator {
    fn is_ordering(self) -> bool {
        !matches!(self, Operator::Equal | Operator::NotEqual)
    }
}

impl Number {
    fn parse(text: &str) -> Option<Number> {
        let float = || text.parse().ok().filter(|float: &f64| float.is_finite()).map(Number::Float);
        text.parse().ok().map(Number::Integer).or_else(float)
    }
}

impl Time {
    const DAY_BYTES: usize = "2026-01-31".len();

    fn parse(text: &str) -> Option<Time> {
        if text.len() == Time::DAY_BYTES {
            return text.parse().ok().map(Time::Day);
        }
        text.parse().ok().map(Time::Instant).or_else(|| text.parse().ok().map(Time::Local))
    }

    /// How `found` relates to this time. `None` if it is not a time, or lacks the zone that this one has.
    fn order_of(self, found: &str) -> Option<Ordering> {
        Some(match self {
            Time::Instant(given) => found.parse::<Timestamp>().ok()?.cmp(&given),
            Time::Local(given) => found.trim_end_matches('Z').parse::<DateTime>().ok()?.cmp(&given),
            Time::Day(given) => found.get(..Time::DAY_BYTES)?.parse::<Date>().ok()?.cmp(&given),
        })
    }
}
