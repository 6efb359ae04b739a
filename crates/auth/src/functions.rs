//! `keyMatch` and `regexMatch`: the functions that the matcher expression of a casbin model may call, in addition to
//! the role lookup `g`.
//!
//! They replace those of casbin 2.20, whose `keyMatch` panics on a name with non-ASCII characters, and whose
//! `regexMatch` compiles its pattern for each call and panics on a wrong one.

use crate::identity::USER;
use crate::object::{GROUP_PREFIX, TRANSACTION_PREFIX};
use casbin::function_map::{OperatorFunction, dynamic_to_str};
use casbin::rhai::Dynamic;
use regex::Regex;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

pub const FUNCTIONS: [(&str, OperatorFunction); 2] =
    [("keyMatch", OperatorFunction::Arg2(key_match)), ("regexMatch", OperatorFunction::Arg2(regex_match))];

/// The compiled patterns of all policies loaded so far. This is global because casbin's functions cannot carry state.
static PATTERNS: RwLock<BTreeMap<String, Regex>> = RwLock::new(BTreeMap::new());

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{pattern:?} is not a valid regular expression: {why}")]
pub struct BadPattern {
    pattern: String,
    why: String,
}

/// Compiles and registers a pattern for `regexMatch`. A pattern that was not registered never matches.
pub fn add_pattern(pattern: &str) -> Result<(), BadPattern> {
    let compiled =
        Regex::new(pattern).map_err(|error| BadPattern { pattern: pattern.to_owned(), why: error.to_string() })?;
    PATTERNS.write().unwrap_or_else(PoisonError::into_inner).insert(pattern.to_owned(), compiled);
    Ok(())
}

/// A `*` in the pattern matches any suffix. A prefix applies to one kind of name: `g*` matches the topic `games`, but
/// not `group:billing`.
fn key_match(key: Dynamic, pattern: Dynamic) -> Dynamic {
    let key = dynamic_to_str(&key);
    let pattern = dynamic_to_str(&pattern);
    let is_match = match pattern.split_once('*') {
        Some(("", _)) => true,
        Some((prefix, _)) => key.starts_with(prefix) && kind_of(prefix) == kind_of(&key),
        None => key == pattern,
    };
    is_match.into()
}

fn kind_of(name: &str) -> Option<&'static str> {
    [GROUP_PREFIX, TRANSACTION_PREFIX, USER].into_iter().find(|kind| name.starts_with(kind))
}

fn regex_match(text: Dynamic, pattern: Dynamic) -> Dynamic {
    let patterns = PATTERNS.read().unwrap_or_else(PoisonError::into_inner);
    let Some(regex) = patterns.get(&*dynamic_to_str(&pattern)) else { return false.into() };
    regex.is_match(&dynamic_to_str(&text)).into()
}
