//! [`Model`]: parses and validates a casbin model, and adapts it to seedlog.
//!
//! A model defines the fields of a request (`r`) and of a policy rule (`p`), the *matcher* expression that compares the
//! two (`m`), and the *effect* that combines the matching rules (`e`). Internally, casbin writes `p.obj` as `p_obj`.
//!
//! casbin finds most errors in a model only when a call reaches them, and panics on some. So this file looks for them
//! first.

use crate::expression::{Comparison, Expression, Operator, Term};
use crate::functions::{BadPattern, FUNCTIONS, add_pattern};
use crate::matcher::{ALLOWS_ONLY, Matcher, Request, Variables, run_now};
use crate::roles::Roles;
use crate::wildcards::{IS_ANY, add_object_wildcards};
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

/// Why a model cannot be used. Names are spelled as in the file, such as `p.obj`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadModel {
    #[error("{0}")]
    Syntax(String),
    #[error("it has no `{key} = ..` in a section [{section}]")]
    MissingDefinition { key: &'static str, section: &'static str },
    #[error("`r` is `{0}`, and it must have 3 values: subject, object and action")]
    RequestValues(String),
    #[error("casbin has no effect `{effect}`, expected one of {known:?}")]
    UnknownEffect { effect: String, known: Vec<String> },
    #[error("seedlog supports only roles without domains, `g = _, _`, not `{0}`")]
    RolesWithDomains(String),
    #[error("the matcher has `{name}`, expected one of {known}")]
    UnknownName { name: String, known: String },
    #[error(transparent)]
    Pattern(#[from] BadPattern),
    #[error("the matcher fails: {0}")]
    Evaluation(String),
}

impl From<casbin::Error> for BadModel {
    fn from(error: casbin::Error) -> BadModel {
        BadModel::Syntax(error.to_string())
    }
}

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

/// The positions of the rule fields that the matcher uses in each way.
pub struct FieldUses {
    /// Compared with the action.
    pub actions: Vec<usize>,
    /// Patterns for `regexMatch`.
    pub regexes: Vec<usize>,
    /// Patterns for `keyMatch`.
    pub prefixes: Vec<usize>,
    /// Compared with the object only by `==`.
    pub literal_objects: Vec<usize>,
}

/// The definitions of a model file, in casbin's internal notation.
struct Definitions {
    /// The variables for the subject, the object and the action.
    request: [String; 3],
    rule: Vec<String>,
    effect: Effect,
    matcher: String,
    has_roles: bool,
}

/// All positions are indexes into the variables of a rule.
pub struct Model {
    /// The adapted matcher: see [`add_object_wildcards`].
    pub matcher: String,
    /// The structure of the adapted matcher.
    pub expression: Expression,
    pub effect: Effect,
    pub variables: Variables,
    pub has_roles: bool,
    pub field_uses: FieldUses,
    /// The position of the field `eft`, which says whether a rule allows or denies.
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
    pub fn read(text: &str) -> Result<Arc<Model>, BadModel> {
        static LAST: Mutex<Option<(String, Arc<Model>)>> = Mutex::new(None);
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((last_text, model)) = &*last
            && last_text == text
        {
            return Ok(model.clone());
        }

        let model = Arc::new(Model::parse(text)?);
        *last = Some((text.to_owned(), model.clone()));
        Ok(model)
    }

    fn parse(text: &str) -> Result<Model, BadModel> {
        let definitions = Definitions::parse(text)?;
        definitions.check_names()?;
        add_literal_patterns(&definitions.matcher)?;
        let field_uses = definitions.field_uses();
        let Definitions { request, rule, effect, matcher, has_roles } = definitions;
        let [_, object, _] = &request;

        let written = Expression::parse(&matcher);
        let terms = written.terms();
        let name_fields: Vec<_> = (0..rule.len()).filter_map(|at| name_field(&terms, &request, &rule, at)).collect();
        let member_field = member_field(&terms, &name_fields, &rule);
        let star_covers_all = effect == Effect::AllowsOnly && is_only_literal_or_prefix(&terms, object);

        let effect_position = rule.iter().position(|name| name == "p_eft");
        let adapted = add_object_wildcards(&matcher, object, effect_position.is_some());
        let mut model = Model {
            expression: Expression::parse(&adapted),
            matcher: adapted,
            effect,
            variables: Variables { request: [&request[..], &[IS_ANY.to_owned()]].concat(), rule },
            has_roles,
            field_uses,
            effect_position,
            name_fields,
            member_field,
            star_covers_all,
        };

        model.check_types(&matcher)?;
        // The adapted matcher can fail although the written one does not. An error denies the call, so no rule that
        // could lead to one may be skipped.
        if model.check_types(&model.matcher).is_err() {
            model.expression = Expression::Term(Term::opaque(&model.matcher));
            model.star_covers_all = false;
        }
        Ok(model)
    }

    /// Evaluates a matcher once without short-circuiting, so that an error in any part of it is found.
    fn check_types(&self, matcher: &str) -> Result<(), BadModel> {
        let matcher = Matcher::new(&matcher.replace("&&", "&").replace("||", "|"), &self.variables, &Roles::new([]))?;
        matcher.matches(Request::default(), &[]).map(drop).map_err(|error| BadModel::Evaluation(error.to_string()))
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

impl Definitions {
    fn parse(text: &str) -> Result<Definitions, BadModel> {
        let casbin = run_now(DefaultModel::from_str(text))?;
        let get = |key: &'static str, section: &'static str| {
            let found = casbin.get_model().get(key).and_then(|all| all.get(key)).cloned();
            found.ok_or(BadModel::MissingDefinition { key, section })
        };
        let request = get("r", "request_definition")?;
        let rule = get("p", "policy_definition")?.tokens;
        let effect_text = get("e", "policy_effect")?.value;
        let matcher = get("m", "matchers")?.value;
        let roles = get("g", "role_definition").ok().map(|roles| roles.value);

        let Ok(request) = <[String; 3]>::try_from(request.tokens) else {
            return Err(BadModel::RequestValues(request.value));
        };
        let Some((_, effect)) = EFFECTS.into_iter().find(|(text, _)| *text == effect_text) else {
            let known = EFFECTS.map(|(text, _)| text.replace("p_", "p.")).to_vec();
            return Err(BadModel::UnknownEffect { effect: effect_text.replace("p_", "p."), known });
        };
        if let Some(roles) = &roles
            && roles.replace(' ', "") != "_,_"
        {
            return Err(BadModel::RolesWithDomains(roles.clone()));
        }
        Ok(Definitions { request, rule, effect, matcher: with_double_quotes(&matcher), has_roles: roles.is_some() })
    }

    /// Checks that the matcher uses only variables and functions that exist.
    fn check_names(&self) -> Result<(), BadModel> {
        let variables = self.request.iter().chain(&self.rule).map(String::as_str);
        let functions = FUNCTIONS.iter().map(|(name, _)| *name).chain(self.has_roles.then_some("g"));
        let known: Vec<&str> = variables.chain(functions).collect();

        for token in compile_regex(r#""[^"]*"|[\w.]+"#).find_iter(&self.matcher) {
            let word = token.as_str();
            if !word.starts_with('"') && !known.contains(&word) {
                let as_in_file = |text: &str| compile_regex(r"\b([rp])_").replace_all(text, "$1.").into_owned();
                return Err(BadModel::UnknownName { name: as_in_file(word), known: as_in_file(&known.join(", ")) });
            }
        }
        Ok(())
    }

    fn field_uses(&self) -> FieldUses {
        let [_, object, action] = self.request.each_ref().map(|name| regex::escape(name));
        let actions = self.fields_used_as(&format!(r"{action}\s*==\s*@\b|@\s*==\s*{action}\b"));
        let regexes = self.fields_used_as(r"regexMatch\([^,]*,\s*@\b");
        let prefixes = self.fields_used_as(r"keyMatch\([^,]*,\s*@\b");
        let mut literal_objects = self.fields_used_as(&format!(r"{object}\s*==\s*@\b|@\s*==\s*{object}\b"));
        literal_objects.retain(|at| !prefixes.contains(at) && !regexes.contains(at));
        FieldUses { actions, regexes, prefixes, literal_objects }
    }

    /// The positions of the rule fields for which the matcher contains `usage`, a regular expression in which `@`
    /// stands for the field.
    fn fields_used_as(&self, usage: &str) -> Vec<usize> {
        let is_used = |field: &str| compile_regex(&usage.replace('@', &regex::escape(field))).is_match(&self.matcher);
        (0..self.rule.len()).filter(|at| is_used(&self.rule[*at])).collect()
    }
}

/// Whether the terms only compare `variable` with rule fields, by `==` or `keyMatch`.
fn is_only_literal_or_prefix(terms: &[&Term], variable: &str) -> bool {
    let Some(comparisons) = plain_comparisons(terms, variable) else { return false };
    comparisons.iter().all(|it| matches!(it.operator, Operator::Equals | Operator::KeyMatch))
}

/// The terms that use `variable`, if each of them compares one variable of the request with one of the rule.
fn plain_comparisons<'a>(terms: &[&'a Term], variable: &str) -> Option<Vec<&'a Comparison>> {
    let is_plain = |it: &&Comparison| it.of_request.variable().is_some() && it.of_rule.variable().is_some();
    let using = terms.iter().filter(|term| term.variables.iter().any(|it| it == variable));
    using.map(|term| term.comparison.as_ref().filter(is_plain)).collect()
}

/// Describes the rule field at `position`, if it holds names or prefixes of subjects, or of objects.
fn name_field(terms: &[&Term], request: &[String; 3], rule: &[String], position: usize) -> Option<NameField> {
    let comparisons = plain_comparisons(terms, &rule[position])?;
    let has = |operator| comparisons.iter().any(|it| it.operator == operator);
    if comparisons.is_empty() || has(Operator::RegexMatch) {
        return None;
    }

    let [subject, object, _] = request;
    let is_only_compared_with =
        |variable: &str| comparisons.iter().all(|it| it.of_request.variable() == Some(variable));
    let kind = if is_only_compared_with(subject) {
        NameKind::Subject
    } else if is_only_compared_with(object) {
        NameKind::Object
    } else {
        return None;
    };
    Some(NameField { position, kind, has_prefixes: has(Operator::KeyMatch) })
}

/// See [`Model::member_field`].
fn member_field(terms: &[&Term], name_fields: &[NameField], rule: &[String]) -> Option<NameField> {
    let calls_g = compile_regex(r"\bg\s*\(");
    let role_terms: Vec<_> = terms.iter().filter(|term| calls_g.is_match(&term.text)).collect();
    let [term] = role_terms[..] else { return None };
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

/// Compiles the string literals that the matcher passes to `regexMatch`.
fn add_literal_patterns(matcher: &str) -> Result<(), BadPattern> {
    for literal in compile_regex(r#"regexMatch\([^,]*,\s*"([^"]*)""#).captures_iter(matcher) {
        add_pattern(&literal[1].replace(r"\\", r"\"))?;
    }
    Ok(())
}

pub fn compile_regex(text: &str) -> Regex {
    Regex::new(text).expect("names are escaped")
}
