//! Mirrors and backups have no half of a transaction.

use crate::fixtures::backup::start;
use crate::fixtures::compaction::{consume, produce};
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::transactions::Transactor;
use crate::fixtures::user::{User, follow};
use crate::fixtures::wait::within;
use seedlog_client::kafka::ErrorCode;

#[test]
fn a_mirror_copies_only_committed_records_with_their_offsets() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    let mirror = format!("mirror --once --from {}", source.addr);
    source.must("topic create t");
    let mut producer = Transactor::start(&source.addr, "billing");
    producer.write("t", "a:1");
    assert_eq!(producer.commit(), ErrorCode::NONE);
    producer.write("t", "b:1 c:1");
    producer.abort();
    producer.write("t", "d:1");

    let mut waiting = follow(&copy, &mirror);
    within(SOON, || waiting.log.read().contains("waiting for an open transaction at offset 3").then_some(()));
    assert_eq!(consume(&copy, "t"), "0:a:1");
    assert_eq!(copy.json(&mirror.replace("--once", "--status"))["lag"], 1);

    assert_eq!(producer.commit(), ErrorCode::NONE);
    assert!(within(SOON, || waiting.child.try_wait().unwrap()).success());
    assert_eq!(consume(&copy, "t --from -2"), "0:a:1 3:d:1");
}

#[test]
fn a_mirror_copies_no_group_offset_before_the_outputs_that_precede_it() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    produce(&source, "inputs", &["a:1"]);
    source.must("topic create outputs");
    let mut other = Transactor::start(&source.addr, "other");
    other.write("outputs", "x:1");
    produce(&source, "outputs", &["a:2"]);
    source.must("consume -t inputs --group workers");

    let _mirror = follow(&copy, &format!("mirror --from {}", source.addr));
    let has_topic = |name| copy.must("topic list").contains(name).then_some(());
    within(SOON, || has_topic("outputs"));
    // Only a later round finds this topic, so the first one has ended.
    source.must("topic create later");
    within(SOON, || has_topic("later"));
    assert!(!copy.must("group list").contains("workers"));

    other.abort();
    within(SOON, || copy.must("group list").contains("workers").then_some(()));
    assert_eq!(consume(&copy, "outputs"), "1:a:2");
}

#[test]
fn a_mirror_continues_from_a_restored_source_unless_the_restore_has_aborted_copied_records() {
    let nodes = [Node::start_with(&[]), Node::start_with(&[])];
    let [source, copy] = nodes.each_ref().map(|node| User::of(&node.rpc));
    let [mut committing, mut aborting] = ["a", "b"].map(|id| Transactor::start(&source.addr, id));
    for (topic, producer) in [("committed", &mut committing), ("aborted", &mut aborting)] {
        source.must(&format!("topic create {topic}"));
        producer.write(topic, "a:1");
        produce(&source, topic, &["b:1"]);
        producer.write(topic, "c:1");
    }
    produce(&source, "committed", &["d:1"]);
    source.must("backup create backup");
    assert_eq!(committing.commit(), ErrorCode::NONE);
    aborting.abort();
    copy.must(&format!("mirror --once --from {}", source.addr));

    source.must("backup restore backup restored");
    let restored = start(source.path("restored").to_str().unwrap());
    let mirror = format!("mirror --once --from {}", restored.rpc);
    copy.fails(&format!("{mirror} -t committed"), 1, "different records at offset 0");
    copy.must(&format!("{mirror} -t aborted"));
}

#[test]
fn a_restore_aborts_an_open_transaction_and_its_producer_cannot_commit_it() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create debits");
    user.must("topic create credits");
    let mut producer = Transactor::start(&node.rpc, "billing");
    producer.write("debits", "a:1");
    producer.write("credits", "b:1");
    assert_eq!(producer.commit(), ErrorCode::NONE);
    producer.write("debits", "a:2");
    user.must("backup create backup");
    producer.write("credits", "b:2");

    user.fails("backup restore backup restored", 0, "the transaction of \"billing\" was open at that time");
    let restored = start(user.path("restored").to_str().unwrap());
    producer.reconnect(&restored.rpc);
    assert_eq!(producer.commit(), ErrorCode::PRODUCER_FENCED);
    let user = User::of(&restored.rpc);
    assert_eq!([consume(&user, "debits"), consume(&user, "credits")], ["0:a:1", "0:b:1"]);
}
