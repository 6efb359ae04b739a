//! Adapts the matcher of a model to the objects `*` and [`crate::ANY_TOPIC`], which casbin does not know.

use crate::model::compile_regex;
use regex::Captures;

/// The variable that the adapted matcher adds to a request. It is true in a check for [`crate::ANY_TOPIC`].
pub const IS_ANY: &str = "r_any";

/// Rewrites each comparison with the request's object to support two wildcards. `object` is the name of its variable.
///
/// First, a rule whose object is `*` matches every object. Second, in a check for [`crate::ANY_TOPIC`], an allow rule
/// matches if it could match some topic, whereas a deny rule matches only if it covers all topics.
pub fn add_object_wildcards(matcher: &str, object: &str, has_effect_field: bool) -> String {
    const VALUE: &str = r#"(?:p_\w+|"[^"]*")"#;
    let object = regex::escape(object);

    // Turns `a != b` into `!(a == b)`, so that only one operator remains.
    let unequal = compile_regex(&format!(r"({object}|{VALUE})\s*!=\s*({object}\b|{VALUE})"));
    let matcher = unequal.replace_all(matcher, "!($1 == $2)");

    // Finds `r_obj == VALUE`, `VALUE == r_obj` and `function(r_obj, VALUE)`, and captures the value of the first two.
    let comparison =
        format!(r"{object}\s*==\s*({VALUE})|({VALUE})\s*==\s*{object}\b|\w+\(\s*{object}\s*,\s*{VALUE}\s*\)");
    let is_deny_rule = if has_effect_field { r#"(p_eft == "deny")"# } else { "false" };
    let extended = |found: &Captures<'_>| {
        let or_star = match found.get(1).or(found.get(2)).map(|value| value.as_str()) {
            Some(field) if field.starts_with("p_") => format!(r#" || {field} == "*""#),
            _ => String::new(),
        };
        // For any topic, the comparison counts as true where that helps the caller: in an allow rule, or negated in a
        // deny rule.
        let is_negated = is_negated(&matcher[..found.get_match().start()]);
        format!("({}{or_star} || {IS_ANY} && {is_deny_rule} == {is_negated})", &found[0])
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
