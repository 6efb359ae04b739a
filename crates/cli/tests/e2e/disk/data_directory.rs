//! Other programs add, remove or damage files in the data directory.

use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::wait::within;

#[test]
fn a_node_keeps_the_files_of_others_and_its_directory_takes_no_backup() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("reserve"), "mine").unwrap();
    let node = Node::start(dir.path());
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    assert_eq!(std::fs::read(dir.path().join("reserve")).unwrap(), b"mine");
    let refused = run(&["backup", "create", dir.path().to_str().unwrap(), "--addr", &node.rpc], b"");
    assert!(text(&refused.stderr).contains("is the data directory of a node"), "{refused:?}");
}

#[test]
fn scrub_doctor_and_status_name_a_damaged_small_file_of_a_running_node() {
    let node = Node::start_with(&[]);
    let said = |command: &[&str]| {
        let output = run(&[command, &["--addr", &node.rpc]].concat(), b"");
        (!output.status.success()).then(|| text(&[output.stdout, output.stderr].concat()))
    };
    assert_eq!(said(&["node", "scrub"]), None);
    for (file, is_removed) in [("raft/0/vote", true), ("raft/0/start", false), ("identity", true)] {
        let path = node.data_dir.join(file);
        if is_removed { std::fs::remove_file(path) } else { std::fs::write(path, "damaged") }.unwrap();
        for command in [&["node", "scrub"][..], &["doctor"]] {
            assert!(said(command).is_some_and(|said| said.contains(file)), "{command:?}, {file}");
        }
        within(SOON, || said(&["status"]).filter(|said| said.contains(file)));
    }
}

#[test]
fn a_node_whose_index_is_truncated_says_why_it_stops_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(dir.path());
    must(&["produce", "--addr", &node.rpc], b"kept\n");
    std::fs::write(dir.path().join("raft/0/00000000000000000000.index"), "").unwrap();
    run(&["consume", "--addr", &node.rpc], b"");
    assert_eq!(node.wait(), Some(1));
    assert!(node.stderr().contains("has truncated an .index file"), "{}", node.stderr());
    let node = Node::start(dir.path());
    assert_eq!(must(&["consume", "--addr", &node.rpc], b""), b"kept\n");
}
