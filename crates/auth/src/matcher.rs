//! [`Matcher`]: the expression of a model that says whether a rule applies to a call, such as
//! `r.sub == p.sub && r.obj == p.obj && r.act == p.act`.

use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};

/// Deeper expressions are refused, since each level needs space on the stack.
const DEPTH_MAX: usize = 50;

/// The names in a definition, such as `sub`, `obj` and `act` in `r = sub, obj, act`.
pub type Names = Vec<String>;

#[derive(Debug, PartialEq, Eq)]
pub enum Matcher {
    Any(Vec<Matcher>),
    All(Vec<Matcher>),
    Not(Box<Matcher>),
    Equal(Value, Value),
    /// The first value matches the second, in which `*` at the end stands for any text.
    KeyMatch(Value, Value),
    /// The second value is a regular expression that matches a part of the first.
    RegexMatch(Value, Value),
    /// The first value is the second, or has this role.
    HasRole(Value, Value),
}

/// A side of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// A value of the call, by its position in the request definition.
    Call(usize),
    /// A value of the rule, by its position in the policy definition.
    Rule(usize),
    Text(String),
}

/// The position of the object and the action in a request definition.
pub const OBJECT: usize = 1;
pub const ACTION: usize = 2;

/// What a matcher is evaluated with.
pub struct Facts<'a> {
    pub call: [&'a str; 3],
    pub rule: &'a [String],
    pub roles: &'a Roles,
    /// The regular expressions of all rules.
    pub patterns: &'a BTreeMap<String, Regex>,
}

/// By member: the roles that it has directly.
pub type Roles = BTreeMap<String, BTreeSet<String>>;

impl Matcher {
    /// # Errors
    /// What is wrong, or not supported.
    pub fn parse(text: &str, call: &Names, rule: &Names) -> Result<Matcher, String> {
        let tokens = tokens(text)?;
        let mut parser = Parser { tokens: &tokens, call, rule, depth: 0 };
        let matcher = parser.any()?;
        match parser.tokens {
            [] => Ok(matcher),
            [next, ..] => Err(format!("the matcher has an unexpected {next:?}")),
        }
    }

    pub fn applies(&self, facts: &Facts<'_>) -> bool {
        match self {
            Matcher::Any(parts) => parts.iter().any(|part| part.applies(facts)),
            Matcher::All(parts) => parts.iter().all(|part| part.applies(facts)),
            Matcher::Not(part) => !part.applies(facts),
            Matcher::Equal(one, other) => {
                let every_object = match (one, other) {
                    (Value::Call(OBJECT), Value::Rule(at)) | (Value::Rule(at), Value::Call(OBJECT)) => {
                        facts.rule[*at] == "*"
                    }
                    _ => false,
                };
                every_object || facts.get(one) == facts.get(other)
            }
            Matcher::KeyMatch(key, pattern) => match (facts.get(key), facts.get(pattern).split_once('*')) {
                (key, Some((start, _))) => key.starts_with(start),
                (key, None) => key == facts.get(pattern),
            },
            Matcher::RegexMatch(text, pattern) => {
                facts.patterns.get(facts.get(pattern)).is_some_and(|pattern| pattern.is_match(facts.get(text)))
            }
            Matcher::HasRole(member, role) => has_role(facts.roles, facts.get(member), facts.get(role)),
        }
    }

    /// Whether [`Matcher::applies`] may give `wanted` for some topic. The object in `facts` is the cluster. A
    /// comparison with the object counts as true for some topic, and as true for all topics if it is true for the
    /// cluster.
    pub fn may_give(&self, wanted: bool, facts: &Facts<'_>) -> bool {
        use Matcher::{All, Any, Equal, HasRole, KeyMatch, Not, RegexMatch};
        match (self, wanted) {
            (Any(parts), true) | (All(parts), false) => parts.iter().any(|part| part.may_give(wanted, facts)),
            (Any(parts), false) | (All(parts), true) => parts.iter().all(|part| part.may_give(wanted, facts)),
            (Not(part), _) => part.may_give(!wanted, facts),
            (Equal(one, other) | KeyMatch(one, other) | RegexMatch(one, other) | HasRole(one, other), _) => {
                (wanted && [one, other].contains(&&Value::Call(OBJECT))) || self.applies(facts) == wanted
            }
        }
    }

    /// Calls `see` with each comparison and function.
    pub fn each(&self, see: &mut impl FnMut(&Matcher)) {
        match self {
            Matcher::Any(parts) | Matcher::All(parts) => parts.iter().for_each(|part| part.each(see)),
            Matcher::Not(part) => part.each(see),
            comparison => see(comparison),
        }
    }
}

impl Facts<'_> {
    fn get<'b>(&'b self, value: &'b Value) -> &'b str {
        match value {
            Value::Call(at) => self.call[*at],
            Value::Rule(at) => &self.rule[*at],
            Value::Text(text) => text,
        }
    }
}

/// Roles may have roles themselves, also in a circle.
fn has_role(roles: &Roles, member: &str, role: &str) -> bool {
    let (mut seen, mut next) = (BTreeSet::from([member]), vec![member]);
    while let Some(member) = next.pop() {
        if member == role {
            return true;
        }
        let held = roles.get(member).into_iter().flatten().map(String::as_str);
        next.extend(held.filter(|role| seen.insert(role)));
    }
    false
}

/// A name, an operator, or a text in quotes, which keeps the first quote.
fn tokens(text: &str) -> Result<Vec<&str>, String> {
    let (mut tokens, mut rest) = (Vec::new(), text.trim_start());
    while let Some(first) = rest.chars().next() {
        let len = match first {
            '"' | '\'' => match rest[1..].find(first) {
                Some(end) => end + 1,
                None => return Err(format!("the matcher has a text without an end: {rest}")),
            },
            '(' | ')' | ',' => 1,
            _ if ["==", "!=", "&&", "||"].iter().any(|operator| rest.starts_with(operator)) => 2,
            '!' => 1,
            _ => rest.find(|c: char| !(c.is_alphanumeric() || c == '_' || c == '.')).unwrap_or(rest.len()),
        };
        if len == 0 {
            return Err(format!("the matcher has {first:?}, which seedlog does not support"));
        }
        let (token, more) = rest.split_at(len);
        tokens.push(token);
        let quotes = usize::from(token.starts_with(['"', '\'']));
        rest = more[quotes..].trim_start();
    }
    Ok(tokens)
}

struct Parser<'a> {
    tokens: &'a [&'a str],
    call: &'a Names,
    rule: &'a Names,
    depth: usize,
}

impl Parser<'_> {
    fn takes(&mut self, wanted: &str) -> bool {
        let is_next = self.tokens.first() == Some(&wanted);
        self.tokens = &self.tokens[usize::from(is_next)..];
        is_next
    }

    fn must(&mut self, wanted: &str) -> Result<(), String> {
        let found = self.tokens.first().copied().unwrap_or("nothing");
        if self.takes(wanted) {
            Ok(())
        } else {
            Err(format!("the matcher must have {wanted:?} where it has {found:?}"))
        }
    }

    fn any(&mut self) -> Result<Matcher, String> {
        let mut parts = vec![self.all()?];
        while self.takes("||") {
            parts.push(self.all()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Matcher::Any(parts) })
    }

    fn all(&mut self) -> Result<Matcher, String> {
        let mut parts = vec![self.one()?];
        while self.takes("&&") {
            parts.push(self.one()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Matcher::All(parts) })
    }

    fn one(&mut self) -> Result<Matcher, String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("the matcher has more than {DEPTH_MAX} levels"));
        }
        let matcher = self.part()?;
        self.depth -= 1;
        Ok(matcher)
    }

    fn part(&mut self) -> Result<Matcher, String> {
        if self.takes("!") {
            return Ok(Matcher::Not(Box::new(self.one()?)));
        }
        if self.takes("(") {
            let inner = self.any()?;
            return self.must(")").map(|()| inner);
        }
        if let [name, "(", ..] = *self.tokens {
            let function = match name {
                "g" => Matcher::HasRole,
                "keyMatch" => Matcher::KeyMatch,
                "regexMatch" => Matcher::RegexMatch,
                _ => {
                    let known = "g, keyMatch and regexMatch";
                    return Err(format!("the matcher calls {name:?}, and seedlog knows only {known}"));
                }
            };
            self.tokens = &self.tokens[2..];
            let one = self.value()?;
            self.must(",")?;
            let other = self.value()?;
            return self.must(")").map(|()| function(one, other));
        }
        let one = self.value()?;
        if self.takes("!=") {
            return Ok(Matcher::Not(Box::new(Matcher::Equal(one, self.value()?))));
        }
        self.must("==")?;
        Ok(Matcher::Equal(one, self.value()?))
    }

    fn value(&mut self) -> Result<Value, String> {
        let [token, rest @ ..] = self.tokens else { return Err("the matcher ends too early".to_owned()) };
        self.tokens = rest;
        if let Some(text) = token.strip_prefix(['"', '\'']) {
            return Ok(Value::Text(text.to_owned()));
        }
        let at = |names: &Names, name: &str| names.iter().position(|known| known == name);
        let value = match token.split_once('.') {
            Some(("r", name)) => at(self.call, name).map(Value::Call),
            Some(("p", name)) => at(self.rule, name).map(Value::Rule),
            _ => None,
        };
        let known = || format!("r.{} and p.{}", self.call.join(", r."), self.rule.join(", p."));
        value.ok_or_else(|| format!("the matcher has {token:?}; the model defines {}", known()))
    }
}
