//! [`Expression`]: the structure of a matcher. It says which rules are worth evaluating, and what a rule's fields mean.
//!
//! Only casbin evaluates a matcher. Whatever this file does not recognise stays an opaque term.

use regex::Regex;
use std::sync::LazyLock;

static LITERALS: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*""#).expect("it is valid"));

/// A matcher in casbin's internal notation, split at its `||` and `&&`. A negation is a single term.
pub enum Expression {
    Or(Vec<Expression>),
    And(Vec<Expression>),
    Term(Term),
}

pub struct Term {
    pub text: String,
    /// The variables in the text, such as `r_sub` and `p_sub`.
    pub variables: Vec<String>,
    pub comparison: Option<Comparison>,
}

/// A term that compares a value of the request with a value of the rule, such as `keyMatch(r_obj, p_obj)`.
pub struct Comparison {
    pub operator: Operator,
    pub of_request: Operand,
    pub of_rule: Operand,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Equals,
    KeyMatch,
    RegexMatch,
    HasRole,
}

/// Variables and string literals that are joined with `+`.
#[derive(Clone)]
pub struct Operand(Vec<String>);

impl Expression {
    pub fn parse(matcher: &str) -> Expression {
        // Other characters could begin a comment or a template, or be an operator that binds more weakly than `&&`.
        let is_known = |next: char| is_in_name(next) || next.is_whitespace() || "\"(),!=<>+&|".contains(next);
        if without_literals(matcher).chars().all(is_known) {
            Expression::split(matcher)
        } else {
            Expression::Term(Term::opaque(matcher))
        }
    }

    fn split(text: &str) -> Expression {
        let text = text.trim();
        for (operator, join) in [('|', Expression::Or as fn(_) -> _), ('&', Expression::And)] {
            let parts = split_outside_parentheses(text, operator);
            if parts.len() > 1 {
                return join(parts.into_iter().map(Expression::split).collect());
            }
        }
        if let Some(inner) = arguments_of("", text) {
            return Expression::split(inner);
        }

        Expression::Term(Term { comparison: Comparison::parse(text), ..Term::opaque(text) })
    }

    pub fn terms(&self) -> Vec<&Term> {
        match self {
            Expression::Or(parts) | Expression::And(parts) => parts.iter().flat_map(Expression::terms).collect(),
            Expression::Term(term) => vec![term],
        }
    }
}

impl Term {
    pub fn opaque(text: &str) -> Term {
        let words = text.split(|next: char| !is_in_name(next));
        let variables = words.filter(|word| word.starts_with("r_") || word.starts_with("p_")).map(str::to_owned);
        Term { text: text.to_owned(), variables: variables.collect(), comparison: None }
    }

    /// Whether the term has a variable that begins with `prefix`: `r_` for the request, or `p_` for the rule.
    pub fn uses_any(&self, prefix: &str) -> bool {
        self.variables.iter().any(|variable| variable.starts_with(prefix))
    }
}

impl Comparison {
    fn parse(text: &str) -> Option<Comparison> {
        let functions =
            [("keyMatch", Operator::KeyMatch), ("regexMatch", Operator::RegexMatch), ("g", Operator::HasRole)];
        let call = functions.into_iter().find_map(|(name, operator)| Some((operator, arguments_of(name, text)?)));
        let (operator, operands) = match call {
            Some((operator, arguments)) => (operator, split_outside_parentheses(arguments, ',')),
            None => (Operator::Equals, split_outside_parentheses(text, '=')),
        };

        let [first, second] = operands[..] else { return None };
        let compare = |of_request, of_rule| {
            let (of_request, of_rule) = (Operand::parse(of_request, "r_")?, Operand::parse(of_rule, "p_")?);
            Some(Comparison { operator, of_request, of_rule })
        };
        compare(first, second).or_else(|| compare(second, first).filter(|_| operator == Operator::Equals))
    }
}

impl Operand {
    /// `None` unless each part is a literal without escapes, or a variable that begins with `prefix`.
    fn parse(text: &str, prefix: &str) -> Option<Operand> {
        let is_variable = |part: &str| part.starts_with(prefix) && part.chars().all(is_in_name);
        let is_literal = |part: &str| literal_text(part).is_some_and(|text| !text.contains(['"', '\\']));
        let parts = split_outside_parentheses(text, '+');
        let is_known = parts.iter().all(|part| is_variable(part) || is_literal(part));
        is_known.then(|| Operand(parts.into_iter().map(str::to_owned).collect()))
    }

    /// The variable, if the operand consists of nothing else.
    pub fn variable(&self) -> Option<&str> {
        let [part] = &self.0[..] else { return None };
        literal_text(part).is_none().then_some(part)
    }

    /// The text of the operand, given the variables' `names` and `values`. `None` if a variable has no value.
    pub fn value(&self, names: &[String], values: &[impl AsRef<str>]) -> Option<String> {
        // Of two variables with one name, casbin uses the last.
        let value_of = |name: &String| Some(values.get(names.iter().rposition(|it| it == name)?)?.as_ref());
        self.0.iter().map(|part| literal_text(part).or_else(|| value_of(part))).collect()
    }
}

fn is_in_name(next: char) -> bool {
    next.is_alphanumeric() || next == '_'
}

fn literal_text(part: &str) -> Option<&str> {
    part.strip_prefix('"')?.strip_suffix('"')
}

/// Replaces each byte of each string literal by a quote, which keeps all positions.
fn without_literals(text: &str) -> String {
    LITERALS.replace_all(text, |literal: &regex::Captures<'_>| "\"".repeat(literal[0].len())).into_owned()
}

/// The characters of `text` that are in no literal and in no parentheses, with their positions. This includes the
/// outermost opening parentheses.
fn outermost_characters(text: &str) -> Vec<(usize, char)> {
    let mut depth = 0;
    let is_outermost = |&(_, next): &(usize, char)| {
        let depth_before = depth;
        depth += i32::from(next == '(') - i32::from(next == ')');
        depth_before == 0
    };
    without_literals(text).char_indices().filter(is_outermost).collect()
}

/// Splits at a single or doubled `separator`.
fn split_outside_parentheses(text: &str, separator: char) -> Vec<&str> {
    let separators = outermost_characters(text).into_iter().filter(|(_, next)| *next == separator);
    let mut start = 0;
    let mut parts = Vec::new();
    for end in separators.map(|(at, _)| at).chain([text.len()]) {
        parts.extend(Some(text[start..end].trim()).filter(|part| !part.is_empty()));
        start = end + 1;
    }
    parts
}

/// What stands in the parentheses, if `text` is one call of `function`.
fn arguments_of<'a>(function: &str, text: &'a str) -> Option<&'a str> {
    let parentheses = text.strip_prefix(function)?.trim_start();
    parentheses.strip_prefix('(')?.strip_suffix(')').filter(|_| outermost_characters(parentheses).len() == 1)
}
