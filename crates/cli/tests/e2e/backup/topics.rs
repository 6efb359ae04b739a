//! Backups of several topics.

use crate::fixtures::backup::{Scratch, backup, chunks, refused, start, verify};
use crate::fixtures::node::{Node, must, run, text};
use serde_json::json;

/// Runs the command `line` against the node, and returns its stdout.
fn at(node: &Node, line: &str) -> String {
    text(&must(&line.split(' ').chain(["--addr", &node.rpc]).collect::<Vec<_>>(), b""))
}

#[test]
fn a_deleted_topic_comes_back_although_another_one_had_its_name() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let before = scratch.path("before");
    at(&node, "topic create orders --partitions 2");
    at(&node, "produce -t orders -p 1 -m old");
    at(&node, "topic delete orders --yes");
    at(&node, "produce -t orders -m new");
    backup(&target, &node.rpc);
    let topics = &verify(&target)["topics"];
    let one = json!({ "records": [{ "first_offset": 0, "next_offset": 1 }] });
    assert_eq!([&topics[1]["partitions"], &topics[2]["partitions"]], [&json!([{ "records": [] }, one]), &json!([one])]);
    assert_eq!([&topics[1]["deleted"], &topics[2]["deleted"]], [true, false]);

    let said = refused(&["backup", "restore", &target, &before, "--until-deletion", "default"]);
    assert!(said.contains("no such deletion"), "{said}");
    must(&["backup", "restore", &target, &before, "--until-deletion", "orders"], b"");
    let restored = start(&before);
    at(&node, "topic delete orders --yes");
    at(&node, &format!("mirror --from {} -t orders --once", restored.rpc));
    at(&node, "topic set orders --writable --yes");
    at(&node, "produce -t orders -p 1 -m next");
    assert_eq!(at(&node, "consume -t orders -p 1"), "old\nnext\n");
}

#[test]
fn a_deletion_that_the_log_removed_between_two_backups_is_the_last_one_all_the_same() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let dir = scratch.path("restored");
    at(&node, "produce -t orders -m old");
    at(&node, "topic delete orders --yes");
    // A segment of this size goes as soon as no topic has records.
    let value = "x".repeat(600_000) + "\n";
    must(&["produce", "-t", "orders", "--addr", &node.rpc], value.repeat(2).as_bytes());
    backup(&target, &node.rpc);
    at(&node, "topic delete orders --yes");
    at(&node, "topic trim default 0");
    backup(&target, &node.rpc);
    assert_eq!(verify(&target)["topics"][2]["deleted_ms"], json!(null), "the backup has the deletion");
    must(&["backup", "restore", &target, &dir, "--until-deletion", "orders"], b"");
    assert!(at(&start(&dir), "consume -t orders") == value.repeat(2));

    // No backup has seen this topic, so the one before it is not the last.
    must(&["produce", "-t", "orders", "--addr", &node.rpc], value.repeat(2).as_bytes());
    at(&node, "topic delete orders --yes");
    at(&node, "topic trim default 0");
    backup(&target, &node.rpc);
    let said = refused(&["backup", "restore", &target, &scratch.path("older"), "--until-deletion", "orders"]);
    assert!(said.contains("it lacks a topic that was created and deleted later"), "{said}");
}

#[test]
fn a_restore_after_a_gap_has_the_records_of_a_deleted_topic_or_fails() {
    let scratch = Scratch::new();
    let node = Node::agent(&["--data-dir", &scratch.path("node"), "--bootstrap", "--segment-bytes-max=1MiB"], &[]);
    let target = scratch.path("backup");
    at(&node, "produce -t orders -m old");
    at(&node, "topic create visits");
    backup(&target, &node.rpc);
    for _ in 0..4 {
        must(&["produce", "-t", "visits", "--addr", &node.rpc], "x".repeat(600_000).as_bytes());
    }
    at(&node, "produce -t visits -m last");
    at(&node, "topic trim visits 4 --yes");
    at(&node, "topic delete orders --yes");
    // A trim returns when the old segments are gone.
    at(&node, "topic trim default 0");
    backup(&target, &node.rpc);

    let dir = scratch.path("deletion");
    let early = run(&["backup", "restore", &target, &dir, "--until-deletion", "orders"], b"");
    assert!(early.status.success() && text(&early.stderr).contains("ends before a gap"), "{early:?}");
    assert_eq!(at(&start(&dir), "consume -t orders"), "old\n");

    let dir = scratch.path("offset");
    let restore = ["backup", "restore", &target, &dir, "--until-offset=5", "-tvisits"];
    let said = refused(&restore);
    assert!(said.contains("offsets 0..1 in partition 0 of \"orders\"") && !std::fs::exists(&dir).unwrap(), "{said}");
    must(&[&restore[..], &["--partial"]].concat(), b"");
    assert!(at(&start(&dir), "consume -t visits").ends_with("last\n"));
}

#[test]
fn an_offset_of_one_partition_ends_all_topics_even_if_its_topic_is_deleted() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let dir = scratch.path("restored");
    at(&node, "topic create orders --partitions 2");
    for value in ["a", "b", "c"] {
        for place in ["-t orders -p 0", "-t orders -p 1", "-t visits"] {
            at(&node, &format!("produce {place} -m {value}"));
        }
        backup(&target, &node.rpc);
    }
    at(&node, "topic delete orders --yes");
    backup(&target, &node.rpc);
    let restore = |flags: &'static str| {
        ["backup", "restore", &target, &dir].into_iter().chain(flags.split(' ')).collect::<Vec<_>>()
    };
    for (flags, why) in [
        ("--until-offset 2 -t orders", "the topic has 2 partitions"),
        ("--until-offset 2 -t orders -p 2", "the last partition of the topic is 1"),
        ("--until-offset 4 -t orders -p 1", "it ends at offset 3"),
        ("--until-offset 0 -t visits", "would have no records"),
        ("--until-offset 2 -t other", "no such topic"),
        ("--until-offset 2", "of \"default\": it ends at offset 0"),
    ] {
        let said = refused(&restore(flags));
        assert!(said.contains(why), "{flags}: {said}");
    }
    for flags in ["-t orders", "-t orders --until-time -1s", "-t orders --until-deletion orders"] {
        assert_eq!(run(&restore(flags), b"").status.code(), Some(2), "a restore cannot choose topics");
    }
    must(&restore("--until-offset 2 -t orders -p 1"), b"");
    let restored = start(&dir);
    let found = ["orders -p 0", "orders -p 1", "visits"].map(|place| at(&restored, &format!("consume -t {place}")));
    assert_eq!(found, ["a\nb\n", "a\nb\n", "a\n"]);
}

#[test]
fn a_restore_needs_the_chunks_from_the_oldest_record_of_any_topic_on() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    let dir = scratch.path("restored");
    for topic in ["default", "default", "default", "default", "quiet", "default"] {
        at(&node, &format!("produce -t {topic} -m a"));
        backup(&target, &node.rpc);
    }
    at(&node, "topic trim default 5 --yes");
    backup(&target, &node.rpc);
    let chunks = chunks(&target);
    for (file, _) in &chunks[..4] {
        std::fs::remove_file(file).unwrap();
    }
    must(&["backup", "restore", &target, &dir], b"");
    let restored = start(&dir);
    assert_eq!([at(&restored, "consume -t quiet"), at(&restored, "consume")], ["a\n", ""]);
    std::fs::remove_file(&chunks[4].0).unwrap();
    assert!(refused(&["backup", "restore", &target, &scratch.path("never")]).contains("chunk is missing"));
}

#[test]
fn a_time_in_a_gap_is_refused_if_more_than_a_trim_has_happened_there() {
    for (line, is_restored) in [
        ("topic list", true),
        ("topic fence default 7 --yes", false),
        ("group seek g -t default --to end --yes", false),
    ] {
        let node = Node::start_with(&[]);
        let scratch = Scratch::new();
        let target = scratch.path("backup");
        let dir = scratch.path("restored");
        must(&["produce", "--addr", &node.rpc], ("x".repeat(600_000) + "\n").repeat(2).as_bytes());
        backup(&target, &node.rpc);
        at(&node, line);
        let moment = jiff::Timestamp::from_millisecond(seedlog_runtime::clock::wall_ms() as i64).unwrap().to_string();
        at(&node, "topic trim default 2 --yes");
        backup(&target, &node.rpc);
        let output = run(&["backup", "restore", &target, &dir, "--until-time", &moment], b"");
        let is_refused = text(&output.stderr).contains("it lacks topic or group changes");
        assert_eq!((output.status.success(), is_refused), (is_restored, !is_restored), "{line}: {output:?}");
    }
}

#[test]
fn small_backups_do_not_repeat_the_state_and_each_of_their_files_is_checked() {
    let node = Node::start_with(&[]);
    let scratch = Scratch::new();
    let target = scratch.path("backup");
    must(&["topic", "create", "wide", "--partitions", "1000", "--addr", &node.rpc], b"");
    backup(&target, &node.rpc);
    let added_bytes = |value: &str| {
        must(&["produce", "-m", value, "--addr", &node.rpc], b"");
        let added = backup(&target, &node.rpc);
        assert_eq!(added["new_records"], 1);
        added["new_bytes"].as_u64().unwrap()
    };
    // The state has more than ten bytes for each partition.
    let first = added_bytes("a");
    let after_first = jiff::Timestamp::from_millisecond(seedlog_runtime::clock::wall_ms() as i64).unwrap().to_string();
    let added = [first, added_bytes("b"), added_bytes("c")];
    assert!(added.iter().all(|bytes| *bytes < 1000), "{added:?}");

    let restored = scratch.path("restored");
    must(&["backup", "restore", &target, &restored], b"");
    let copy = start(&restored);
    assert_eq!(must(&["consume", "--addr", &copy.rpc], b""), b"a\nb\nc\n");

    let (addition, _) = &chunks(&target)[3];
    let mut bytes = std::fs::read(addition).unwrap();
    bytes[20] ^= 1;
    std::fs::write(addition, bytes).unwrap();
    assert!(refused(&["backup", "verify", &target]).contains(addition.to_str().unwrap()));
    let earlier = scratch.path("earlier");
    must(&["backup", "restore", &target, &earlier, "--until-time", &after_first], b"");
    let copy = start(&earlier);
    assert_eq!(must(&["consume", "--addr", &copy.rpc], b""), b"a\n");

    std::fs::remove_file(addition).unwrap();
    assert!(refused(&["backup", "create", &target, "--addr", &node.rpc]).contains(addition.to_str().unwrap()));
}
