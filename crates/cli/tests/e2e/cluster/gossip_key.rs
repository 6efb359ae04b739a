//! `--gossip-key-file`: nodes with a common key find each other, and the key is replaced while they run.

use crate::fixtures::node::{Node, SOON, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::Process;
use crate::fixtures::wait::within;
use std::path::Path;

fn key(number: u8) -> String {
    use base64::Engine as _;
    base64::prelude::BASE64_STANDARD.encode([number; 32]) + "\n"
}

fn agent(dir: &Path, name: &str, key_file: &Path, more: &[&str]) -> Node {
    let data = dir.join(name);
    let args = ["--data-dir", data.to_str().unwrap(), "--node-name", name];
    Node::agent(&[&args[..], &["--gossip-key-file", key_file.to_str().unwrap()], more].concat(), &[])
}

#[test]
fn the_key_is_replaced_under_load_and_a_node_with_another_key_stays_outside() {
    let dir = tempfile::tempdir().unwrap();
    let files = ["one", "two", "other"].map(|name| dir.path().join(name));
    for (file, number) in files.iter().zip([1, 1, 9]) {
        std::fs::write(file, key(number)).unwrap();
    }
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let one = agent(dir.path(), "node-1", &files[0], &["--bootstrap", "--bind-addr", &gossip]);
    let two = agent(dir.path(), "node-2", &files[1], &["--start-join-addrs", &gossip]);
    let mut outside =
        seedlog(&["agent", "--start-join-addrs", &gossip, "--bind-addr", "127.0.0.1:0", "--rpc-port", "0"]);
    outside
        .args(["--http-addr", "none", "--data-dir", dir.path().join("node-3").to_str().unwrap()])
        .args(["--gossip-key-file", files[2].to_str().unwrap()]);
    let _outside = Process::start("node-3", &mut outside);
    within(SOON, || one.stderr().contains("dropping gossip datagrams from a node").then_some(()));

    for (step, keys) in [key(1) + &*key(2), key(2) + &*key(1), key(2)].into_iter().enumerate() {
        for (node, file) in [(&one, &files[0]), (&two, &files[1])] {
            std::fs::write(file, &keys).unwrap();
            let uses = |node: &Node| node.stderr().matches("reloaded the gossip keys").count() > step;
            within(SOON, || uses(node).then_some(()));
            must(&["produce", "--addr", &two.rpc], b"a record\n");
        }
    }
    // A broken file changes nothing.
    std::fs::write(&files[0], "no key\n").unwrap();
    within(SOON, || one.stderr().contains("the old ones stay in use").then_some(()));
    let servers = text(&must(&["cluster", "nodes", "--addr", &one.rpc], b""));
    assert!(servers.contains("node-2") && !servers.contains("node-3"), "{servers}");
    for node in [&one, &two] {
        assert!(!node.stderr().contains("is unreachable"), "{}", node.stderr());
    }
}

#[test]
fn a_start_with_a_broken_key_file_names_the_file_and_the_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("gossip.key");
    let start = || {
        let args = ["agent", "--bootstrap", "--data-dir", dir.path().to_str().unwrap(), "--gossip-key-file"];
        let output = run(&[&args[..], &[file.to_str().unwrap()]].concat(), b"");
        assert_eq!(output.status.code(), Some(2));
        text(&output.stderr)
    };
    let error = start();
    assert!(error.contains(&format!("cannot read {}: No such file", file.display())), "{error}");
    std::fs::write(&file, key(1) + "secret\n").unwrap();
    let error = start();
    assert!(
        error.contains(&format!("{}: line 2 is not a key", file.display())) && !error.contains("secret"),
        "{error}"
    );
}
