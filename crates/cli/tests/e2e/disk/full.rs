//! A full disk: a small file system that is really full. Mounting needs root, so `ci/nightly` runs these tests.

use crate::fixtures::mount::{DISK_BYTES, Mount};
use crate::fixtures::node::{Node, must, run, text};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::time::Duration;

const OTHERS_BYTES: usize = 40 << 20;
const BATCH: usize = 24;

fn post(node: &Node, path: &str, body: &Value) -> (u16, Value) {
    let answer = node.curl("POST", path, &body.to_string());
    (answer.status, serde_json::from_str(&answer.body).unwrap_or_else(|_| panic!("{answer:?}")))
}

/// Appends records of about 64 KiB until the disk is full. The value of a record ends with its offset. Then another
/// program fills the rest of the disk; the node may accept one more record before it notices. Returns the log's end.
fn fill(node: &Node, others: &mut File, first: usize) -> usize {
    let mut next = first;
    let mut count = BATCH;
    loop {
        let values = (next..next + count).map(|offset| json!({"value_text": format!("{offset:65535}")}));
        let (status, answer) =
            post(node, "/v1/topics/default/records", &json!({"records": values.collect::<Vec<_>>()}));
        if status != 200 {
            let error = &answer["error"];
            assert_eq!((status, error["code"].as_str()), (507, Some("RESOURCE_EXHAUSTED")), "{error}");
            let number = |name: &str| error[name].as_u64().unwrap();
            assert!(number("wanted_bytes") >= (count * 65_535) as u64, "{error}");
            let left = number("free_bytes").saturating_sub(number("reserve_bytes"));
            assert!(left <= number("wanted_bytes"), "{error}");
            others.write_all(&vec![0; left as usize]).unwrap();
            if left == 0 {
                return next;
            }
            count = 1;
            continue;
        }
        assert_eq!(answer["offset"], next, "{answer}");
        next += count;
        assert!(((next - first) as u64) << 16 < DISK_BYTES, "more went in than there is room");
    }
}

/// Checks that the node still serves reads.
fn serves(node: &Node, first: usize, next: usize) {
    assert_eq!(node.curl("GET", "/livez", "").status, 200);
    assert_eq!(node.curl("GET", "/readyz", "").status, 200);
    assert_eq!(node.curl("GET", "/", &format!("{{\"offset\":{first}}}")).status, 200);
    let last = node.curl("GET", &format!("/v1/topics/default/records?offset={}&values=text", next - 1), "");
    let last: Value = serde_json::from_str(&last.body).unwrap();
    assert_eq!(last["next_offset"], next);
    assert!(last["records"][0]["value_text"].as_str().unwrap().ends_with(&format!(" {}", next - 1)));
}

/// Checks that the log has all acknowledged records and no others.
fn has_all(node: &Node, first: usize, next: usize) {
    let output = must(&["consume", "--addr", &node.rpc], b"");
    let mut wanted = first;
    for line in output.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
        assert_eq!(text(line).trim().parse(), Ok(wanted));
        wanted += 1;
    }
    assert_eq!(wanted, next);
}

fn refuses(node: &Node) {
    let (status, answer) = post(node, "/", &json!({"record": {"value": ""}}));
    assert_eq!((status, &answer["error"]["reason"]), (507, &json!("DISK_FULL")), "{answer}");
    let output = run(&["produce", "--output", "json", "--addr", &node.rpc], b"a\n");
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("the disk is full") && stderr.contains(" must stay free"), "{stderr}");
    let summary: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!([&summary["acked"], &summary["not_written"], &summary["unknown"]], [0, 1, 0], "{summary}");
}

#[test]
#[ignore = "mounts a small file system: ci/nightly runs it, as root"]
fn a_full_disk_takes_no_records_and_loses_none_until_there_is_room_again() {
    let mount = Mount::new();
    let data = mount.dir.join("data");
    let mut others = File::create(mount.dir.join("others")).unwrap();
    others.write_all(&vec![0; OTHERS_BYTES]).unwrap();
    // The test fills the disk exactly up to the reserve, so the reserve must not change.
    let start = || Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap", "--reserve-bytes=64MiB"], &[]);
    let mut node = start();
    let full = fill(&node, &mut others, 0);
    assert!(full > 0);
    refuses(&node);
    serves(&node, 0, full);

    // After another program frees space, the node accepts records again.
    others.set_len(0).unwrap();
    others.rewind().unwrap();
    let fuller = fill(&node, &mut others, full);
    assert!(fuller > full, "there is more room, and nothing went in");
    refuses(&node);

    // The node starts on a full disk, after a stop and after a kill.
    assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
    let node = start();
    refuses(&node);
    serves(&node, 0, fuller);
    node.kill();
    let node = start();
    refuses(&node);
    serves(&node, 0, fuller);
    has_all(&node, 0, fuller);

    // A trim works on a full disk, too, and frees space.
    let kept = fuller - BATCH;
    assert_eq!(
        post(&node, "/v1/topics/default/trim", &json!({"first_offset": kept})),
        (200, json!({"first_offset": kept}))
    );
    let end = fill(&node, &mut others, fuller);
    assert!(end > fuller, "a segment was freed, and nothing went in");
    refuses(&node);
    serves(&node, kept, end);
    has_all(&node, kept, end);
}

#[test]
#[ignore = "mounts a small file system: ci/nightly runs it, as root"]
fn a_node_starts_and_trims_on_a_disk_that_another_program_has_filled_to_the_last_byte() {
    let mount = Mount::new();
    let data = mount.dir.join("data");
    let mut others = File::create(mount.dir.join("others")).unwrap();
    let node = Node::start(&data);
    let full = fill(&node, &mut others, 0);
    let mut take_the_rest = || while others.write_all(&[0; 4096]).is_ok() {};
    take_the_rest();
    node.kill();
    let node = Node::start(&data);
    refuses(&node);
    take_the_rest();
    let kept = full - BATCH;
    assert_eq!(
        post(&node, "/v1/topics/default/trim", &json!({"first_offset": kept})),
        (200, json!({"first_offset": kept}))
    );
    has_all(&node, kept, full);
    must(&["produce", "--addr", &node.rpc], b"a\n");
}

#[test]
#[ignore = "mounts a small file system: ci/nightly runs it, as root"]
fn a_disk_that_overwritten_records_of_many_partitions_have_filled_accepts_records_again() {
    const KEYS: usize = 500;
    let mount = Mount::new();
    let data = mount.dir.join("data");
    let node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap", "--segment-bytes-max=1MiB"], &[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 100");
    user.write("input", (0..KEYS).map(|key| format!("{key}:{key:10000}\n")).collect::<String>());
    let produce = || user.command("produce -t t -K : input").output().unwrap().status.success();
    let accepted = (0..).take_while(|_| produce()).count();
    assert!(accepted > 3, "{accepted}");

    let files = || std::fs::read_dir(data.join("raft/0")).unwrap().count();
    let files_when_full = files();
    user.must("topic set t --cleanup-policy compact --yes");
    within(Duration::from_secs(120), || (files() < files_when_full / 8 * 7).then_some(()));
    assert!(produce());
    let keys = user.must("consume -t t --format %k\\n");
    assert_eq!(keys.lines().collect::<std::collections::BTreeSet<_>>().len(), KEYS);
}

#[test]
#[ignore = "mounts a small file system: ci/nightly runs it, as root"]
fn a_disk_that_is_too_small_for_its_records_is_reported_and_logged_once() {
    let mount = Mount::new();
    let data = mount.dir.join("data");
    let mut others = File::create(mount.dir.join("others")).unwrap();
    let node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap", "--reserve-bytes=64MiB"], &[]);
    let mut next = 0;
    for others_bytes in [OTHERS_BYTES, OTHERS_BYTES / 2] {
        others.rewind().unwrap();
        others.write_all(&vec![0; others_bytes]).unwrap();
        others.set_len(others_bytes as u64).unwrap();
        next = fill(&node, &mut others, next);
    }
    others.set_len(0).unwrap();

    let status = within(Duration::from_secs(60), || {
        Some(run(&["status", "--addr", &node.rpc], b"")).filter(|it| !text(&it.stdout).contains("the disk is full"))
    });
    assert!(!status.status.success() && text(&status.stdout).contains("MiB of live records need"), "{status:?}");
    assert_eq!(node.stderr().matches("the disk is full, so new records are refused").count(), 1);
}
