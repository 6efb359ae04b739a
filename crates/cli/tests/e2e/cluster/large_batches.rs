//! Batches that are large compared with the largest message between two nodes.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{SOON, seedlog};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait::within;
use serde_json::{Value, json};
use std::process::Command;

/// Appends a batch of `records` records of `kib` KiB each, and returns its first offset.
fn append(cluster: &Cluster, number: usize, records: usize, kib: usize) -> Option<u64> {
    let record = json!({ "value_text": "x".repeat(kib << 10) });
    let answer = cluster.http(
        number,
        "POST",
        "/v1/topics/default/records",
        &json!({ "records": vec![record; records] }).to_string(),
    );
    let answered: Value = serde_json::from_str(&answer.body).unwrap();
    answered["offset"].as_u64().filter(|_| answer.status == 200)
}

#[test]
fn a_follower_that_was_down_catches_up_with_batches_of_one_and_a_half_and_three_and_a_half_mebibytes() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(cluster.ready["leader"].as_str().unwrap());
    let follower = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    signal("-KILL", &cluster.pid(follower));
    let again = within(SOON, || {
        let said = cluster.stderr();
        let command = said.split_once("to restart it:\n  seedlog agent ")?.1.lines().next()?;
        Some(format!("exec \"$0\" agent {command}"))
    });
    // The leader keeps the last 16 MiB in memory, and reads the first two batches from its disk. These two and the first
    // batch in memory have more than 8 MiB together.
    let small = append(&cluster, leader, 2, 768).unwrap();
    let appended: Vec<_> = (0..5).map(|_| append(&cluster, leader, 4, 896).unwrap()).collect();
    let last = appended[4];
    assert_eq!((small, last), (0, 18));

    let binary = seedlog(&[]).get_program().to_owned();
    let _node = Process::start("follower", Command::new("sh").arg("-c").arg(again).arg(binary));
    let path = format!("/v1/topics/default/records?offset={last}&max_records=1");
    within(SOON, || {
        let there = std::net::TcpStream::connect(cluster.ready["nodes"][follower]["http_addr"].as_str().unwrap());
        (there.is_ok() && cluster.http(follower, "GET", &path, "").status == 200).then_some(())
    });

    // So the cluster survives the loss of another node.
    signal("-KILL", &cluster.pid(other));
    assert_eq!(within(SOON, || append(&cluster, leader, 1, 1)), last + 4);
}
