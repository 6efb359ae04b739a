//! The disk of a leader finishes no sync for a while. The followers are a majority and would continue without it.

use crate::fixtures::memory::sample;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, members, must, run, seedlog, text};
use crate::fixtures::preloaded::{Preloaded, STALLED_DISK, compile};
use crate::fixtures::process::Process;
use crate::fixtures::raw_codec::Raw;
use crate::fixtures::wait::within;
use bytes::Bytes;
use prost::Message as _;
use seedlog_api::v1::{ProduceRequest, Record};
use seedlog_client::Dialer;
use tonic::client::Grpc;

/// What the clients send to the leader while its disk is stalled.
const OFFERED_MIB: usize = 512;
/// The limit for records that are not on the disk, what the node keeps of the log in memory, and the buffers of
/// connections.
const GROWTH_MIB_MAX: usize = 200;

fn resident_mib(node: &Node) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<usize>().unwrap() / 1024
}

fn readyz(node: &Node) -> (u16, String) {
    let answer = node.curl("GET", "/readyz", "");
    (answer.status, answer.body)
}

#[test]
#[ignore = "replicates 512 MiB: ci/nightly runs it"]
fn a_leader_whose_disk_stalls_takes_little_memory_says_so_and_transfers_the_leadership_until_the_disk_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), STALLED_DISK, &[]);
    let stalled = cluster.leader(&cluster.nodes[0]).unwrap();
    let other = cluster.nodes.iter().find(|node| node.rpc != stalled.rpc).unwrap();
    must(&["produce", "--addr", &stalled.rpc], b"before\n");
    let before_mib = resident_mib(stalled);

    cluster.choose(stalled, true);
    let lines = format!("{}\n", "x".repeat((1 << 20) / 64 - 1)).repeat(64 * OFFERED_MIB / 4);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            // The leader takes only some of these lines.
            scope.spawn(|| run(&["produce", "--timeout", "5s", "--addr", &stalled.rpc], lines.as_bytes()));
        }
    });
    let grown_mib = resident_mib(stalled).saturating_sub(before_mib);
    assert!(grown_mib < GROWTH_MIB_MAX, "the leader grew by {grown_mib} MiB");

    let said = within(SOON, || Some(readyz(stalled)).filter(|(status, _)| *status == 503)).1;
    assert!(
        said.contains("DISK_STALLED") && said.contains("the disk has not finished a read or a write for"),
        "{said}"
    );
    let successor = within(SOON, || cluster.leader(other).filter(|leader| leader.rpc != stalled.rpc));
    must(&["produce", "--addr", &successor.rpc], b"meanwhile\n");
    // The command `produce` would find the new leader.
    let refused = stalled.curl("POST", "/", r#"{"record":{"value":"YQ=="}}"#);
    assert_eq!(refused.status, 503, "{}", refused.body);
    assert!(refused.body.contains("the disk has not finished a read or a write for"), "{}", refused.body);
    let members = members(&stalled.rpc);
    let own = members.iter().find(|member| member["rpc_addr"] == stalled.rpc.as_str()).unwrap();
    assert!(own["not_ready"].as_str().unwrap().starts_with("the disk has not finished"), "{own}");

    cluster.choose(stalled, false);
    within(SOON, || (readyz(stalled).0 == 200).then_some(()));
    must(&["produce", "--addr", &stalled.rpc], b"after\n");
}

/// The chosen process gets no answer about the free space, as from a network file system that hangs.
const HANGING_STATVFS: &str = r#"
#include <dlfcn.h>

int statvfs(const char *path, void *found) {
    while (is_chosen()) usleep(10000);
    return ((int (*)(const char *, void *))dlsym(RTLD_NEXT, "statvfs"))(path, found);
}
"#;

#[test]
fn an_idle_leader_whose_file_system_hangs_transfers_the_leadership_and_can_be_stopped() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Preloaded::start(dir.path(), &[STALLED_DISK, HANGING_STATVFS].concat(), &[]);
    let stalled = cluster.leader(&cluster.nodes[0]).unwrap();
    let other = cluster.nodes.iter().find(|node| node.rpc != stalled.rpc).unwrap();
    cluster.choose(stalled, true);
    within(SOON, || cluster.leader(other).filter(|leader| leader.rpc != stalled.rpc));
    assert!(readyz(stalled).1.contains("DISK_STALLED"));
    assert_eq!(stalled.curl("GET", "/metrics", "").status, 200);
    assert!(stalled.curl("GET", "/v1/doctor", "").body.contains("the disk has not finished"));
    must(&["produce", "--addr", &other.rpc], b"a\n");

    let pid = stalled.pid();
    let stalled = cluster.nodes.iter_mut().find(|node| node.pid() == pid).unwrap();
    assert_eq!(stalled.terminate(), Some(1));
    assert!(stalled.stderr().contains("did not stop within"));
}

/// No write of the chosen process to stderr ends, as if stderr were a file on the stalled disk.
const HANGING_STDERR: &str = r#"
ssize_t write(int file, const void *bytes, size_t count) {
    if (file == 2) wait_for_the_disk();
    return syscall(SYS_write, file, bytes, count);
}
"#;

#[test]
fn an_idle_leader_whose_syncs_and_log_lines_hang_transfers_the_leadership() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), &[STALLED_DISK, HANGING_STDERR].concat(), &[]);
    let stalled = cluster.leader(&cluster.nodes[0]).unwrap();
    let other = cluster.nodes.iter().find(|node| node.rpc != stalled.rpc).unwrap();
    cluster.choose(stalled, true);
    within(SOON, || cluster.leader(other).filter(|leader| leader.rpc != stalled.rpc));
    assert!(readyz(stalled).1.contains("DISK_STALLED"));
}

#[test]
fn an_idle_leader_is_not_ready_while_stalled_and_silent_followers_leave_it_no_majority() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Preloaded::start(dir.path(), STALLED_DISK, &[]);
    let leader = cluster.leader(&cluster.nodes[0]).unwrap().pid();
    cluster.nodes.sort_by_key(|node| node.pid() != leader);
    let is_stuck = |leader: &Node| readyz(leader).1.contains("REPLICATION_STUCK").then_some(());
    for follower in &cluster.nodes[1..] {
        cluster.choose(follower, true);
    }
    within(SOON, || is_stuck(&cluster.nodes[0]));
    cluster.choose(&cluster.nodes[1], false);
    within(SOON, || (readyz(&cluster.nodes[0]).0 == 200).then_some(()));
    drop(cluster.nodes.remove(1));
    within(SOON, || is_stuck(&cluster.nodes[0]));
}

#[test]
fn a_voter_is_not_removed_if_the_majority_would_depend_on_a_stalled_follower() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), STALLED_DISK, &[]);
    let leader = cluster.leader(&cluster.nodes[0]).unwrap();
    let followers: Vec<usize> = (0..3).filter(|number| cluster.nodes[*number].rpc != leader.rpc).collect();
    let stalled = followers[0];
    let healthy = followers[1];
    cluster.choose(&cluster.nodes[stalled], true);
    must(&["produce", "--addr", &leader.rpc], b"a\n");
    let reachable = format!("peer_reachable{{peer=\"node-{stalled}\"}}");
    within(SOON, || (Metrics::of(&leader.http)?.get(&reachable) == 0.0).then_some(()));

    let refused = run(&["cluster", "remove", "--yes", &format!("node-{healthy}"), "--addr", &leader.rpc], b"");
    assert!(text(&refused.stderr).contains("the cluster would stop"), "{refused:?}");
    must(&["produce", "--addr", &leader.rpc], b"b\n");
}

#[test]
fn a_follower_is_not_ready_while_the_disks_of_its_leader_and_of_the_other_follower_are_stalled() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), STALLED_DISK, &[]);
    let leader = cluster.leader(&cluster.nodes[0]).unwrap();
    let followers: Vec<&Node> = cluster.nodes.iter().filter(|node| node.rpc != leader.rpc).collect();
    cluster.choose(followers[0], true);
    must(&["produce", "--addr", &leader.rpc], b"a\n");
    cluster.choose(leader, true);
    assert!(!run(&["produce", "--timeout", "2s", "--addr", &leader.rpc], b"b\n").status.success());
    within(SOON, || readyz(followers[1]).1.contains("REPLICATION_STUCK").then_some(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unanswered_requests_keep_only_the_last_value_of_a_repeated_field() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), STALLED_DISK);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &environment);
    must(&["produce", "--addr", &node.rpc], b"a\n");
    std::fs::write(dir.path().join(node.pid().to_string()), "").unwrap();

    let named = |topic| ProduceRequest { topic, record: Some(Record::default()), ..ProduceRequest::default() };
    let message = ["x".repeat(1 << 20), "default".to_owned()].map(|topic| named(topic).encode_to_vec()).concat();
    let requests = tokio_stream::iter(vec![Bytes::from(message); OFFERED_MIB]);
    let mut grpc = Grpc::new(Dialer::default().channel(&node.rpc).unwrap());
    grpc.ready().await.unwrap();
    let path = "/log.v1.Log/ProduceStream".parse().unwrap();
    let _answers = grpc.streaming(tonic::Request::new(requests), path, Raw).await.unwrap();
    within(SOON, || readyz(&node).1.contains("DISK_STALLED").then_some(()));
    let peak = sample(node.pid()).peak;
    assert!(peak < GROWTH_MIB_MAX as f64, "{peak} MiB");
}

#[test]
fn an_idle_node_replaces_a_removed_reserve_and_stops_without_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &[]);
    // The probe has opened the reserve when it has written to it.
    let written = || std::fs::metadata(data.join("seedlog.reserve")).and_then(|it| it.modified()).ok();
    let is_probed = || {
        let first = within(SOON, written);
        within(SOON, || written().filter(|time| *time != first));
    };
    is_probed();
    std::fs::remove_file(data.join("seedlog.reserve")).unwrap();
    is_probed();
    std::fs::rename(&data, dir.path().join("moved")).unwrap();
    within(SOON, || node.stderr().contains("the node has stopped").then_some(()));
}

/// The chosen process cannot remove a store.
const HANGING_UNLINK: &str = r#"
#include <fcntl.h>
#include <string.h>

int unlink(const char *path) {
    while (strstr(path, ".store") && is_chosen()) usleep(10000);
    return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}
"#;

#[test]
fn a_node_that_cannot_remove_its_trimmed_segments_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), HANGING_UNLINK);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let args = ["--bootstrap", "--segment-bytes-max=1MiB", "--data-dir", data.to_str().unwrap()];
    let node = Node::agent(&args, &environment);
    let mark = dir.path().join(node.pid().to_string());
    std::fs::write(&mark, "").unwrap();
    for _ in 0..4 {
        must(&["produce", "--addr", &node.rpc], &vec![b'x'; 700_000]);
    }
    // The trim waits for the removal.
    assert!(!run(&["topic", "trim", "default", "4", "--yes", "--addr", &node.rpc], b"").status.success());
    within(SOON, || readyz(&node).1.contains("DISK_STALLED").then_some(()));
    std::fs::remove_file(mark).unwrap();
    within(SOON, || (readyz(&node).0 == 200).then_some(()));
}

#[test]
fn an_idle_node_whose_disk_hangs_exits_with_an_error() {
    let dir = tempfile::tempdir().unwrap();
    // Only the probe of the disk makes this call, so the stop itself does not hang.
    let library = compile(dir.path(), HANGING_STATVFS);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let mut node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &environment);
    std::fs::write(dir.path().join(node.pid().to_string()), "").unwrap();
    within(SOON, || readyz(&node).1.contains("DISK_STALLED").then_some(()));
    assert_eq!(node.terminate(), Some(1), "{}", node.stderr());
}

#[test]
fn the_tail_of_a_single_node_outlasts_a_stalled_disk() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), HANGING_STATVFS);
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &environment);
    let mut reader = Process::start("reader", &mut seedlog(&["consume", "--follow", "-n", "1", "--addr", &node.rpc]));
    within(SOON, || (Metrics::of(&node.http)?.get("tails") == 1.0).then_some(()));
    let stall = dir.path().join(node.pid().to_string());
    std::fs::write(&stall, "").unwrap();
    within(SOON, || node.stderr().contains("not ready: the disk").then_some(()));
    std::fs::remove_file(stall).unwrap();
    within(SOON, || (readyz(&node).0 == 200).then_some(()));
    must(&["produce", "--addr", &node.rpc], b"a\n");
    assert!(reader.child.wait().unwrap().success());
}

/// Each read of the chosen process fails.
const UNREADABLE_DISK: &str = r#"
#include <errno.h>

ssize_t pread64(int file, void *into, size_t bytes, off64_t at) {
    if (!is_chosen()) return syscall(SYS_pread64, file, into, bytes, at);
    errno = EIO;
    return -1;
}
"#;

#[test]
fn a_leader_whose_disk_fails_every_read_is_not_ready_and_hands_over() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), UNREADABLE_DISK, &[]);
    let failing = cluster.leader(&cluster.nodes[0]).unwrap();
    let other = cluster.nodes.iter().find(|node| node.rpc != failing.rpc).unwrap();
    must(&["produce", "--addr", &failing.rpc], b"a\n");
    cluster.choose(failing, true);
    within(SOON, || (!run(&["status", "--addr", &other.rpc], b"").status.success()).then_some(()));
    let read = || failing.curl("GET", "/v1/topics/default/records?offset=0", "").status;
    within(SOON, || (read() != 200 && readyz(failing).1.contains("DISK_UNREADABLE")).then_some(()));
    within(SOON, || cluster.leader(other).filter(|leader| leader.rpc != failing.rpc));
    cluster.choose(failing, false);
    within(SOON, || (readyz(failing).0 == 200 && read() == 200).then_some(()));
}

/// No read of the chosen process ends.
const HANGING_READ: &str = r#"
ssize_t pread64(int file, void *into, size_t bytes, off64_t at) {
    while (is_chosen()) usleep(10000);
    return syscall(SYS_pread64, file, into, bytes, at);
}
"#;

#[test]
fn a_backup_and_a_scrub_fail_if_the_disk_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), &[STALLED_DISK, HANGING_READ].concat());
    let data = dir.path().join("data");
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let node = Node::agent(&["--bootstrap", "--data-dir", data.to_str().unwrap()], &environment);
    must(&["produce", "--addr", &node.rpc], b"a\n");
    std::fs::write(dir.path().join(node.pid().to_string()), "").unwrap();
    let start = |args| Process::start("command", seedlog(args).args(["--addr", &node.rpc]).current_dir(dir.path()));
    for mut command in [&["backup", "create", "backup"][..], &["node", "scrub"]].map(start) {
        assert_eq!(within(SOON, || command.child.try_wait().unwrap()).code(), Some(1));
        assert!(command.log.read().contains("the disk has not finished"), "{}", command.log.read());
    }
}
