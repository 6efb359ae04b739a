//! Nodes whose policy files or `passwords` settings differ.

use crate::fixtures::agent::value;
use crate::fixtures::doctor::{Places, doctor, found, refs};
use crate::fixtures::node::{Node, SOON, text};
use crate::fixtures::tls::shown;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

#[test]
fn status_and_doctor_report_the_difference_and_a_refusal_names_its_node() {
    let places = Places::new();
    let certs = &places.certs;
    let policy = std::fs::read_to_string(certs.file("policy.csv")).unwrap();
    let allow = |file, action| std::fs::write(certs.file(file), format!("{policy}p, nobody, *, {action}\n")).unwrap();
    allow("policy.csv", "consume");
    allow("other.csv", "produce");
    let leader = Node::agent(&refs(&places.flags(1, "server")), &[]);
    let mut flags = places.flags(2, "server");
    *value(&mut flags, "--acl-policy-file") = shown(&certs.file("other.csv"));
    let follower = Node::agent(&refs(&flags), &[("SEEDLOG_PASSWORDS", "true")]);

    let root = User::of(&leader.rpc).with_certificate(certs, "root-client");
    let status = || text(&root.command("status").output().unwrap().stdout);
    let verdict = within(SOON, || Some(status()).filter(|status| status.contains("2 of 2 nodes ready")));
    for part in ["The cluster has a problem", "different policy files", "disabled on node-1; enabled on node-2"] {
        assert!(verdict.contains(part), "{verdict}");
    }
    let findings = doctor(&refs(&places.client(&leader.rpc)));
    assert!(["POLICIES_DIFFER", "PASSWORDS_DIFFER"].iter().all(|it| findings.contains(&found("", it))), "{findings:?}");
    root.fails("user add billing", 0, "does not accept passwords yet");

    // Reads go to the follower, and writes to the leader.
    root.must("produce -m paid");
    for (line, typed, refusing) in [("consume", &leader, &follower), ("produce -m free", &follower, &leader)] {
        let nobody = User::of(&typed.rpc).with_certificate(certs, "nobody-client");
        let error = text(&nobody.command(line).output().unwrap().stderr);
        assert!(error.contains(&refusing.rpc) && !error.contains(&typed.rpc), "{line}: {error}");
    }

    allow("other.csv", "consume");
    within(SOON, || Some(status()).filter(|it| it.contains("2 of 2 nodes ready") && !it.contains("policy")));
}
