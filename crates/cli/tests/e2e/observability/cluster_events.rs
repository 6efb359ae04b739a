//! What the nodes of a cluster log: one readable line for each event.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, must, seedlog};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait::within;
use serde_json::Value;
use std::time::Duration;

/// The log lines of a node, without their time. Leaves out what is true on a machine that is slow at the moment.
fn logged(cluster: &Cluster, name: &str) -> Vec<String> {
    let start = format!("{name} | 20");
    let said = cluster.stderr();
    let lines = said.lines().filter(|line| line.starts_with(&start)).filter_map(|line| line.split_once("Z "));
    let lines = lines.map(|(_, line)| line.trim_start().to_owned());
    lines.filter(|line| !line.contains("a sync of this node's disk") && !line.contains("gossip was stalled")).collect()
}

fn count(lines: &[String], what: &str) -> usize {
    lines.iter().filter(|line| line.contains(what)).count()
}

#[test]
fn each_change_of_a_cluster_is_one_line() {
    let cluster = Cluster::start(&[]);
    let servers = must(&["cluster", "nodes", "--output", "json", "--addr", cluster.text(0, "rpc_addr")], b"");
    let servers: Vec<Value> = serde_json::from_slice(&servers).unwrap();
    let shown = |name: &str| {
        let server = servers.iter().find(|server| server["name"] == name).unwrap();
        format!("{name} ({})", server["id"].as_str().unwrap())
    };
    let leader = cluster.ready["leader"].as_str().unwrap().to_owned();
    let names = ["node-1", "node-2", "node-3"];
    let [dead, other] = [1, 2].map(|more| names[(cluster.number(&leader) + more) % 3]);
    for name in names {
        let lines = logged(&cluster, name);
        assert!(lines.iter().all(|line| line.starts_with("INFO seedlog_")), "a healthy start: {lines:#?}");
        let leads = if name == leader {
            "this node is the leader in term 1".to_owned()
        } else {
            shown(&leader) + " is the leader"
        };
        assert_eq!(count(&lines, &leads), 1, "{leads}: {lines:#?}");
    }

    signal("-KILL", &cluster.pid(cluster.number(dead)));
    let unreachable = format!("{} is unreachable", shown(dead));
    let saw = |name: &str, what: &str| (count(&logged(&cluster, name), what) > 0).then_some(());
    for name in [&*leader, other] {
        within(SOON, || saw(name, &unreachable));
    }
    // In this time, openraft warned 20 times of failed calls.
    std::thread::sleep(Duration::from_secs(3));
    let warnings = |name: &str| count(&logged(&cluster, name), "WARN ") + count(&logged(&cluster, name), "ERROR ");
    assert_eq!([&*leader, other].map(warnings), [1, 1], "{}", cluster.stderr());

    let _again = Process::start("follower", seedlog(&[]).args(cluster.restart_arguments(cluster.number(dead))));
    let reachable = format!("{} is reachable again", shown(dead));
    for name in [&*leader, other] {
        within(SOON, || saw(name, &reachable));
    }

    signal("-KILL", &cluster.pid(cluster.number(&leader)));
    within(SOON, || saw(other, &format!("{} is unreachable", shown(&leader))));
    within(SOON, || (count(&logged(&cluster, other), "is the leader in term") > 1).then_some(()));
    let lines = logged(&cluster, other);
    assert_eq!([count(&lines, &unreachable), count(&lines, &reachable), warnings(other)], [1, 1, 2], "{lines:#?}");
}

#[test]
fn a_node_logs_where_a_partition_ended_at_its_trim() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\nb\nc\n");
    must(&["topic", "trim", "default", "2", "--yes", "--addr", &node.rpc], b"");
    within(SOON, || node.stderr().contains("partition=0 first_offset=2 next_offset=3").then_some(()));
}
