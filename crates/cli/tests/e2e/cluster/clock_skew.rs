//! The wall clock of a leader is wrong for a moment. The age of records is counted, so no record is deleted.

use crate::fixtures::node::{Node, SOON, must, text};
use crate::fixtures::preloaded::{Preloaded, compile, partition_of};
use crate::fixtures::wait::within;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The wall clock of the chosen process is 30 days ahead.
const CLOCK_AHEAD: &str = r#"
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && result == 0 && is_chosen()) time->tv_sec += 30 * 24 * 3600;
    return result;
}
"#;

#[test]
fn a_leader_whose_clock_is_a_month_ahead_for_a_moment_deletes_nothing_and_retention_continues() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), CLOCK_AHEAD, &["--segment-bytes-max", "64KiB"]);
    let nodes = &cluster.nodes;
    let produce = |lines: usize| {
        let lines: String = (0..lines).map(|n| format!("{n} {}\n", "x".repeat(1000))).collect();
        must(&["produce", "--addr", &nodes[0].rpc], lines.as_bytes());
    };
    must(&["topic", "set", "default", "--max-age", "7d", "--addr", &nodes[0].rpc], b"");
    produce(400);

    let leader = cluster.leader(&nodes[0]).unwrap();
    cluster.choose(leader, true);
    produce(1);
    // The leader checks the retention once a second.
    std::thread::sleep(Duration::from_secs(3));
    cluster.choose(leader, false);
    produce(1);

    for node in nodes {
        assert_eq!(partition_of(node)["first_offset"], 0);
        assert!(text(&must(&["consume", "-n", "1", "--addr", &node.rpc], b"")).starts_with("0 x"));
    }
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let last_ms = partition_of(leader)["last_time_ms"].as_u64().unwrap();
    assert!(last_ms <= now_ms + 60_000, "the log's time is {} ms ahead", last_ms - now_ms);

    must(&["topic", "set", "default", "--max-age", "1s", "--yes", "--addr", &nodes[0].rpc], b"");
    within(SOON, || (partition_of(leader)["first_offset"] != 0).then_some(()));
}

#[test]
fn the_doctor_finds_a_log_whose_time_is_ahead_of_the_clock_of_its_only_node() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), CLOCK_AHEAD);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &environment);
    let is_found = || node.curl("GET", "/v1/doctor", "").body.contains("CLOCK_BEHIND_LOG");
    let chosen = dir.path().join(node.pid().to_string());
    std::fs::write(&chosen, "").unwrap();
    must(&["produce", "--addr", &node.rpc], b"a\n");
    assert!(!is_found());
    std::fs::remove_file(chosen).unwrap();
    assert!(is_found());
}
