//! What the commands ask and print for a compacted topic.

use crate::fixtures::compaction::{CHANGES, COMPACT, TABLE, consume, produce, wait_until_clean};
use crate::fixtures::node::{Node, SOON, text};
use crate::fixtures::user::User;
use seedlog_api::v1::ProduceRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::{Cluster, Compression, Record, Start, TopicChange};

#[test]
fn compaction_begins_only_after_a_confirmation_and_readers_skip_its_gaps() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    produce(&user, "t", &CHANGES);

    for policy in ["compact", "compact,delete"] {
        user.fails(&format!("topic set t --cleanup-policy {policy}"), 2, "all but the last record of each key");
    }
    user.fails("topic set t --config cleanup.policy=compact", 2, "all but the last record of each key");
    assert_eq!(user.json("topic describe t")["cleanup_policy"], "delete");

    user.must("topic set t --cleanup-policy compact --config min.compaction.lag.ms=3600000 --yes");
    let described = user.must("topic describe t");
    assert!(described.contains("at most 8 in") && described.contains("pending for 8 offsets"), "{described}");

    user.must(&format!("topic set t {COMPACT} --config min.compaction.lag.ms=default"));
    wait_until_clean(&user, "t");
    assert!(user.must("topic describe t").contains("up to date"));
    for flags in ["--from 1", "--from -9", "--from -1h", "--group g", "--follow -n 4"] {
        assert_eq!(consume(&user, &format!("t {flags}")), TABLE, "{flags}");
    }
    assert_eq!(consume(&user, "t --from -3 -n 2"), "4:d:1 6:b:NULL");

    user.write("input", "a:5\nb:5\nno key\n");
    user.fails("produce -t t -K : input", 1, "line 3 does not have the key delimiter");
    user.fails("produce -t t input", 1, "line 1 has no key, but the topic is compacted");
}

#[test]
fn adding_partitions_warns_only_if_a_compacted_topic_has_records() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create empty --cleanup-policy compact");
    user.must("topic create table --cleanup-policy compact");
    produce(&user, "table", &["a:1"]);
    produce(&user, "plain", &["a:1"]);

    for topic in ["empty", "table", "plain"] {
        let output = user.command(&format!("topic set {topic} --partitions 2 --yes")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(text(&output.stderr).contains("its old value stays"), topic == "table", "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_and_mirrors_reach_an_end_that_follows_a_gap() {
    let node = Node::start_with(&[]);
    let topic = Cluster::connect([&node.rpc]).unwrap().topic("t");
    let settings = TopicChange { mirror_of: Some("other/1".into()), ..TopicChange::default() };
    let mirror_claim = Some(topic.create_topic(settings).await.unwrap().mirror_claim);

    let mut log = LogClient::new(seedlog_runtime::rpc::channel(&node.rpc).unwrap());
    let gap = ProduceRequest { topic: "t".into(), mirror_claim, gap: 3, ..ProduceRequest::default() };
    let record = Record { key: Some("a".into()), value: "1".into(), ..Record::default() };
    let batch = seedlog_api::encode(&[record], 1, Compression::None).unwrap().bytes().clone();
    let gap_and_record = ProduceRequest { batch, ..gap.clone() };
    let at = |offset, request: &ProduceRequest| ProduceRequest { expected_offset: Some(offset), ..request.clone() };
    log.produce(at(0, &gap_and_record)).await.unwrap();
    log.produce(at(4, &gap)).await.unwrap();

    let mut tail = topic.only_partition().tail(Start::Offset(4));
    assert_eq!(tokio::time::timeout(SOON, tail.next_before(7)).await.unwrap(), Ok(None));
    let user = User::of(&node.rpc);
    assert_eq!(consume(&user, "t"), "3:a:1");
    assert_eq!(consume(&user, "t --group g"), "3:a:1");

    let destination = Node::start_with(&[]);
    let copy = User::of(&destination.rpc);
    let mirror = format!("mirror --once --from {}", node.rpc);
    assert_eq!(copy.json(&mirror)["copied"], 1);
    log.produce(at(7, &gap_and_record)).await.unwrap();
    copy.must(&mirror);
    assert_eq!(consume(&copy, "t"), "3:a:1 10:a:1");

    assert_eq!(tail.next_before(9).await, Ok(None));
    assert_eq!(tail.next().await.unwrap().offset, 10);
}
