//! `seedlog acl`: what the flags stand for, and what the commands report.

use crate::fixtures::node::{Node, text};
use crate::fixtures::tls::Secured;
use crate::fixtures::user::User;
use serde_json::json;

/// The policy file has a prefix, which the generated model must understand.
fn start() -> Secured {
    Secured::start(|certs| {
        let policy = "p, root, *, admin\np, nobody, logs.*, consume\n";
        std::fs::write(certs.file("policy.csv"), policy).unwrap();
    })
}

#[test]
fn list_and_check_show_what_allow_has_stored() {
    let Secured { node, certs, .. } = &start();
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    root.fails("acl allow billing --consume --topic shop.* --group billing", 0, "there is no user \"billing\"");
    root.must("acl allow CN=nobody --produce --topic shop.orders --transactional-id shop-*");
    root.must("acl allow * --operation DescribeConfigs --topic *");
    let listed = "\
PRINCIPAL  RESOURCE                 OPERATIONS
*          topic *                  describe-configs
billing    topic shop.*             read, describe
billing    group billing            read
CN=nobody  topic shop.orders        write, create, describe
CN=nobody  transactional-id shop-*  write, describe
";
    assert_eq!(root.must("acl list"), listed);
    assert_eq!(root.json("acl list billing")["acls"].as_array().unwrap().len(), 4);
    User::of(&node.rpc).with_certificate(certs, "nobody-client").must("produce -t shop.orders -m paid");

    let check = |arguments: &str, exit_code, wanted: &str| {
        let output = root.command(&format!("acl check {arguments}")).output().unwrap();
        assert!(output.status.code() == Some(exit_code) && text(&output.stdout).contains(wanted), "{output:?}");
    };
    check("billing --consume -t shop.orders", 1, "there is no user \"billing\"");
    root.add_user("billing");
    check("billing --consume -t shop.orders", 0, "by the ACL of billing: read on topic shop.*");
    check("billing --consume -t shop.orders --group shop.orders", 1, "denied: read on group shop.orders");
    check("billing --operation all -t shop.orders", 1, "denied: write on topic shop.orders");
    check("CN=nobody --consume -t logs.web", 0, "line 2: p, nobody, logs.*, consume");
    check("CN=root --admin --cluster", 0, "line 1: p, root, *, admin");
}

#[test]
fn remove_fails_without_a_match_and_names_the_access_that_remains() {
    let Secured { node, certs, .. } = &start();
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    root.must("acl allow CN=nobody --consume --produce -t shop.* -t shop.orders -t logs.* -t news -t own");
    root.must("acl allow * --consume -t news");

    root.fails("acl remove nobody --all", 1, "nothing was removed");
    root.fails(
        "acl remove CN=nobody --consume -t shop.carts",
        1,
        "allowed by the ACL of CN=nobody: read on topic shop.*",
    );
    let remaining = |arguments| root.json(&format!("acl remove CN=nobody {arguments}"))["still_allowed_by"].take();
    assert_eq!(remaining("--consume -t own"), json!([]));
    assert_eq!(remaining("--consume -t shop.*"), json!(["the ACL of CN=nobody: read on topic shop.orders"]));
    assert_eq!(remaining("--consume -t news"), json!(["the ACL of *: read on topic news"]));
    let printed = root.must("acl remove CN=nobody -t logs.*");
    assert!(printed.contains(&format!("still allowed by the policy file of {}, line 2", node.rpc)), "{printed}");

    root.must("acl check CN=nobody --produce -t own");
    root.must("acl remove CN=nobody --all");
    assert_eq!(root.must("acl list"), "PRINCIPAL  RESOURCE    OPERATIONS\n*          topic news  read, describe\n");
}

#[test]
fn flags_that_would_have_no_effect_are_refused() {
    let user = User::of("127.0.0.1:1");
    for (arguments, why) in [
        ("allow a --admin", "specify a resource"),
        ("allow a -t orders", "--topic needs --consume, --produce, --admin or --operation"),
        ("allow a --produce -t orders --group g", "--group needs --consume"),
        ("allow a --produce --consume --group g", "--produce needs --topic"),
        ("allow a --operation write --group g", "write does not apply to --group, expected read, delete"),
        ("allow a --consume -t *.orders", "only at the end"),
        ("allow a --consume -t a,b", "a,b"),
        ("allow a --consume -g a,b", "repeat --group for each name"),
        ("allow a --produce --transactional-id a,b", "repeat --transactional-id"),
        ("check a --consume -t shop.*", "not the pattern \"shop.*\""),
        ("remove a --all --consume", "cannot be used with"),
        ("remove a --all -t orders", "cannot be used with"),
    ] {
        user.fails(&format!("acl {arguments}"), 2, why);
    }
}

#[test]
fn a_denial_overrides_acls_and_the_policy_file_and_outlasts_its_user() {
    let Secured { node, certs, .. } = &start();
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    let nobody = User::of(&node.rpc).with_certificate(certs, "nobody-client");
    let intern = User::of(&node.rpc).with_login(certs, "intern", &root.add_user("intern"));
    root.must("acl allow CN=root --produce --topic *");
    root.must("produce -t logs.hr -m salary");
    root.must("produce -m news");
    root.must("acl allow * --consume --topic *");
    root.must("acl deny * --consume --topic logs.h*");
    for reader in [&nobody, &intern] {
        reader.fails("consume logs.hr", 1, "an ACL denies");
        reader.must("consume default");
    }
    root.fails("acl allow intern --consume --topic logs.*", 0, "still denied by the ACL of *: read on topic logs.h*");
    let checked = text(&root.command("acl check intern --consume -t logs.hr").output().unwrap().stdout);
    assert_eq!(checked, "denied: read on topic logs.hr\n  by the ACL of *: read on topic logs.h*\n");

    root.must("acl deny intern --operation all --topic default");
    root.fails("acl deny CN=root --admin --cluster", 0, "still allowed by the policy file");
    root.must("user delete intern --yes");
    root.fails("acl remove intern --all", 1, "nothing was removed");
    assert_eq!(root.json("acl list intern")["denials"].as_array().unwrap().len(), 2);

    root.must("acl remove * --deny --consume --topic logs.h*");
    nobody.must("consume logs.hr");
}

#[test]
fn a_cutover_notices_a_group_that_a_denial_hides() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    root.must("produce -t orders -m paid");
    root.must("consume orders --group audit -n 1");
    root.must("acl allow CN=nobody --consume --topic * --group *");
    root.must("acl deny CN=nobody --operation all --group audit");

    let destination = Node::start_with(&[]);
    let (ca, own) = (certs.file("ca.pem"), certs.own("nobody-client"));
    let operator = User::of(&destination.rpc).with("SEEDLOG_FROM_TLS_CA", ca);
    let operator = operator.with("SEEDLOG_FROM_TLS_CERT", own.cert).with("SEEDLOG_FROM_TLS_KEY", own.key);
    operator.fails(&format!("mirror --from {} --cut-over --yes", node.rpc), 1, "may hide groups");
}
