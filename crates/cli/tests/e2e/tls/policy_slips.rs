//! Lines of the policy file that do not do what they say.

use crate::fixtures::doctor::{Places, doctor, found, refs};
use crate::fixtures::node::{Node, SOON, run, text};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

#[test]
fn an_allow_rule_with_a_slip_grants_nothing_and_the_log_and_the_doctor_name_it() {
    let places = Places::new();
    let file = places.certs.file("policy.csv");
    let policy = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{policy}p, CN=nobody, default, consume\n")).unwrap();
    let flags = places.flags(1, "server");
    assert!(doctor(&refs(&flags)).contains(&found("", "POLICY_LINE_INEFFECTIVE")));

    let node = Node::agent(&refs(&flags), &[]);
    let is_logged = |wanted| node.stderr().lines().any(|line| line.contains("WARN") && line.contains(wanted));
    within(SOON, || is_logged("CN=nobody").then_some(()));
    User::of(&node.rpc).with_certificate(&places.certs, "nobody-client").fails("consume", 1, "does not allow");

    std::fs::write(&file, format!("{policy}p, nobody, topic:default, consume\n")).unwrap();
    within(SOON, || is_logged("topic:default").then_some(()));
    let root = User::of(&node.rpc).with_certificate(&places.certs, "root-client");
    let report = text(&root.command("doctor").output().unwrap().stdout);
    assert!(report.contains("write the topic as \"default\"") && !report.contains("CN=nobody"), "{report}");
}

#[test]
fn a_deny_rule_with_a_slip_is_refused_and_the_doctor_names_all_slips() {
    let places = Places::new();
    let model = seedlog_auth::PREFIX_MODEL.replace("p = sub, obj, act", "p = sub, obj, act, eft");
    let model = model.replace("== allow))", "== allow)) && !some(where (p.eft == deny))");
    std::fs::write(places.certs.file("model.conf"), model).unwrap();
    let policy = "p, CN=web, *, consume, allow\np, User:billing, orders, consume, deny\n";
    std::fs::write(places.certs.file("policy.csv"), policy).unwrap();

    let flags = places.flags(1, "server");
    for command in ["doctor", "agent"] {
        let output = run(&[&[command], &refs(&flags)[..]].concat(), b"");
        let report = text(&[output.stdout, output.stderr].concat());
        for wanted in ["line 1 of the policy", "line 2 of the policy", "does not deny", "as \"user:billing\""] {
            assert!(!output.status.success() && report.contains(wanted), "{command}: {report}");
        }
    }
}
