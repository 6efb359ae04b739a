//! A command deletes nothing without confirmation, and its exit code says what happened.

use crate::fixtures::node::{Node, must, run, seedlog, text};
use crate::fixtures::preloaded::json_of;
use serde_json::json;
use std::os::unix::process::CommandExt as _;

#[test]
fn without_a_terminal_nothing_is_deleted_without_yes() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    let limits = json_of(&node, &["topic", "set", "default", "--max-age", "7d"]);
    for (args, amount) in [
        (&["topic", "trim", "default", "2"][..], "to delete 2 of the "),
        (&["topic", "set", "default", "--max-bytes", "10"], "to delete the oldest records, up to about "),
        (&["topic", "set", "default", "--max-age", "1s"], "to delete the records older than 1s (at most 2 records)"),
    ] {
        let refused = run(&[args, &["--addr", &node.rpc]].concat(), b"n\n");
        let stderr = text(&refused.stderr);
        assert!(refused.status.code() == Some(2) && stderr.contains(amount) && stderr.contains("--yes"), "{stderr}");
    }
    let log = json_of(&node, &["topic", "describe", "default"]);
    assert_eq!((&log["records"], &log["retention"]), (&json!(2), &limits["retention"]));
}

#[test]
fn a_change_succeeds_although_its_result_cannot_be_printed_and_a_question_fails() {
    let node = Node::start_with(&[]);
    for (args, code, said) in [
        (&["produce", "-m", "a"][..], 0, "1 record acknowledged"),
        (&["topic", "trim", "default", "1", "--yes"], 0, "the first offset is 1"),
        (&["topic", "describe", "default"], 1, "cannot write to stdout"),
    ] {
        let full = std::fs::File::create("/dev/full").unwrap();
        let output = seedlog(args).args(["--addr", &node.rpc]).stdout(full).output().unwrap();
        assert!(output.status.code() == Some(code) && text(&output.stderr).contains(said), "{output:?}");
    }
}

#[test]
fn a_closed_stdin_is_no_empty_input() {
    let node = Node::start_with(&[]);
    for args in [&["produce"][..], &["produce", "--whole"]] {
        let mut closed = seedlog(args);
        closed.args(["--addr", &node.rpc]);
        // SAFETY: the child only closes a descriptor.
        unsafe {
            closed.pre_exec(|| {
                libc::close(libc::STDIN_FILENO);
                Ok(())
            });
        }
        assert_eq!(closed.output().unwrap().status.code(), Some(1), "{args:?}");
    }
    assert_eq!(json_of(&node, &["topic", "describe", "default"])["records"], 0);
}
