//! Findings about the configuration of nodes.

use crate::fixtures::doctor::{Found, Places, doctor, found, refs};
use crate::fixtures::node::{Node, must, run};
use std::net::TcpListener;

#[test]
fn a_configuration_is_checked_without_a_node() {
    let places = Places::new();
    places.certs.issue("tomorrow", &["--node", "--host", "127.0.0.1", "--valid-for", "24h"]);
    places.certs.issue("elsewhere", &["--node", "--host", "node-1.example.org"]);
    let flags = places.flags(1, "server");
    assert_eq!(doctor(&refs(&flags)), Found::new());
    assert!(!places.dir.path().join("node-1").exists(), "the command changes nothing");

    let config = must(&[&["agent", "--print-config"], &refs(&flags)[..]].concat(), b"");
    let file = places.dir.path().join("agent.toml");
    std::fs::write(&file, &config).unwrap();
    let file = file.to_str().unwrap();
    assert_eq!(doctor(&["--config-file", file]), Found::new());
    assert_eq!(doctor(&["--config", file]), Found::new());

    let only = |reason| Found::from([found("", reason)]);
    assert_eq!(doctor(&["--config-file", file, "--data-dir", &format!("{file}/data")]), only("DIRECTORY_UNUSABLE"));
    assert_eq!(doctor(&["--config-file", file, "--bootstrap=false"]), only("NOTHING_TO_JOIN"));
    assert_eq!(doctor(&["--config-file", file, "--heartbeat-ms", "1"]), only("WRONG_SETTING"));
    assert_eq!(doctor(&["--config-file", "/no/such.toml"]), only("WRONG_SETTING"));
    let key = places.certs.dir.join("tomorrow-key.pem");
    assert_eq!(doctor(&["--config-file", file, "--server-tls-key-file", key.to_str().unwrap()]), only("WRONG_SETTING"));
    assert_eq!(doctor(&refs(&places.flags(1, "tomorrow"))), only("CERTIFICATE_EXPIRES"));
    assert_eq!(doctor(&refs(&places.flags(1, "elsewhere"))), only("CERTIFICATE_REFUSED"));
    let policy = places.dir.path().join("policy.csv");
    std::fs::write(&policy, "p, root, *, admin\n").unwrap();
    let without_peer = ["--config-file", file, "--acl-policy-file", policy.to_str().unwrap()];
    assert_eq!(doctor(&without_peer), Found::new());
    let joining = ["--bootstrap=false", "--start-join-addrs", "127.0.0.1:1"];
    assert!(doctor(&[&without_peer[..], &joining].concat()).contains(&found("", "PEER_NOT_ALLOWED")));
    let taken = TcpListener::bind(("127.0.0.1", places.port)).unwrap();
    assert_eq!(doctor(&refs(&flags)), only("PORT_UNUSABLE"));
    drop(taken);

    // The ports belong to this node.
    let _node = Node::agent(&refs(&flags), &[]);
    assert_eq!(doctor(&refs(&flags)), Found::new());
    assert_eq!(run(&["doctor", "--no-such-flag"], b"").status.code(), Some(2));
}

#[test]
fn a_directory_that_a_start_refuses_is_a_finding() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let mut node = Node::agent(&["--bootstrap", "--data-dir", &at("data")], &[]);
    must(&["produce", "--addr", &node.rpc], b"a\n");
    must(&["backup", "create", &at("backup"), "--addr", &node.rpc], b"");
    assert_eq!(node.terminate(), Some(0));
    let is_unusable =
        |name: &str| doctor(&["--bootstrap", "--data-dir", &at(name)]).contains(&found("", "DIRECTORY_UNUSABLE"));
    assert!(is_unusable("backup"));
    for missing in ["data/identity", "data/raft", "data/raft/0/vote"] {
        assert!(!is_unusable("data"));
        std::fs::rename(at(missing), at("aside")).unwrap();
        assert!(is_unusable("data"), "without {missing}");
        std::fs::rename(at("aside"), at(missing)).unwrap();
    }
}
