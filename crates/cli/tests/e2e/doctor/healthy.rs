//! A healthy cluster has no findings.

use crate::fixtures::doctor::{Found, Places, doctor, found, refs};
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::wait::within;

/// A sync of a busy machine's disk may take longer than the default allows.
const HEARTBEAT: [&str; 2] = ["--heartbeat-ms", "2000"];

#[test]
fn a_healthy_cluster_has_no_findings_and_a_bug_report_has_everything_but_secrets() {
    let places = Places::new();
    let start = |number| Node::agent(&[&refs(&places.flags(number, "server"))[..], &HEARTBEAT].concat(), &[]);
    let nodes = [1, 2, 3].map(start);
    places.wait_for_three_voters(&nodes[0]);
    let client = places.client(&nodes[1].rpc);
    let client = refs(&client);
    must(&[&["produce"], &client[..]].concat(), b"a recognisable record\n");
    assert_eq!(doctor(&client), Found::new());
    let said = text(&must(&[&["doctor"], &client[..]].concat(), b""));
    assert!(said.starts_with("no problems found; checked: node-1 ("), "{said}");

    let file = places.dir.path().join("report.txt");
    let bundle = [&["debug", "bundle", file.to_str().unwrap()], &client[..]].concat();
    must(&bundle, b"");
    assert_eq!(run(&bundle, b"").status.code(), Some(1), "the file is not replaced");
    let report = std::fs::read_to_string(&file).unwrap();
    let key_file = places.certs.dir.join("server-key.pem").display().to_string();
    for number in 1..4 {
        for part in [format!("node-{number} ("), format!("node-name = \"node-{number}\"  # flag --node-name")] {
            assert!(report.contains(&part), "{part}");
        }
    }
    for part in
        ["===== findings", "is the leader in term", "seedlog_ready 1", "# flag --server-tls-key-file", &key_file]
    {
        assert!(report.contains(part), "{part}: {report}");
    }
    let secrets = ["gossip.key", "server-key.pem", "root-client-key.pem", "ca-key.pem"];
    let secrets = secrets.map(|name| std::fs::read_to_string(places.certs.dir.join(name)).unwrap());
    let lines = secrets.iter().flat_map(|text| text.lines()).filter(|line| !line.starts_with("-----"));
    let lines: Vec<&str> = lines.chain(["recognisable"]).collect();
    assert!(lines.len() > 8, "{lines:?}");
    for secret in lines {
        assert!(!report.contains(secret), "the report contains {secret}");
    }

    places.certs.issue("brief", &["--cn", "root", "--valid-for", "1s"]);
    let expired =
        [places.certs.trust(), places.certs.show("brief"), vec!["--addr".into(), nodes[0].rpc.clone()]].concat();
    let wanted = Found::from([found("", "CERTIFICATE_EXPIRED"), found("", "ACCESS_REFUSED")]);
    within(SOON, || (doctor(&refs(&expired)) == wanted).then_some(()));
}
