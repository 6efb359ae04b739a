//! How a node gets from the name in a request to a partition, through the generated client.

use crate::promises::{admin, facts, log, start_with};
use futures_util::StreamExt as _;
use seedlog_agent::Agent;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    ConsumeRequest, CreateTopicRequest, DeleteTopicRequest, DescribeTopicRequest, ProduceRequest, Record, TopicChange,
};
use seedlog_api::{ApiError, encode, partition_of_key};
use seedlog_records::Compression;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::channel;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// A node with these topics, each with so many partitions.
async fn start(topics: &[(&str, u32)]) -> Agent {
    let agent = start_with(&Arc::new(SimDisk::new(1)), |_| {}).await;
    for (name, partitions) in topics {
        let settings = Some(TopicChange { partitions: Some(*partitions), ..TopicChange::default() });
        admin!(agent).create_topic(CreateTopicRequest { topic: (*name).into(), settings }).await.unwrap();
    }
    agent
}

fn to(topic: &str) -> ProduceRequest {
    ProduceRequest { topic: topic.into(), record: Some(Record::default()), ..ProduceRequest::default() }
}

fn compressed(topic: &str, keys: &[Option<&'static str>]) -> ProduceRequest {
    let records: Vec<_> = keys
        .iter()
        .map(|key| Record { key: key.map(Into::into), value: vec![0; 500].into(), ..Record::default() })
        .collect();
    ProduceRequest { batch: encode(&records, 0, Compression::Lz4).unwrap().bytes().clone(), record: None, ..to(topic) }
}

fn from(topic: &str) -> ConsumeRequest {
    ConsumeRequest { topic: topic.into(), ..ConsumeRequest::default() }
}

#[tokio::test]
async fn a_first_write_creates_its_topic_and_a_refused_one_does_not() {
    let agent = start(&[]).await;
    let mut log = log!(agent);
    for request in [
        ProduceRequest { record: None, ..to("orders") },
        ProduceRequest { record: Some(Record { value: vec![0; 2 << 20].into(), ..Record::default() }), ..to("orders") },
        ProduceRequest { partition: Some(1), ..to("orders") },
        ProduceRequest { expected_offset: Some(1), ..to("orders") },
        ProduceRequest { expected_offset: Some(0), mirror_claim: Some(1), ..to("orders") },
        ProduceRequest { topic_id: Some(1), ..to("orders") },
        ProduceRequest { producer_id: 7, sequence: Some(0), ..to("orders") },
    ] {
        let refused = facts(log.produce(request).await.unwrap_err());
        assert_eq!(agent.node().monitor().topics().len(), 1, "{refused}");
    }
    let mut other = log!(agent);
    let (first, second) = tokio::join!(log.produce(to("orders")), other.produce(to("orders")));
    assert_eq!(first.unwrap().into_inner().offset + second.unwrap().into_inner().offset, 1);
    let unknown = facts(log.consume(from("order")).await.unwrap_err());
    assert_eq!(unknown, ApiError::UnknownTopic { name: "order".into(), similar: Some("orders".into()) });
    agent.shutdown().await;
}

#[tokio::test]
async fn a_setting_keeps_writers_from_creating_topics() {
    let agent = start_with(&Arc::new(SimDisk::new(1)), |config| config.auto_create.is_enabled = false).await;
    let unknown = ApiError::UnknownTopic { name: "orders".into(), similar: None };
    assert_eq!(facts(log!(agent).produce(to("orders")).await.unwrap_err()), unknown);
    let describe = DescribeTopicRequest { topic: "orders".into(), for_produce: true, ..Default::default() };
    assert_eq!(facts(admin!(agent).describe_topic(describe).await.unwrap_err()), unknown);
    agent.shutdown().await;
}

#[tokio::test]
async fn keys_choose_the_partition_and_each_partition_returns_its_own_compressed_records() {
    let agent = start(&[("orders", 2)]).await;
    let mut log = log!(agent);
    let mixed = log.produce(compressed("orders", &[Some("a"), Some("abc")])).await.unwrap_err();
    assert!(mixed.message().contains("to partition 0, and the key of record 1 to partition 1"), "{mixed:?}");
    for key in ["abc", "a"] {
        let partition = partition_of_key(key.as_bytes(), 2);
        let produced = log.produce(compressed("orders", &[None, Some(key)])).await.unwrap().into_inner();
        assert_eq!((produced.partition, produced.offset), (partition, 0));
        let read = log.consume(ConsumeRequest { partition: Some(partition), offset: 1, ..from("orders") }).await;
        let record = read.unwrap().into_inner().record.unwrap();
        assert_eq!((record.partition, record.key), (partition, Some(key.into())));
    }
    let required = ApiError::PartitionRequired { name: "orders".into(), partitions: 2 };
    assert_eq!(facts(log.consume(from("orders")).await.unwrap_err()), required);
    for request in [
        ProduceRequest { expected_offset: Some(2), ..to("orders") },
        ProduceRequest { producer_id: 7, sequence: Some(0), ..to("orders") },
    ] {
        assert_eq!(facts(log.produce(request).await.unwrap_err()), required);
    }
    agent.shutdown().await;
}

#[tokio::test]
async fn a_stream_keeps_its_order_while_it_creates_a_topic_and_uses_all_partitions_in_turn() {
    let agent = start(&[("a", 2), ("b", 2)]).await;
    let requests = tokio_stream::iter(vec![["a", "b", "new"].map(to); 20].concat());
    let answers = log!(agent).produce_stream(requests).await.unwrap().into_inner().map(Result::unwrap);
    let places: Vec<_> = answers.map(|answer| (u64::from(answer.partition), answer.offset)).collect().await;
    assert_eq!(places, (0..20).flat_map(|n| [(n % 2, n / 2), (n % 2, n / 2), (0, n)]).collect::<Vec<_>>());
    agent.shutdown().await;
}

#[tokio::test]
async fn streams_and_requests_with_an_id_never_reach_a_new_topic_with_the_same_name() {
    let agent = start(&[("orders", 1)]).await;
    let mut log = log!(agent);
    let (requests, stream) = mpsc::channel(1);
    let mut produced = log.produce_stream(ReceiverStream::new(stream)).await.unwrap().into_inner();
    let mut tail = log.consume_stream(from("orders")).await.unwrap().into_inner();
    requests.send(to("orders")).await.unwrap();
    let topic_id = Some(produced.message().await.unwrap().unwrap().topic_id);
    assert_eq!(Some(tail.message().await.unwrap().unwrap().topic_id), topic_id);

    let delete = DeleteTopicRequest { topic: "orders".into(), topic_id };
    admin!(agent).delete_topic(delete.clone()).await.unwrap();
    assert_eq!(log.produce(to("orders")).await.unwrap().into_inner().offset, 0);
    requests.send(to("orders")).await.unwrap();
    for refused in [
        produced.message().await.unwrap_err(),
        tail.message().await.unwrap_err(),
        log.produce(ProduceRequest { topic_id, ..to("orders") }).await.unwrap_err(),
        log.consume(ConsumeRequest { topic_id, ..from("orders") }).await.unwrap_err(),
        admin!(agent).delete_topic(delete).await.unwrap_err(),
    ] {
        assert_eq!(facts(refused), ApiError::TopicDeleted { name: "orders".into() });
    }
    agent.shutdown().await;
}
