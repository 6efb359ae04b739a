//! Mirrors and backups of compacted topics.

use crate::fixtures::backup::start;
use crate::fixtures::compaction::{CHANGES, COMPACT, TABLE, consume, partition, produce, wait_until_clean};
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

#[test]
fn a_mirror_and_a_restored_backup_have_the_table_of_their_source() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    let mirror = format!("mirror --once --from {}", source.addr);
    produce(&source, "t", &CHANGES);
    source.must(&format!("topic set t {COMPACT} --yes"));
    wait_until_clean(&source, "t");
    assert_eq!(copy.json(&mirror)["copied"], 4);
    assert_eq!(consume(&copy, "t"), TABLE);

    // The source removes the record that the next mirror compares.
    produce(&source, "t", &["a:5 a:6"]);
    wait_until_clean(&source, "t");
    copy.must(&mirror);

    source.must("backup create backup");
    source.must("backup verify backup");
    let restored = |dir: &str, flags: &str| {
        source.must(&format!("backup restore backup {dir}{flags}"));
        let node = start(source.path(dir).to_str().unwrap());
        consume(&User::of(&node.rpc), "t")
    };
    let table = "2:c:1 4:d:1 6:b:NULL 9:a:6";
    assert_eq!(restored("all", ""), table);
    assert_eq!(restored("early", " --topic t --until-offset 1"), "0:a:1");

    wait_until_clean(&copy, "t");
    assert_eq!(consume(&copy, "t"), table);
}

#[test]
fn a_mirror_that_has_missed_a_tombstone_stops_until_its_copy_is_deleted() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    let mirror = format!("mirror --once --from {}", source.addr);
    source.must(&format!("topic create t {COMPACT} --config delete.retention.ms=1"));
    produce(&source, "t", &["a:1"]);
    copy.must(&mirror);

    produce(&source, "t", &["a: b:1"]);
    within(SOON, || (partition(&source, "t")["tombstones_end"] == 2).then_some(()));
    copy.fails(&mirror, 1, "the topic must be copied again; run `seedlog topic delete`");
    copy.fails(&mirror.replace("--once", "--status"), 1, "expired tombstones up to offset 2");
    assert_eq!(consume(&copy, "t"), "0:a:1");

    copy.must("topic delete t --yes");
    copy.must(&mirror);
    assert_eq!(consume(&copy, "t"), "2:b:1");
}

#[test]
fn a_mirror_stops_while_only_its_copy_is_compacted() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    let mirror = format!("mirror --once --from {}", source.addr);
    source.must(&format!("topic create t {COMPACT}"));
    produce(&source, "t", &["a:1"]);
    copy.must(&mirror);

    source.must("topic set t --cleanup-policy delete");
    produce(&source, "t", &["a:2 a:3"]);
    copy.fails(&mirror, 1, "run `seedlog topic set NAME --cleanup-policy delete` at the destination");
    copy.fails(&mirror.replace("--once", "--status"), 1, "compacted only at the destination");
    assert_eq!(consume(&copy, "t"), "0:a:1");

    copy.must("topic set t --cleanup-policy delete");
    copy.must(&mirror);
    assert_eq!(consume(&copy, "t"), "0:a:1 1:a:2 2:a:3");
}
