//! `seedlog consume` during an election, and after the cluster has lost its majority.

use crate::fixtures::agent::Agent;
use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{SOON, must, run, seedlog, text};
use crate::fixtures::process::{Process, is_running, signal};
use crate::fixtures::wait::within;
use std::process::Output;

const ORDERS: &str = "a\nb\nc\nd\ne\n";

/// Writes [`ORDERS`] to two of three partitions, and `x` twice to `default`. The node `survivor` has applied them all.
fn fill(cluster: &Cluster, survivor: usize) {
    let addr = cluster.text(survivor, "rpc_addr");
    must(&["topic", "create", "orders", "--partitions", "3", "--addr", addr], b"");
    let unordered = br#"{"value_text":"a","timestamp_ms":1000}
{"value_text":"b","timestamp_ms":3000}
{"value_text":"c","timestamp_ms":2000}"#;
    must(&["produce", "-t", "orders", "-p", "0", "--json", "--addr", addr], unordered);
    must(&["produce", "-t", "orders", "-p", "2", "--addr", addr], b"d\ne\n");

    // With the second write, the survivor stores a committed index that covers the orders.
    for offset in 0..2 {
        must(&["produce", "--addr", addr], b"x\n");
        cluster.consume(survivor, offset);
    }
}

fn kill(cluster: &Cluster, number: usize) {
    let pid = cluster.pid(number);
    signal("-KILL", &pid);
    within(SOON, || (!is_running(&pid)).then_some(()));
}

fn consume(addr: &str, flags: &str) -> Output {
    let command = format!("consume --timeout 1s --addr {addr} {flags}");
    let args: Vec<&str> = command.split_whitespace().collect();
    run(&args, b"")
}

#[track_caller]
fn assert_unconfirmed(read: &Output, records: &str) {
    assert_eq!(text(&read.stdout), records, "{read:?}");
    assert_eq!(read.status.code(), Some(1), "{read:?}");
    assert!(text(&read.stderr).contains("cannot confirm the end"), "{read:?}");
}

#[test]
fn the_last_node_serves_its_committed_records_and_the_command_says_that_the_end_is_unconfirmed() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let addr = cluster.text(leader, "rpc_addr");
    fill(&cluster, leader);

    kill(&cluster, (leader + 1) % 3);
    kill(&cluster, (leader + 2) % 3);
    // The leader usually still appends this record, but cannot commit it.
    assert_eq!(cluster.produce(leader, "eQ=="), None);

    for (flags, records) in [
        ("", "x\nx\n"),
        ("-t orders", ORDERS),
        ("-t orders --follow", ORDERS),
        ("-t orders -p 2", "d\ne\n"),
        ("-t orders --from 1 -n 2", "b\nc\n"),
        ("-t orders --from 2", "c\n"),
        ("-t orders --from -1", "c\ne\n"),
        ("-t orders --from @3", "b\nd\ne\n"),
        ("-t orders --from @4", "d\ne\n"),
        ("-t orders --until 1", "a\nd\n"),
        ("-t unknown", ""),
    ] {
        assert_unconfirmed(&consume(addr, flags), records);
    }

    let waiting = Process::start("consume", &mut seedlog(&["consume", "-t", "orders", "--addr", addr]));
    within(SOON, || waiting.log.read().contains("waiting for a leader").then_some(()));

    let member = consume(addr, "-t orders --group workers");
    assert!(!member.status.success() && member.stdout.is_empty(), "{member:?}");
}

#[test]
fn a_node_that_restarted_without_a_majority_serves_its_records() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&["--data-dir", dir.path().to_str().unwrap()]);
    fill(&cluster, 0);

    kill(&cluster, 0);
    let arguments = cluster.restart_arguments(0);
    kill(&cluster, 1);
    signal("-KILL", &cluster.pid(2));
    let _survivor = Agent::start(arguments);

    let addrs = [0, 1, 2].map(|number| cluster.text(number, "rpc_addr")).join(",");
    let read = within(SOON, || Some(consume(&addrs, "-t orders")).filter(|read| !read.stdout.is_empty()));
    assert_unconfirmed(&read, ORDERS);
}

#[test]
fn a_read_during_an_election_waits_for_the_new_leader_and_succeeds() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    fill(&cluster, leader);

    kill(&cluster, leader);
    let follower = cluster.text((leader + 1) % 3, "rpc_addr");
    assert_eq!(text(&must(&["consume", "-t", "orders", "--addr", follower], b"")), ORDERS);
}
