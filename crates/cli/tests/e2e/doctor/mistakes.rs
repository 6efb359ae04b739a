//! Findings about common operational mistakes.

use crate::fixtures::doctor::{Found, Places, doctor, found, refs};
use crate::fixtures::node::{Node, SOON, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::compile;
use crate::fixtures::wait::within;
use std::process::Command;

/// The clock is wrong by `AHEAD_S`, and each sync of a file takes `SYNC_MS` longer.
const CLOCK_AND_DISK: &str = r#"
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME && result == 0) time->tv_sec += atoi(getenv("AHEAD_S"));
    return result;
}

int fdatasync(int file) {
    usleep(atoi(getenv("SYNC_MS")) * 1000);
    return syscall(SYS_fdatasync, file);
}
"#;

#[test]
fn each_of_six_mistakes_in_a_cluster_is_found_at_its_node_and_nothing_else() {
    let places = Places::new();
    places.certs.issue("tomorrow", &["--node", "--host", "127.0.0.1", "--valid-for", "24h"]);
    let heartbeat = ["--heartbeat-ms", "1000"];
    let first = places.flags(1, "tomorrow");
    let first = Node::agent(&[&refs(&first)[..], &heartbeat].concat(), &[]);
    let second = places.flags(2, "server");
    let _second = Node::start_limited("-n 512", "agent", &[&refs(&second)[..], &heartbeat].concat());
    let library = compile(places.dir.path(), CLOCK_AND_DISK);
    let wrong = [("LD_PRELOAD", library.to_str().unwrap()), ("AHEAD_S", "300"), ("SYNC_MS", "500")];
    let third = places.flags(3, "server");
    let third = Node::agent(&[&refs(&third)[..], &["--heartbeat-ms", "900"]].concat(), &wrong);
    places.wait_for_three_voters(&first);

    let client = places.client(&first.rpc);
    let mut wanted = Found::from([
        found("node-1", "CERTIFICATE_EXPIRES"),
        found("node-2", "FEW_OPEN_FILES"),
        found("node-3", "CLOCK_DIFFERS"),
        found("node-3", "SLOW_DISK"),
        found("", "SETTINGS_DIFFER"),
    ]);
    assert_eq!(doctor(&refs(&client)), wanted);

    third.kill();
    wanted.retain(|(node, _)| node != "node-3");
    wanted.remove(&found("", "SETTINGS_DIFFER"));
    wanted.insert(found("node-3", "NODE_DOWN"));
    // Gossip takes some seconds to notice.
    within(SOON, || (doctor(&refs(&client)) == wanted).then_some(()));
}

#[test]
fn an_address_that_nobody_reaches_and_a_full_disk_are_found() {
    let dir = tempfile::tempdir().unwrap();
    let free = Command::new("df").args(["--output=avail", "-B1"]).arg(dir.path()).output().unwrap().stdout;
    let free: u64 = String::from_utf8(free).unwrap().lines().last().unwrap().trim().parse().unwrap();
    let reserve = (free * 4).to_string();
    let data_dir = dir.path().to_str().unwrap();
    let args = ["--data-dir", data_dir, "--bootstrap", "--node-name", "a", "--reserve-bytes", &reserve];
    let node = Node::agent(&[&args[..], &["--advertise-host", "127.0.0.9"]].concat(), &[]);
    let wanted = Found::from([found("a", "ADDRESS_UNREACHABLE"), found("a", "DISK_FULL")]);
    assert_eq!(doctor(&["--addr", &node.rpc]), wanted);
    let addr = node.rpc.clone();
    node.kill();
    assert_eq!(doctor(&["--addr", &addr]), Found::from([found("", "NO_ANSWER")]));
}

#[test]
fn a_node_that_gossips_with_another_cluster_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _) = free_ports();
    let start = |number: u16, more: &[&str]| {
        let name = format!("node-{number}");
        let port = port + 10 * number;
        let data_dir = dir.path().join(&name).display().to_string();
        let gossip = format!("127.0.0.1:{}", port + 1);
        let own = ["--data-dir", &data_dir, "--node-name", &name, "--rpc-port", &port.to_string(), "--bootstrap"];
        Node::agent(&[&own[..], &["--heartbeat-ms", "2000"], more].concat(), &[("SEEDLOG_BIND_ADDR", &gossip)])
    };
    let one = start(0, &[]);
    assert_eq!(start(1, &[]).terminate(), Some(0));
    let _other = start(1, &["--start-join-addrs", &format!("127.0.0.1:{}", port + 1)]);
    let wanted = Found::from([found("node-1", "OTHER_CLUSTER")]);
    within(SOON, || (doctor(&["--addr", &one.rpc]) == wanted).then_some(()));
    let status = run(&["status", "--addr", &one.rpc], b"");
    assert!(!status.status.success() && text(&status.stdout).contains("belongs to another cluster"));
}
