//! `seedlog dev --demo`.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::signal;
use crate::fixtures::tls::Certs;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use serde_json::Value;
use std::path::Path;

struct Progress {
    members: usize,
    lag: u64,
    offset_sum: u64,
}

fn progress(user: &User, group: &str) -> Option<Progress> {
    let output = user.command(&format!("group describe {group} --output json")).output().unwrap();
    let group: Value = serde_json::from_slice(&output.stdout).ok()?;
    let offsets = group["partitions"].as_array()?.iter().map(|partition| partition["offset"].as_u64());
    let offset_sum = offsets.sum::<Option<u64>>()?;
    Some(Progress { members: group["members"].as_array()?.len(), lag: group["lag"].as_u64()?, offset_sum })
}

/// Returns when both groups have committed further orders, and the slow one has still fallen behind.
fn wait_for_live_groups(user: &User) {
    let wait =
        |group, is_reached: &dyn Fn(&Progress) -> bool| within(SOON, || progress(user, group).filter(is_reached));
    let billing = wait("billing", &|now| now.offset_sum > 3000 && now.lag < 20);
    let shipping = wait("shipping", &|now| now.lag > 3000);
    wait("billing", &|now| now.members == 3 && now.offset_sum > billing.offset_sum + billing.lag);
    wait("shipping", &|now| now.members == 2 && now.offset_sum > shipping.offset_sum && now.lag > shipping.lag);
}

#[test]
fn the_demo_has_history_and_live_events_and_continues_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let mut node = Node::start_with(&["--demo", "--data-dir", dir.path().to_str().unwrap()]);
        let user = User::of(&node.rpc);
        wait_for_live_groups(&user);

        let orders = user.must("consume -t orders");
        assert!(orders.lines().count() < 7000, "the history of 3,600 orders is written once");
        assert!(orders.lines().all(|order| serde_json::from_str::<Value>(order).unwrap()["items"].is_array()));
        for name in ["orders", "payments", "inventory", "web-logs"] {
            let topic = node.get_json(&format!("/v1/topics/{name}"));
            assert!(topic["age_ms_max"] != 0 || topic["cleanup_policy"] == "compact", "{topic}");
            assert!(topic["partitions"].as_array().unwrap().iter().all(|it| it["next_offset"] != 0), "{topic}");
        }
        assert_eq!(progress(&user, "nightly-report").unwrap().members, 0);

        user.must("topic delete web-logs --yes");
        within(SOON, || node.stderr().contains("the demo continues without web-logs").then_some(()));
        assert_eq!(node.terminate(), Some(0));
        assert_eq!(node.stderr().matches("the demo").count(), 1, "{}", node.stderr());
    }
}

#[test]
#[ignore = "keeps three nodes busy: ci/nightly runs it"]
fn the_demo_of_a_cluster_with_tls_survives_the_loss_of_the_leader() {
    let mut cluster = Cluster::start(&["--demo", "--tls"]);
    let certs = Certs { dir: Path::new(cluster.ready["data_dir"].as_str().unwrap()).join("certs") };
    let leader = cluster.number(cluster.ready["leader"].as_str().unwrap());
    let user = User::of(cluster.text((leader + 1) % 3, "rpc_addr")).with_certificate(&certs, "root-client");

    wait_for_live_groups(&user);
    signal("-KILL", &cluster.pid(leader));
    wait_for_live_groups(&user);
    assert_eq!(cluster.terminate(), Some(0));
}
