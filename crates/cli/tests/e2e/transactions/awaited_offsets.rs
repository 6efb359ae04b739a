//! The node disconnects a librdkafka producer that hangs between AddOffsetsToTxn and TxnOffsetCommit.

use crate::fixtures::node::{Node, SOON};
use seedlog_client::Dialer;
use seedlog_client::kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, ApiVersionsRequest, ByTopic, InitProducerIdRequest,
};
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_runtime::clock;

#[tokio::test]
async fn a_producer_that_adds_partitions_after_its_offsets_is_disconnected_too() {
    let node = Node::start_with(&["--topic", "orders"]);
    let mut kafka = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
    let software = ApiVersionsRequest { software_name: "librdkafka".into(), software_version: "2.16.0".into() };
    kafka.call(&software).await.unwrap();
    let init = InitProducerIdRequest {
        transactional_id: Some("copier".into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let producer = kafka.call(&init).await.unwrap();

    let offsets = AddOffsetsToTxnRequest {
        transactional_id: "copier".into(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        group: "copiers".into(),
    };
    assert_eq!(kafka.call(&offsets).await.unwrap().error, ErrorCode::NONE);
    let partitions = AddPartitionsToTxnRequest {
        transactional_id: "copier".into(),
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        topics: vec![ByTopic { name: "orders".into(), partitions: vec![0] }],
    };
    assert_eq!(kafka.call(&partitions).await.unwrap().topics[0].partitions[0].error, ErrorCode::NONE);

    let ended = clock::timeout(SOON / 3, kafka.receive::<AddOffsetsToTxnRequest>()).await;
    assert!(ended.expect("the node closes the connection").is_err());
}
