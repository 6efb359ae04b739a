//! A node whose certificate is signed by the right CA, but whose owner may not take part.

use crate::fixtures::node::{Node, SOON, must, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::Process;
use crate::fixtures::tls::Certs;
use crate::fixtures::wait::within;
use std::path::Path;

/// The flags of a node called `name`, which shows the certificate `CERT.pem`.
fn flags(certs: &Certs, dir: &Path, name: &str, cert: &str) -> Vec<String> {
    let data_dir = dir.join(name).display().to_string();
    let files = [
        ("server-tls-cert-file", format!("{cert}.pem")),
        ("server-tls-key-file", format!("{cert}-key.pem")),
        ("server-tls-ca-file", "ca.pem".to_owned()),
        ("acl-model-file", "model.conf".to_owned()),
        ("acl-policy-file", "policy.csv".to_owned()),
        ("gossip-key-file", "gossip.key".to_owned()),
    ];
    let files = files.map(|(flag, file)| [format!("--{flag}"), certs.dir.join(file).display().to_string()]);
    let name = ["--node-name", name, "--data-dir", &data_dir].map(str::to_owned);
    name.into_iter().chain(files.into_iter().flatten()).collect()
}

#[test]
fn a_node_without_the_permission_to_be_one_is_not_added() {
    let dir = tempfile::tempdir().unwrap();
    let certs = Certs::init(dir.path().join("certs"));
    certs.issue("intruder", &["--host", "127.0.0.1", "--cn", "intruder"]);
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let mine = flags(&certs, dir.path(), "node-1", "server");
    let mine: Vec<&str> = mine.iter().map(String::as_str).collect();
    let node = Node::agent(&[&mine[..], &["--bootstrap", "--bind-addr", &gossip]].concat(), &[]);

    let mut intruder = seedlog(&["agent", "--rpc-port", "0", "--bind-addr", "127.0.0.1:0"]);
    intruder.args(flags(&certs, dir.path(), "node-2", "intruder"));
    let mut intruder =
        Process::start("intruder", intruder.args(["--http-addr", "none", "--start-join-addrs", &gossip]));
    let refused = "does not allow \"intruder\" the action peer";
    within(SOON, || node.stderr().contains(refused).then_some(()));
    intruder.kill();
    assert_eq!(node.stderr().matches(refused).count(), 1, "{}", node.stderr());
    let client = [certs.trust(), certs.show("root-client")].concat();
    let client: Vec<&str> = client.iter().map(String::as_str).collect();
    let servers = text(&must(&[&["cluster", "nodes", "--addr", &node.rpc], &client[..]].concat(), b""));
    assert!(!servers.contains("learner") && !servers.contains("voter"), "{servers}");
}
