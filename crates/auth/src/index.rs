//! [`RuleIndex`]: finds the rules that may match a request, so that the cost of a check does not grow with the policy.
//!
//! A listing checks each topic on a thread of the runtime, so it must not try each rule for each topic. The index has
//! the shape of the matcher. It may return a rule that does not match, but never omits one that does.

use crate::expression::{Comparison, Expression, Operand, Operator, Term};
use crate::matcher::{Matcher, Request, Variables};
use crate::roles::Roles;
use crate::wildcards::IS_ANY;
use regex::{RegexSet, RegexSetBuilder};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

/// The positions of some rules in the policy, in ascending order.
type Positions = Vec<usize>;

pub enum RuleIndex {
    Or(Vec<RuleIndex>),
    And(Vec<RuleIndex>),
    /// A term that does not depend on the request, with the rules for which it holds.
    OfRule(Positions),
    /// A term that does not depend on the rule.
    OfRequest(Box<Matcher>),
    /// The term [`IS_ANY`], which each check meets. This saves a call of casbin.
    IsAny,
    Comparison(ComparisonIndex),
    /// A term that may hold for any rule.
    Opaque,
}

/// The rules by their value in one comparison.
pub struct ComparisonIndex {
    of_request: Operand,
    by_value: BTreeMap<String, Positions>,
    lookup: ValueLookup,
}

/// How a value of the request leads to the values of rules.
enum ValueLookup {
    Equal,
    /// The values that have a `*` are here, by the text before it. `lengths` are those of these texts.
    Prefix {
        by_prefix: BTreeMap<String, Positions>,
        lengths: BTreeSet<usize>,
    },
    Regex {
        patterns: RegexSet,
        by_pattern: Vec<Positions>,
    },
    /// The rules of each member of a role are collected when it first calls.
    Role {
        roles: Arc<Roles>,
        by_member: BTreeMap<String, OnceLock<Positions>>,
    },
}

/// The rules that the index has found for one request.
pub enum Candidates<'a> {
    All,
    Listed(&'a [usize]),
    Union(Vec<Candidates<'a>>),
    Intersection(Vec<Candidates<'a>>),
}

impl RuleIndex {
    /// `rules` are the values of the `p` lines.
    pub fn new(expression: &Expression, rules: &[&[String]], variables: &Variables, roles: &Arc<Roles>) -> RuleIndex {
        let of_parts =
            |parts: &[Expression]| parts.iter().map(|it| RuleIndex::new(it, rules, variables, roles)).collect();
        match expression {
            Expression::Or(parts) => RuleIndex::Or(of_parts(parts)),
            Expression::And(parts) => RuleIndex::And(of_parts(parts)),
            Expression::Term(term) => RuleIndex::of_term(term, rules, variables, roles).unwrap_or(RuleIndex::Opaque),
        }
    }

    fn of_term(term: &Term, rules: &[&[String]], variables: &Variables, roles: &Arc<Roles>) -> Option<RuleIndex> {
        if term.text == IS_ANY {
            return Some(RuleIndex::IsAny);
        }
        if term.uses_any("r_") && term.uses_any("p_") {
            return ComparisonIndex::new(term.comparison.as_ref()?, rules, variables, roles).map(RuleIndex::Comparison);
        }

        let matcher = Matcher::new(&term.text, variables, roles).ok()?;
        if term.uses_any("r_") {
            return Some(RuleIndex::OfRequest(Box::new(matcher)));
        }
        let holds = |at: &usize| matcher.matches(Request::default(), rules[*at]).unwrap_or(true);
        Some(RuleIndex::OfRule((0..rules.len()).filter(holds).collect()))
    }

    pub fn candidates(&self, request: Request<'_>, variables: &Variables) -> Candidates<'_> {
        let all_if = |holds| if holds { Candidates::All } else { Candidates::Listed(&[]) };
        match self {
            RuleIndex::Or(parts) => {
                Candidates::Union(parts.iter().map(|it| it.candidates(request, variables)).collect())
            }
            RuleIndex::And(parts) => {
                Candidates::Intersection(parts.iter().map(|it| it.candidates(request, variables)).collect())
            }
            RuleIndex::OfRule(positions) => Candidates::Listed(positions),
            RuleIndex::OfRequest(matcher) => all_if(matcher.matches(request, &[]).unwrap_or(true)),
            RuleIndex::IsAny => all_if(request.is_any_topic),
            RuleIndex::Comparison(index) => {
                let value = index.of_request.value(&variables.request, &request.values);
                value.map_or(Candidates::All, |value| index.candidates(&value))
            }
            RuleIndex::Opaque => Candidates::All,
        }
    }
}

impl ComparisonIndex {
    fn new(
        comparison: &Comparison,
        rules: &[&[String]],
        variables: &Variables,
        roles: &Arc<Roles>,
    ) -> Option<ComparisonIndex> {
        let mut by_value = BTreeMap::<_, Positions>::new();
        let mut by_prefix = BTreeMap::<_, Positions>::new();
        for (at, rule) in rules.iter().enumerate() {
            let value = comparison.of_rule.value(&variables.rule, rule)?;
            match value.split_once('*').filter(|_| comparison.operator == Operator::KeyMatch) {
                Some((prefix, _)) => by_prefix.entry(prefix.to_owned()).or_default().push(at),
                None => by_value.entry(value).or_default().push(at),
            }
        }

        let lookup = match comparison.operator {
            Operator::Equals => ValueLookup::Equal,
            Operator::KeyMatch => {
                ValueLookup::Prefix { lengths: by_prefix.keys().map(String::len).collect(), by_prefix }
            }
            Operator::RegexMatch => {
                // Each pattern has already passed the usual limit of size.
                let patterns = RegexSetBuilder::new(by_value.keys()).size_limit(usize::MAX).build().ok()?;
                ValueLookup::Regex { patterns, by_pattern: std::mem::take(&mut by_value).into_values().collect() }
            }
            Operator::HasRole => {
                let by_member = roles.members().map(|member| (member.clone(), OnceLock::new())).collect();
                ValueLookup::Role { roles: roles.clone(), by_member }
            }
        };
        Some(ComparisonIndex { of_request: comparison.of_request.clone(), by_value, lookup })
    }

    fn candidates(&self, value: &str) -> Candidates<'_> {
        let mut found = Vec::from_iter(self.by_value.get(value));
        match &self.lookup {
            ValueLookup::Equal => {}
            ValueLookup::Prefix { by_prefix, lengths } => {
                found.extend(lengths.iter().filter_map(|length| by_prefix.get(value.get(..*length)?)));
            }
            ValueLookup::Regex { patterns, by_pattern } => {
                found.extend(patterns.matches(value).into_iter().map(|pattern| &by_pattern[pattern]));
            }
            ValueLookup::Role { roles, by_member } => {
                let collect = || {
                    let lists = roles.names_of(value).into_iter().filter_map(|name| self.by_value.get(name));
                    Vec::from_iter(lists.flatten().copied().collect::<BTreeSet<_>>())
                };
                found.extend(by_member.get(value).map(|positions| positions.get_or_init(collect)));
            }
        }
        Candidates::Union(found.into_iter().map(|positions| Candidates::Listed(positions)).collect())
    }
}

impl Candidates<'_> {
    /// The positions in ascending order, in a policy with `rule_count` rules.
    pub fn positions(&self, rule_count: usize) -> impl Iterator<Item = usize> {
        let first_from = move |mut at: usize| {
            while at < rule_count {
                match self.skip_from(at) {
                    next if next == at => return Some(at),
                    next => at = next,
                }
            }
            None
        };
        std::iter::successors(first_from(0), move |at| first_from(at + 1))
    }

    /// Returns `at` if that rule is a candidate, and otherwise a later position before which there is none.
    fn skip_from(&self, at: usize) -> usize {
        match self {
            Candidates::All => at,
            Candidates::Listed(positions) => {
                positions.get(positions.partition_point(|it| *it < at)).copied().unwrap_or(usize::MAX)
            }
            Candidates::Union(parts) => parts.iter().map(|part| part.skip_from(at)).min().unwrap_or(usize::MAX),
            Candidates::Intersection(parts) => parts.iter().map(|part| part.skip_from(at)).max().unwrap_or(at),
        }
    }
}

#[cfg(test)]
mod tests;
