//! A node that cannot serve says so, and a node whose name does not resolve is not down.

use crate::fixtures::node::{SOON, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::Preloaded;
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait::within;
use seedlog_client::{ApiError, Client, Error, Record};
use std::path::Path;

#[test]
fn a_removed_node_ends_its_tails_and_takes_no_writes_and_no_backups() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &[]);
    let member = &cluster.nodes[0];
    let removed = &cluster.nodes[2];
    let tail = std::thread::scope(|scope| {
        let tail = scope.spawn(|| removed.curl("GET", "/v1/topics/default/tail", ""));
        must(&["cluster", "remove", "--yes", "node-2", "--addr", &member.rpc], b"");
        tail.join().unwrap()
    });
    assert!(tail.body.contains("event: error") && tail.body.contains("NOT_READY"), "{tail:?}");
    within(SOON, || removed.curl("GET", "/readyz", "").body.contains("REMOVED").then_some(()));
    let write = removed.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#);
    assert!(write.status == 503 && write.body.contains("removed from the cluster"), "{write:?}");
    must(&["produce", "--addr", &member.rpc], b"b\n");
    let backup = run(&["backup", "create", dir.path().join("backup").to_str().unwrap(), "--addr", &removed.rpc], b"");
    assert!(!backup.status.success() && text(&backup.stderr).contains("removed from the cluster"), "{backup:?}");
    let read = run(&["consume", "--timeout", "4s", "--addr", &removed.rpc], b"");
    let error = text(&read.stderr).lines().last().map(str::to_owned).unwrap_or_default();
    assert!(!read.status.success() && error.contains("removed from the cluster"), "{read:?}");
}

#[test]
fn a_change_without_a_response_says_that_it_may_still_take_effect() {
    let dir = tempfile::tempdir().unwrap();
    // With this heartbeat, the leader still accepts the change after its followers are paused.
    let cluster = Preloaded::start(dir.path(), "", &["--heartbeat-ms", "1000"]);
    let leader = within(SOON, || cluster.leader(&cluster.nodes[0]));
    let followers = || cluster.nodes.iter().filter(|node| node.rpc != leader.rpc).map(|node| node.pid().to_string());
    for pid in followers() {
        signal("-STOP", &pid);
    }
    let created = run(&["topic", "create", "orders", "--addr", &leader.rpc], b"");
    for pid in followers() {
        signal("-CONT", &pid);
    }
    assert!(created.status.code() == Some(3) && text(&created.stderr).contains("may still take effect"), "{created:?}");
}

#[test]
fn nodes_whose_names_do_not_resolve_form_a_cluster_and_status_says_that_it_works() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &["--advertise-host=log.invalid", "--advertise-ip=127.0.0.1"]);
    let follower = &cluster.nodes[2];
    assert_eq!(follower.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#).status, 200);
    let status =
        within(SOON, || Some(run(&["status", "--addr", &follower.rpc], b"")).filter(|run| run.status.success()));
    assert!(text(&status.stdout).contains("3 of 3 nodes ready"), "{status:?}");
}

/// Starts the founders n0, n1 and so on. Only the first `reachable` ones can be called. Returns their addresses, too.
fn founders(dir: &Path, count: usize, reachable: usize) -> Vec<(String, Process)> {
    let ports: Vec<u16> = (0..count).map(|_| free_ports().0).collect();
    let gossip: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{}", port + 1)).collect();
    let names: Vec<String> = (0..count).map(|at| format!("n{at}")).collect();
    let start = |at: usize| {
        let mut agent = seedlog(&["agent", "--http-addr=none", "--bootstrap-expect", &names.join(","), "--data-dir"]);
        agent.arg(dir.join(&names[at])).args(["--bind-addr", &gossip[at], "--start-join-addrs", &gossip.join(",")]);
        if at >= reachable {
            // The nodes listen on 127.0.0.1, so gossip passes and calls at this host are refused.
            agent.args(["--advertise-host=127.0.0.2", "--advertise-ip=127.0.0.1"]);
        }
        agent.args(["--node-name", &names[at], "--rpc-port", &ports[at].to_string()]);
        (format!("127.0.0.1:{}", ports[at]), Process::start("founder", &mut agent))
    };
    (0..count).map(start).collect()
}

#[test]
fn a_founder_that_reaches_no_other_founder_takes_no_records() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = founders(dir.path(), 3, 0);
    within(SOON, || {
        let produced = run(&["produce", "--timeout=1s", "--addr", &nodes[0].0], b"a\n");
        assert!(!produced.status.success());
        text(&produced.stderr).contains("waiting for n1, n2 (--bootstrap-expect) to vote").then_some(())
    });
}

#[tokio::test]
async fn a_founder_takes_no_forwarded_records_before_a_majority_of_the_founders_votes() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = founders(dir.path(), 4, 2);
    // The leader replicates before it serves. Until it does, a forwarded call fails before it reaches the check.
    for (_, process) in &nodes[..2] {
        within(SOON, || process.log.read().contains("serves gRPC").then_some(()));
    }

    let (follower, process) = &nodes[1];
    within(SOON, || process.log.read().contains("is the leader in term").then_some(()));
    let refused = Client::connect(follower).unwrap().produce(vec![Record::default()]).await.unwrap_err();
    assert!(matches!(refused, Error::Server(ApiError::NoLeader | ApiError::NotReady { .. })), "{refused:?}");
}
