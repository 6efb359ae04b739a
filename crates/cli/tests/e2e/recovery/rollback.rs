//! The data directory of a single node is rolled back to an earlier copy. The cluster id, terms and offsets then
//! repeat.

use crate::fixtures::events::Events;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::mirror::Mirror;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::{STALLED_DISK, compile};
use crate::fixtures::process::{LogFile, Process, signal};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use futures_util::future::{join, join_all};
use seedlog_client::{Cluster, Consumer, ConsumerOptions, Error, Producer, ProducerOptions, Record, Start, TailError};
use seedlog_runtime::clock;
use std::fmt::Debug;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

const SESSION: Duration = Duration::from_secs(2);

/// The data directories `data` and `copy`, whose nodes use one port in turn.
struct Dirs {
    dir: tempfile::TempDir,
    port: String,
}

impl Dirs {
    fn new() -> Dirs {
        Dirs { dir: tempfile::tempdir().unwrap(), port: free_ports().0.to_string() }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    fn start(&self, name: &str) -> Node {
        Node::start_with(&["--data-dir", &self.path(name), "--rpc-port", &self.port])
    }

    fn copy(&self) {
        assert!(Command::new("cp").args(["-r", &self.path("data"), &self.path("copy")]).status().unwrap().success());
    }
}

#[track_caller]
fn assert_other_history<T: Debug>(result: Result<T, Error>) {
    assert!(result.as_ref().is_err_and(Error::is_other_history), "{result:?}");
}

/// Polls until the member's task reports the rollback, and not only one of its reads.
async fn poll_until_join_fails(member: &mut Consumer) {
    let is_from_task = |failed: TailError| failed.partition.is_none() && failed.error.is_other_history();
    clock::timeout(SOON, async { while !member.poll(1).await.is_err_and(is_from_task) {} }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn tails_consumers_and_backups_do_not_continue_in_another_history() {
    let dirs = Dirs::new();
    let target = dirs.path("backup");
    let rpc = format!("127.0.0.1:{}", dirs.port);
    let produce = |line: &[u8]| must(&["produce", "--addr", &rpc], line);
    let backup = ["backup", "create", &target, "--addr", &rpc];
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();

    let node = dirs.start("data");
    let file = dirs.path("lines");
    std::fs::write(&file, "old\n").unwrap();
    let resume = ["produce", "--resume", &file, "--addr", &rpc];
    must(&resume, b"");
    must(&backup, b"");
    let topic = Cluster::connect([&rpc]).unwrap().topic("default");
    let mut one = topic.only_partition().tail(Start::Earliest);
    let mut all = topic.topic_tail(Start::Earliest);
    let mut next = async || {
        let both = async { [one.next().await, all.next().await.map_err(|failed| failed.error)] };
        clock::timeout(SOON, both).await.unwrap().map(|read| read.map(|record| text(&record.value)))
    };
    assert_eq!(next().await, ["old"; 2].map(|value| Ok(value.to_owned())));
    let mut member = topic.consumer("g", ConsumerOptions::default()).await.unwrap();
    while member.poll(1).await.unwrap().is_empty() {}
    // These two have read no record. Each waits for one.
    let mut late_one = topic.only_partition().tail(Start::Latest);
    let mut late_all = topic.topic_tail(Start::Latest);
    let mut late = async |wait| {
        let both = join(clock::timeout(wait, late_one.next()), clock::timeout(wait, late_all.next())).await;
        [both.0.ok(), both.1.ok().map(|read| read.map_err(|failed| failed.error))]
    };
    assert_eq!(late(Duration::from_secs(2)).await, [None, None]);
    node.kill();

    let _node = dirs.start("copy");
    // The partition ends earlier.
    next().await.into_iter().for_each(assert_other_history);
    assert!(text(&run(&resume, b"").stderr).contains("the cluster was rolled back"));
    for _ in 0..4 {
        produce(b"new\n");
    }
    // The partition has other records.
    next().await.into_iter().for_each(assert_other_history);
    for read in late(SOON).await {
        assert_other_history(read.unwrap());
    }
    // The copy does not know the member, so it joins again.
    poll_until_join_fails(&mut member).await;
    let refused = run(&backup, b"");
    assert_eq!(refused.status.code(), Some(1));
    assert!(text(&refused.stderr).contains("has lost committed entries"), "{}", text(&refused.stderr));

    // A trim does not hide the rollback. Only a new tail continues.
    must(&["topic", "trim", "default", "1", "--yes", "--addr", &rpc], b"");
    next().await.into_iter().for_each(assert_other_history);
    assert_eq!(topic.only_partition().tail(Start::Earliest).next().await.unwrap().value, "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_does_not_commit_its_offset_in_another_history() {
    let dirs = Dirs::new();
    let node = dirs.start("data");
    let options = ConsumerOptions { commit_every: 10 * SOON, session_timeout: SOON, ..ConsumerOptions::default() };
    must(&["topic", "create", "t", "--partitions", "3", "--addr", &node.rpc], b"");
    let produce = |node: &Node, partition, lines: &[u8]| {
        must(&["produce", "-t", "t", "-p", partition, "--addr", &node.rpc], lines)
    };
    let topic = Cluster::connect([&node.rpc]).unwrap().topic("t");
    let mut member = topic.consumer("g", options).await.unwrap();
    while member.partitions().is_empty() {
        member.poll(1).await.unwrap();
    }
    // The node is idle, and the copy knows the member.
    dirs.copy();
    for partition in ["0", "2"] {
        produce(&node, partition, b"old\n");
        while member.poll(1).await.unwrap().is_empty() {}
    }
    node.kill();

    let node = dirs.start("copy");
    // The offset of the member's newest record is trimmed.
    produce(&node, "2", b"new\n");
    must(&["topic", "trim", "t", "1", "-p", "2", "--yes", "--addr", &node.rpc], b"");
    produce(&node, "0", b"new\nnew\n");
    // This partition has lost nothing, but the member must not read it either.
    produce(&node, "1", b"newer\n");
    let polled = clock::timeout(SOON, async {
        loop {
            match member.poll(1).await.map_err(|failed| failed.error) {
                Err(error) if error.is_transient() => {}
                Ok(records) if records.is_empty() => {}
                polled => return polled,
            }
        }
    });
    assert_other_history(polled.await.unwrap());
    assert_other_history(member.close().await);
    assert_eq!(topic.committed("g").await.unwrap().partitions[0].offset, Some(0));
}

#[test]
fn a_backup_that_ends_with_a_blank_entry_does_not_continue_in_another_history() {
    let dirs = Dirs::new();
    let target = dirs.path("backup");
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let [_, second] = [("data", "old"), ("copy", "new")].map(|(name, value)| {
        let mut node = dirs.start(name);
        must(&["produce", "-m", value, "--addr", &node.rpc], b"");
        assert_eq!(node.terminate(), Some(0));
        // Both logs now end with the blank entry of the same term.
        let node = dirs.start(name);
        let output = run(&["backup", "create", &target, "--addr", &node.rpc], b"");
        assert_eq!(output.status.success(), value == "old", "{output:?}");
        text(&output.stderr)
    });
    assert!(second.contains("has lost committed entries"), "{second}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_that_waits_on_a_trimmed_partition_notices_another_history() {
    let dirs = Dirs::new();
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let node = dirs.start("data");
    must(&["produce", "--addr", &node.rpc], b"old\n");
    must(&["topic", "trim", "default", "1", "--yes", "--addr", &node.rpc], b"");
    let topic = Cluster::connect([&node.rpc]).unwrap().topic("default");
    let mut one = topic.only_partition().tail(Start::Earliest);
    let mut all = topic.topic_tail(Start::Earliest);
    assert!(clock::timeout(Duration::from_secs(2), join(one.next(), all.next())).await.is_err());
    let last_event = Events::open(&node, "", "").line().replace("id:", "Last-Event-ID:");
    node.kill();

    let node = dirs.start("copy");
    must(&["produce", "--addr", &node.rpc], b"new\nnew\n");
    assert_other_history(one.next().await);
    assert_other_history(all.next().await.map_err(|failed| failed.error));
    let head = format!("GET /v1/topics/default/tail HTTP/1.1\r\nHost: localhost\r\n{last_event}\r\nConnection: close");
    assert_eq!(node.http(format!("{head}\r\n\r\n").as_bytes()).status, 412);
}

#[test]
fn a_log_that_was_cut_after_a_kill_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let store = dir.path().join("raft/0/00000000000000000000.store");
    let node = Node::start(dir.path());
    must(&["produce", "--addr", &node.rpc], b"acknowledged\n");
    node.kill();
    let bytes = std::fs::read(&store).unwrap();
    let record = bytes.windows(12).position(|bytes| bytes == b"acknowledged").unwrap();
    std::fs::write(&store, &bytes[..record]).unwrap();
    let verified = run(&["node", "verify", dir.path().to_str().unwrap()], b"");
    assert!(!verified.status.success(), "{verified:?}");
    // Without the mark, the cut looks like a write that a power loss interrupted.
    std::fs::remove_file(store.with_file_name("synced_to")).unwrap();
    must(&["node", "verify", dir.path().to_str().unwrap()], b"");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_of_many_partitions_notices_another_history() {
    let dirs = Dirs::new();
    let rpc = format!("127.0.0.1:{}", dirs.port);
    let produce = |topic, lines: &[u8]| must(&["produce", "-t", topic, "-p", "0", "--addr", &rpc], lines);
    // The topic, where its tail starts, and its records in the other history.
    let cases = [
        ("trimmed", Start::Earliest, &b"new\nnew\n"[..]),
        ("longer", Start::Latest, b"new\nnew\n"),
        ("equal", Start::Latest, b"new\n"),
    ];
    let mut node = dirs.start("data");
    for (topic, ..) in cases {
        must(&["topic", "create", topic, "--partitions", "17", "--addr", &rpc], b"");
    }
    assert_eq!(node.terminate(), Some(0));
    dirs.copy();
    let mut node = dirs.start("copy");
    for (topic, _, lines) in &cases {
        produce(topic, lines);
    }
    assert_eq!(node.terminate(), Some(0));

    let node = dirs.start("data");
    for (topic, ..) in &cases {
        produce(topic, b"old\n");
    }
    must(&["topic", "trim", "trimmed", "1", "-p", "0", "--yes", "--addr", &rpc], b"");
    let cluster = Cluster::connect([&rpc]).unwrap();
    let mut tails = cases.map(|(topic, start, _)| cluster.topic(topic).topic_tail(start));
    assert!(clock::timeout(Duration::from_secs(2), join_all(tails.iter_mut().map(|it| it.next()))).await.is_err());
    node.kill();

    let _node = dirs.start("copy");
    for tail in &mut tails {
        let ended = clock::timeout(SOON, tail.next()).await.unwrap();
        assert_other_history(ended.map_err(|failed| failed.error));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_group_has_lost_its_offsets_does_not_start_at_the_end_again() {
    the_group_loses_its_offsets(true).await;
    the_group_loses_its_offsets(false).await;
}

async fn the_group_loses_its_offsets(owner_goes_on: bool) {
    let dirs = Dirs::new();
    let node = dirs.start("data");
    must(&["produce", "--addr", &node.rpc], b"old\n");
    let mut member = one_of_two_members(&node, owner_goes_on).await;
    node.kill();

    // The member cannot reach the node at another port. The group can be deleted when its sessions have ended.
    let mut node = Node::start(&dirs.dir.path().join("data"));
    let cluster = Cluster::connect([&node.rpc]).unwrap();
    let deleted = async {
        while cluster.delete_group("g", None).await.is_err() {
            clock::sleep(Duration::from_millis(50)).await;
        }
    };
    clock::timeout(SOON, deleted).await.unwrap();
    must(&["produce", "--addr", &node.rpc], b"new\n");
    assert_eq!(node.terminate(), Some(0));

    let _node = dirs.start("data");
    let first = async {
        loop {
            if let Some(record) = member.poll(1).await.unwrap_or_default().pop() {
                return text(&record.value);
            }
            clock::sleep(Duration::from_millis(10)).await;
        }
    };
    assert_eq!(clock::timeout(SOON, first).await.unwrap(), "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_does_not_continue_in_another_history() {
    let write = async |producer: &Producer, partition| {
        let record = Record { value: "old".into(), ..Record::default() };
        producer.send_to(partition, record).await?.await.map(|delivered| delivered.offset)
    };
    let dirs = Dirs::new();
    let node = dirs.start("data");
    let cluster = Cluster::connect([&node.rpc]).unwrap();
    // The copy knows only the first producer. In the copy, the topics of the others end at and after their records.
    let [known, shorter, longer] = ["known", "shorter", "longer"].map(|topic| {
        must(&["topic", "create", topic, "--partitions", "2", "--addr", &node.rpc], b"");
        cluster.topic(topic).producer(ProducerOptions { delivery_timeout: SOON, ..ProducerOptions::default() })
    });
    assert_eq!(write(&known, 1).await, Ok(0));
    dirs.copy();
    for producer in [&known, &shorter, &longer] {
        assert_eq!(write(producer, 0).await, Ok(0));
    }
    node.kill();

    let node = dirs.start("copy");
    must(&["produce", "-t", "longer", "-p", "0", "--addr", &node.rpc], b"old\nold\n");
    for producer in [&known, &shorter, &longer] {
        // The record may first go to the stream that the kill has broken. Its outcome is unknown then.
        assert!(write(producer, 1).await.is_err());
        assert!(producer.ended().await.is_other_history());
    }
}

#[test]
fn a_mirror_that_waits_for_its_destination_does_not_continue_in_another_history() {
    let dirs = Dirs::new();
    let library = compile(dirs.dir.path(), STALLED_DISK).display().to_string();
    // With this heartbeat, the destination takes writes in the first 16 s of a stall.
    let args = ["--bootstrap", "--data-dir", &dirs.path("destination"), "--heartbeat-ms", "1000"];
    let to = Node::agent(&args, &[("LD_PRELOAD", &library), ("CHOSEN", &dirs.path(""))]);
    let from = format!("127.0.0.1:{}", dirs.port);
    let mirror = || run(&["mirror", "--once", "--from", &from, "--addr", &to.rpc], b"");
    // One read of the mirror gets one of these records.
    let produce = |letter: &str, count| {
        must(&["produce", "--addr", &from], (letter.repeat(600_000) + "\n").repeat(count).as_bytes())
    };
    let mut node = dirs.start("data");
    produce("o", 1);
    assert!(mirror().status.success());
    assert_eq!(node.terminate(), Some(0));
    dirs.copy();
    let mut node = dirs.start("copy");
    produce("n", 6);
    assert_eq!(node.terminate(), Some(0));

    let mut node = dirs.start("data");
    produce("o", 6);
    let stalled = dirs.path(&to.pid().to_string());
    std::fs::write(&stalled, "").unwrap();
    let copied = std::thread::scope(|scope| {
        let copying = scope.spawn(mirror);
        within(SOON, || (Metrics::of(&to.http)?.get("in_flight_bytes") > 600_000.0).then_some(()));
        assert_eq!(node.terminate(), Some(0));
        let _node = dirs.start("copy");
        std::fs::remove_file(&stalled).unwrap();
        copying.join().unwrap()
    });
    assert!(!copied.status.success() && text(&copied.stderr).contains("source was rolled back"), "{copied:?}");
    assert!(!must(&["consume", "--addr", &to.rpc], b"").contains(&b'n'));
}

#[test]
fn a_trim_does_not_hide_a_rollback_from_a_running_mirror() {
    let dirs = Dirs::new();
    let mut node = dirs.start("data");
    let to = Node::start_with(&[]);
    let source = User::of(&node.rpc);
    let destination = User::of(&to.rpc);
    let wait_for_copy = |records: &str| within(SOON, || (destination.must("consume") == records).then_some(()));
    let Mirror(mut mirror) = Mirror::start(&node.rpc, &to.rpc);
    source.must("produce -m a");
    wait_for_copy("a\n");
    assert_eq!(node.terminate(), Some(0));
    dirs.copy();

    // A restart that loses nothing does not stop the mirror.
    let node = dirs.start("data");
    source.must("produce -m old -m ok");
    wait_for_copy("a\nold\nok\n");
    let pid = mirror.child.id().to_string();
    signal("-STOP", &pid);
    node.kill();

    let _node = dirs.start("copy");
    source.must("produce -m new -m other -m later");
    source.must("topic trim default 3 --yes");
    signal("-CONT", &pid);
    assert_eq!(within(SOON, || mirror.child.try_wait().unwrap()).code(), Some(1));
    assert!(mirror.log.read().contains("the source was rolled back"));
    assert_eq!(destination.must("consume"), "a\nold\nok\n");
}

#[test]
fn resume_notices_a_rollback_between_the_last_acknowledgement_and_the_saved_state() {
    let dirs = Dirs::new();
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let mut node = dirs.start("data");
    let user = User::of(&node.rpc);
    user.write("f", "a\nb\n");

    // With a full stdout, the command blocks at its summary, before it saves the state.
    let (mut stdout, mut reader) = UnixStream::pair().unwrap();
    stdout.set_nonblocking(true).unwrap();
    while stdout.write(b"x").is_ok() {}
    stdout.set_nonblocking(false).unwrap();
    let resume = "produce --resume f --timeout 30s";
    let log = LogFile::new("produce");
    let child = user.command(resume).stdout(OwnedFd::from(stdout)).stderr(log.writer()).spawn().unwrap();
    let mut first = Process { child, log };
    within(SOON, || (user.must("consume") == "a\nb\n").then_some(()));
    assert_eq!(node.terminate(), Some(0));

    let _node = dirs.start("copy");
    user.must("produce -m other");
    io::copy(&mut reader, &mut io::sink()).unwrap();
    assert_eq!(first.child.wait().unwrap().code(), Some(1));
    assert!(first.log.read().contains("the cluster was rolled back"));
    user.fails(resume, 1, "cannot tell which of the lines 1 to 2");
}

#[test]
fn resume_reports_a_rollback_to_before_its_topic_existed() {
    let dirs = Dirs::new();
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let node = dirs.start("data");
    let user = User::of(&node.rpc);
    user.write("f", "a\n");
    user.must("produce -t t --resume f");
    node.kill();

    let _node = dirs.start("copy");
    user.fails("produce -t t --resume f", 1, "the cluster was rolled back");
}

/// Each read of a `.store` file takes 1.5 s while the process is chosen.
const SLOW_READS: &str = r#"
#include <string.h>

ssize_t pread64(int file, void *into, size_t bytes, off64_t at) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (is_chosen() && readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".store")) usleep(1500000);
    return syscall(SYS_pread64, file, into, bytes, at);
}
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_disk_does_not_keep_a_tail_or_a_producer_from_noticing_another_history() {
    let dirs = Dirs::new();
    let library = compile(dirs.dir.path(), SLOW_READS).display().to_string();
    let start_slow = |name, lines: &[u8]| {
        let args =
            ["--bootstrap", "--data-dir", &dirs.path(name), "--rpc-port", &dirs.port, "--http-addr", "127.0.0.1:0"];
        let node = Node::agent(&args, &[("LD_PRELOAD", &library), ("CHOSEN", &dirs.path(""))]);
        must(&["produce", "--addr", &node.rpc], lines);
        std::fs::write(dirs.path(&node.pid().to_string()), "").unwrap();
        node
    };
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let node = start_slow("data", b"old\n");
    let topic = Cluster::connect([&node.rpc]).unwrap().topic("default");
    let producer = topic.producer(ProducerOptions { delivery_timeout: SOON, ..ProducerOptions::default() });
    producer.send(Record::default()).await.unwrap().await.unwrap();
    let mut tail = topic.only_partition().tail(Start::Latest);
    while Metrics::of(&node.http).unwrap().get("tails") == 0.0 {
        assert!(clock::timeout(Duration::from_secs(5), tail.next()).await.is_err());
    }
    node.kill();

    let _node = start_slow("copy", b"new\nnew\nnew\n");
    assert_other_history(tail.next().await);
    assert!(producer.send(Record::default()).await.unwrap().await.is_err());
    assert!(producer.ended().await.is_other_history());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_partitions_notices_another_history() {
    let dirs = Dirs::new();
    assert_eq!(dirs.start("data").terminate(), Some(0));
    dirs.copy();
    let node = dirs.start("data");
    must(&["produce", "--addr", &node.rpc], b"old\n");
    let mut member = one_of_two_members(&node, false).await;
    node.kill();

    let node = dirs.start("copy");
    must(&["produce", "--addr", &node.rpc], b"new\nnew\n");
    poll_until_join_fails(&mut member).await;
}

/// Two members begin together at the end of one partition. Returns its owner, or the other one.
async fn one_of_two_members(node: &Node, is_owner: bool) -> Consumer {
    let options = ConsumerOptions { start: Start::Latest, session_timeout: SESSION, ..ConsumerOptions::default() };
    let topic = Cluster::connect([&node.rpc]).unwrap().topic("default");
    let mut members = join_all([(); 2].map(|()| async { topic.consumer("g", options.clone()).await.unwrap() })).await;
    while !members.iter().all(|member| member.is_at_end()) {
        join_all(members.iter_mut().map(|it| clock::timeout(Duration::from_millis(50), it.poll(1)))).await;
    }
    members.into_iter().find(|member| member.partitions().is_empty() != is_owner).unwrap()
}
