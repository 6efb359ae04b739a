//! Deleted records leave the disks: on request, and after a delay.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::preloaded::json_of;
use crate::fixtures::process::signal;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use std::path::Path;

const SECRET: &str = "deleted-secret";

/// Whether any file below `dir` contains the secret.
fn has_secret(dir: &Path) -> bool {
    std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).any(|path| {
        if path.is_dir() {
            return has_secret(&path);
        }
        // The reserve is large and empty. A running node may remove any other file meanwhile.
        let bytes =
            if path.ends_with("seedlog.reserve") { Vec::new() } else { std::fs::read(path).unwrap_or_default() };
        String::from_utf8_lossy(&bytes).contains(SECRET)
    })
}

/// Leaves a record of a deleted topic between two live ones.
fn delete_secret(addr: &str) {
    for (topic, value) in [("orders", "first"), ("patients", SECRET), ("orders", "second")] {
        must(&["produce", "-t", topic, "-m", value, "-z", "none", "--addr", addr], b"");
    }
    must(&["topic", "delete", "patients", "--yes", "--addr", addr], b"");
}

fn assert_orders_are_intact(addr: &str) {
    assert_eq!(text(&must(&["consume", "orders", "--format", "%o %s\n", "--addr", addr], b"")), "0 first\n1 second\n");
}

#[test]
fn after_a_confirmed_erasure_neither_the_disk_nor_a_new_backup_has_deleted_records() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::start(&data);
    delete_secret(&node.rpc);

    let unconfirmed = run(&["cluster", "erase-deleted", "--addr", &node.rpc], b"");
    assert!(text(&unconfirmed.stderr).contains("nothing was erased"), "{unconfirmed:?}");
    let waiting = json_of(&node, &["cluster", "erasure"]);
    assert!(waiting["oldest_deletion_age_ms"].is_u64() && waiting["is_running"] == false, "{waiting}");
    assert_eq!(waiting["delay_ms"], 30 * 86_400_000_u64);
    assert!(has_secret(&data));

    must(&["cluster", "erase-deleted", "--yes", "--addr", &node.rpc], b"");
    assert!(!has_secret(&data));
    assert!(json_of(&node, &["cluster", "erasure"])["oldest_deletion_age_ms"].is_null());
    assert_orders_are_intact(&node.rpc);

    let backup = dir.path().join("backup");
    must(&["backup", "create", backup.to_str().unwrap(), "--addr", &node.rpc], b"");
    assert!(!has_secret(&backup));
}

#[test]
fn the_delay_runs_out_although_no_record_is_left() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    delete_secret(&node.rpc);
    json_of(&node, &["topic", "delete", "orders", "--yes"]);
    assert!(json_of(&node, &["cluster", "erasure", "--delay", "never"])["delay_ms"].is_null());
    let unconfirmed = run(&["cluster", "erasure", "--delay", "1s", "--addr", &node.rpc], b"");
    assert!(text(&unconfirmed.stderr).contains("nothing was changed"), "{unconfirmed:?}");
    let too_short = run(&["cluster", "erasure", "--yes", "--delay", "0s", "--addr", &node.rpc], b"");
    assert!(text(&too_short.stderr).contains("at least one second"), "{too_short:?}");
    assert!(has_secret(dir.path()));

    json_of(&node, &["cluster", "erasure", "--yes", "--delay", "2s"]);
    within(SOON, || json_of(&node, &["cluster", "erasure"])["oldest_deletion_age_ms"].is_null().then_some(()));
    assert!(!has_secret(dir.path()));
}

#[test]
fn a_member_that_has_not_erased_is_named_and_becomes_overdue() {
    let cluster = Cluster::start(&[]);
    let dir = Path::new(cluster.ready["data_dir"].as_str().unwrap());
    let leader = cluster.number(cluster.ready["leader"].as_str().unwrap());
    let addr = cluster.text(leader, "rpc_addr");
    let paused = (leader + 1) % 3;
    delete_secret(addr);
    assert_orders_are_intact(cluster.text(paused, "rpc_addr"));
    signal("-STOP", &cluster.pid(paused));

    let stalled = run(&["cluster", "erase-deleted", "--yes", "--timeout", "5s", "--addr", addr], b"");
    let said = text(&stalled.stderr);
    assert_eq!(stalled.status.code(), Some(1), "{stalled:?}");
    assert!(said.contains(cluster.text(paused, "name")) && said.contains("does not respond"), "{said}");
    assert!(has_secret(dir));

    must(&["cluster", "erasure", "--yes", "--delay", "1s", "--addr", addr], b"");
    let status = || text(&run(&["status", "--addr", addr], b"").stdout);
    within(SOON, || status().contains("the erasure of deleted records is overdue").then_some(()));

    signal("-CONT", &cluster.pid(paused));
    must(&["cluster", "erase-deleted", "--yes", "--addr", addr], b"");
    assert!(!has_secret(dir));
    assert!(!status().contains("overdue"));
    assert_orders_are_intact(cluster.text(paused, "rpc_addr"));
}

#[test]
fn a_restored_cluster_completes_the_erasure_of_its_backup() {
    let dir = tempfile::tempdir().unwrap();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|name| dir.path().join(name));
    let node = Node::start(&data);
    delete_secret(&node.rpc);
    // The backup is taken while an erasure waits for it.
    json_of(&node, &["cluster", "erasure", "--yes", "--delay", "3s"]);
    within(SOON, || (json_of(&node, &["cluster", "erasure"])["is_running"] == true).then_some(()));
    json_of(&node, &["cluster", "erasure", "--delay", "never"]);
    json_of(&node, &["backup", "create", backup.to_str().unwrap()]);

    must(&["backup", "restore", backup.to_str().unwrap(), restored.to_str().unwrap()], b"");
    let node = Node::start(&restored);
    json_of(&node, &["cluster", "erasure", "--yes", "--delay", "1s"]);
    within(SOON, || json_of(&node, &["cluster", "erasure"])["oldest_deletion_age_ms"].is_null().then_some(()));
    assert!(!has_secret(&restored));
    assert_orders_are_intact(&node.rpc);
}

#[test]
fn an_erasure_removes_the_values_of_deleted_keys_or_names_the_topics_that_keep_them() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    for (topic, value, lag_ms) in [("customers", SECRET, 0), ("lagging", "spared", 3_600_000)] {
        user.must(&format!("topic create {topic} --cleanup-policy compact --config min.compaction.lag.ms={lag_ms}"));
        user.must(&format!("produce -t {topic} -k ann -m {value} -z none"));
        user.must(&format!("produce -t {topic} -k bob -m old"));
        user.must(&format!("topic delete-key {topic} ann --yes"));
        user.must(&format!("produce -t {topic} -k bob -m new"));
    }

    user.fails("cluster erase-deleted --yes", 1, "\"lagging\": a tombstone is younger than the topic's min.compaction");
    assert!(!has_secret(&node.data_dir));
    assert_eq!(user.must("consume customers --format %o:%k,"), "1:bob,2:ann,3:bob,");

    user.must("topic set lagging --config min.compaction.lag.ms=0 --yes");
    assert!(user.must("cluster erase-deleted --yes").contains("partly trimmed batches"));
    assert!(!user.must("consume lagging").contains("spared"));
}

#[test]
fn an_automatic_erasure_removes_the_values_of_deleted_keys() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create customers --cleanup-policy compact");
    user.must(&format!("produce -t customers -k ann -m {SECRET} -z none"));
    user.must("topic delete-key customers ann --yes");
    delete_secret(&node.rpc);
    user.must("cluster erasure --delay 1s --yes");
    within(SOON, || (!has_secret(&node.data_dir)).then_some(()));
}
