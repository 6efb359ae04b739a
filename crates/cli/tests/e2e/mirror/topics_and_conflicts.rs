//! Which topics a mirror copies, and the copies that it refuses.

use crate::fixtures::mirror::{Mirror, produce, within};
use crate::fixtures::node::{Node, SOON, must, run, seedlog, text};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait;
use seedlog_client::{Cluster, ClusterOptions};
use seedlog_mirror::{MirrorError, MirrorEvent, MirrorOptions};
use serde_json::{Value, json};
use std::time::Duration;

fn mirror<'a>(from: &'a Node, to: &'a Node, more: &[&'a str]) -> Vec<&'a str> {
    [&["mirror", "--from", &from.rpc, "--addr", &to.rpc], more].concat()
}

/// Copies all present records.
fn once(from: &Node, to: &Node, more: &[&str]) {
    must(&mirror(from, to, &[&["--once"], more].concat()), b"");
}

/// The error of a mirror that must fail.
fn refusal(from: &Node, to: &Node, more: &[&str]) -> String {
    let output = run(&mirror(from, to, &[&["--once"], more].concat()), b"");
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    text(&output.stderr)
}

fn status(from: &Node, to: &Node) -> Value {
    serde_json::from_slice(&must(&mirror(from, to, &["--status", "--output", "json"]), b"")).unwrap()
}

fn values(node: &Node) -> String {
    text(&must(&["consume", "--addr", &node.rpc], b""))
}

/// Runs a command, whose words are separated by spaces.
fn at(node: &Node, command: &str) -> String {
    text(&must(&command.split(' ').chain(["--addr", &node.rpc]).collect::<Vec<_>>(), b""))
}

#[track_caller]
fn has(said: &str, wanted: &str) {
    assert!(said.contains(wanted), "{said}");
}

#[tokio::test]
async fn a_topic_that_gets_a_record_of_its_own_just_before_the_mirror_takes_it_stays_as_it_is() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    produce(&a.rpc, &["a0"]);
    let [from, to] = [&a, &b].map(|node| Cluster::connect([node.rpc.clone()]).unwrap());
    let options = MirrorOptions { ends_at_end: true, ..MirrorOptions::default() };
    let rpc = b.rpc.clone();
    let write = |news| {
        if let MirrorEvent::Began(_) = news {
            produce(&rpc, &["b0"]);
        }
    };
    let ended = seedlog_mirror::Mirror::new(from, to, options).run(write).await;
    assert!(matches!(ended, Err(MirrorError::Writable { .. })), "{ended:?}");
    produce(&b.rpc, &["b1"]);
    assert_eq!(values(&b), "b0\nb1\n");
}

/// Runs a mirror of `from`. At its first event that `is_moment`, a mirror of `rival` takes the topic `t`. Checks that
/// the rival keeps the topic, and returns the error of the first mirror.
async fn lose_race(from: &Node, rival: &Node, to: &Node, is_moment: fn(&MirrorEvent) -> bool) -> MirrorError {
    let mut rival_command = Some(mirror(rival, to, &["--once", "-t", "t"]));
    let overtake = |event| {
        if is_moment(&event)
            && let Some(command) = rival_command.take()
        {
            must(&command, b"");
        }
    };
    let [source, destination] = [from, to].map(|node| Cluster::connect([node.rpc.clone()]).unwrap());
    let options = MirrorOptions { ends_at_end: true, ..MirrorOptions::default() };
    let ended = seedlog_mirror::Mirror::new(source, destination, options).run(overtake).await;

    at(rival, "produce -t t -m last");
    once(rival, to, &["-t", "t"]);
    assert_eq!(at(to, "consume -t t"), at(rival, "consume -t t"));
    ended.unwrap_err()
}

#[tokio::test]
async fn a_mirror_does_not_claim_a_topic_that_another_source_has_filled_since_its_check() {
    let [a, rival, b] = [(); 3].map(|()| Node::start_with(&[]));
    at(&a, "produce -t t -m a0 -m a1");
    at(&rival, "produce -t t -m r0");
    at(&b, "topic create t");

    let error = lose_race(&a, &rival, &b, |event| matches!(event, MirrorEvent::Began(_))).await;
    assert!(matches!(error, MirrorError::Diverged { offset: 0, .. }), "{error:?}");
    let copy = Cluster::connect([b.rpc.clone()]).unwrap().topic("t").info().await.unwrap();
    assert_eq!(copy.mirror_claim, 1, "the topic has had only one owner");
}

#[tokio::test]
async fn a_mirror_does_not_write_to_a_topic_that_another_source_has_taken_since_its_claim() {
    // The mirror skips trimmed records after it has claimed `t`. Its next write to `t` is that skip, or an append.
    for trimmed in ["t", "u"] {
        let [a, rival, b] = [(); 3].map(|()| Node::start_with(&[]));
        at(&a, "produce -t t -m a0 -m a1");
        at(&a, "produce -t u -m a0 -m a1");
        at(&a, &format!("topic trim {trimmed} 1 --yes"));
        at(&rival, "topic create t");

        let error = lose_race(&a, &rival, &b, |event| matches!(event, MirrorEvent::Skipped { .. })).await;
        assert!(matches!(error, MirrorError::OtherSource { .. }), "{error:?}");
    }
}

#[test]
fn only_the_mirror_writes_to_a_copy_and_it_writes_to_no_other_topic() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "produce -t orders -m a0");
    has(&refusal(&a, &a, &[]), "source and destination are the same cluster");
    has(&refusal(&a, &b, &["-t", "order"]), "there is no topic \"order\"");
    produce(&b.rpc, &["b0"]);
    once(&a, &b, &[]);
    has(&refusal(&b, &a, &[]), "the mirror would copy it back");
    has(&text(&run(&["produce", "-t", "orders", "--addr", &b.rpc], b"x").stderr), "only a mirror writes");

    produce(&a.rpc, &["a0", "a1"]);
    has(&refusal(&a, &b, &[]), "a topic \"default\" of its own");
    at(&a, "produce -t orders -m a1");
    once(&a, &b, &["-t", "orders"]);
    at(&b, "topic set orders --writable --yes");
    // The mirror skips a writable copy, until the source gets a record that the copy lacks.
    once(&a, &b, &["-t", "orders"]);
    at(&a, "produce -t orders -m a2");
    has(&refusal(&a, &b, &["-t", "orders"]), "lacks the source's record at offset 2");
    assert_eq!([values(&b), at(&b, "consume -t orders")], ["b0\n", "a0\na1\n"]);
}

#[test]
fn a_running_mirror_copies_new_topics_and_partitions_and_waits_at_a_topic_that_was_created_again() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    let mut running = Mirror::start(&a.rpc, &b.rpc);
    within(SOON, "the mirror runs", || running.0.log.read().contains("mirroring"));
    at(&a, "produce -t orders -m first");
    within(SOON, "the topic is copied", || status(&a, &b)["lag"] == 0);
    at(&a, "topic set orders --partitions 2 --yes");
    at(&a, "produce -t orders -p 1 -m second");
    within(SOON, "the partition is copied", || status(&a, &b)["lag"] == 0);
    at(&a, "topic delete orders --yes");
    within(SOON, "the mirror warns", || running.0.log.read().contains("the destination keeps its copy"));
    at(&a, "produce -t orders -m other -m records");
    within(SOON, "the topic fails", || running.0.log.read().contains("created it again"));
    assert_eq!(at(&b, "consume -t orders"), "first\nsecond\n");
    at(&b, "topic delete orders --yes");
    within(SOON, "the topic recovers", || running.0.log.read().contains("no longer fails"));
    running.kill();
    assert_eq!(at(&b, "consume -t orders"), "other\nrecords\n");
}

#[test]
fn a_restored_source_is_followed_only_if_it_has_the_last_copied_record() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    let dir = tempfile::tempdir().unwrap();
    let restored = |name: &str| {
        let [backup, data] = ["backup", name].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
        must(&["backup", "create", &backup, "--addr", &a.rpc], b"");
        must(&["backup", "restore", &backup, &data], b"");
        Node::agent(&["--data-dir", &data], &[])
    };
    produce(&a.rpc, &["a0"]);
    let older = restored("older");
    produce(&a.rpc, &["a1"]);
    once(&a, &b, &[]);
    has(&refusal(&older, &b, &[]), "is 2 at the destination and only 1 at the source");
    produce(&older.rpc, &["x1", "x2"]);
    has(&refusal(&older, &b, &[]), "different records at offset 1");
    at(&older, "topic trim default 2 --yes");
    has(&refusal(&older, &b, &[]), "nothing shows that this source continues it");

    let whole = restored("whole");
    produce(&whole.rpc, &["a2"]);
    once(&whole, &b, &[]);
    assert_eq!(values(&b), "a0\na1\na2\n");
}

#[test]
fn records_trimmed_before_they_were_copied_are_skipped_only_if_that_is_allowed() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    produce(&a.rpc, &["a0", "a1", "a2"]);
    at(&a, "topic trim default 1 --yes");
    assert_eq!(status(&a, &b)["partitions"][0]["trimmed"], json!([0, 1]), "a new copy begins after them");
    once(&a, &b, &[]);
    produce(&a.rpc, &["a3", "a4", "a5"]);
    must(&["topic", "trim", "default", "5", "--yes", "--addr", &a.rpc], b"");
    let stuck = run(&mirror(&a, &b, &["--status"]), b"");
    assert_eq!(stuck.status.code(), Some(1));
    has(&text(&stuck.stdout), "3..5, before they were copied");
    let trimmed = refusal(&a, &b, &[]);
    assert!(trimmed.contains("has deleted the offsets 3..5 of \"default\""), "{trimmed}");
    assert!(trimmed.contains("--skip-trimmed"), "{trimmed}");
    let unasked = run(&mirror(&a, &b, &["--once", "--skip-trimmed"]), b"");
    has(&text(&unasked.stderr), "nothing was deleted: to delete 2 records of the destination");
    assert_eq!(at(&b, "consume --format %o=%s,"), "1=a1,2=a2,");

    let skipping = run(&mirror(&a, &b, &["--once", "--skip-trimmed", "--yes"]), b"");
    assert_eq!(skipping.status.code(), Some(0));
    assert!(text(&skipping.stderr).contains("skipping offsets 3..5"), "{}", text(&skipping.stderr));
    assert_eq!(at(&b, "consume --format %o=%s,"), "5=a5,");
    assert_eq!((&status(&a, &b)["partitions"][0]["trimmed"], &status(&a, &b)["lag"]), (&Value::Null, &json!(0)));
}

#[test]
fn a_copy_that_is_still_empty_does_not_skip_trimmed_records() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "topic create t");
    once(&a, &b, &[]);
    at(&a, "produce -t t -m lost");
    at(&a, "topic trim t 1 --yes");
    has(&refusal(&a, &b, &[]), "has deleted the offsets 0..1 of \"t\"");
}

#[test]
fn a_record_that_the_destination_does_not_take_ends_it_there_and_nothing_behind_it_is_copied() {
    let a = Node::start_with(&[]);
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let small =
        ["--data-dir", data.to_str().unwrap(), "--bootstrap", "--record-bytes-max=900", "--batch-bytes-max=1KiB"];
    let b = Node::agent(&small, &[]);
    produce(&a.rpc, &["a0", &"x".repeat(2000), "a2"]);
    let refused = refusal(&a, &b, &[]);
    assert!(refused.contains("the record at offset 1 of \"default\", partition 0: "), "{refused}");
    has(&refused, "the limit is 1024; check the setting batch-bytes-max");
    assert_eq!(values(&b), "a0\n");
}

#[test]
fn a_copy_without_records_in_a_partition_is_no_new_copy_and_a_fenced_mirror_deletes_nothing() {
    let [a, b, other] = [(); 3].map(|()| Node::start_with(&[]));
    for source in [&a, &other] {
        at(source, "topic create t --partitions 2");
        at(source, "produce -t t -p 0 -m first");
    }
    once(&a, &b, &[]);
    at(&a, "produce -t t -p 1 -m missed -m kept");
    at(&a, "topic trim t 1 -p 1 --yes");
    has(&refusal(&a, &b, &[]), "has deleted the offsets 0..1");

    at(&a, "produce -t t -p 0 -m missed -m kept");
    at(&a, "topic trim t 2 -p 0 --yes");
    at(&b, "topic fence t 2 --yes");
    has(&refusal(&a, &b, &["--skip-trimmed", "--yes", "--fencing-token", "1"]), "fencing token 1");
    assert_eq!(at(&b, "consume -t t"), "first\n");

    at(&b, "topic trim t 1 -p 0 --yes");
    has(&refusal(&other, &b, &[]), "nothing shows that this source continues it");
}

#[test]
fn a_fenced_mirror_without_records_to_copy_fails_and_moves_no_group() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "produce -t t -m a0 -m a1");
    at(&a, "consume -t t -g g -n 1");
    once(&a, &b, &["--fencing-token", "1"]);
    at(&a, "consume -t t -g g");
    at(&b, "topic fence t 2 --required --yes");
    for flags in [&["--fencing-token", "1"][..], &[]] {
        has(&refusal(&a, &b, flags), "has fenced this mirror");
    }
    assert_eq!(at(&b, "consume -t t -g g"), "a1\n");
    once(&a, &b, &["--fencing-token", "2"]);
}

#[test]
fn a_single_copy_that_is_interrupted_does_not_report_success() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set_nonblocking(true).unwrap();
    let addr = silent.local_addr().unwrap().to_string();
    let mut mirror = Process::start("mirror", &mut seedlog(&["mirror", "--once", "--from", &addr, "--addr", &addr]));
    let _connection = wait::within(SOON, || silent.accept().ok());
    signal("-TERM", &mirror.child.id().to_string());
    assert!(!mirror.child.wait().unwrap().success());
}

/// A mirror whose calls to the destination fail after a second.
fn hasty(from: &Node, to: &Node, options: MirrorOptions) -> seedlog_mirror::Mirror {
    let soon = ClusterOptions { call_timeout: Duration::from_secs(1), ..ClusterOptions::default() };
    let to = Cluster::connect_with([to.rpc.clone()], soon).unwrap();
    seedlog_mirror::Mirror::new(Cluster::connect([from.rpc.clone()]).unwrap(), to, options)
}

#[tokio::test]
async fn a_topic_that_is_deleted_before_the_destination_answers_fails_a_single_copy() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "produce -t orders -m lost");
    let source = a.rpc.clone();
    let destination = b.pid().to_string();
    let mut is_paused = true;
    signal("-STOP", &destination);
    let delete = |_| {
        if std::mem::take(&mut is_paused) {
            must(&["topic", "delete", "orders", "--yes", "--addr", &source], b"");
            signal("-CONT", &destination);
        }
    };
    let ended = hasty(&a, &b, MirrorOptions { ends_at_end: true, ..MirrorOptions::default() }).run(delete).await;
    assert!(matches!(ended, Err(MirrorError::Unfinished { .. })), "{ended:?}");
}

#[tokio::test]
async fn a_copy_that_another_mirror_has_filled_is_no_new_copy() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "produce -t orders -m copied");
    let from = a.rpc.clone();
    let to = b.rpc.clone();
    let destination = b.pid().to_string();
    let mut is_first = true;
    let mirror = hasty(&a, &b, MirrorOptions::default());
    let (failed, mut failures) = tokio::sync::mpsc::unbounded_channel();
    let overtake = |news| match news {
        MirrorEvent::TopicFailed { error, .. } => failed.send(error).unwrap(),
        MirrorEvent::Began(_) if std::mem::take(&mut is_first) => {
            must(&["mirror", "--once", "--from", &from, "--addr", &to], b"");
            must(&["produce", "-t", "orders", "-m", "missed", "-m", "kept", "--addr", &from], b"");
            must(&["topic", "trim", "orders", "2", "--yes", "--addr", &from], b"");
            // The mirror's request to create the copy gets no answer.
            signal("-STOP", &destination);
        }
        _ => signal("-CONT", &destination),
    };
    let ended = tokio::time::timeout(SOON, async {
        seedlog_runtime::select! {
            ended = mirror.run(overtake) => panic!("{ended:?}"),
            error = failures.recv() => error,
        }
    })
    .await;
    assert!(matches!(ended, Ok(Some(MirrorError::Trimmed { .. }))), "{ended:?}");
    assert_eq!(at(&b, "consume -t orders"), "copied\n");
}

#[test]
fn a_mirror_continues_a_topic_that_shows_append_times() {
    let a = Node::start_with(&[]);
    let b = Node::start_with(&[]);
    at(&a, "topic create t -c message.timestamp.type=LogAppendTime");
    for value in ["first", "second"] {
        at(&a, &format!("produce -t t -m {value}"));
        once(&a, &b, &[]);
    }
    assert_eq!(at(&b, "consume -t t"), "first\nsecond\n");
}
