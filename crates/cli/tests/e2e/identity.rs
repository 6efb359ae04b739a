//! A name is not an identity, and two clusters are never taken for one.

use crate::cluster::{free_ports, within};
use crate::node::{Node, SOON, members, must, run, seedlog, text};
use crate::process::Process;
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
