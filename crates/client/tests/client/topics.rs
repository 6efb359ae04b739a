//! Producers and tails of topics with several partitions, on a real node.

use crate::memory_log::record;
use seedlog_agent::{Agent, Config};
use seedlog_client::{
    ApiError, Cluster, ClusterOptions, Error, ProducerOptions, Record, Start, TopicChange, TopicClient,
    partition_of_key,
};
use seedlog_runtime::clock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

fn partitions(count: u32) -> TopicChange {
    TopicChange { partitions: Some(count), ..TopicChange::default() }
}

/// Runs `test` with a client of the topic `orders`, which does not exist yet.
async fn with_topic(test: impl AsyncFnOnce(TopicClient)) {
    let dir = tempfile::tempdir().unwrap();
    let config = Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into());
    let node = Agent::start(config, Arc::new(seedlog_runtime::disk::RealDisk)).await.unwrap();
    let short = Duration::from_millis(300);
    let options = ClusterOptions { refresh_every: short, idle_timeout: short, ..ClusterOptions::default() };
    let cluster = Cluster::connect_with([node.rpc_addr().to_string()], options).unwrap();
    clock::timeout(Duration::from_secs(60), test(cluster.topic("orders"))).await.expect("the test ends");
    node.shutdown().await;
}

#[tokio::test]
async fn a_tail_reads_each_record_of_more_partitions_than_a_connection_has_streams() {
    with_topic(async |topic| {
        topic.create_topic(partitions(1100)).await.unwrap();
        let producer = topic.producer(ProducerOptions::default());
        let mut tail = topic.topic_tail(Start::Earliest);
        for round in ["first", "second"] {
            let mut wanted = BTreeMap::<u32, Vec<_>>::new();
            let mut found = BTreeMap::<u32, Vec<_>>::new();
            for number in 0..400 {
                let key = (number % 200).to_string();
                let record = Record { key: Some(key.clone().into()), ..record(&format!("{round} {number}")) };
                wanted.entry(partition_of_key(key.as_bytes(), 1100)).or_default().push(record.value.clone());
                producer.send(record).await.unwrap();
            }
            for _ in 0..400 {
                let record = tail.next().await.unwrap();
                found.entry(record.partition).or_default().push(record.value);
            }
            assert_eq!(found, wanted);
        }
        producer.close().await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn producers_and_tails_use_partitions_that_are_added_later() {
    with_topic(async |topic| {
        topic.produce(record("old")).await.unwrap();
        let mut tail = topic.topic_tail(Start::Latest);
        while tail.offset(0).is_none() {
            assert!(clock::timeout(Duration::from_millis(10), tail.next()).await.is_err());
        }
        let error = topic.partition(1).produce(record("early")).await.unwrap_err();
        assert!(matches!(error, Error::Server(ApiError::UnknownPartition { partition: 1, .. })), "{error}");
        for count in [2, 40] {
            topic.set_topic(partitions(count)).await.unwrap();
            topic.partition(count - 1).produce(record("new")).await.unwrap();
            let read = tail.next().await.unwrap();
            assert_eq!((read.partition, read.offset), (count - 1, 0));
        }
        topic.set_topic(partitions(41)).await.unwrap();
        while topic.produce(record("no key")).await.unwrap().partition != 40 {}
    })
    .await;
}

#[tokio::test]
async fn a_tail_names_the_partition_that_was_trimmed_and_goes_on_after_a_seek() {
    with_topic(async |topic| {
        topic.create_topic(partitions(2)).await.unwrap();
        topic.partition(1).produce_batch(vec![record("a"), record("b")]).await.unwrap();
        topic.partition(1).trim(1).await.unwrap();
        let mut tail = topic.topic_tail(Start::Offset(0));
        let failed = tail.next().await.unwrap_err();
        assert_eq!((failed.partition, failed.error.out_of_range()), (Some(1), Some(1..2)));
        tail.seek(1, 1);
        assert_eq!((tail.next().await.unwrap().value, tail.offset(1)), ("b".into(), Some(2)));
    })
    .await;
}

#[tokio::test]
async fn a_tail_that_waits_for_a_time_drops_older_records_and_notices_a_trim() {
    with_topic(async |topic| {
        let first = topic.partition(0);
        topic.produce(record("old")).await.unwrap();
        let start = Start::Time(i64::MAX);
        let mut one = first.tail(start);
        let mut all = topic.topic_tail(start);
        for end in [2, 3] {
            first.produce(record("older than the start")).await.unwrap();
            while one.offset() != Some(end) || all.offset(0) != Some(end) {
                let pause = Duration::from_millis(10);
                assert!(clock::timeout(pause, one.next()).await.is_err());
                assert!(clock::timeout(pause, all.next()).await.is_err());
            }
        }
        topic.set_topic(partitions(2)).await.unwrap();
        topic.partition(1).produce_batch(vec![record("a"), record("b")]).await.unwrap();
        topic.partition(1).trim(1).await.unwrap();
        let failed = all.next().await.unwrap_err();
        assert_eq!((failed.partition, failed.error.out_of_range()), (Some(1), Some(1..2)));
        all.seek(1, 1);
        assert_eq!(all.next().await.unwrap().value, "b");
    })
    .await;
}

#[tokio::test]
async fn no_producer_and_no_tail_moves_on_to_a_new_topic_with_the_same_name() {
    with_topic(async |topic| {
        let producer = topic.producer(ProducerOptions::default());
        producer.send(record("old")).await.unwrap().await.unwrap();
        let mut one = topic.only_partition().tail(Start::Earliest);
        let mut all = topic.topic_tail(Start::Earliest);
        assert_eq!(one.next().await.unwrap(), all.next().await.unwrap());
        topic.delete_topic().await.unwrap();
        topic.produce_batch(vec![record("new"); 3]).await.unwrap();
        let deleted = Error::Server(ApiError::TopicDeleted { name: "orders".into() });
        // The second calls open new reads.
        for _ in 0..2 {
            assert_eq!(one.next().await.unwrap_err(), deleted);
            assert_eq!(all.next().await.unwrap_err().error, deleted);
        }
        assert_eq!(producer.send(record("late")).await.unwrap().await.unwrap_err(), deleted);
        assert_eq!(producer.ended().await, deleted);
        assert_eq!(topic.only_partition().offsets().await.unwrap(), 0..3);
    })
    .await;
}

#[tokio::test]
async fn a_partition_that_is_emptied_before_its_first_read_is_read_from_an_offset() {
    with_topic(async |topic| {
        topic.create_topic(partitions(20)).await.unwrap();
        for number in 0..20 {
            topic.partition(number).produce(record("a")).await.unwrap();
        }
        let mut tail = topic.topic_tail(Start::Earliest);
        let last = topic.partition(19);
        tail.next().await.unwrap();
        last.trim(1).await.unwrap();
        while tail.offset(19) != Some(1) {
            _ = clock::timeout(Duration::from_millis(10), tail.next()).await;
        }
    })
    .await;
}
