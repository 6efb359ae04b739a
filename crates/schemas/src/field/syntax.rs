//! Parses a field condition. Whatever looks like a query that we do not support is refused, because it would otherwise
//! become a field or a value that no record has.

use super::{Comparison, FieldCondition, Literal, Number, Operator, Time};
use regex::Regex;
use std::str::FromStr;
use std::sync::LazyLock;

const CONDITION_BYTES_MAX: usize = 1024;
const COMPARISONS_MAX: usize = 16;
const OPERATOR_CHARACTERS: [char; 5] = ['=', '!', '<', '>', '~'];

static AND: LazyLock<Regex> = LazyLock::new(|| regex(r"(?i)\s+and(?:\s+|$)|\s*&&\s*"));
static PATH: LazyLock<Regex> = LazyLock::new(|| regex(r"^(?:[^\[\]()]|\[\d{1,9}\])+$"));
static KEYWORD_IN_PATH: LazyLock<Regex> = LazyLock::new(|| regex(r"(?i)^(?:not|where)\s|\s(?:and|or|like)\s"));
/// An `or`, a second comparison after another separator than `and`, or a second condition with an operator of SQL.
static QUERY_IN_VALUE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r"(?i)\|\||&&|\sor\s|^[^=]*[,;&\s].*[=<>]|\sand\s+(?:not\s|\S+\s+(?:like|in|is|not|contains|between|exists)\b)",
    )
});
static LITERAL_BEFORE_KEYWORD: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)^(?:[-\d.]+|true|false|null)\s+and\b|\sand$"));

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadFieldCondition {
    #[error("the field condition has {bytes} bytes, the limit is {CONDITION_BYTES_MAX}")]
    TooLong { bytes: usize },
    #[error("the field condition has more than {COMPARISONS_MAX} comparisons")]
    TooMany,
    #[error("the field condition is {given:?}, expected FIELD = VALUE, such as customer.id = 42 and total > 10")]
    Syntax { given: String },
    #[error("the operator {given} is not supported; use =, !=, <, <=, > or >=")]
    Operator { given: String },
    #[error("{given:?} is not a field such as items[0].sku; comparisons can only be joined by `and`")]
    Path { given: String },
    #[error(
        "{given:?} looks like several conditions, but only comparisons joined by `and` are supported; quote it if it is one value"
    )]
    Value { given: String },
    #[error("{given:?} is neither a number nor a date; quote it to compare texts")]
    Unordered { given: String },
}

impl FromStr for FieldCondition {
    type Err = BadFieldCondition;

    fn from_str(given: &str) -> Result<FieldCondition, BadFieldCondition> {
        if given.len() > CONDITION_BYTES_MAX {
            return Err(BadFieldCondition::TooLong { bytes: given.len() });
        }
        let syntax_error = || BadFieldCondition::Syntax { given: given.to_owned() };

        let mut comparisons = Vec::new();
        let mut rest = given.trim();
        while comparisons.len() < COMPARISONS_MAX {
            let (path, from_operator) = rest.split_at(rest.find(OPERATOR_CHARACTERS).ok_or_else(syntax_error)?);
            let from_value = from_operator.trim_start_matches(OPERATOR_CHARACTERS);
            let operator = parse_operator(&from_operator[..from_operator.len() - from_value.len()])?;
            let (value, after) = split_literal(from_value.trim_start()).ok_or_else(syntax_error)?;
            check_literal(&value, operator)?;
            comparisons.push(Comparison { path: parse_path(path)?, operator, value });
            if after.is_empty() {
                return Ok(FieldCondition { comparisons });
            }
            rest = &after[AND.find(after).filter(|and| and.start() == 0).ok_or_else(syntax_error)?.end()..];
        }
        Err(BadFieldCondition::TooMany)
    }
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

fn parse_path(given: &str) -> Result<String, BadFieldCondition> {
    let given = given.trim();
    // As in JSONPath and jq.
    let path = given.strip_prefix("$.").or(given.strip_prefix('.')).unwrap_or(given);
    let path = path.replace("[*]", "").replace("[]", "");
    if PATH.is_match(&path) && !KEYWORD_IN_PATH.is_match(&path) {
        Ok(path)
    } else {
        Err(BadFieldCondition::Path { given: given.to_owned() })
    }
}

fn parse_operator(given: &str) -> Result<Operator, BadFieldCondition> {
    Ok(match given {
        "=" | "==" => Operator::Equal,
        "!=" | "<>" => Operator::NotEqual,
        "<" => Operator::Less,
        "<=" => Operator::LessOrEqual,
        ">" => Operator::Greater,
        ">=" => Operator::GreaterOrEqual,
        _ => return Err(BadFieldCondition::Operator { given: given.to_owned() }),
    })
}

/// Splits the value off the start of `text`. Without quotes, it ends at the first `and` that a comparison follows, so
/// that `Tom and Jerry` is one value.
fn split_literal(text: &str) -> Option<(Literal, &str)> {
    let quoted = |text: String| Literal { time: Time::parse(&text), text, is_quoted: true, number: None };
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
        return Some((quoted(strings.next()?.ok()?), &text[strings.byte_offset()..]));
    }
    if let Some(inside) = text.strip_prefix('\'') {
        // An apostrophe within a word does not end the value.
        let is_end = |at: &usize| !inside[at + 1..].starts_with(char::is_alphanumeric);
        if let Some(end) = inside.match_indices('\'').map(|(at, _)| at).find(is_end) {
            return Some((quoted(inside[..end].to_owned()), &inside[end + 1..]));
        }
    }

    let begins_comparison =
        |after: &str| AND.split(after).next().is_some_and(|part| part.contains(['=', '<', '>', '~']));
    let end =
        AND.find_iter(text).find(|and| begins_comparison(&text[and.end()..])).map_or(text.len(), |and| and.start());
    let (value, after) = text.split_at(end);
    let literal =
        Literal { text: value.to_owned(), is_quoted: false, number: Number::parse(value), time: Time::parse(value) };
    (!value.is_empty()).then_some((literal, after))
}

fn check_literal(
    Literal { text, is_quoted, number, time }: &Literal,
    operator: Operator,
) -> Result<(), BadFieldCondition> {
    if *is_quoted {
        Ok(())
    } else if QUERY_IN_VALUE.is_match(text) || LITERAL_BEFORE_KEYWORD.is_match(text) {
        Err(BadFieldCondition::Value { given: text.clone() })
    } else if operator.is_ordering() && number.is_none() && time.is_none() {
        Err(BadFieldCondition::Unordered { given: text.clone() })
    } else {
        Ok(())
    }
}
