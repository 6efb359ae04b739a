//! Compaction, and the removal of aborted transactions from topics that keep their records.

use crate::fixtures::compaction::{COMPACT, consume, partition, produce, wait_until_clean};
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::transactions::Transactor;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use seedlog_client::kafka::ErrorCode;
use seedlog_client::{Client, TopicChange};

fn ranges(node: &Node) -> f64 {
    Metrics::of(&node.http).unwrap().get("limit_used{limit=\"transaction_ranges\"}")
}

#[test]
fn compaction_replaces_a_value_only_by_a_committed_one() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must(&format!("topic create t {COMPACT}"));
    produce(&user, "t", &["a:1 b:1"]);
    let mut producer = Transactor::start(&node.rpc, "billing");
    producer.write("t", "a:aborted");
    producer.abort();
    producer.write("t", "b:2");

    within(SOON, || (partition(&user, "t")["clean_end"] == 3).then_some(()));
    assert_eq!((consume(&user, "t").as_str(), ranges(&node)), ("0:a:1 1:b:1", 1.0));

    assert_eq!(producer.commit(), ErrorCode::NONE);
    wait_until_clean(&user, "t");
    assert_eq!((consume(&user, "t").as_str(), ranges(&node)), ("0:a:1 3:b:2", 0.0));
}

/// After such a skip, the later records of the transaction in that partition would count as committed.
#[test]
fn a_mirror_cannot_skip_the_records_of_an_open_transaction() {
    let node = Node::start_with(&[]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let topic = runtime.block_on(async { Client::connect(&node.rpc).unwrap().topic("t") });
    runtime.block_on(topic.create_topic(TopicChange::default())).unwrap();
    let mut producer = Transactor::start(&node.rpc, "billing");
    producer.write("t", "a:1");
    let mirrored = TopicChange { mirror_of: Some("source".to_owned()), ..TopicChange::default() };
    let claim = runtime.block_on(topic.set_topic(mirrored)).unwrap().mirror_claim;

    let refusal = runtime.block_on(topic.continue_at(50, None, None, claim, None)).unwrap_err();
    assert!(refusal.to_string().contains("an open transaction begins at offset 0"), "{refusal}");
    producer.abort();
    runtime.block_on(topic.continue_at(50, None, None, claim, None)).unwrap();
}

/// A leader with up to 1 GiB tolerates 12,500 ranges.
#[test]
#[ignore = "writes 13,000 batches one by one: ci/nightly runs it"]
fn many_aborted_transactions_are_removed_from_topics_that_keep_all_records() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::agent(&["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--memory=256MiB"], &[]);
    let user = User::of(&node.rpc);
    produce(&user, "t", &["a:1 a:2"]);
    let mut producer = Transactor::start(&node.rpc, "billing");
    for _ in 0..13_000 {
        producer.write("t", "a:aborted");
        producer.abort();
    }
    produce(&user, "t", &["a:3"]);

    within(SOON, || (ranges(&node) < 1000.0).then_some(()));
    assert_eq!(consume(&user, "t"), "0:a:1 1:a:2 13002:a:3");
}
