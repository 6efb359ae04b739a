//! A name is not an identity, and two clusters are never taken for one.

use crate::fixtures::node::{Node, SOON, members, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::Process;
use crate::fixtures::wait::within;
use seedlog_client::{Cluster, ClusterOptions, Record, Start};
use std::time::Duration;

#[test]
fn a_second_node_with_one_name_is_refused_and_a_member_can_get_another_name() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [first, second] = dirs.each_ref().map(|dir| dir.path().to_str().unwrap());
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let start =
        |name| Node::agent(&["--data-dir", first, "--bootstrap", "--bind-addr", &gossip, "--node-name", name], &[]);
    let node = start("ubuntu");
    let mut agent = seedlog(&["agent", "--data-dir", second, "--node-name", "ubuntu", "--start-join-addrs", &gossip]);
    let mut twin = Process::start("twin", agent.args(["--bind-addr=127.0.0.1:0", "--rpc-port=0", "--http-addr=none"]));
    assert_eq!(within(SOON, || twin.child.try_wait().unwrap()).code(), Some(2));
    assert!(twin.log.read().contains(&format!("the running node at {gossip} has the name \"ubuntu\", too")));

    node.kill();
    let node = start("renamed");
    within(SOON, || matches!(&members(&node.rpc)[..], [only] if only["name"] == "renamed").then_some(()));
}

#[test]
fn two_nodes_with_bootstrap_do_not_begin_two_clusters() {
    let addrs = [(); 2].map(|()| format!("127.0.0.1:{}", free_ports().0 + 1));
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let nodes = [0, 1].map(|at| {
        let mut agent = seedlog(&["agent", "--bootstrap", "--rpc-port=0", "--http-addr=none", "--data-dir"]);
        agent.arg(dirs[at].path()).args(["--bind-addr", &addrs[at], "--start-join-addrs", &addrs[1 - at]]);
        Process::start("founder", agent.arg(format!("--node-name=n{at}")))
    });
    for node in &nodes {
        within(SOON, || node.log.read().contains("start only one node with --bootstrap").then_some(()));
    }
}

#[test]
fn a_command_refuses_the_servers_of_two_clusters() {
    let nodes = [(); 2].map(|()| Node::start_with(&[]));
    let both = format!("{},{}", nodes[0].rpc, nodes[1].rpc);
    // On a busy machine, the second answer may come too late.
    let says = |command: &[&str], wanted| {
        let output = run(&[command, &[&*both]].concat(), b"");
        (!output.status.success() && text(&[output.stdout, output.stderr].concat()).contains(wanted)).then_some(())
    };
    within(SOON, || says(&["produce", "--addr"], "the nodes belong to different clusters"));
    within(SOON, || says(&["mirror", "--status", "--addr", &nodes[0].rpc, "--from"], "to different clusters"));
    within(SOON, || says(&["doctor", "--addr"], "OTHER_CLUSTER"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_neither_reads_nor_writes_when_another_cluster_has_taken_the_address() {
    let port = free_ports().0.to_string();
    let start = || Node::start_with(&["--rpc-port", &port]);
    let node = start();
    // The clients do not ask for the members again before their next call.
    let options =
        ClusterOptions { call_timeout: Duration::from_secs(2), refresh_every: SOON, ..ClusterOptions::default() };
    let [reader, writer] = [(); 2].map(|()| Cluster::connect_with([&node.rpc], options.clone()).unwrap());
    reader.ready(SOON).await.unwrap();
    writer.ready(SOON).await.unwrap();
    node.kill();
    let node = start();
    must(&["produce", "--addr", &node.rpc], b"foreign\n");

    let read = reader.topic("default").only_partition().tail(Start::Offset(0)).next().await.unwrap_err().to_string();
    let written = writer.topic("default").produce(Record::default()).await.unwrap_err().to_string();
    assert!(read.contains("another cluster") && written.contains("another cluster"), "{read}; {written}");
    assert_eq!(must(&["consume", "--addr", &node.rpc], b""), b"foreign\n");
}
