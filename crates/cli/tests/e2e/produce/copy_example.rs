//! Kills the client library's example `copy` and starts it again, several times.

use crate::fixtures::node::{Node, must, run};
use seedlog_client::Cluster;
use std::fmt::Write as _;
use std::time::Duration;

#[path = "../../../../client/examples/copy.rs"]
#[allow(dead_code)]
mod example;

const LINES: u64 = 20_000;

/// Stops the copy when `to` has this many records. Returns whether the copy was complete before.
fn copied_until(from: &Node, to: &Node, id: u64, enough: u64) -> bool {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let from = from.rpc.clone();
    let to_addr = to.rpc.clone();
    let copying = runtime.spawn(async move {
        let from = Cluster::connect([from]).unwrap().topic("default").only_partition();
        let to = Cluster::connect([to_addr]).unwrap().topic("default");
        example::copy(&from, &to, id).await
    });
    let last = (enough - 1).to_string();
    while !copying.is_finished()
        && !run(&["consume", "--from", &last, "-n", "1", "--addr", &to.rpc], b"").status.success()
    {}
    let done = copying.is_finished();
    if done {
        assert_eq!(runtime.block_on(copying).unwrap(), Ok(LINES));
    }
    runtime.shutdown_timeout(Duration::ZERO);
    done
}

#[test]
fn a_copy_that_is_ended_again_and_again_has_each_record_once_in_the_end_and_one_more_run_adds_nothing() {
    let from = Node::start_with(&[]);
    let to = Node::start_with(&[]);
    let mut lines = String::new();
    for number in 0..LINES {
        writeln!(lines, "line {number}").unwrap();
    }
    must(&["produce", "--key", "k", "--header", "a=b", "--addr", &from.rpc], lines.as_bytes());
    let registering = async { Cluster::connect([&to.rpc]).unwrap().register_producer().await.unwrap() };
    let id = tokio::runtime::Runtime::new().unwrap().block_on(registering);
    let ended = [1, 2_000, 5_000, 9_000].map(|enough| copied_until(&from, &to, id, enough));
    assert!(ended.contains(&false), "it was done each time");
    for _ in 0..2 {
        assert!(copied_until(&from, &to, id, u64::MAX));
        assert!(must(&["consume", "--addr", &to.rpc], b"") == lines.as_bytes());
    }
    let one = |node: &Node| must(&["consume", "--json", "--from", "7", "-n", "1", "--addr", &node.rpc], b"");
    let [one, other] = [one(&from), one(&to)].map(|line| serde_json::from_slice::<serde_json::Value>(&line).unwrap());
    for field in ["value", "key", "headers"] {
        assert_eq!(one[field], other[field], "{field}");
    }
}
