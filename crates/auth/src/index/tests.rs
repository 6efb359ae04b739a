//! The index saves work, and changes no decision.

use crate::functions::FUNCTIONS;
use crate::matcher::{EVALUATIONS, run_now};
use crate::model::Model;
use crate::rules::Rules;
use crate::rules::tests::model_of;
use crate::{ANY_TOPIC, Action, CLUSTER};
use casbin::{CoreApi as _, DefaultModel, Enforcer, Model as _, NullAdapter};
use proptest::prelude::*;
use proptest::sample::select;

const EFFECTS: &[&str] = &[
    "some(where (p.eft == allow))",
    "some(where (p.eft == allow)) && !some(where (p.eft == deny))",
    "priority(p.eft) || deny",
    "!some(where (p.eft == deny))",
];

#[test]
fn a_listing_evaluates_only_the_rules_that_match() {
    const TOPICS: usize = 300;
    // `#` is the number of the topic, and `%` that of its team. `app0` has all roles, so it may see all topics.
    for (matcher, names, evaluations_per_check) in [
        ("g(r.sub, p.sub) && keyMatch(r.obj, p.obj) && r.act == p.act", "team%, t#", 0),
        ("r.act == p.act && (keyMatch(r.obj, p.obj) && g(r.sub, p.sub))", "team%, t#.*", 0),
        ("g(r.sub, p.sub) && p.obj == r.obj && regexMatch(r.act, p.act)", "team%, t#", 0),
        ("g(r.sub, p.sub) && regexMatch(r.obj, p.obj) && r.act == p.act", "team%, ^t#$", 0),
        ("g(r.sub, p.sub) && g(r.obj, p.obj) && r.act == p.act", "team%, set#", 0),
        ("g(r.sub, 'team' + p.sub) && keyMatch(r.obj, p.obj + '*') && r.act == p.act", "%, t#", 0),
        ("g(r.sub, p.sub) && r.obj == p.obj && r.act == p.act || r.sub == 'root'", "team%, t#", 1),
    ] {
        let suffix = if names.ends_with(".*") { ".eu" } else { "" };
        let mut policy = String::new();
        for number in 0..TOPICS {
            let (topic, team) = (format!("{number:03}"), (number % 10).to_string());
            let names = names.replace('#', &topic).replace('%', &team);
            policy += &format!("p, {names}, consume, allow\ng, t{topic}, set{topic}\n");
            policy += &format!("g, app{team}, team{team}\ng, app0, team{team}\n");
        }

        for effect in &EFFECTS[..2] {
            let rules = Rules::read(&model_of(matcher, effect), &policy).unwrap();
            for (subject, visible) in [("app0", TOPICS), ("app1", TOPICS / 10), ("nobody", 0)] {
                EVALUATIONS.set(0);
                let checks = (0..TOPICS).flat_map(|number| Action::ALL.map(|it| (it, format!("t{number:03}{suffix}"))));
                let allowed = checks.filter(|(action, topic)| rules.allow(subject, *action, topic)).count();
                let expected = (visible, visible + evaluations_per_check * TOPICS * Action::ALL.len());
                assert_eq!((allowed, EVALUATIONS.get()), expected, "{subject}: {matcher}");
            }
        }
    }
}

/// The last five terms have no index. The last one fails once it is adapted.
const TERMS: &[&str] = &[
    "r.sub == p.sub",
    "g(r.sub, p.sub)",
    "keyMatch(r.sub, p.sub)",
    "r.sub == 'user:' + p.sub",
    "p.obj == r.obj",
    "keyMatch(r.obj, p.obj)",
    "keyMatch(r.obj, p.obj + '*')",
    "g(r.obj, p.obj)",
    "r.act == p.act",
    "regexMatch(r.act, p.act)",
    "regexMatch(r.sub, p.sub)",
    "r.sub == 'ann'",
    "r.sub != ') || (&& p_sub'",
    "keyMatch(r.obj, r.sub + '*')",
    "r.obj == 'a'",
    "p.sub == 'ops'",
    "r.obj != p.obj",
    "r.sub <= p.sub",
    "g(p.sub, r.sub)",
    "(r.sub == p.sub) == (r.act == p.act)",
    "r.obj == p.obj + 'b'",
];
const SUBJECTS: &[&str] = &["ann", "bob", "ops", "user:ann"];
const OBJECTS: &[&str] = &["a", "ab", "ann", "group:a", CLUSTER];

fn matchers() -> impl Strategy<Value = String> {
    select(TERMS).prop_map(str::to_owned).prop_recursive(3, 8, 2, |inner| {
        let operators = select(&["&&", "&&", "&&", "&&", "&", "||", "||", "||", "|", "^"][..]);
        let forms = select(&["@", "@", "@", "(@)", "(@)", "!(@)"][..]);
        (inner.clone(), operators, inner, forms)
            .prop_map(|(left, operator, right, form)| form.replace('@', &format!("{left} {operator} {right}")))
    })
}

/// An enforcer that tries each of the `lines` for each check.
fn plain_casbin(model_text: &str, lines: &[Vec<&str>]) -> Enforcer {
    let mut model = run_now(DefaultModel::from_str(model_text)).unwrap();
    model.add_def("r", "r", "sub, obj, act, any");
    model.add_def("m", "m", &Model::read(model_text).unwrap().matcher);
    for line in lines {
        model.add_policy(line[0], line[0], line[1..].iter().map(|value| (*value).to_owned()).collect());
    }
    let mut enforcer = run_now(Enforcer::new_raw(model, NullAdapter)).unwrap();
    for (name, function) in FUNCTIONS {
        enforcer.add_function(name, function);
    }
    enforcer.build_role_links().unwrap();
    enforcer
}

fn assert_decides_as_casbin(model: &str, lines: &[Vec<&str>]) {
    let policy: String = lines.iter().map(|line| line.join(", ") + "\n").collect();
    let rules = Rules::read(model, &policy).unwrap();
    let casbin = plain_casbin(model, lines);
    for (subject, action) in SUBJECTS.iter().flat_map(|subject| [(subject, Action::Produce), (subject, Action::Admin)])
    {
        for object in OBJECTS.iter().chain([&ANY_TOPIC]) {
            let is_any = *object == ANY_TOPIC;
            let expected = casbin.enforce((subject, if is_any { CLUSTER } else { object }, action.name(), is_any));
            let allowed = rules.allow(subject, action, object);
            assert_eq!(allowed, expected.unwrap_or(false), "{subject} {action} {object:?}\n{model}{policy}");
        }
    }
}

#[test]
fn each_term_alone_finds_the_rules_that_casbin_finds() {
    let links = [["g", "ann", "bob"], ["g", "bob", "ops"], ["g", "ab", "a"]].map(Vec::from);
    for term in TERMS {
        let prefix = if term.starts_with("keyMatch(r.obj, p.obj") { "a*" } else { "ab" };
        for (subject, object) in [("ops", "a"), ("ann", "*"), ("user:ann", "group:a"), ("bob", prefix)] {
            let rule = vec!["p", subject, object, "admin", "allow"];
            assert_decides_as_casbin(&model_of(term, EFFECTS[0]), &[&links[..], &[rule]].concat());
        }
    }
}

#[test]
fn a_repeated_rule_has_the_priority_that_casbin_gives_it() {
    let lines = ["allow", "deny", "allow"].map(|effect| vec!["p", "ann", "a", "admin", effect]);
    assert_decides_as_casbin(&model_of("r.sub == p.sub", EFFECTS[2]), &lines);
}

proptest! {
    // A case takes a tenth of a second without optimisation. `ci/nightly` runs a thousand.
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn each_decision_is_that_of_casbin_with_all_rules(
        matcher in matchers(),
        effect in select(EFFECTS),
        rules in prop::collection::vec(
            (select(SUBJECTS), select(&["a", "ab", "a*", "*", "group:a"][..]), any::<bool>(), any::<bool>()),
            1..6,
        ),
        links in prop::collection::vec(
            (select(&["ann", "bob", "ops", "ab"][..]), select(&["ops", "bob", "a"][..])),
            0..4,
        ),
    ) {
        let has_prefixes = matcher.contains("keyMatch(r.obj, p.obj") && !matcher.contains("g(r.obj");
        let rules = rules.into_iter().map(|(subject, object, is_admin, denies)| {
            let object = if object == "a*" && !has_prefixes { "a" } else { object };
            let effect = if denies && effect != EFFECTS[0] { "deny" } else { "allow" };
            vec!["p", subject, object, if is_admin { "admin" } else { "produce" }, effect]
        });
        let links = links.into_iter().map(|(member, role)| vec!["g", member, role]);
        assert_decides_as_casbin(&model_of(&matcher, effect), &rules.chain(links).collect::<Vec<_>>());
    }
}
