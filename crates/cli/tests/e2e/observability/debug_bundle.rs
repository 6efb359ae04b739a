//! `seedlog debug bundle`.

use crate::fixtures::node::{Node, run, text};

#[test]
fn a_debug_bundle_replaces_no_file() {
    let node = Node::start_with(&[]);
    let identity = node.data_dir.join("identity");
    let output = run(&["debug", "bundle", identity.to_str().unwrap(), "--addr", &node.rpc], b"");
    assert!(text(&output.stderr).contains("already exists"), "{output:?}");
    // The node itself writes the file once more, soon after its first start.
    assert!(std::fs::read(&identity).unwrap().starts_with(b"SLIDENT"));
}

#[test]
fn a_bundle_without_the_data_of_any_node_is_no_success() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("bundle");
    let output = run(&["debug", "bundle", file.to_str().unwrap(), "--addr", "127.0.0.1:1"], b"");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(std::fs::read_to_string(file).unwrap().contains("127.0.0.1:1"));
}
