//! The command line, gRPC and HTTP show only committed records.

use crate::fixtures::compaction::{consume, produce};
use crate::fixtures::node::Node;
use crate::fixtures::transactions::Transactor;
use crate::fixtures::user::{User, follow, followed};
use seedlog_api::v1::ProduceRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::kafka::ErrorCode;
use serde_json::Value;

/// The topic `t` has a committed record at offset 0, aborted ones at 1 and 2, a plain one at 3, one of an open
/// transaction at 4, and a plain one at 5.
fn start() -> (Node, User, Transactor) {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t");

    let mut producer = Transactor::start(&node.rpc, "billing");
    producer.write("t", "a:committed");
    assert_eq!(producer.commit(), ErrorCode::NONE);
    producer.write("t", "b:aborted c:aborted");
    producer.abort();
    produce(&user, "t", &["d:plain"]);
    producer.write("t", "e:open");
    produce(&user, "t", &["f:behind"]);
    (node, user, producer)
}

#[test]
fn consume_skips_aborted_records_and_ends_at_an_open_transaction() {
    let (_node, user, mut producer) = start();
    assert_eq!(consume(&user, "t"), "0:a:committed 3:d:plain");
    assert_eq!(consume(&user, "t --from -2"), "0:a:committed 3:d:plain");
    assert_eq!(consume(&user, "t --from 5"), "");
    user.fails("consume -t t", 0, "offsets 4..6 are not shown until an open transaction ends");
    assert_eq!(consume(&user, "t --group g"), "0:a:committed 3:d:plain");
    assert_eq!(consume(&user, "t --search e"), "0:a:committed");
    assert!(user.must("group seek g --to start --dry-run").contains("read at most 4 records again"));
    user.fails("topic empty t --yes", 1, "nothing was deleted: partition 0 has an open transaction");
    user.must("group seek late --to end -t t --yes");

    assert_eq!(producer.commit(), ErrorCode::NONE);
    assert_eq!(consume(&user, "t --group g"), "4:e:open 5:f:behind");
    assert_eq!(consume(&user, "t --group late"), "4:e:open 5:f:behind");
}

#[test]
fn the_end_of_a_transaction_wakes_the_tails() {
    let (_node, user, mut producer) = start();
    let _tail = follow(&user, "consume -t t --follow --from 3");
    assert_eq!(followed(&user, 1), ["plain"]);
    producer.abort();
    assert_eq!(followed(&user, 2), ["behind", "plain"]);

    producer.write("t", "g:later");
    assert_eq!(producer.commit(), ErrorCode::NONE);
    assert_eq!(followed(&user, 3), ["behind", "later", "plain"]);
}

#[test]
fn http_reads_committed_records_and_waits_behind_an_open_transaction() {
    let (node, _user, _producer) = start();
    let read = |query: &str| -> Value {
        let response = node.curl("GET", &format!("/v1/topics/t/records?values=text&{query}"), "");
        serde_json::from_str(&response.body).unwrap()
    };
    let all = read("offset=0&max_records=9");
    let values: Vec<&Value> = all["records"].as_array().unwrap().iter().map(|it| &it["value_text"]).collect();
    assert_eq!(values, ["committed", "plain"]);
    assert_eq!(all["next_offset"], 4);

    assert_eq!(read("start=latest&wait_ms=1")["next_offset"], 4);
    assert_eq!(read("offset=5&wait_ms=1")["next_offset"], 5);
}

#[test]
fn a_tail_of_the_library_from_the_end_begins_at_an_open_transaction() {
    let (node, _user, _producer) = start();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let topic = seedlog_client::Cluster::connect([&node.rpc]).unwrap().topic("t");
        let partition = topic.only_partition();
        assert_eq!((partition.stable_end().await.unwrap(), partition.next_offset().await.unwrap()), (4, 6));
    });
}

#[test]
fn grpc_cannot_write_into_a_transaction() {
    let (node, user, mut producer) = start();
    let request =
        ProduceRequest { topic: "t".into(), batch: producer.batch("t", "x:forged").into(), ..Default::default() };
    let refused = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = LogClient::connect(format!("http://{}", node.rpc)).await.unwrap();
        client.produce(request).await.unwrap_err()
    });
    assert!(refused.message().contains("only Kafka clients"), "{refused}");

    assert_eq!(producer.commit(), ErrorCode::NONE);
    assert_eq!(consume(&user, "t --from 4"), "4:e:open 5:f:behind");
}
