//! A trim deletes records that a running `seedlog consume` has not reached yet.

use crate::fixtures::node::{Node, must, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::json_of;
use std::io::Read as _;
use std::process::Stdio;

#[test]
fn a_reader_whose_records_were_trimmed_is_told_an_offset_that_exists() {
    let node = Node::start_with(&[]);
    // More than the buffers between the node and the reader take.
    must(&["produce", "--addr", &node.rpc], format!("{}\n", "x".repeat(500_000)).repeat(80).as_bytes());
    let mut consume = seedlog(&["consume", "--addr", &node.rpc]);
    let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    json_of(&node, &["topic", "trim", "default", "79", "--yes"]);
    let stderr = text(&reader.wait_with_output().unwrap().stderr);
    assert!(stderr.contains("..79 were trimmed, and `--from 79` continues"), "{stderr}");
}

#[test]
fn a_reader_of_several_partitions_notices_a_trim_and_another_history_before_a_later_one() {
    let dir = tempfile::tempdir().unwrap();
    let [data, copy] = ["data", "copy"].map(|name| dir.path().join(name).display().to_string());
    let port = free_ports().0.to_string();
    let start = |data_dir: &str| Node::start_with(&["--data-dir", data_dir, "--rpc-port", &port]);
    let mut node = start(&data);
    let rpc = node.rpc.clone();
    json_of(&node, &["topic", "create", "t", "--partitions=2"]);
    must(&["produce", "-tt", "-p1", "--addr", &rpc], b"a\nb\nc\n");
    assert_eq!(node.terminate(), Some(0));
    assert!(std::process::Command::new("cp").args(["-r", &data, &copy]).status().unwrap().success());
    let node = start(&data);
    // The reader has this record whole, and waits for its stdout.
    must(&["produce", "-tt", "-p0", "--addr", &rpc], "x".repeat(500_000).as_bytes());
    let begin = || {
        let mut consume = seedlog(&["consume", "-tt", "--timeout=30s", "--addr", &rpc]);
        let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        reader
    };
    let first = begin();
    let second = begin();

    json_of(&node, &["topic", "trim", "t", "2", "-p1", "--yes"]);
    let output = first.wait_with_output().unwrap();
    let stderr = text(&output.stderr);
    assert!(output.status.success() && output.stdout.ends_with(b"x\nc\n"), "{stderr}");
    assert!(stderr.contains("offsets 0..2 were deleted"), "{stderr}");

    node.kill();
    let _node = start(&copy);
    let output = second.wait_with_output().unwrap();
    assert!(output.status.code() == Some(1) && output.stdout.ends_with(b"x\n"), "{}", text(&output.stderr));
}

#[test]
fn a_tail_of_many_partitions_notices_a_trim_of_one_that_it_has_not_begun() {
    let node = Node::start_with(&[]);
    json_of(&node, &["topic", "create", "t", "--partitions=40"]);
    for partition in 0..40 {
        let lines = format!("{}\nlast\n", "x".repeat(100_000));
        must(&["produce", "-tt", &format!("-p{partition}"), "--addr", &node.rpc], lines.as_bytes());
    }
    let readers = ["earliest", "-1h"].map(|from| {
        let mut consume = seedlog(&["consume", "-tt", "-f", "-n79", "--from", from, "--addr", &node.rpc]);
        let mut reader = consume.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        reader
    });
    json_of(&node, &["topic", "trim", "t", "1", "-p39", "--yes"]);
    for (reader, said) in readers.into_iter().zip(["offsets 0..1 were deleted", "the records 0..1 were trimmed"]) {
        let stderr = text(&reader.wait_with_output().unwrap().stderr);
        assert!(stderr.contains(said), "{stderr}");
    }
}
