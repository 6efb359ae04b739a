//! `seedlog doctor` finds planted mistakes, and nothing in a sound cluster.

mod addresses;
mod configuration;
mod mistakes;
mod sound;

use crate::cluster::{free_ports, within};
use crate::node::{Node, SOON, must, run, text};
use crate::tls::Certs;
use serde_json::Value;
use std::collections::BTreeSet;

/// What a command found: the name of the node, if it is about one, and the reason.
type Found = BTreeSet<(String, String)>;

fn found(node: &str, reason: &str) -> (String, String) {
    (node.to_owned(), reason.to_owned())
}

/// Runs `seedlog doctor`. The exit code must say whether there are findings.
fn doctor(args: &[&str]) -> Found {
    let output = run(&[&["doctor", "--output", "json"], args].concat(), b"");
    let answer: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)));
    let findings = answer["findings"].as_array().unwrap();
    assert_eq!(output.status.code(), Some(i32::from(!findings.is_empty())), "{answer}");
    let one = |finding: &Value| {
        assert!(["what", "advice"].iter().all(|field| finding[field].as_str().unwrap().len() > 10), "{finding}");
        assert!(["certain", "likely", "possible"].contains(&finding["certainty"].as_str().unwrap()), "{finding}");
        let node = finding["node"].as_str().unwrap_or_default().split(' ').next().unwrap();
        found(node, finding["reason"].as_str().unwrap())
    };
    findings.iter().map(one).collect()
}

/// The places of three nodes with TLS.
struct Places {
    certs: Certs,
    port: u16,
    dir: tempfile::TempDir,
}

impl Places {
    fn new() -> Places {
        let dir = tempfile::tempdir().unwrap();
        Places { certs: Certs::init(dir.path().join("certs")), port: free_ports().0, dir }
    }

    /// The flags of `seedlog agent` for node 1, 2 or 3, with a certificate of this name.
    fn flags(&self, number: u16, certificate: &str) -> Vec<String> {
        let gossip = |number: u16| format!("127.0.0.1:{}", self.port + 10 * (number - 1) + 1);
        let file = |name: &str| self.certs.dir.join(name).display().to_string();
        let mut flags = vec![
            ("--data-dir", self.dir.path().join(format!("node-{number}")).display().to_string()),
            ("--node-name", format!("node-{number}")),
            ("--rpc-port", (self.port + 10 * (number - 1)).to_string()),
            ("--bind-addr", gossip(number)),
            ("--server-tls-cert-file", file(&format!("{certificate}.pem"))),
            ("--server-tls-key-file", file(&format!("{certificate}-key.pem"))),
            ("--server-tls-ca-file", file("ca.pem")),
            ("--acl-model-file", file("model.conf")),
            ("--acl-policy-file", file("policy.csv")),
            ("--gossip-key-file", file("gossip.key")),
        ];
        if number > 1 {
            flags.push(("--start-join-addrs", gossip(1)));
        }
        let founds = (number == 1).then(|| "--bootstrap".to_owned());
        flags.into_iter().flat_map(|(name, value)| [name.to_owned(), value]).chain(founds).collect()
    }

    /// The flags of a client that may do everything.
    fn client(&self, addr: &str) -> Vec<String> {
        [self.certs.trust(), self.certs.show("root-client"), vec!["--addr".to_owned(), addr.to_owned()]].concat()
    }

    fn wait_for_three_voters(&self, node: &Node) {
        let client = self.client(&node.rpc);
        let args = [&["cluster", "nodes", "--output", "json"], &refs(&client)[..]].concat();
        let votes = |server: &Value| ["voter", "leader"].contains(&server["role"].as_str().unwrap());
        within(SOON, || {
            let servers: Vec<Value> = serde_json::from_slice(&must(&args, b"")).unwrap();
            (servers.iter().filter(|server| votes(server)).count() == 3).then_some(())
        });
    }
}

fn refs(args: &[String]) -> Vec<&str> {
    args.iter().map(String::as_str).collect()
}
