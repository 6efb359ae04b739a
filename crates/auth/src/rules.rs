//! [`Rules`]: a model and a policy in casbin's format.
//!
//! seedlog reads the files itself, because the crate casbin needs a script engine, panics on some mistakes in a policy,
//! and ignores others.

use crate::action::Action;
use crate::matcher::{ACTION, Facts, Matcher, Roles, Value};
use crate::model::{Effect, Model};
use crate::object::{ANY_TOPIC, CLUSTER};
use regex::Regex;
use std::collections::BTreeMap;

/// Why a model or a policy cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadPolicy {
    #[error("the model of the access control cannot be used: {why}")]
    Model { why: String },
    #[error("line {line} of the policy, {text:?}, cannot be used: {why}")]
    Rule { line: usize, text: String, why: String },
    #[error("the policy has no rule, so that it allows nothing; a rule is a line such as: p, root, *, produce")]
    NoRule,
}

pub struct Rules {
    model: Model,
    rules: Vec<Vec<String>>,
    roles: Roles,
    patterns: BTreeMap<String, Regex>,
}

impl Rules {
    pub fn read(model: &str, policy: &str) -> Result<Rules, BadPolicy> {
        let model = Model::parse(model).map_err(|why| BadPolicy::Model { why })?;
        let (roles, patterns) = Default::default();
        let mut rules = Rules { model, rules: Vec::new(), roles, patterns };
        for (index, text) in policy.lines().enumerate() {
            if !text.trim().is_empty() && !text.trim().starts_with('#') {
                let bad = |why| BadPolicy::Rule { line: index + 1, text: text.to_owned(), why };
                rules.add(values(text)).map_err(bad)?;
            }
        }
        if rules.rules.is_empty() { Err(BadPolicy::NoRule) } else { Ok(rules) }
    }

    fn add(&mut self, mut line: Vec<String>) -> Result<(), String> {
        let (kind, values) = (line.remove(0), line);
        match (&*kind, &values[..]) {
            ("p", _) => self.add_rule(values),
            ("g", [member, role]) if self.model.has_roles => {
                self.roles.entry(member.clone()).or_default().insert(role.clone());
                Ok(())
            }
            ("g", _) if self.model.has_roles => Err("a role is a line such as: g, ann, operator".to_owned()),
            _ => Err("it must begin with `p`, or with `g` if the model defines roles".to_owned()),
        }
    }

    fn add_rule(&mut self, rule: Vec<String>) -> Result<(), String> {
        let Model { rule: names, matcher, .. } = &self.model;
        if rule.len() != names.len() {
            let (has, wants, names) = (rule.len(), names.len(), names.join(", "));
            return Err(format!("it has {has} values after `p`, and the model has {wants}: {names}"));
        }
        let mut wrong = None;
        matcher.each(&mut |part| {
            let checked = match part {
                Matcher::Equal(Value::Call(ACTION), Value::Rule(at))
                | Matcher::Equal(Value::Rule(at), Value::Call(ACTION)) => check_action(&rule[*at]),
                Matcher::RegexMatch(_, Value::Rule(at)) => add_pattern(&mut self.patterns, &rule[*at]),
                Matcher::RegexMatch(_, Value::Text(pattern)) => add_pattern(&mut self.patterns, pattern),
                _ => Ok(()),
            };
            wrong = wrong.take().or(checked.err());
        });
        self.rules.push(rule);
        wrong.map_or(Ok(()), Err)
    }

    pub fn allow(&self, subject: &str, action: Action, object: &str) -> bool {
        let eft = self.model.rule.iter().position(|name| name == "eft");
        let Rules { model: Model { matcher, .. }, roles, patterns, .. } = self;
        let applies = |rule: &&Vec<String>| {
            let facts = |object| Facts { call: [subject, object, action.name()], rule, roles, patterns };
            match (object, eft.map(|at| &*rule[at])) {
                (ANY_TOPIC, Some("deny")) => !matcher.may_give(false, &facts(CLUSTER)),
                (ANY_TOPIC, _) => matcher.may_give(true, &facts(CLUSTER)),
                _ => matcher.applies(&facts(object)),
            }
        };
        // Whether each rule that applies allows. A rule with another effect than these two decides nothing.
        let mut decisions = self.rules.iter().filter(applies).filter_map(|rule| match eft.map(|at| &*rule[at]) {
            None | Some("allow") => Some(true),
            Some("deny") => Some(false),
            Some(_) => None,
        });
        match self.model.effect {
            Effect::SomeAllows => decisions.any(|allows| allows),
            Effect::NoneDenies => decisions.all(|allows| allows),
            Effect::SomeAllowsAndNoneDenies => {
                let decisions: Vec<bool> = decisions.collect();
                decisions.contains(&true) && !decisions.contains(&false)
            }
            Effect::First => decisions.next().unwrap_or(false),
        }
    }
}

/// A misspelt action would never match.
fn check_action(name: &str) -> Result<(), String> {
    if Action::ALL.iter().any(|action| action.name() == name) {
        return Ok(());
    }
    Err(format!("{name:?} is no action; the actions are {}", Action::ALL.map(Action::name).join(", ")))
}

fn add_pattern(patterns: &mut BTreeMap<String, Regex>, pattern: &str) -> Result<(), String> {
    let compiled = Regex::new(pattern).map_err(|error| format!("{pattern:?} is no regular expression: {error}"))?;
    patterns.insert(pattern.to_owned(), compiled);
    Ok(())
}

/// The values of a line, separated by commas. A value in quotes may contain commas.
fn values(line: &str) -> Vec<String> {
    let (mut values, mut rest) = (Vec::new(), Some(line.trim()));
    while let Some(line) = rest {
        let quoted = line.trim_start().strip_prefix('"').and_then(|line| line.split_once('"'));
        let (value, after) = quoted.unwrap_or(("", line));
        let (plain, next) = after.split_once(',').map_or((after, None), |(plain, next)| (plain, Some(next)));
        values.push(value.to_owned() + plain.trim());
        rest = next;
    }
    values
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::model::MODEL;
    use Action::{Admin, Consume, Peer, Produce};

    /// The policy of the book.
    pub const POLICY: &str = "p, root, *, produce\np, root, *, consume\n";

    fn allows(rules: &Rules, subject: &str, action: Action, object: &str) -> bool {
        rules.allow(subject, action, object)
    }

    #[test]
    fn the_files_of_the_book_allow_root_to_produce_and_consume_and_nothing_else() {
        let rules = Rules::read(MODEL, POLICY).unwrap();
        for object in ["", "*", "orders"] {
            let allowed = |subject| Action::ALL.map(|action| allows(&rules, subject, action, object));
            assert_eq!(allowed("root"), [true, true, false, false], "{object:?}");
            assert_eq!(allowed("nobody"), [false; 4], "{object:?}");
            assert_eq!(allowed("*"), [false; 4], "{object:?}");
        }
    }

    #[test]
    fn a_rule_for_one_topic_holds_for_no_other() {
        let rules = Rules::read(MODEL, "p, web, orders, produce\r\n\r\n# all topics\r\np, web, *, consume").unwrap();
        assert!(allows(&rules, "web", Produce, "orders") && allows(&rules, "web", Consume, "bills"));
        for object in ["", "*", "order", "orders2"] {
            assert!(!allows(&rules, "web", Produce, object), "{object:?}");
        }
    }

    #[test]
    fn roles_patterns_and_rules_that_deny_work_as_in_casbin() {
        let model = MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
        let model = model.replace("[policy_effect]", "[role_definition]\ng = _, _\n[policy_effect]");
        let model = model.replace("p.eft == allow))", "p.eft == allow)) && !some(where (p.eft == deny))");
        let model =
            model.replace("r.sub == p.sub", "g(r.sub, p.sub)").replace("r.act == p.act", "regexMatch(r.act, p.act)");
        let policy = "g, ann, operator\np, operator, *, produce|admin, allow\np, ann, audit, .*, deny";
        let rules = Rules::read(&model, policy).unwrap();
        assert!(allows(&rules, "ann", Admin, "orders") && allows(&rules, "operator", Produce, "audit"));
        assert!(!allows(&rules, "ann", Admin, "audit") && !allows(&rules, "ann", Peer, "orders"));
    }

    #[test]
    fn matchers_have_the_usual_precedence_and_a_value_in_quotes_may_have_commas() {
        let matches = |matcher: &str, policy: &str, subject: &str, object: &str| {
            let model = MODEL.replace("r.sub == p.sub && r.obj == p.obj && r.act == p.act", matcher);
            allows(&Rules::read(&model, policy).unwrap(), subject, Produce, object)
        };
        let (or, rule) = ("r.sub == \"root\" || r.sub == p.sub && r.obj != p.obj", "p, web, secret, any");
        assert!(matches(or, rule, "root", "secret") && matches(or, rule, "web", "orders"));
        assert!(!matches(or, rule, "web", "secret") && !matches(or, rule, "ann", "orders"));
        let not = "!(r.sub == p.sub || r.sub == 'ann') && keyMatch(r.obj, p.obj)";
        assert!(matches(not, "p, web, orders-*, any", "root", "orders-7"));
        assert!(!matches(not, "p, web, orders-*, any", "ann", "orders-7"));
        assert!(!matches(not, "p, web, orders-*, any", "root", "order"));
        assert!(matches("r.sub == p.sub", "p, \"CN=web, O=shop\", *, any", "CN=web, O=shop", ""));
    }

    #[test]
    fn a_rule_for_some_topics_counts_for_any_topic_but_not_for_the_cluster() {
        let model = MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
        let model = model.replace("p.eft == allow))", "p.eft == allow)) && !some(where (p.eft == deny))");
        for (matcher, some, all) in [
            ("r.obj == p.obj", "orders", "*"),
            ("keyMatch(r.obj, p.obj)", "orders-*", "*"),
            ("regexMatch(r.obj, p.obj)", "^orders-[0-9]+$", ".*"),
        ] {
            let policy = format!(
                "p, web, {some}, admin, allow\np, web, audit, admin, deny\n\
                 p, banned, {some}, admin, allow\np, banned, {all}, admin, deny"
            );
            let rules = Rules::read(&model.replace("r.obj == p.obj", matcher), &policy).unwrap();
            assert!(allows(&rules, "web", Admin, ANY_TOPIC) && !allows(&rules, "web", Admin, CLUSTER), "{matcher}");
            for (subject, action) in [("web", Produce), ("banned", Admin), ("nobody", Admin)] {
                assert!(!allows(&rules, subject, action, ANY_TOPIC), "{matcher}: {subject}");
            }
        }
    }

    #[test]
    fn roles_in_a_circle_end() {
        let model = MODEL.replace("[matchers]", "[role_definition]\ng = _, _\n[matchers]");
        let model = model.replace("r.sub == p.sub", "g(r.sub, p.sub)");
        let rules = Rules::read(&model, "g, a, b\ng, b, c\ng, c, a\np, c, *, produce\np, d, *, consume").unwrap();
        assert!(allows(&rules, "a", Produce, "") && !allows(&rules, "a", Consume, ""));
    }

    #[test]
    fn a_mistake_in_the_policy_is_found_when_it_is_read_and_its_line_is_named() {
        let patterns = MODEL.replace("r.sub == p.sub", "regexMatch(r.sub, p.sub)");
        for (model, line, why) in [
            (MODEL, "p, web, *", "it has 2 values after `p`, and the model has 3: sub, obj, act"),
            (MODEL, "p, web, *, produce, allow", "it has 4 values after `p`"),
            (MODEL, "root, *, produce", "must begin with `p`"),
            (MODEL, "g, ann, operator", "must begin with `p`"),
            (MODEL, "p, web, *, prodcue", "\"prodcue\" is no action; the actions are produce, consume, admin, peer"),
            (&patterns, "p, ro(ot, *, produce", "\"ro(ot\" is no regular expression"),
        ] {
            let error = Rules::read(model, &format!("{POLICY}{line}\n")).map(drop).unwrap_err();
            assert!(matches!(&error, BadPolicy::Rule { line: 3, text, .. } if text == line), "{error:?}");
            assert!(error.to_string().contains(why), "{error}");
        }
        for empty in ["", "\n", "# p, root, *, produce\n"] {
            assert_eq!(Rules::read(MODEL, empty).map(drop), Err(BadPolicy::NoRule));
        }
    }

    #[test]
    fn a_mistake_in_the_model_is_found_when_it_is_read() {
        for (part, instead) in [
            ("r = sub, obj, act", "r = sub, act"),
            ("r = sub, obj, act", ""),
            ("p = sub, obj, act", ""),
            ("e = some(where (p.eft == allow))", "e = most(where (p.eft == allow))"),
            ("e = some(where (p.eft == allow))", ""),
            ("m = r.sub == p.sub &&", "m = r.sub == p.sub &&& "),
            ("m = r.sub", "m = r.subject"),
            ("m = r.sub == p.sub && r.obj == p.obj && r.act == p.act", ""),
            ("[matchers]", "matchers"),
        ] {
            let model = MODEL.replace(part, instead);
            assert_ne!(model, MODEL);
            let error = Rules::read(&model, POLICY).map(drop).unwrap_err();
            assert!(matches!(error, BadPolicy::Model { .. }), "{instead:?}: {error:?}");
        }
        assert!(matches!(Rules::read("", POLICY).map(drop), Err(BadPolicy::Model { .. })));
    }
}
