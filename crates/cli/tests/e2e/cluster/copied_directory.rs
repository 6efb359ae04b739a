//! A copy of a data directory, as on a cloned machine, must not be used beside the original.

use crate::fixtures::node::{Node, must, run, text};
use crate::fixtures::ports::free_ports;
use std::process::Command;

#[test]
fn a_process_on_a_copied_directory_stops_and_the_original_node_continues() {
    let dir = tempfile::tempdir().unwrap();
    let [original, copy] = ["original", "copy"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let args = ["--data-dir", &original, "--bootstrap", "--start-join-addrs", &gossip];
    let start = || Node::agent(&args, &[("SEEDLOG_BIND_ADDR", &gossip)]);
    assert_eq!(start().terminate(), Some(0));
    assert!(Command::new("cp").args(["-r", &original, &copy]).status().unwrap().success());

    let node = start();
    let second = ["agent", "--data-dir", &copy, "--start-join-addrs", &gossip, "--bind-addr", "127.0.0.1:0"];
    let stopped = run(&[&second[..], &["--rpc-port", "0", "--http-addr", "127.0.0.1:0"]].concat(), b"");
    let stderr = text(&stopped.stderr);
    assert_eq!(stopped.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("uses a copy of this data directory") && stderr.contains(&gossip), "{stderr}");
    must(&["produce", "--addr", &node.rpc], b"a\n");
}

#[test]
fn a_copy_at_another_address_starts_only_if_its_original_has_stopped() {
    for has_moved in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let [original, copy] = ["original", "copy"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
        let start = |port: &str| Node::agent(&["--data-dir", &original, "--bootstrap", "--rpc-port", port], &[]);
        if has_moved {
            assert_eq!(start("0").terminate(), Some(0));
        }
        let port = free_ports().0.to_string();
        assert_eq!(start(&port).terminate(), Some(0));
        assert!(Command::new("cp").args(["-r", &original, &copy]).status().unwrap().success());

        // No gossip connects the two.
        let mut node = start(&port);
        let second = ["agent", "--data-dir", &copy, "--bind-addr", "127.0.0.1:0"];
        let refused = run(&[&second[..], &["--rpc-port", "0", "--http-addr", "none"]].concat(), b"");
        let wanted = format!("a copy of the data directory of the node that runs at {}", node.rpc);
        assert!(refused.status.code() == Some(1) && text(&refused.stderr).contains(&wanted), "{refused:?}");

        assert_eq!(node.terminate(), Some(0));
        let moved = Node::agent(&["--data-dir", &copy], &[]);
        must(&["produce", "--addr", &moved.rpc], b"a\n");
    }
}
