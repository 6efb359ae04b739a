//! [`Policy`]: parses the lines of a policy file, and checks each of them against the model.
//!
//! casbin does not read the file itself, because it ignores a line that it does not understand.

use crate::action::Action;
use crate::functions::{BadPattern, add_pattern};
use crate::line::{PolicyLine, has_content, split_values};
use crate::model::{BadModel, Model};
use crate::object::resource_of;
use crate::slips::PolicySlip;
use seedlog_runtime::text::{UnknownEncoding, check_decoded};
use seedlog_state::access::ResourceType;

/// An error quotes at most this much of a line.
const QUOTED_CHARS_MAX: usize = 200;
/// A `g` line has a member and its role.
const ROLE_LINK_VALUES: usize = 2;

/// Why a model or a policy cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadPolicy {
    #[error("the access control model cannot be used: {0}")]
    Model(#[from] BadModel),
    #[error("line {line} of the policy, {text:?}, cannot be used: {why}")]
    Rule { line: usize, text: String, why: BadLine },
    /// Has all slips, also those in allow rules, so that one attempt shows everything that needs a correction.
    #[error("{}", slips.iter().map(PolicySlip::to_string).collect::<Vec<_>>().join("; "))]
    IneffectiveDenial { slips: Vec<PolicySlip> },
    #[error("the policy has no rules, so it allows nothing; a rule is a line such as: p, root, *, produce")]
    NoRule,
}

/// What is wrong with one line of a policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadLine {
    #[error(transparent)]
    Encoding(#[from] UnknownEncoding),
    #[error("its values must be separated by commas")]
    Separator,
    #[error("it must begin with `p`, or with `g` if the model defines roles")]
    UnknownKind,
    #[error("a role is a line such as: g, ann, operator")]
    RoleLink,
    #[error("it has {count} values after `p`, and the model has {}: {}", fields.len(), fields.join(", "))]
    ValueCount { count: usize, fields: Vec<String> },
    #[error("one of its values is empty; the object for all resources and the cluster is `*`")]
    EmptyValue,
    #[error("{name:?} is not an action; the actions are {}", Action::ALL.map(Action::name).join(", "))]
    UnknownAction { name: String },
    #[error("keyMatch would ignore {rest:?} after the `*` of {pattern:?}; use regexMatch")]
    TextAfterStar { pattern: String, rest: String },
    #[error(
        "the model compares objects with `==`, so {object:?} is not a pattern; for prefixes, use \
         `keyMatch(r.obj, p.obj)` in the model's matcher"
    )]
    PatternAsLiteral { object: String },
    #[error("this model ignores the effect {effect:?}, expected {}", expected.join(" or "))]
    IgnoredEffect { effect: String, expected: &'static [&'static str] },
    #[error(transparent)]
    Pattern(#[from] BadPattern),
}

/// The lines of a policy file, in their order.
#[derive(Default)]
pub struct Policy {
    /// The `p` lines. There is at least one.
    pub rules: Vec<PolicyLine>,
    /// The `g` lines.
    pub role_links: Vec<PolicyLine>,
}

impl Policy {
    pub fn parse(text: &str, model: &Model) -> Result<Policy, BadPolicy> {
        let mut policy = Policy::default();
        for (index, line) in text.lines().enumerate().filter(|(_, line)| has_content(line)) {
            let number = index + 1;
            if let Err(why) = policy.add_line(number, line, model) {
                return Err(BadPolicy::Rule { line: number, text: format!("{line:.QUOTED_CHARS_MAX$}"), why });
            }
        }
        if policy.rules.is_empty() { Err(BadPolicy::NoRule) } else { Ok(policy) }
    }

    fn add_line(&mut self, number: usize, text: &str, model: &Model) -> Result<(), BadLine> {
        check_decoded(text)?;
        let mut values = split_values(text);
        let kind = values.remove(0);
        let mut line = PolicyLine { number, text: text.trim().to_owned(), values };

        match kind.as_str() {
            "p" => {
                remove_padding(&mut line.values, model.variables.rule.len());
                check_rule(model, &line.values)?;
                self.rules.push(line);
            }
            "g" if model.has_roles => {
                remove_padding(&mut line.values, ROLE_LINK_VALUES);
                if line.values.len() != ROLE_LINK_VALUES {
                    return Err(BadLine::RoleLink);
                }
                check_not_empty(&line.values)?;
                self.role_links.push(line);
            }
            _ if kind.contains([';', '\t']) => return Err(BadLine::Separator),
            _ => return Err(BadLine::UnknownKind),
        }
        Ok(())
    }
}

/// A spreadsheet pads each row to the longest with empty values.
fn remove_padding(values: &mut Vec<String>, expected_count: usize) {
    while values.len() > expected_count && values.last().is_some_and(String::is_empty) {
        values.pop();
    }
}

/// Checks each value of a `p` line for the way in which the matcher uses it, and registers its regular expressions.
fn check_rule(model: &Model, values: &[String]) -> Result<(), BadLine> {
    if values.len() != model.variables.rule.len() {
        let fields = model.variables.rule.iter().map(|name| name["p_".len()..].to_owned()).collect();
        return Err(BadLine::ValueCount { count: values.len(), fields });
    }

    check_not_empty(values)?;

    for &position in &model.field_uses.actions {
        check_action(&values[position])?;
    }
    for &position in &model.field_uses.prefixes {
        check_prefix(&values[position])?;
    }
    for &position in &model.field_uses.literal_objects {
        check_literal_object(&values[position])?;
    }
    if let Some(position) = model.effect_position
        && !model.rule_effects().contains(&values[position].as_str())
    {
        return Err(BadLine::IgnoredEffect { effect: values[position].clone(), expected: model.rule_effects() });
    }

    for &position in &model.field_uses.regexes {
        add_pattern(&values[position])?;
    }
    Ok(())
}

/// An empty object would stand for the cluster, and an empty pattern would match everything.
fn check_not_empty(values: &[String]) -> Result<(), BadLine> {
    if values.iter().any(|value| value.trim().is_empty()) { Err(BadLine::EmptyValue) } else { Ok(()) }
}

/// Rejects an unknown action, which would never match.
fn check_action(name: &str) -> Result<(), BadLine> {
    let is_known = Action::ALL.iter().any(|action| action.name() == name);
    if is_known { Ok(()) } else { Err(BadLine::UnknownAction { name: name.to_owned() }) }
}

/// Rejects text after the `*` of a `keyMatch` pattern. It would be ignored, so `*-public` would match everything.
fn check_prefix(pattern: &str) -> Result<(), BadLine> {
    match pattern.split_once('*') {
        None | Some((_, "")) => Ok(()),
        Some((_, rest)) => Err(BadLine::TextAfterStar { pattern: pattern.to_owned(), rest: rest.to_owned() }),
    }
}

/// Rejects a pattern such as `shop.*` where the model compares with `==`, because it would never match.
fn check_literal_object(object: &str) -> Result<(), BadLine> {
    let (resource_type, _) = resource_of(object);
    // No topic has a `*` in its name, but a group or a transactional id can.
    let is_pattern = object.ends_with('*') || (resource_type == ResourceType::Topic && object.contains('*'));
    if is_pattern && object != "*" { Err(BadLine::PatternAsLiteral { object: object.to_owned() }) } else { Ok(()) }
}
