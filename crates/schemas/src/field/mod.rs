//! [`FieldCondition`]: compares fields of a JSON document with values. `syntax.rs` parses a condition, and `matcher.rs`
//! evaluates it without building the document in memory.

mod matcher;
mod syntax;
#[cfg(test)]
mod tests;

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
}

/// Integers stay exact, because floats would round ids of more than 53 bits.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Number {
    Integer(i128),
    Float(f64),
}

/// How a document relates to one comparison. Of several values, the highest outcome counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldOutcome {
    /// The path leads to no value that can be compared.
    Absent,
    Fails,
    Holds,
}

impl FieldCondition {
    /// Whether this is one `=` on a path without an index. A node of version 0.2 misreads any other condition.
    pub fn is_plain_equality(&self) -> bool {
        matches!(&self.comparisons[..], [only] if only.operator == Operator::Equal && !only.path.contains('['))
    }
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
