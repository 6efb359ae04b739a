//! [`Rules`]: a model and a policy that are ready to decide calls. The index finds the rules that may match a call,
//! casbin evaluates each of them, and the model's effect combines the results.

use crate::action::Action;
use crate::index::RuleIndex;
use crate::line::{PolicyLine, has_content, split_values};
use crate::matcher::{Matcher, Request};
use crate::model::{BadModel, Effect, Model};
use crate::object::{ANY_TOPIC, CLUSTER, EVERY_TOPIC};
use crate::policy::{BadPolicy, Policy};
use crate::roles::Roles;
use crate::slips::{PolicySlip, find_slips};
use seedlog_runtime::blocking_in_place;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A check that evaluates at most this many rules runs directly in its task. A longer one first hands the other tasks
/// of its thread to another thread.
const INLINE_RULES_MAX: usize = 8;

pub struct Rules {
    model: Arc<Model>,
    matcher: Matcher,
    index: RuleIndex,
    rules: Vec<PolicyLine>,
    /// The subjects and roles that the policy names.
    pub subjects: Vec<String>,
    /// The lines that are well-formed, but do not allow what they say.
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
    pub fn read(model_text: &str, policy_text: &str) -> Result<Rules, BadPolicy> {
        let model = Model::read(model_text)?;
        let Policy { rules, role_links } = Policy::parse(policy_text, &model)?;

        // A `g` line has a member and its role.
        let roles = Arc::new(Roles::new(role_links.iter().map(|link| (&*link.values[0], &*link.values[1]))));
        let slips = find_slips(&model, &rules, &role_links, &roles);
        // A slip in an allow rule grants too little, and gets a warning. One in a deny rule would grant too much.
        if slips.iter().any(|slip| slip.denies) {
            return Err(BadPolicy::IneffectiveDenial { slips });
        }

        let rules = without_repeats(rules);
        let values: Vec<&[String]> = rules.iter().map(|rule| &rule.values[..]).collect();
        let can_deny = model.effect != Effect::AllowsOnly;
        Ok(Rules {
            matcher: Matcher::new(&model.matcher, &model.variables, &roles).map_err(BadModel::from)?,
            index: RuleIndex::new(&model.expression, &values, &model.variables, &roles),
            subjects: rules.iter().chain(&role_links).map(|line| line.values[0].clone()).collect(),
            model,
            rules,
            slips,
            can_deny,
            digest: digest(model_text, policy_text, can_deny),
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
        let is_any_topic = object == ANY_TOPIC;
        let object = match object {
            // The matcher learns of this case from `is_any_topic`, and gets an object that is no topic's name.
            ANY_TOPIC => CLUSTER,
            // Only a rule for `*` can cover all topics, and only if the model permits no exceptions from it.
            EVERY_TOPIC if self.model.star_covers_all => "*",
            EVERY_TOPIC => return PolicyVerdict::Denied,
            other => other,
        };
        let request = Request { values: [subject, object, action.name()], is_any_topic };

        let candidates = self.index.candidates(request, &self.model.variables);
        let evaluate = || self.evaluate(request, candidates.positions(self.rules.len()));
        let has_many_candidates = candidates.positions(self.rules.len()).nth(INLINE_RULES_MAX).is_some();
        if has_many_candidates { blocking_in_place(evaluate) } else { evaluate() }
    }

    /// Tries the rules at `positions`, in the order of the policy.
    fn evaluate(&self, request: Request<'_>, positions: impl Iterator<Item = usize>) -> PolicyVerdict<'_> {
        let effect = self.model.effect;
        let mut first_allowing = None;
        for position in positions {
            let rule = &self.rules[position];
            let Ok(is_match) = self.matcher.matches(request, &rule.values) else { return PolicyVerdict::Denied };
            if !is_match {
                continue;
            }
            if self.model.denies(&rule.values) {
                return PolicyVerdict::Denied;
            }

            first_allowing.get_or_insert(rule);
            // With the other effects, a later rule can still deny.
            if matches!(effect, Effect::AllowsOnly | Effect::FirstRuleDecides) {
                break;
            }
        }

        match first_allowing {
            Some(rule) => PolicyVerdict::AllowedBy(rule),
            None if effect == Effect::AllowsByDefault => PolicyVerdict::AllowedByDefault,
            None => PolicyVerdict::Denied,
        }
    }
}

/// Keeps the last line of a repeated rule, because casbin gives the rule that line's priority.
fn without_repeats(mut rules: Vec<PolicyLine>) -> Vec<PolicyLine> {
    let mut seen = BTreeSet::new();
    rules.reverse();
    rules.retain(|rule| seen.insert(rule.values.clone()));
    rules.reverse();
    rules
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

    #[test]
    fn the_files_of_the_book_allow_root_to_produce_and_consume_and_nothing_else() {
        let rules = Rules::read(MODEL, POLICY).unwrap();
        for object in ["", "*", "orders"] {
            let allowed = |subject| Action::ALL.map(|action| rules.allow(subject, action, object));
            assert_eq!(allowed("root"), [true, true, false, false], "{object:?}");
            assert_eq!(allowed("nobody"), [false; 4], "{object:?}");
            assert_eq!(allowed("*"), [false; 4], "{object:?}");
        }
    }

    #[test]
    fn a_rule_for_one_topic_holds_for_no_other() {
        let rules = Rules::read(MODEL, "p, web, orders, produce\r\n\r\n# all topics\r\np, web, *, consume").unwrap();
        assert!(rules.allow("web", Produce, "orders") && rules.allow("web", Consume, "bills"));
        for object in ["", "*", "order", "orders2"] {
            assert!(!rules.allow("web", Produce, object), "{object:?}");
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
        assert!(rules.allow("ann", Admin, "orders") && rules.allow("operator", Produce, "audit"));
        assert!(!rules.allow("ann", Admin, "audit") && !rules.allow("ann", Peer, "orders"));
    }

    #[test]
    fn matchers_have_the_usual_precedence_and_a_value_in_quotes_may_have_commas() {
        let matches = |matcher: &str, policy: &str, subject: &str, object: &str| {
            let model = MODEL.replace("r.sub == p.sub && r.obj == p.obj && r.act == p.act", matcher);
            Rules::read(&model, policy).unwrap().allow(subject, Produce, object)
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
            assert!(rules.allow("web", Admin, ANY_TOPIC) && !rules.allow("web", Admin, CLUSTER), "{matcher}");
            for (subject, action) in [("web", Produce), ("banned", Admin), ("nobody", Admin)] {
                assert!(!rules.allow(subject, action, ANY_TOPIC), "{matcher}: {subject}");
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
            let allowed = |who| [ANY_TOPIC, "orders", "secret"].map(|object| rules.allow(who, Produce, object));
            assert_eq!(["web", "ann"].map(allowed), [[true, true, false]; 2], "{excludes}");
        }
    }

    #[test]
    fn only_a_rule_for_all_objects_in_a_model_without_exceptions_counts_for_every_topic() {
        let policy = "p, root, *, consume, allow\np, web, e*, consume, allow";
        let allowed = |matcher: &str, effect: &str| {
            let rules = Rules::read(&model_of(&format!("g(r.sub, p.sub) && {matcher}"), effect), policy).unwrap();
            ["root", "web"].map(|who| rules.allow(who, Consume, EVERY_TOPIC))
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
            assert!(rules.allow("web", Consume, object), "{object}");
        }
        for object in ["shop", "group:billing", "transaction:shop.1", CLUSTER] {
            assert!(!rules.allow("web", Consume, object) && rules.allow("root", Consume, object), "{object}");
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
        assert!(rules.allow("a", Produce, "") && !rules.allow("a", Consume, ""));
        let chain: String = (0..30).map(|number| format!("g, {number}, {}\n", number + 1)).collect();
        assert!(Rules::read(&model, &format!("{chain}p, 30, *, produce")).unwrap().allow("0", Produce, ""));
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
            assert!(matches!(error, BadPolicy::Model(_)), "{instead:?}: {error:?}");
        }
        assert!(matches!(Rules::read("", POLICY).map(drop), Err(BadPolicy::Model(_))));
    }
}
