//! The metrics of a node, as Prometheus reads them.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, must};
use crate::fixtures::process::signal;
use crate::fixtures::wait::within;

#[test]
fn a_node_shows_its_position_and_the_bytes_that_a_scrub_has_read() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a record\nand another\n");
    must(&["node", "scrub", "--addr", &node.rpc], b"");
    let seen = Metrics::of(&node.http).expect("it is there");
    assert_eq!(["ready", "is_leader", "kept_records", "tail_lost"].map(|name| seen.get(name)), [1.0, 1.0, 2.0, 0.0]);
    assert!(seen.get("scrub_passes_total") >= 1.0 && seen.get("scrubbed_bytes_total") > 0.0, "{seen:?}");
}

#[test]
fn each_node_of_a_cluster_shows_whether_the_others_answer() {
    let cluster = Cluster::start(&[]);
    let metrics = |number: usize| Metrics::of(cluster.text(number, "http_addr")).expect("it is there");
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let dead = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    cluster.produce(other, "YQ==").unwrap();
    let of_peer = |name: &str, number: usize| {
        metrics(leader).get(&format!("{name}{{peer=\"{}\"}}", cluster.text(number, "name")))
    };
    for number in [dead, other] {
        assert_eq!(of_peer("peer_reachable", number), 1.0);
        within(SOON, || (of_peer("peer_lag_entries", number) == 0.0).then_some(()));
        assert_eq!(metrics(number).find("peer_lag_entries"), None);
        let offset = within(SOON, || metrics(number).find("clock_offset_seconds"));
        assert!(offset.abs() < 1.0, "{offset}");
    }
    within(SOON, || (metrics(other).get("gossip_members{state=\"alive\"}") == 3.0).then_some(()));
    // The follower forwards the record, and the leader commits it.
    assert_eq!(metrics(other).get("produced_records_total"), 1.0);
    assert_eq!(metrics(other).get("commit_duration_seconds_count"), 0.0);
    assert!(metrics(leader).get("commit_duration_seconds_count") > 0.0);

    signal("-KILL", &cluster.pid(dead));
    within(SOON, || (of_peer("peer_reachable", dead) == 0.0).then_some(()));
    cluster.produce(leader, "YQ==").unwrap();
    assert!(of_peer("peer_lag_entries", dead) > 0.0);
    assert_eq!((of_peer("peer_reachable", other), metrics(other).get("quorum_reachable")), (1.0, 1.0));
    within(SOON, || (metrics(leader).get("gossip_suspicions_total") >= 1.0).then_some(()));
    signal("-KILL", &cluster.pid(other));
    within(SOON, || (metrics(leader).get("quorum_reachable") == 0.0).then_some(()));
}
