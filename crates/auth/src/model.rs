//! [`Model`]: parses and validates a casbin model, and adapts it to seedlog.
//!
//! A model defines the fields of a request (`r`) and of a policy rule (`p`), the *matcher* expression that compares the
//! two (`m`), and the *effect* that combines the matching rules (`e`). Internally, casbin writes `p.obj` as `p_obj`.
//!
//! casbin finds most errors in a model only when a call reaches them, and panics on some. So this file looks for them
//! first.

use crate::expression::{Comparison, Expression, Operator, Term};
use crate::functions::{FUNCTIONS, add_pattern};
use crate::matcher::{ALLOWS_ONLY, Matcher, Request, Variables, run_now};
use crate::roles::Roles;
use casbin::{DefaultModel, Model as _};
use regex::{Captures, Regex};
use std::sync::{Arc, Mutex, PoisonError};

/// The model from *Distributed Services with Go*, which compares subject, object and action with each rule.
pub const MODEL: &str = "\
# Request definition
[request_definition]
r = sub, obj, act

# Policy definition
[policy_definition]
p = sub, obj, act

# Policy effect
[policy_effect]
e = some(where (p.eft == allow))

# Matchers
[matchers]
m = r.sub == p.sub && r.obj == p.obj && r.act == p.act
";

/// The model that seedlog generates. It extends [`MODEL`] by prefixes, such as `shop.*`.
pub const PREFIX_MODEL: &str = "\
[request_definition]
r = sub, obj, act

[policy_definition]
p = sub, obj, act

[policy_effect]
e = some(where (p.eft == allow))

# With keyMatch, the object of a rule can be a prefix, such as shop.*
[matchers]
m = r.sub == p.sub && keyMatch(r.obj, p.obj) && r.act == p.act
";

/// The effects that casbin supports, in its internal notation.
const EFFECTS: [(&str, Effect); 4] = [
    (ALLOWS_ONLY, Effect::AllowsOnly),
    ("some(where (p_eft == allow)) && !some(where (p_eft == deny))", Effect::DenyOverrides),
    ("priority(p_eft) || deny", Effect::FirstRuleDecides),
    ("!some(where (p_eft == deny))", Effect::AllowsByDefault),
];

/// The variable that the adapted matcher adds to a request. It is true in a check for [`crate::ANY_TOPIC`].
pub const IS_ANY: &str = "r_any";

/// How the matching rules combine to a decision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    AllowsOnly,
    DenyOverrides,
    FirstRuleDecides,
    AllowsByDefault,
}

/// A field of the rules that the matcher only compares with the subject, or only with the object.
#[derive(Clone, Copy)]
pub struct NameField {
    pub position: usize,
    pub kind: NameKind,
    /// Whether a value with `*` is a pattern.
    pub has_prefixes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NameKind {
    Subject,
    Object,
}

pub struct Model {
    /// The adapted matcher: see [`add_object_wildcards`].
    pub matcher: String,
    /// The structure of the adapted matcher.
    pub expression: Expression,
    pub effect: Effect,
    /// The positions below are indexes into the variables of a rule.
    pub variables: Variables,
    pub has_roles: bool,
    /// The fields that the matcher compares with the action.
    pub action_positions: Vec<usize>,
    /// The fields that are patterns for `regexMatch`.
    pub regex_positions: Vec<usize>,
    /// The fields that are patterns for `keyMatch`.
    pub prefix_positions: Vec<usize>,
    /// The fields that are compared with the object only by `==`.
    pub literal_positions: Vec<usize>,
    pub effect_position: Option<usize>,
    pub name_fields: Vec<NameField>,
    /// Describes the members in `g` lines, if the matcher has one `g`. The position is that of the roles in a rule.
    pub member_field: Option<NameField>,
    /// Whether whatever is allowed for the object `*` is allowed for each object.
    pub star_covers_all: bool,
}

impl Model {
    /// As [`Model::parse`], but remembers the last model: parsing compiles a dozen regular expressions, and a new
    /// policy mostly comes with the same model.
    pub fn read(text: &str) -> Result<Arc<Model>, String> {
        static LAST: Mutex<Option<(String, Arc<Model>)>> = Mutex::new(None);
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, model)) = last.as_ref().filter(|(last, _)| last == text) {
            return Ok(model.clone());
        }

        let model = Arc::new(Model::parse(text)?);
        *last = Some((text.to_owned(), model.clone()));
        Ok(model)
    }

    /// # Errors
    /// What is missing, wrong or not supported.
    pub fn parse(text: &str) -> Result<Model, String> {
        let casbin = run_now(DefaultModel::from_str(text))?;
        let get = |key: &str, section: &str| {
            let found = casbin.get_model().get(key).and_then(|all| all.get(key)).cloned();
            found.ok_or_else(|| format!("it has no `{key} = ..` in a section [{section}]"))
        };
        let request = get("r", "request_definition")?;
        let rule = get("p", "policy_definition")?.tokens;
        let effect = get("e", "policy_effect")?.value;
        let matcher = get("m", "matchers")?.value;
        let roles = get("g", "role_definition").ok().map(|roles| roles.value);

        let [_, object, action] = &request.tokens[..] else {
            return Err(format!("`r` is `{}`, and it must have 3 values: subject, object and action", request.value));
        };
        let Some((_, effect)) = EFFECTS.into_iter().find(|(text, _)| *text == effect) else {
            let known = EFFECTS.map(|(text, _)| text);
            return Err(format!("casbin has no effect `{effect}`, expected one of {known:?}").replace("p_", "p."));
        };
        if let Some(roles) = roles.as_ref().filter(|roles| roles.replace(' ', "") != "_,_") {
            return Err(format!("seedlog supports only roles without domains, `g = _, _`, not `{roles}`"));
        }

        let matcher = with_double_quotes(&matcher);
        let functions = FUNCTIONS.iter().map(|(name, _)| *name).chain(roles.as_ref().map(|_| "g"));
        let known: Vec<&str> = request.tokens.iter().chain(&rule).map(String::as_str).chain(functions).collect();
        check_names(&matcher, &known)?;
        add_literal_patterns(&matcher)?;

        let written = Expression::parse(&matcher);
        let terms = written.terms();
        let name_fields: Vec<_> =
            (0..rule.len()).filter_map(|at| name_field(&terms, &request.tokens, &rule, at)).collect();
        let member_field = member_field(&terms, &name_fields, &rule);
        let is_literal_or_prefix = |it: &Comparison| matches!(it.operator, Operator::Equals | Operator::KeyMatch);
        let star_covers_all = effect == Effect::AllowsOnly
            && plain_comparisons(&terms, object).is_some_and(|all| all.into_iter().all(is_literal_or_prefix));

        // Finds the rule fields that the matcher uses in a certain way. `usage` is a regular expression in which `@`
        // stands for the field.
        let field_positions = |usage: &str| {
            let is_there =
                |at: &usize| compile_regex(&usage.replace('@', &regex::escape(&rule[*at]))).is_match(&matcher);
            (0..rule.len()).filter(is_there).collect::<Vec<_>>()
        };
        let [object, action] = [object, action].map(|name| regex::escape(name));
        let action_positions = field_positions(&format!(r"{action}\s*==\s*@\b|@\s*==\s*{action}\b"));
        let regex_positions = field_positions(r"regexMatch\([^,]*,\s*@\b");
        let prefix_positions = field_positions(r"keyMatch\([^,]*,\s*@\b");
        let mut literal_positions = field_positions(&format!(r"{object}\s*==\s*@\b|@\s*==\s*{object}\b"));
        literal_positions.retain(|at| !prefix_positions.contains(at) && !regex_positions.contains(at));

        let effect_position = rule.iter().position(|name| name == "p_eft");
        let adapted = add_object_wildcards(&matcher, &object, effect_position.is_some());
        let mut model = Model {
            expression: Expression::parse(&adapted),
            matcher: adapted,
            effect,
            variables: Variables { request: [&request.tokens[..], &[IS_ANY.to_owned()]].concat(), rule },
            has_roles: roles.is_some(),
            action_positions,
            regex_positions,
            prefix_positions,
            literal_positions,
            effect_position,
            name_fields,
            member_field,
            star_covers_all,
        };

        model.check_types(&matcher)?;
        // An error denies the call, so no rule that could lead to one may be skipped.
        if model.check_types(&model.matcher).is_err() {
            model.expression = Expression::Term(Term::opaque(&model.matcher));
            model.star_covers_all = false;
        }
        Ok(model)
    }

    /// Evaluates a matcher once without short-circuiting, so that an error in any part of it is found.
    fn check_types(&self, matcher: &str) -> Result<(), String> {
        let matcher = Matcher::new(&matcher.replace("&&", "&").replace("||", "|"), &self.variables, &Roles::new([]))?;
        matcher.matches(Request::default(), &[]).map(drop).map_err(|error| format!("the matcher fails: {error}"))
    }

    /// The values of a rule's `eft` field that have a meaning in this model.
    pub fn rule_effects(&self) -> &'static [&'static str] {
        if self.effect == Effect::AllowsOnly { &["allow"] } else { &["allow", "deny"] }
    }

    /// Whether the rule with these values is a deny rule.
    pub fn denies(&self, rule: &[String]) -> bool {
        self.effect_position.is_some_and(|at| rule[at] == "deny")
    }
}

/// The terms that use `variable`, if each of them compares one variable of the request with one of the rule.
fn plain_comparisons<'a>(terms: &[&'a Term], variable: &str) -> Option<Vec<&'a Comparison>> {
    let is_plain = |it: &&Comparison| it.of_request.variable().is_some() && it.of_rule.variable().is_some();
    let using = terms.iter().filter(|term| term.variables.iter().any(|it| it == variable));
    using.map(|term| term.comparison.as_ref().filter(is_plain)).collect()
}

fn name_field(terms: &[&Term], request: &[String], rule: &[String], position: usize) -> Option<NameField> {
    let comparisons = plain_comparisons(terms, &rule[position]).filter(|all| !all.is_empty())?;
    let has = |operator| comparisons.iter().any(|it| it.operator == operator);
    let (kind, _) = [NameKind::Subject, NameKind::Object]
        .into_iter()
        .zip(request)
        .find(|(_, variable)| comparisons.iter().all(|it| it.of_request.variable() == Some(variable)))?;
    (!has(Operator::RegexMatch)).then(|| NameField { position, kind, has_prefixes: has(Operator::KeyMatch) })
}

fn member_field(terms: &[&Term], name_fields: &[NameField], rule: &[String]) -> Option<NameField> {
    let calls_g = compile_regex(r"\bg\s*\(");
    let [term] = terms.iter().filter(|term| calls_g.is_match(&term.text)).collect::<Vec<_>>()[..] else { return None };
    let roles = term.comparison.as_ref()?.of_rule.variable()?;
    let field = name_fields.iter().find(|field| rule[field.position] == roles)?;
    Some(NameField { has_prefixes: false, ..*field })
}

/// Replaces single quotes, because casbin reads them as a character literal.
fn with_double_quotes(matcher: &str) -> String {
    let requote = |literal: &Captures<'_>| match literal.get(2) {
        Some(single_quoted) => format!("{:?}", single_quoted.as_str()),
        None => literal[0].to_owned(),
    };
    compile_regex(r#"("[^"]*")|'([^']*)'"#).replace_all(matcher, requote).into_owned()
}

/// Checks that the matcher uses only the `known` variables and functions.
fn check_names(matcher: &str, known: &[&str]) -> Result<(), String> {
    for token in compile_regex(r#""[^"]*"|[\w.]+"#).find_iter(matcher) {
        let word = token.as_str();
        if !word.starts_with('"') && !known.contains(&word) {
            let why = format!("the matcher has `{word}`, expected one of {}", known.join(", "));
            return Err(compile_regex(r"\b([rp])_").replace_all(&why, "$1.").into_owned());
        }
    }
    Ok(())
}

/// Compiles the string literals that the matcher passes to `regexMatch`.
fn add_literal_patterns(matcher: &str) -> Result<(), String> {
    for literal in compile_regex(r#"regexMatch\([^,]*,\s*"([^"]*)""#).captures_iter(matcher) {
        add_pattern(&literal[1].replace(r"\\", r"\"))?;
    }
    Ok(())
}

/// Rewrites each comparison with the request's `object` to support two wildcards.
///
/// First, a rule whose object is `*` matches every object. Second, in a check for [`crate::ANY_TOPIC`], an allow rule
/// matches if it could match some topic, whereas a deny rule matches only if it covers all topics.
fn add_object_wildcards(matcher: &str, object: &str, has_eft: bool) -> String {
    const VALUE: &str = r#"(?:p_\w+|"[^"]*")"#;
    let unequal = compile_regex(&format!(r"({object}|{VALUE})\s*!=\s*({object}\b|{VALUE})"));
    let matcher = unequal.replace_all(matcher, "!($1 == $2)");

    let comparison =
        format!(r"{object}\s*==\s*({VALUE})|({VALUE})\s*==\s*{object}\b|\w+\(\s*{object}\s*,\s*{VALUE}\s*\)");
    let extended = |found: &Captures<'_>| {
        let in_rule = found.get(1).or(found.get(2)).map(|it| it.as_str()).filter(|value| value.starts_with("p_"));
        let every = in_rule.map_or_else(String::new, |value| format!(r#" || {value} == "*""#));
        let denies = if has_eft { r#"(p_eft == "deny")"# } else { "false" };
        let is_negated = is_negated(&matcher[..found.get_match().start()]);
        format!("({}{every} || r_any && {denies} == {is_negated})", &found[0])
    };
    compile_regex(&comparison).replace_all(&matcher, extended).into_owned()
}

/// Whether the expression that follows `beginning`, a prefix of the matcher, is under an odd number of `!` operators.
fn is_negated(beginning: &str) -> bool {
    let mut enclosing = Vec::new();
    let mut is_negated = false;
    let mut is_in_text = false;
    for next in beginning.chars() {
        match next {
            '"' => is_in_text = !is_in_text,
            _ if is_in_text => {}
            '!' => is_negated = !is_negated,
            '(' => enclosing.push(is_negated),
            ')' => drop(enclosing.pop()),
            '&' | '|' => is_negated = enclosing.last().is_some_and(|outer| *outer),
            _ => {}
        }
    }
    is_negated
}

fn compile_regex(text: &str) -> Regex {
    Regex::new(text).expect("names are escaped")
}
