//! [`Model`]: parses and validates a casbin model, and adapts it to seedlog.
//!
//! A model defines the fields of a request (`r`) and of a policy rule (`p`), the *matcher* expression that compares the
//! two (`m`), and the *effect* that combines the matching rules (`e`). Internally, casbin writes `p.obj` as `p_obj`.
//!
//! casbin finds most errors in a model only when a call reaches them, and panics on some. So this file looks for them
//! first.

use crate::functions::{FUNCTIONS, add_pattern};
use casbin::{CoreApi as _, DefaultModel, DefaultRoleManager, Enforcer, Model as _, NullAdapter};
use futures_util::FutureExt as _;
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
const EFFECTS: [&str; 4] = [
    "some(where (p_eft == allow))",
    "some(where (p_eft == allow)) && !some(where (p_eft == deny))",
    "priority(p_eft) || deny",
    ALLOWS_BY_DEFAULT,
];
const ALLOWS_BY_DEFAULT: &str = "!some(where (p_eft == deny))";

pub struct Model {
    /// The adapted model. Its requests have a fourth field, `any`, which is true in a check for [`crate::ANY_TOPIC`].
    pub casbin: DefaultModel,
    /// The names of a rule's fields. The positions below are indexes into this list.
    pub field_names: Vec<String>,
    pub has_roles: bool,
    /// The fields that the matcher compares with the action.
    pub action_positions: Vec<usize>,
    /// The fields that are patterns for `regexMatch`.
    pub regex_positions: Vec<usize>,
    /// The fields that are patterns for `keyMatch`.
    pub prefix_positions: Vec<usize>,
    /// The fields that are compared with the object only by `==`.
    pub literal_positions: Vec<usize>,
    /// The values of a rule's `eft` field that have a meaning in this model.
    pub effects: &'static [&'static str],
    /// Whether a rule can apply only if its first field equals the caller, so that rules can be sharded by subject.
    pub is_by_subject: bool,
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
        let mut casbin = run_now(DefaultModel::from_str(text))?;
        let get = |key: &str, section: &str| {
            let found = casbin.get_model().get(key).and_then(|all| all.get(key)).cloned();
            found.ok_or_else(|| format!("it has no `{key} = ..` in a section [{section}]"))
        };
        let request = get("r", "request_definition")?;
        let rule = get("p", "policy_definition")?.tokens;
        let effect = get("e", "policy_effect")?.value;
        let matcher = get("m", "matchers")?.value;
        let roles = get("g", "role_definition").ok().map(|roles| roles.value);

        let [subject, object, action] = &request.tokens[..] else {
            return Err(format!("`r` is `{}`, and it must have 3 values: subject, object and action", request.value));
        };
        if !EFFECTS.contains(&&*effect) {
            return Err(format!("casbin has no effect `{effect}`, expected one of {EFFECTS:?}").replace("p_", "p."));
        }
        if let Some(roles) = roles.as_ref().filter(|roles| roles.replace(' ', "") != "_,_") {
            return Err(format!("seedlog supports only roles without domains, `g = _, _`, not `{roles}`"));
        }

        let matcher = with_double_quotes(&matcher);
        let functions = FUNCTIONS.iter().map(|(name, _)| *name).chain(roles.as_ref().map(|_| "g"));
        let known: Vec<&str> = request.tokens.iter().chain(&rule).map(String::as_str).chain(functions).collect();
        check_names(&matcher, &known)?;
        add_literal_patterns(&matcher)?;

        // Finds the rule fields that the matcher uses in a certain way. `usage` is a regular expression in which `@`
        // stands for the field.
        let field_positions = |usage: &str| {
            let is_there =
                |at: &usize| compile_regex(&usage.replace('@', &regex::escape(&rule[*at]))).is_match(&matcher);
            (0..rule.len()).filter(is_there).collect::<Vec<_>>()
        };
        let [subject, object, action] = [subject, object, action].map(|name| regex::escape(name));
        let action_positions = field_positions(&format!(r"{action}\s*==\s*@\b|@\s*==\s*{action}\b"));
        let regex_positions = field_positions(r"regexMatch\([^,]*,\s*@\b");
        let is_by_subject = roles.is_none()
            && effect != ALLOWS_BY_DEFAULT
            && field_positions(&format!(r"^{subject}\s*==\s*@\s*&&[^|]*$")) == [0];

        let prefix_positions = field_positions(r"keyMatch\([^,]*,\s*@\b");
        let mut literal_positions = field_positions(&format!(r"{object}\s*==\s*@\b|@\s*==\s*{object}\b"));
        literal_positions.retain(|at| !prefix_positions.contains(at) && !regex_positions.contains(at));
        let effects = if effect == EFFECTS[0] { &["allow"][..] } else { &["allow", "deny"] };

        // Evaluate the matcher once without short-circuiting, so that an error in any part of it is found now.
        casbin.add_def("m", "m", &matcher.replace("&&", "&").replace("||", "|"));
        enforcer(casbin.clone())?.enforce(("", "", "")).map_err(|error| format!("the matcher fails: {error}"))?;

        casbin.add_def("r", "r", &format!("{}, any", request.value));
        let has_eft = rule.iter().any(|name| name == "p_eft");
        casbin.add_def("m", "m", &add_object_wildcards(&matcher, &object, has_eft));

        let field_names = rule.iter().map(|name| name["p_".len()..].to_owned()).collect();
        Ok(Model {
            casbin,
            field_names,
            has_roles: roles.is_some(),
            action_positions,
            regex_positions,
            prefix_positions,
            literal_positions,
            effects,
            is_by_subject,
        })
    }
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

/// An enforcer for the rules in `model`.
pub fn enforcer(model: DefaultModel) -> Result<Enforcer, String> {
    let mut enforcer = run_now(Enforcer::new_raw(model, NullAdapter))?;
    for (name, function) in FUNCTIONS {
        enforcer.add_function(name, function);
    }

    // By default, casbin ignores the roles that are more than ten steps away.
    let roles = Arc::new(parking_lot::RwLock::new(DefaultRoleManager::new(usize::MAX)));
    enforcer.set_role_manager(roles).map_err(|error| error.to_string())?;
    Ok(enforcer)
}

fn compile_regex(text: &str) -> Regex {
    Regex::new(text).expect("names are escaped")
}

/// Runs a casbin function synchronously. Such functions are async only because they could read files.
fn run_now<T>(result: impl Future<Output = casbin::Result<T>>) -> Result<T, String> {
    result.now_or_never().expect("it reads no file").map_err(|error| error.to_string())
}
