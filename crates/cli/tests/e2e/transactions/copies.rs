//! Mirrors and backups have no half of a transaction.

use crate::fixtures::backup::start;
use crate::fixtures::compaction::consume;
use crate::fixtures::node::Node;
use crate::fixtures::transactions::Transactor;
use crate::fixtures::user::User;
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

    assert_eq!(copy.json(&mirror)["copied"], 1);
    assert_eq!(consume(&copy, "t"), "0:a:1");

    assert_eq!(producer.commit(), ErrorCode::NONE);
    copy.must(&mirror);
    assert_eq!(consume(&copy, "t --from -2"), "0:a:1 3:d:1");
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
