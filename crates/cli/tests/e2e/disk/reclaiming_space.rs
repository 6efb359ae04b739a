//! An operator can always free space, and refused batches hold none.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::preloaded::{NEARLY_FULL, Preloaded, compile, json_of, partition_of};
use crate::fixtures::wait::within;
use serde_json::{Value, json};

fn start(dir: &tempfile::TempDir, environment: &[(&str, &str)]) -> Node {
    let data = dir.path().join("data");
    Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap", "--segment-bytes-max=1MiB"], environment)
}

/// Sends a record of 200 kB, and returns the status of the response.
fn append_at(node: &Node, offset: u64) -> u16 {
    let body = json!({"record": {"value_text": "x".repeat(200_000)}, "expected_offset": offset});
    node.curl("POST", "/v1/topics/default/records", &body.to_string()).status
}

#[test]
fn refused_batches_leave_the_disk_without_a_further_trim_and_a_read_does_not_pass_through_them() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir, &[("SEEDLOG_SCRUB_RATE", "0")]);
    let refuse = || {
        for _ in 0..20 {
            assert_eq!(append_at(&node, 99), 409);
        }
    };
    must(&["produce", "--addr", &node.rpc], b"a\n");
    refuse();
    must(&["produce", "--addr", &node.rpc], b"b\n");
    let bytes_read = || {
        let counters = std::fs::read_to_string(format!("/proc/{}/io", node.pid())).unwrap();
        counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse::<u64>().unwrap()
    };
    let before = bytes_read();
    let read: Value = serde_json::from_str(&node.curl("GET", "/v1/topics/default/records?offset=0", "").body).unwrap();
    assert_eq!(read["next_offset"], 2);
    assert!(bytes_read() - before < 200_000, "the node has read a refused batch");
    assert_eq!(must(&["consume", "--addr", &node.rpc], b""), b"a\nb\n");

    json_of(&node, &["topic", "trim", "default", "2", "--yes"]);
    refuse();
    within(SOON, || (json_of(&node, &["topic", "list"])["segments"] == 1).then_some(()));
}

#[test]
fn a_trim_of_all_records_frees_the_newest_segment() {
    let node = Node::start_with(&[]);
    for offset in 0..10 {
        assert_eq!(append_at(&node, offset), 200);
    }
    json_of(&node, &["topic", "trim", "default", "10", "--yes"]);
    assert!(json_of(&node, &["topic", "list"])["bytes"].as_u64().unwrap() < 300_000);
    assert_eq!(append_at(&node, 10), 200);
}

#[test]
fn the_records_of_a_write_that_comes_too_late_never_reach_the_disk() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\n");
    for _ in 0..10 {
        assert_eq!(append_at(&node, 0), 409);
    }
    assert!(json_of(&node, &["node", "scrub"])["bytes"].as_u64().unwrap() < 10_000);
}

#[test]
fn a_size_limit_counts_only_accepted_records() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir, &[]);
    for offset in 0..30 {
        assert_eq!(append_at(&node, offset), 200);
    }
    for _ in 0..30 {
        assert_eq!(append_at(&node, 99), 409);
    }
    json_of(&node, &["topic", "set", "default", "--max-bytes", "4MiB", "--yes"]);
    let first = within(SOON, || partition_of(&node)["first_offset"].as_u64().filter(|first| *first > 0));
    // The limit has space for 20 records, and a segment for 5 or 6.
    assert!((4..=10).contains(&first), "{first}");
}

#[test]
fn a_full_follower_is_not_ready_and_a_trim_works_when_all_followers_are_full() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), NEARLY_FULL, &[]);
    let [leader, one, other] = &cluster.nodes[..] else { unreachable!() };
    let mark = |node: &Node| dir.path().join(node.pid().to_string());
    let append = || leader.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#).status;
    std::fs::write(mark(one), "").unwrap();
    within(SOON, || (append() == 200 && one.curl("GET", "/readyz", "").body.contains("DISK_FULL")).then_some(()));
    std::fs::write(mark(other), "").unwrap();
    within(SOON, || (append() == 507).then_some(()));
    let status = run(&["status", "--addr", &leader.rpc], b"");
    assert!(text(&status.stdout).contains("): the disk is full"), "{status:?}");
    assert_eq!(json_of(leader, &["topic", "trim", "default", "1", "--yes"])["first_offset"], 1);
    std::fs::remove_file(mark(one)).unwrap();
    within(SOON, || (append() == 200 && one.curl("GET", "/readyz", "").status == 200).then_some(()));
}

#[test]
#[ignore = "keeps three nodes busy: ci/nightly runs it"]
fn a_full_follower_frees_its_log_when_the_busy_topic_is_trimmed_although_an_old_one_stays() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), NEARLY_FULL, &["--segment-bytes-max=1MiB"]);
    let [leader, full, _] = &cluster.nodes[..] else { unreachable!() };
    let append = |topic: &str, bytes| must(&["produce", "-t", topic, "--addr", &leader.rpc], &vec![b'x'; bytes]);
    let log_bytes = || Metrics::of(&full.http).map(|metrics| metrics.get("log_bytes"));
    for _ in 0..10 {
        append("old", 300_000);
        append("default", 700_000);
    }
    within(SOON, || log_bytes().filter(|bytes| *bytes > 10e6));
    std::fs::write(dir.path().join(full.pid().to_string()), "").unwrap();
    within(SOON, || (append("old", 1), full.curl("GET", "/readyz", "").body.contains("DISK_FULL")).1.then_some(()));
    json_of(leader, &["topic", "trim", "default", "10", "--yes"]);
    within(SOON, || log_bytes().filter(|bytes| *bytes < 5e6));
}

#[test]
fn an_age_limit_removes_the_records_of_a_quiet_log() {
    let node = Node::start_with(&[]);
    must(&["produce", "--addr", &node.rpc], b"a\nb\n");
    json_of(&node, &["topic", "set", "default", "--max-age", "1s", "--yes"]);
    within(SOON, || (partition_of(&node)["first_offset"] == 2).then_some(()));
}

/// The files of the test may take 56 MiB together, although the file system reports more.
const QUOTA: &str = r#"
#include <errno.h>
#include <ftw.h>
#include <sys/uio.h>

static __thread long used;

static int add(const char *path, const struct stat *file, int kind) {
    if (kind == FTW_F) used += file->st_size;
    return 0;
}

static int exceeds(int file, long end) {
    struct stat now;
    if (fstat(file, &now) != 0 || end <= now.st_size) return 0;
    used = end - now.st_size;
    ftw(getenv("CHOSEN"), add, 4);
    return used > 56 << 20;
}

ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t at) {
    if (!exceeds(file, at + count)) return syscall(SYS_pwrite64, file, bytes, count, at);
    errno = EDQUOT;
    return -1;
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t at) {
    off_t end = at;
    for (int part = 0; part < count; part++) end += parts[part].iov_len;
    if (!exceeds(file, end)) return syscall(SYS_pwritev, file, parts, count, at, 0L);
    errno = EDQUOT;
    return -1;
}

int posix_fallocate(int file, off_t at, off_t count) {
    return exceeds(file, at + count) ? EDQUOT : syscall(SYS_fallocate, file, 0L, at, count);
}
"#;

#[test]
fn an_exceeded_quota_is_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), QUOTA);
    let node = start(&dir, &[("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())]);
    let end = (0..100).find(|offset| append_at(&node, *offset) != 200).expect("the quota is reached");
    assert_eq!(append_at(&node, end), 507);
    json_of(&node, &["topic", "trim", "default", &end.to_string(), "--yes"]);
    assert_eq!(append_at(&node, end), 200);
}

/// As on ZFS, the file only gets longer.
const SPARSE: &str = "int posix_fallocate(int file, off_t at, off_t count) { return ftruncate(file, at + count); }";

#[test]
fn a_reserve_without_blocks_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), SPARSE);
    let is_reported = |node: Node| {
        assert_eq!(append_at(&node, 0), 200);
        text(&run(&["doctor", "--addr", &node.rpc], b"").stdout).contains("holds no space for seedlog.reserve")
    };
    assert!(is_reported(start(&dir, &[("LD_PRELOAD", library.to_str().unwrap())])));
    assert!(!is_reported(Node::start_with(&[])));
}
