//! Compaction with a lost leader, a full disk and a damaged batch.

use crate::fixtures::compaction::{CHANGES, COMPACT, TABLE, consume, partition, produce, wait_until_clean};
use crate::fixtures::node::{Node, SOON, text};
use crate::fixtures::preloaded::{NEARLY_FULL, Preloaded, compile};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::FileExt as _;

/// Waits until the node itself serves `table`. `seedlog consume` may choose any node.
fn wait_for_table(node: &Node, table: &str) {
    let word = |record: &Value| {
        let field = |name: &str| record[name].as_str().unwrap_or("NULL");
        format!("{}:{}:{}", record["offset"], field("key_text"), field("value_text"))
    };
    within(SOON, || {
        let response = node.curl("GET", "/v1/topics/t/records?offset=0&values=text", "");
        let body: Value = serde_json::from_str(&response.body).unwrap();
        let words: Vec<String> = body["records"].as_array()?.iter().map(word).collect();
        (words.join(" ") == table).then_some(())
    });
}

fn wait_for_failed_pass(node: &Node) {
    within(SOON, || node.stderr().contains("cannot compact a partition").then_some(()));
}

#[test]
fn each_node_has_the_same_table_and_the_next_leader_continues_to_compact() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Preloaded::start(dir.path(), "", &[]);
    let user = User::of(&cluster.nodes[0].rpc);
    user.must(&format!("topic create t {COMPACT}"));
    produce(&user, "t", &CHANGES);
    for node in &cluster.nodes {
        wait_for_table(node, TABLE);
    }

    let leader = within(SOON, || cluster.leader(&cluster.nodes[0])).pid();
    cluster.nodes.retain(|node| node.pid() != leader);
    let user = User::of(&cluster.nodes[0].rpc);
    produce(&user, "t", &["a:5 a:6"]);
    let table = "2:c:1 4:d:1 6:b:NULL 9:a:6";
    for node in &cluster.nodes {
        wait_for_table(node, table);
    }

    // A node without a leader does not serve a compacted topic, but it serves one that has gaps from earlier.
    user.must("topic set t --cleanup-policy delete --yes");
    assert!(!cluster.nodes[0].curl("GET", "/v1/topics/t", "").body.contains("\"compact\""));
    cluster.nodes.truncate(1);
    for (from, keys) in [("-1h", "cdba"), ("-3", "dba")] {
        let output = user.command(&format!("consume -t t --format %k --timeout 1s --from {from}")).output().unwrap();
        assert_eq!(text(&output.stdout), keys, "{output:?}");
    }
}

#[test]
fn a_full_disk_frees_the_segments_of_overwritten_records() {
    let dir = tempfile::tempdir().unwrap();
    let library = compile(dir.path(), NEARLY_FULL);
    let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
    let data = dir.path().join("data");
    let flags =
        ["--bootstrap", "--segment-bytes-max=1MiB", "--reserve-bytes=128MiB", "--data-dir", data.to_str().unwrap()];
    let node = Node::agent(&flags, &environment);
    let user = User::of(&node.rpc);

    produce(&user, "small", &CHANGES);
    let large = format!("k:{}", "x".repeat(600_000));
    produce(&user, "large", &[large.as_str(); 8]);
    produce(&user, "large", &["k:last"]);
    let before = consume(&user, "small");

    let full = dir.path().join(node.pid().to_string());
    fs::write(&full, "").unwrap();
    within(SOON, || (node.curl("POST", "/", r#"{"record":{"value":""}}"#).status == 507).then_some(()));
    // A few bytes are no reason to use the reserve.
    user.must(&format!("topic set small {COMPACT} --yes"));
    wait_for_failed_pass(&node);
    assert_eq!(consume(&user, "small"), before);

    user.must(&format!("topic set large {COMPACT} --yes"));
    within(SOON, || (!data.join("raft/0/00000000000000000000.store").exists()).then_some(()));
    assert_eq!(consume(&user, "small"), TABLE);

    fs::remove_file(full).unwrap();
    wait_until_clean(&user, "large");
    assert_eq!(consume(&user, "large"), "8:k:last");
}

#[test]
fn a_topic_with_a_damaged_batch_loses_nothing_else_and_does_not_stop_another() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::agent(&["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--scrub-rate=0"], &[]);
    let user = User::of(&node.rpc);
    produce(&user, "damaged", &["a:1", "a:VICTIM", "b:1 b:2"]);
    produce(&user, "intact", &CHANGES);

    let mut files = fs::read_dir(dir.path().join("raft/0")).unwrap().map(|entry| entry.unwrap().path());
    let store = files.find(|path| path.extension().is_some_and(|it| it == "store")).unwrap();
    let position = fs::read(&store).unwrap().windows(6).position(|bytes| bytes == b"VICTIM").unwrap() as u64;
    let store = fs::File::options().write(true).open(store).unwrap();
    store.write_all_at(b"?", position).unwrap();

    user.must(&format!("topic set damaged {COMPACT} --yes"));
    wait_for_failed_pass(&node);
    user.must(&format!("topic set intact {COMPACT} --yes"));
    wait_until_clean(&user, "intact");
    assert_eq!(consume(&user, "intact"), TABLE);
    assert_eq!(partition(&user, "damaged")["clean_end"], 0);

    store.write_all_at(b"V", position).unwrap();
    wait_until_clean(&user, "damaged");
    assert_eq!(consume(&user, "damaged"), "1:a:VICTIM 3:b:2");
}
