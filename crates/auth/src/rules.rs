//! [`Rules`]: parses and validates a policy file, and evaluates it with casbin.
//!
//! This file reads the lines of the policy itself, because casbin ignores a line that it does not understand.

use crate::action::Action;
use crate::functions::add_pattern;
use crate::index::RuleIndex;
use crate::line::{PolicyLine, has_content, split_values};
use crate::matcher::{Matcher, Request};
use crate::model::{Effect, Model};
use crate::object::{ANY_TOPIC, CLUSTER, EVERY_TOPIC, resource_of};
use crate::roles::Roles;
use crate::slips::{PolicySlip, find_slips};
use seedlog_runtime::blocking_in_place;
use seedlog_runtime::text::check_decoded;
use seedlog_state::access::ResourceType;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A check that evaluates more rules than this, because the index cannot rule them out, leaves the runtime's threads.
const INLINE_RULES_MAX: usize = 8;
/// An error quotes at most this much of a line.
const QUOTED_CHARS_MAX: usize = 200;

/// Why a model or a policy cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadPolicy {
    #[error("the access control model cannot be used: {why}")]
    Model { why: String },
    #[error("line {line} of the policy, {text:?}, cannot be used: {why}")]
    Rule { line: usize, text: String, why: String },
    /// Has all slips, also those in allow rules, so that one attempt shows everything that needs a correction.
    #[error("{}", slips.iter().map(PolicySlip::to_string).collect::<Vec<_>>().join("; "))]
    IneffectiveDenial { slips: Vec<PolicySlip> },
    #[error("the policy has no rules, so it allows nothing; a rule is a line such as: p, root, *, produce")]
    NoRule,
}

pub struct Rules {
    model: Arc<Model>,
    matcher: Matcher,
    index: RuleIndex,
    rules: Vec<PolicyLine>,
    /// The subjects and roles that the policy names.
    pub subjects: Vec<String>,
    /// The lines that do not allow what they say.
    pub slips: Vec<PolicySlip>,
    /// Whether the model has rules that deny.
    pub can_deny: bool,
    /// See [`Acl::digest`](crate::Acl::digest).
    pub digest: String,
}

enum PolicyVerdict<'a> {
    AllowedBy(&'a PolicyLine),
    AllowedByDefault,
    Denied,
}

impl Rules {
    pub fn read(model_text: &str, policy: &str) -> Result<Rules, BadPolicy> {
        let bad_model = |why| BadPolicy::Model { why };
        let model = Model::read(model_text).map_err(bad_model)?;

        let mut rules = Vec::new();
        let mut links = Vec::new();
        for (index, text) in policy.lines().enumerate().filter(|(_, text)| has_content(text)) {
            let mut values = split_values(text);
            let kind = values.remove(0);
            // A spreadsheet pads each row to the longest.
            let wanted = if kind == "p" { model.variables.rule.len() } else { 2 };
            while values.len() > wanted && values.pop_if(|value| value.is_empty()).is_some() {}

            let bad = |why| BadPolicy::Rule { line: index + 1, text: format!("{text:.QUOTED_CHARS_MAX$}"), why };
            check_decoded(text).map_err(|error| bad(error.to_string()))?;
            check_line(&model, &kind, &values).map_err(bad)?;

            let line = PolicyLine { number: index + 1, text: text.trim().to_owned(), values };
            if kind == "p" { rules.push(line) } else { links.push(line) }
        }
        if rules.is_empty() {
            return Err(BadPolicy::NoRule);
        }

        let roles = Arc::new(Roles::new(links.iter().map(|link| (&*link.values[0], &*link.values[1]))));
        let slips = find_slips(&model, &rules, &links, &roles);
        if slips.iter().any(|slip| slip.denies) {
            return Err(BadPolicy::IneffectiveDenial { slips });
        }

        // As in casbin, a repeated rule has the priority of its last line.
        let mut seen = BTreeSet::new();
        rules.reverse();
        rules.retain(|rule| seen.insert(rule.values.clone()));
        rules.reverse();

        let values: Vec<&[String]> = rules.iter().map(|rule| &rule.values[..]).collect();
        let can_deny = model.effect != Effect::AllowsOnly;
        Ok(Rules {
            matcher: Matcher::new(&model.matcher, &model.variables, &roles).map_err(bad_model)?,
            index: RuleIndex::new(&model.expression, &values, &model.variables, &roles),
            subjects: rules.iter().chain(&links).map(|line| line.values[0].clone()).collect(),
            model,
            rules,
            slips,
            can_deny,
            digest: digest(model_text, policy, can_deny),
        })
    }

    /// The first line of the policy that allows the action, with its number.
    pub fn allowing_line(&self, subject: &str, action: Action, object: &str) -> Option<String> {
        let PolicyVerdict::AllowedBy(rule) = self.decide(subject, action, object) else { return None };
        Some(format!("line {}: {}", rule.number, rule.text))
    }

    /// Whether the policy allows the action. An error in the evaluation counts as a denial.
    pub fn allow(&self, subject: &str, action: Action, object: &str) -> bool {
        !matches!(self.decide(subject, action, object), PolicyVerdict::Denied)
    }

    fn decide(&self, subject: &str, action: Action, object: &str) -> PolicyVerdict<'_> {
        let is_any = object == ANY_TOPIC;
        let object = match object {
            ANY_TOPIC => CLUSTER,
            EVERY_TOPIC if self.model.star_covers_all => "*",
            EVERY_TOPIC => return PolicyVerdict::Denied,
            other => other,
        };
        let request = Request { values: [subject, object, action.name()], is_any };

        let candidates = self.index.candidates(request, &self.model.variables);
        let evaluate = || self.evaluate(request, candidates.positions(self.rules.len()));
        let has_many = candidates.positions(self.rules.len()).nth(INLINE_RULES_MAX).is_some();
        if has_many { blocking_in_place(evaluate) } else { evaluate() }
    }

    fn evaluate(&self, request: Request<'_>, positions: impl Iterator<Item = usize>) -> PolicyVerdict<'_> {
        let effect = self.model.effect;
        let mut allowing = None;
        for at in positions {
            let rule = &self.rules[at];
            match self.matcher.matches(request, &rule.values) {
                Ok(false) => {}
                Ok(true) if !self.model.denies(&rule.values) => {
                    allowing.get_or_insert(rule);
                    if matches!(effect, Effect::AllowsOnly | Effect::FirstRuleDecides) {
                        break;
                    }
                }
                Ok(true) | Err(_) => return PolicyVerdict::Denied,
            }
        }
        match allowing {
            Some(rule) => PolicyVerdict::AllowedBy(rule),
            None if effect == Effect::AllowsByDefault => PolicyVerdict::AllowedByDefault,
            None => PolicyVerdict::Denied,
        }
    }
}

/// Hashes the model and the policy, ignoring comments and blank lines. The order of the rules matters only if some of
/// them can deny.
fn digest(model: &str, policy: &str, can_deny: bool) -> String {
    let model: Vec<&str> = model.lines().filter(|line| has_content(line)).map(str::trim).collect();
    let mut rules: Vec<String> =
        policy.lines().filter(|line| has_content(line)).map(|line| split_values(line).join("\0")).collect();
    if !can_deny {
        rules.sort();
        rules.dedup();
    }

    let text = format!("{}\n{}", model.join("\n"), rules.join("\n"));
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    hash.as_ref()[..6].iter().map(|byte| format!("{byte:02x}")).collect()
}

fn check_line(model: &Model, kind: &str, values: &[String]) -> Result<(), String> {
    match kind {
        "p" => check_rule(model, values),
        "g" if model.has_roles && values.len() == 2 => Ok(()),
        "g" if model.has_roles => Err("a role is a line such as: g, ann, operator".to_owned()),
        _ if kind.contains([';', '\t']) => Err("its values must be separated by commas".to_owned()),
        _ => Err("it must begin with `p`, or with `g` if the model defines roles".to_owned()),
    }
}

fn check_rule(model: &Model, values: &[String]) -> Result<(), String> {
    let has = values.len();
    let wants = model.variables.rule.len();
    if has != wants {
        let names = Vec::from_iter(model.variables.rule.iter().map(|name| &name["p_".len()..])).join(", ");
        return Err(format!("it has {has} values after `p`, and the model has {wants}: {names}"));
    }

    for &at in &model.action_positions {
        check_action(&values[at])?;
    }
    for &at in &model.prefix_positions {
        check_prefix(&values[at])?;
    }
    for &at in &model.literal_positions {
        check_literal(&values[at])?;
    }

    if let Some(effect) = model.effect_position.map(|at| &*values[at])
        && !model.rule_effects().contains(&effect)
    {
        return Err(format!(
            "this model ignores the effect {effect:?}, expected {}",
            model.rule_effects().join(" or ")
        ));
    }

    for &at in &model.regex_positions {
        add_pattern(&values[at])?;
    }
    Ok(())
}

/// Rejects text after the `*` of a `keyMatch` pattern. It would be ignored, so `*-public` would match everything.
fn check_prefix(pattern: &str) -> Result<(), String> {
    match pattern.split_once('*') {
        None | Some((_, "")) => Ok(()),
        Some((_, rest)) => Err(format!("keyMatch would ignore {rest:?} after the `*` of {pattern:?}; use regexMatch")),
    }
}

/// Rejects a pattern such as `shop.*` where the model compares with `==`, because it would never match.
fn check_literal(object: &str) -> Result<(), String> {
    let is_topic = resource_of(object).0 == ResourceType::Topic;
    let is_pattern = object.ends_with('*') || (is_topic && object.contains('*'));
    if is_pattern && object != "*" {
        return Err(format!(
            "the model compares objects with `==`, so {object:?} is not a pattern; for prefixes, use \
             `keyMatch(r.obj, p.obj)` in the model's matcher"
        ));
    }
    Ok(())
}

/// Rejects an unknown action, which would never match.
fn check_action(name: &str) -> Result<(), String> {
    if Action::ALL.iter().any(|action| action.name() == name) {
        return Ok(());
    }
    Err(format!("{name:?} is not an action; the actions are {}", Action::ALL.map(Action::name).join(", ")))
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::model::{MODEL, PREFIX_MODEL};
    use Action::{Admin, Consume, Peer, Produce};

    /// The policy of the book.
    pub const POLICY: &str = "p, root, *, produce\np, root, *, consume\n";

    /// A model with roles and with the field `eft`.
    pub fn model_of(matcher: &str, effect: &str) -> String {
        format!(
            "[request_definition]\nr = sub, obj, act\n[policy_definition]\np = sub, obj, act, eft\n\
             [role_definition]\ng = _, _\n[policy_effect]\ne = {effect}\n[matchers]\nm = {matcher}\n"
        )
    }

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
        let or = "r.sub == \"root\" || r.sub == p.sub && r.obj != p.obj";
        let rule = "p, web, secret, any";
        assert!(matches(or, rule, "root", "secret") && matches(or, rule, "web", "orders"));
        assert!(!matches(or, rule, "web", "secret") && !matches(or, rule, "ann", "orders"));
        let not = "!(r.sub == p.sub || r.sub == 'ann') && keyMatch(r.obj, p.obj)";
        assert!(matches(not, "p, web, orders-*, any", "root", "orders-7"));
        assert!(!matches(not, "p, web, orders-*, any", "ann", "orders-7"));
        assert!(!matches(not, "p, web, orders-*, any", "root", "order"));
        assert!(!matches("keyMatch(r.obj, p.obj)", "p, web, group:a*, any", "web", "group:ää"));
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
    fn an_effect_that_would_be_ignored_is_a_mistake() {
        let only_allows = MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
        let denies = only_allows.replace("p.eft == allow))", "p.eft == allow)) && !some(where (p.eft == deny))");
        for (model, effect) in [(&only_allows, "deny"), (&denies, "Deny"), (&denies, "deny # not this one")] {
            let error = Rules::read(model, &format!("p, web, secret, consume, {effect}")).map(drop).unwrap_err();
            assert!(error.to_string().contains(&format!("ignores the effect {effect:?}")), "{error}");
        }
    }

    #[test]
    fn a_matcher_that_excludes_some_topics_allows_any_topic() {
        for excludes in
            ["!keyMatch(r.obj, \"sec*\")", "!(r.sub == \"x\" || r.obj == \"secret\")", "r.obj != \"secret\""]
        {
            let model = MODEL.replace("r.act == p.act", &format!("{excludes} && r.act == p.act"));
            let rules = Rules::read(&model, "p, web, *, produce\np, ann, orders, produce").unwrap();
            let allowed = |who| [ANY_TOPIC, "orders", "secret"].map(|object| allows(&rules, who, Produce, object));
            assert_eq!(["web", "ann"].map(allowed), [[true, true, false]; 2], "{excludes}");
        }
    }

    #[test]
    fn only_a_rule_for_all_objects_in_a_model_without_exceptions_counts_for_every_topic() {
        let policy = "p, root, *, consume, allow\np, web, e*, consume, allow";
        let allowed = |matcher: &str, effect: &str| {
            let rules = Rules::read(&model_of(&format!("g(r.sub, p.sub) && {matcher}"), effect), policy).unwrap();
            ["root", "web"].map(|who| allows(&rules, who, Consume, EVERY_TOPIC))
        };
        let allows_only = "some(where (p.eft == allow))";
        assert_eq!(allowed("keyMatch(r.obj, p.obj)", allows_only), [true, false]);
        assert_eq!(allowed("keyMatch(r.obj, p.obj) && r.obj != 'secret'", allows_only), [false; 2]);
        assert_eq!(allowed("keyMatch(r.obj, p.obj)", "priority(p.eft) || deny"), [false; 2]);
    }

    #[test]
    fn in_the_generated_model_a_prefix_matches_names_of_its_own_kind() {
        let policy = "p, web, shop.*, consume\np, web, g*, consume\np, web, group:shop*, consume\np, root, *, consume";
        let rules = Rules::read(PREFIX_MODEL, policy).unwrap();
        for object in ["shop.orders", "games", "group:shop-1", ANY_TOPIC] {
            assert!(allows(&rules, "web", Consume, object), "{object}");
        }
        for object in ["shop", "group:billing", "transaction:shop.1", CLUSTER] {
            assert!(!allows(&rules, "web", Consume, object) && allows(&rules, "root", Consume, object), "{object}");
        }
    }

    #[test]
    fn the_line_that_allows_is_found_also_through_a_role() {
        let model = MODEL.replace("[matchers]", "[role_definition]\ng = _, _\n[matchers]");
        let model = model.replace("r.sub == p.sub", "g(r.sub, p.sub)");
        let policy = "# shop\np, ops, a, admin\np, ops, b, admin\ng, ann, ops\np, ann, c, admin";
        let rules = Rules::read(&model, policy).unwrap();
        let lines = ["a", "b", "c", "d"].map(|topic| rules.allowing_line("ann", Admin, topic).unwrap_or_default());
        assert_eq!(lines, ["line 2: p, ops, a, admin", "line 3: p, ops, b, admin", "line 5: p, ann, c, admin", ""]);
    }

    #[test]
    fn the_digest_ignores_comments_spaces_and_order() {
        let digest = |model, policy| Rules::read(model, policy).unwrap().digest;
        assert_eq!(digest(MODEL, POLICY), digest(MODEL, "# root\r\np,root,*,consume\r\n\r\np, root, *, produce"));
        assert_ne!(digest(MODEL, POLICY), digest(MODEL, "p, root, *, consume"));
        assert_ne!(digest(MODEL, POLICY), digest(PREFIX_MODEL, POLICY));
    }

    #[test]
    fn roles_in_a_circle_end() {
        let model = MODEL.replace("[matchers]", "[role_definition]\ng = _, _\n[matchers]");
        let model = model.replace("r.sub == p.sub", "g(r.sub, p.sub)");
        let rules = Rules::read(&model, "g, a, b\ng, b, c\ng, c, a\np, c, *, produce\np, d, *, consume").unwrap();
        assert!(allows(&rules, "a", Produce, "") && !allows(&rules, "a", Consume, ""));
        let chain: String = (0..30).map(|number| format!("g, {number}, {}\n", number + 1)).collect();
        assert!(allows(&Rules::read(&model, &format!("{chain}p, 30, *, produce")).unwrap(), "0", Produce, ""));
    }

    #[test]
    fn a_mistake_in_the_policy_is_found_when_it_is_read_and_its_line_is_named() {
        let patterns = MODEL.replace("r.sub == p.sub", "regexMatch(r.sub, p.sub)");
        let prefixes = MODEL.replace("r.obj == p.obj", "keyMatch(r.obj, p.obj)");
        for (model, line, why) in [
            (MODEL, "p, web, *", "it has 2 values after `p`, and the model has 3: sub, obj, act"),
            (MODEL, "p, web, *, produce, allow", "it has 4 values after `p`"),
            (MODEL, "p, billing, shop.*, consume", "\"shop.*\" is not a pattern"),
            (MODEL, "root, *, produce", "must begin with `p`"),
            (MODEL, "g, ann, operator", "must begin with `p`"),
            (
                MODEL,
                "p, web, *, prodcue",
                "\"prodcue\" is not an action; the actions are produce, consume, admin, peer",
            ),
            (&prefixes, "p, web, *-public, produce", "keyMatch would ignore \"-public\""),
            (&patterns, "p, ro(ot, *, produce", "\"ro(ot\" is not a valid regular expression"),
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
            ("r.act == p.act", "keyMatch2(r.act, p.act)"),
            ("r.act == p.act", "g(r.act, p.act)"),
            ("r.act == p.act", "keyMatch(r.act)"),
            ("r.act == p.act", "r.act"),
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
