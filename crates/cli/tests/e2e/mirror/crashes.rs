//! Kills the mirror and nodes on both sides. In the end both logs have the same records.

use crate::fixtures::mirror::{Mirror, Side, read_all, within, without_place};
use crate::fixtures::node::{SOON, must, text};
use seedlog_client::{Compression, Delivery, Header, ProducerOptions, Record, TopicClient, partition_of_key};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

const ROUNDS: usize = 2;

/// The `nth` record. All records differ, and every field is used.
fn record(nth: u64) -> Record {
    Record {
        value: format!("record {nth} {}", "x".repeat(nth as usize % 300)).into(),
        key: Some(format!("key {}", nth % 7).into()),
        headers: vec![Header::new("nth", nth.to_string())],
        timestamp_ms: Some(nth as i64 - 50),
        r#type: (nth % 4) as u32,
        ..Record::default()
    }
}

/// Writes to the source until `stop` is set. Returns the number of records, which are all acknowledged.
fn load(runtime: &Runtime, source: &Side, stop: Arc<AtomicBool>) -> JoinHandle<u64> {
    let producer = {
        let _inside = runtime.enter();
        source
            .client()
            .topic("orders")
            .producer(ProducerOptions { compression: Compression::Lz4, ..ProducerOptions::default() })
    };
    runtime.spawn(async move {
        let mut count: u64 = 0;
        let mut deliveries: Vec<Delivery> = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            for _ in 0..30 {
                deliveries.push(producer.send(record(count)).await.unwrap());
                count += 1;
            }
            // The mirror keeps the batches, so it can catch up only if the destination takes more of them than this.
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        for delivery in deliveries {
            delivery.await.unwrap();
        }
        count
    })
}

#[test]
#[ignore = "keeps six nodes busy: ci/nightly runs it"]
fn both_logs_are_equal_in_the_end_although_nodes_and_the_mirror_are_killed() {
    let mut source = Side::start("source");
    let mut destination = Side::start("destination");
    must(&["topic", "create", "orders", "--partitions", "3", "--addr", &source.addr()], b"");
    let runtime = Runtime::new().unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let loading = load(&runtime, &source, stop.clone());
    let (from, to) = {
        let _inside = runtime.enter();
        (source.client().topic("orders"), destination.client().topic("orders"))
    };
    let records = |topic: &TopicClient| {
        runtime.block_on(topic.info()).map(|topic| topic.partitions.iter().map(|it| it.next_offset).sum::<u64>())
    };
    // Copy all present records of the source.
    let caught_up = || {
        let end = records(&from).unwrap();
        within(SOON, "the destination has what the source had", || records(&to).is_ok_and(|next| next >= end));
    };

    let mut mirror = Mirror::start(&source.addr(), &destination.addr());
    caught_up();
    for _ in 0..ROUNDS {
        let killed = source.kill_leader();
        caught_up();
        source.restart(killed);

        let killed = destination.kill_leader();
        caught_up();
        destination.restart(killed);

        mirror.kill();
        mirror = Mirror::start(&source.addr(), &destination.addr());
        caught_up();
    }
    // Kill all three at the same time, with many records in flight.
    let killed = (source.kill_leader(), destination.kill_leader());
    mirror.kill();
    source.restart(killed.0);
    destination.restart(killed.1);
    mirror = Mirror::start(&source.addr(), &destination.addr());
    caught_up();

    stop.store(true, Ordering::Relaxed);
    let count = runtime.block_on(loading).unwrap();
    assert_eq!(mirror.terminate(), Some(0), "{}", mirror.0.log.read());
    let summary =
        must(&["mirror", "--from", &source.addr(), "--addr", &destination.addr(), "--once", "--output", "json"], b"");
    let summary: serde_json::Value = serde_json::from_slice(&summary).unwrap();
    assert_eq!(summary["lag"], 0, "{summary}");

    for partition in 0..3 {
        let [there, here] =
            [&from, &to].map(|topic| without_place(runtime.block_on(read_all(&topic.partition(partition)))));
        let made = (0..count).map(record).filter(|it| partition_of_key(it.key.as_ref().unwrap(), 3) == partition);
        let made: Vec<Record> = made.zip(0..).map(|(record, offset)| Record { partition, offset, ..record }).collect();
        assert!(there == made, "the source has {} records, {} were sent", there.len(), made.len());
        assert!(here == there, "the logs differ");
    }

    let status = must(&["mirror", "--from", &source.addr(), "--addr", &destination.addr(), "--status"], b"");
    assert!(text(&status).contains("lag           0 records\n"), "{}", text(&status));
}
