//! The data directory of a single node goes back to an earlier copy. The cluster id, terms and offsets then repeat.

use crate::cluster::free_ports;
use crate::node::{Node, SOON, must, run, text};
use futures_util::future::join;
use seedlog_client::{Cluster, ConsumerOptions, Error, Start, TailError};
use seedlog_runtime::clock;
use std::process::Command;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn tails_consumers_and_backups_do_not_continue_in_another_history() {
    let dir = tempfile::tempdir().unwrap();
    let [data, copy, target] = ["data", "copy", "backup"].map(|name| dir.path().join(name).display().to_string());
    let port = free_ports().0.to_string();
    let rpc = format!("127.0.0.1:{port}");
    let start = |data_dir: &str| Node::start_with(&["--data-dir", data_dir, "--rpc-port", &port]);
    let produce = |line: &[u8]| must(&["produce", "--addr", &rpc], line);
    let backup = ["backup", "create", &target, "--addr", &rpc];
    assert_eq!(start(&data).terminate(), Some(0));
    assert!(Command::new("cp").args(["-r", &data, &copy]).status().unwrap().success());

    let node = start(&data);
    let file = dir.path().join("lines");
    std::fs::write(&file, "old\n").unwrap();
    let resume = ["produce", "--resume", file.to_str().unwrap(), "--addr", &rpc];
    must(&resume, b"");
    must(&backup, b"");
    let cluster = Cluster::connect([&rpc]).unwrap();
    let (mut one, mut all) = (cluster.tail(Start::Earliest), cluster.topic_tail(Start::Earliest));
    let mut next = async || {
        let both = async { [one.next().await, all.next().await.map_err(|failed| failed.error)] };
        clock::timeout(SOON, both).await.unwrap().map(|read| read.map(|record| text(&record.value)))
    };
    assert_eq!(next().await, ["old"; 2].map(|value| Ok(value.to_owned())));
    let mut member = cluster.consumer("g", ConsumerOptions::default()).await.unwrap();
    while member.poll(1).await.unwrap().is_empty() {}
    // These two have read no record. Each waits for one.
    let (mut late_one, mut late_all) = (cluster.tail(Start::Latest), cluster.topic_tail(Start::Latest));
    let mut late = async |wait| {
        let both = join(clock::timeout(wait, late_one.next()), clock::timeout(wait, late_all.next())).await;
        [both.0.ok(), both.1.ok().map(|read| read.map_err(|failed| failed.error))].map(|read| read?.err())
    };
    assert_eq!(late(Duration::from_secs(2)).await, [None, None]);
    node.kill();

    let _node = start(&copy);
    let lost = [0; 2].map(|offset| Err(Error::OtherHistory { offset }));
    assert_eq!(next().await, lost, "the partition ends earlier");
    assert!(text(&run(&resume, b"").stderr).contains("no longer has the offset 0 in partition 0"));
    for _ in 0..4 {
        produce(b"new\n");
    }
    assert_eq!(next().await, lost, "the partition has another record");
    assert_eq!(late(SOON).await, lost.clone().map(Result::err));
    // The copy does not know the member. After its join, the error comes from its task and not from a read.
    let ended = Err(TailError { partition: None, error: Error::OtherHistory { offset: 0 } });
    clock::timeout(SOON, async { while member.poll(1).await != ended {} }).await.unwrap();
    let refused = run(&backup, b"");
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stderr).contains("has lost committed entries"), "{}", text(&refused.stderr));

    // A trimmed record cannot be compared.
    must(&["topic", "trim", "default", "1", "--yes", "--addr", &rpc], b"");
    assert_eq!(next().await, ["new"; 2].map(|value| Ok(value.to_owned())));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_does_not_commit_its_place_in_another_history() {
    let dir = tempfile::tempdir().unwrap();
    let [data, copy] = ["data", "copy"].map(|name| dir.path().join(name).display().to_string());
    let port = free_ports().0.to_string();
    let start = |data_dir: &str| Node::start_with(&["--data-dir", data_dir, "--rpc-port", &port]);
    let node = start(&data);
    let options = ConsumerOptions { commit_every: 10 * SOON, session_timeout: SOON, ..ConsumerOptions::default() };
    let cluster = Cluster::connect([&node.rpc]).unwrap();
    let mut member = cluster.consumer("g", options).await.unwrap();
    while member.partitions().is_empty() {
        member.poll(1).await.unwrap();
    }
    // The node is idle, and the copy knows the member.
    assert!(Command::new("cp").args(["-r", &data, &copy]).status().unwrap().success());
    must(&["produce", "--addr", &node.rpc], b"old\n");
    while member.poll(1).await.unwrap().is_empty() {}
    node.kill();

    let node = start(&copy);
    must(&["produce", "--addr", &node.rpc], b"new\nnew\n");
    assert_eq!(member.close().await, Err(Error::OtherHistory { offset: 0 }));
    assert_eq!(cluster.committed("g").await.unwrap().partitions[0].offset, Some(0));
}

#[test]
fn a_backup_that_ends_with_a_blank_entry_does_not_continue_in_another_history() {
    let dir = tempfile::tempdir().unwrap();
    let [data, copy, target] = ["data", "copy", "backup"].map(|name| dir.path().join(name).display().to_string());
    let start = |data_dir: &str| Node::start_with(&["--data-dir", data_dir]);
    assert_eq!(start(&data).terminate(), Some(0));
    assert!(Command::new("cp").args(["-r", &data, &copy]).status().unwrap().success());
    let [_, second] = [(data, "old"), (copy, "new")].map(|(data_dir, value)| {
        let mut node = start(&data_dir);
        must(&["produce", "-m", value, "--addr", &node.rpc], b"");
        assert_eq!(node.terminate(), Some(0));
        // Both logs now end with the blank entry of the same term.
        let node = start(&data_dir);
        let output = run(&["backup", "create", &target, "--addr", &node.rpc], b"");
        assert_eq!(output.status.success(), value == "old", "{output:?}");
        text(&output.stderr)
    });
    assert!(second.contains("has lost committed entries"), "{second}");
}
