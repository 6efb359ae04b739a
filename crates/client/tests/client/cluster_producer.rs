//! The producer of a cluster: many records at a time, in order and each once.

use crate::cluster::{Group, SHORT, log_of};
use crate::memory_log::*;
use futures_util::future::join_all;
use seedlog_client::{
    ApiError, Conditions, Delivered, Error, Outcome, Producer, ProducerOptions, ProducerSequence, Resume,
};
use seedlog_runtime::clock;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(20);

fn producer(group: &Group) -> Producer {
    log_of(&group.cluster(&[0, 1, 2]))
        .producer(ProducerOptions { delivery_timeout: LIMIT, ..ProducerOptions::default() })
}

/// Sends all values without waiting, and then returns the result of each.
async fn sent(producer: &Producer, values: &[&str]) -> Vec<Result<Delivered, Error>> {
    let mut deliveries = Vec::new();
    for value in values {
        deliveries.push(producer.send(record(value)).await.unwrap());
    }
    let mut settled = Vec::new();
    for delivery in deliveries {
        settled.push(clock::timeout(LIMIT * 2, delivery).await.expect("it is settled in time"));
    }
    settled
}

async fn writes_go_on(producer: &Producer) {
    let is_settled = async { while sent(producer, &["c"]).await[0].is_err() {} };
    clock::timeout(LIMIT, is_settled).await.expect("they take and answer again");
}

fn offsets(settled: &[Result<Delivered, Error>]) -> Vec<Result<u64, Outcome>> {
    let offset = |settled: &Result<Delivered, Error>| match settled {
        Ok(there) => Ok(there.offset),
        Err(error) => Err(error.outcome()),
    };
    settled.iter().map(offset).collect()
}

#[tokio::test]
async fn records_go_to_the_leader_in_their_order_over_one_stream() {
    let group = Group::of(3).await;
    let producer = producer(&group);
    let values: Vec<String> = (0..2_000).map(|n| n.to_string()).collect();
    let settled = sent(&producer, &values.iter().map(String::as_str).collect::<Vec<_>>()).await;
    assert_eq!(offsets(&settled), (0..2_000).map(Ok).collect::<Vec<_>>());
    assert_eq!(group.nodes[0].values(), values);
    let streams: Vec<u32> = group.nodes.iter().map(|node| node.seen.streams.load(Relaxed)).collect();
    assert_eq!(streams, [1, 0, 0]);
}

#[tokio::test]
async fn a_stream_that_ends_without_an_answer_goes_on_and_nothing_is_there_twice() {
    for broken in [FAIL_STREAM, END_STREAM] {
        let group = Group::of(3).await;
        let producer = producer(&group);
        // Each call waits for its results, so these values are in separate batches.
        let mut settled = sent(&producer, &["a", "b"]).await;
        settled.extend(sent(&producer, &[broken]).await);
        settled.extend(sent(&producer, &["c", "d"]).await);
        assert_eq!(offsets(&settled), [Ok(0), Ok(1), Ok(2), Ok(3), Ok(4)], "{broken}");
        assert!(matches!(settled[2], Ok(Delivered { repeated: true, .. })), "it was written, and not answered");
        assert_eq!(group.nodes[0].values(), ["a", "b", broken, "c", "d"]);
    }
}

#[tokio::test]
async fn a_new_leader_gets_the_records_that_the_old_one_did_not_answer() {
    let group = Group::of(3).await;
    let producer = producer(&group);
    sent(&producer, &["a"]).await;
    group.nodes[0].seen.down.store(true, Relaxed);
    group.tells(1, 2, 2);
    group.tells(2, 2, 2);
    assert_eq!(offsets(&sent(&producer, &["b", "c"]).await), [Ok(1), Ok(2)]);
    assert_eq!(group.nodes[0].values(), ["a", "b", "c"]);
    let is_with_the_leader = async {
        while group.nodes[2].seen.streams.load(Relaxed) == 0 {
            sent(&producer, &["d"]).await;
        }
    };
    clock::timeout(LIMIT, is_with_the_leader).await.expect("the producer changes from the follower to the leader");
}

#[tokio::test]
async fn only_the_record_that_is_refused_is_left_out() {
    let group = Group::of(3).await;
    let producer = producer(&group);
    sent(&producer, &["a"]).await;
    let settled = sent(&producer, &["b", "c", "d", LARGE, "e"]).await;
    assert_eq!(offsets(&settled), [Ok(1), Ok(2), Ok(3), Err(Outcome::NotWritten), Ok(4)]);
    assert_eq!(group.nodes[0].values(), ["a", "b", "c", "d", "e"]);
}

#[tokio::test]
async fn a_record_that_no_server_accepts_in_time_is_reported_as_not_written() {
    let group = Group::of(3).await;
    let options = ProducerOptions { delivery_timeout: SHORT, ..ProducerOptions::default() };
    for node in &group.nodes {
        node.seen.down.store(true, Relaxed);
    }
    let producer = log_of(&group.cluster(&[0])).producer(options);
    assert_eq!(offsets(&sent(&producer, &["a", "b"]).await), [Err(Outcome::NotWritten); 2]);
    for node in &group.nodes {
        node.seen.down.store(false, Relaxed);
    }
    writes_go_on(&producer).await;
}

#[tokio::test]
async fn an_unanswered_record_is_given_up_in_time_and_its_outcome_is_open() {
    let group = Group::of(3).await;
    let options = ProducerOptions { delivery_timeout: SHORT * 2, ..ProducerOptions::default() };
    let producer = log_of(&group.cluster(&[0])).producer(options);
    sent(&producer, &["a"]).await;
    for node in &group.nodes {
        node.seen.silent.store(true, Relaxed);
    }
    assert_eq!(offsets(&sent(&producer, &["b"]).await), [Err(Outcome::Unknown)]);
    for node in &group.nodes {
        node.seen.silent.store(false, Relaxed);
    }
    writes_go_on(&producer).await;
}

#[tokio::test]
async fn records_without_an_outcome_take_bounded_memory() {
    let group = Group::of(3).await;
    for node in &group.nodes {
        node.seen.down.store(true, Relaxed);
    }
    let options = ProducerOptions { buffer_bytes_max: 1_000, ..ProducerOptions::default() };
    let producer = log_of(&group.cluster(&[0])).producer(options);
    let mut deliveries = Vec::new();
    while let Ok(taken) = clock::timeout(SHORT, producer.send(record("a"))).await {
        deliveries.push(taken.unwrap());
    }
    assert_eq!(deliveries.len(), 7, "each takes 128 bytes and its own");
    for node in &group.nodes {
        node.seen.down.store(false, Relaxed);
    }
    clock::timeout(LIMIT, producer.send(record("b"))).await.expect("there is room again").unwrap();
}

#[tokio::test]
async fn accepted_records_are_sent_although_the_producer_is_dropped() {
    let group = Group::of(3).await;
    let producer = producer(&group);
    let delivery = producer.send(record("a")).await.unwrap();
    drop(producer);
    assert_eq!(clock::timeout(LIMIT, delivery).await.unwrap().unwrap(), Delivered::default());
}

#[tokio::test]
async fn a_record_that_no_message_can_hold_is_refused_at_once() {
    let group = Group::of(1).await;
    let producer = log_of(&group.cluster(&[0])).producer(ProducerOptions::default());
    let error = producer.send(record(&"x".repeat(64 << 20))).await.unwrap_err();
    assert!(matches!(error, Error::RequestTooLarge { .. }), "{error}");
}

#[tokio::test]
async fn followers_forward_the_records_if_the_leader_cannot_be_reached() {
    let group = Group::of(3).await;
    // Two addresses without a node, and an invalid address.
    for teller in 0..3 {
        group.advertises(teller, &["127.0.0.1:9", "127.0.0.1:10", "no address"]);
    }
    let producer = producer(&group);
    assert_eq!(offsets(&sent(&producer, &["a", "b", "c"]).await), [Ok(0), Ok(1), Ok(2)]);
    let streams: u32 = group.nodes.iter().map(|node| node.seen.streams.load(Relaxed)).sum();
    assert!(streams < 10, "{streams} streams for three records");
}

#[tokio::test]
async fn an_id_that_cannot_be_one_is_refused_with_the_limit() {
    let group = Group::of(1).await;
    let resume = Some(Resume { producer_id: 1, sequences: vec![1 << 31] });
    let producer = log_of(&group.cluster(&[0])).producer(ProducerOptions { resume, ..ProducerOptions::default() });
    let error = producer.send(record("a")).await.unwrap_err();
    assert_eq!(error.to_string(), "the sequence is 2147483648, the limit is 2147483647");
    let negative = ProducerSequence { id: 1 << 63, ..ProducerSequence::default() };
    let conditions = Conditions { producer: Some(negative), ..Conditions::default() };
    let error = log_of(&group.cluster(&[0])).produce_if(records(&["a"]), &conditions).await.unwrap_err();
    assert!(error.to_string().contains("the limit is 9223372036854775807"), "{error}");
    assert!(group.nodes[0].values().is_empty());
}

/// A producer that ends at the first failure.
async fn in_order(group: &Group, seeds: &[usize], options: ProducerOptions) -> Producer {
    let cluster = group.cluster(seeds);
    // With a zero `delivery_timeout` the producer would not wait for the leader.
    cluster.ready(LIMIT).await.unwrap();
    log_of(&cluster).producer(ProducerOptions { continue_on_error: false, ..options })
}

#[tokio::test]
async fn an_ordered_producer_stops_at_the_first_failure_and_tells_its_callers() {
    let group = Group::of(3).await;
    let producer = in_order(&group, &[0, 1, 2], ProducerOptions::default()).await;
    sent(&producer, &["a"]).await;
    let settled = sent(&producer, &["b", "c", LARGE, "d"]).await;
    let refused = Err(Outcome::NotWritten);
    assert_eq!(offsets(&settled), [Ok(1), Ok(2), refused, refused]);
    assert_eq!(group.nodes[0].values(), ["a", "b", "c"]);
    let ended = clock::timeout(LIMIT, producer.ended()).await.unwrap();
    assert!(matches!(ended, Error::Server(ApiError::RecordTooLarge { .. })), "{ended}");
    assert_eq!(producer.send(record("e")).await.unwrap_err(), ended);
}

#[tokio::test]
async fn an_ordered_producer_tries_each_server_and_again_until_its_timeout() {
    for delivery_timeout in [LIMIT, Duration::ZERO] {
        let group = Group::of(3).await;
        let producer =
            in_order(&group, &[0, 1, 2], ProducerOptions { delivery_timeout, ..ProducerOptions::default() }).await;
        sent(&producer, &["a"]).await;
        group.nodes[0].seen.down.store(true, Relaxed);
        assert_eq!(offsets(&sent(&producer, &["b"]).await), [Ok(1)], "{delivery_timeout:?}");
        for node in &group.nodes {
            node.seen.down.store(true, Relaxed);
        }
        if delivery_timeout.is_zero() {
            assert!(sent(&producer, &["c"]).await[0].is_err());
            clock::timeout(LIMIT, producer.ended()).await.expect("the producer ends when no node answers");
        } else {
            let delivery = producer.send(record("c")).await.unwrap();
            clock::sleep(SHORT).await;
            for node in &group.nodes {
                node.seen.down.store(false, Relaxed);
            }
            assert_eq!(clock::timeout(LIMIT, delivery).await.unwrap().unwrap().offset, 2);
        }
    }
}

#[tokio::test]
async fn without_patience_one_with_nothing_to_do_hears_that_its_only_server_is_gone() {
    let group = Group::of(1).await;
    let options = ProducerOptions { delivery_timeout: Duration::ZERO, ..ProducerOptions::default() };
    let producer = in_order(&group, &[0], options).await;
    sent(&producer, &["a"]).await;
    assert_eq!(offsets(&sent(&producer, &[LAST]).await), [Ok(1)]);
    clock::timeout(LIMIT, producer.ended()).await.expect("its stream has ended");
}

#[tokio::test]
async fn records_that_are_batches_of_their_own_are_known_again_when_another_producer_sends_them() {
    let group = Group::of(3).await;
    let options = ProducerOptions {
        resume: Some(Resume { producer_id: 1, sequences: vec![0] }),
        batch_records_max: 1,
        ..ProducerOptions::default()
    };
    let first = in_order(&group, &[0], options.clone()).await;
    assert_eq!(offsets(&sent(&first, &["a", "b"]).await), [Ok(0), Ok(1)]);
    let again = sent(&in_order(&group, &[1], options).await, &["a", "b", "c"]).await;
    let seen = again.into_iter().map(|there| there.unwrap()).map(|there| (there.offset, there.repeated));
    assert_eq!(seen.collect::<Vec<_>>(), [(0, true), (1, true), (2, false)]);
}

#[tokio::test]
async fn an_expected_offset_holds_for_every_record_and_the_first_that_misses_it_is_the_last() {
    let group = Group::of(3).await;
    let expecting = |first| ProducerOptions { expected_offset: Some(first), ..ProducerOptions::default() };
    let producer = in_order(&group, &[0, 1, 2], expecting(0)).await;
    let values: Vec<String> = (0..3_000).map(|n| n.to_string()).collect();
    let settled = sent(&producer, &values.iter().map(String::as_str).collect::<Vec<_>>()).await;
    assert_eq!(offsets(&settled), (0..3_000).map(Ok).collect::<Vec<_>>());
    // Another producer appends a record.
    sent(&in_order(&group, &[0], ProducerOptions::default()).await, &["x"]).await;
    let missed = sent(&producer, &["y", "z"]).await;
    let wanted = Error::Server(ApiError::ExpectedOffset { expected: 3_000, next: 3_001 });
    assert_eq!(missed, [Err(wanted.clone()), Err(wanted)]);
    assert_eq!(group.nodes[0].values().len(), 3_001);
}

#[tokio::test]
async fn calls_of_many_tasks_share_one_stream_and_a_refused_one_fails_alone() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[1]);
    let call = |number: u64| {
        let cluster = cluster.clone();
        seedlog_runtime::spawn(
            async move { log_of(&cluster).produce(record(&number.to_string())).await.unwrap().offset },
        )
    };
    let offsets: BTreeSet<u64> = join_all((0..100).map(call)).await.into_iter().map(Result::unwrap).collect();
    assert_eq!(offsets, (0..100).collect());
    let log = log_of(&cluster);
    let (refused, accepted) = tokio::join!(log.produce(record(LARGE)), log.produce(record("a")));
    assert_eq!((refused.unwrap_err().outcome(), accepted.unwrap().offset), (Outcome::NotWritten, 100));
    let streams: u32 = group.nodes[1..].iter().map(|node| node.seen.streams.load(Relaxed)).sum();
    assert_eq!(streams, 0, "the leader gets all of them");
}

#[tokio::test]
async fn a_client_whose_call_was_fenced_can_write_again() {
    let group = Group::of(1).await;
    let cluster = group.cluster(&[0]);
    let fenced = log_of(&cluster).produce(record(FENCED)).await.unwrap_err();
    assert_eq!(fenced, Error::Server(ApiError::Fenced { given: None, current: 3 }));
    assert_eq!(log_of(&cluster).produce(record("a")).await.unwrap().offset, 0);
}

#[tokio::test]
async fn a_flush_waits_for_all_records_and_reports_a_failure_once() {
    let group = Group::of(3).await;
    let producer = producer(&group);
    for value in ["a", LARGE, "b"] {
        drop(producer.send(record(value)).await.unwrap());
    }
    assert_eq!(producer.flush().await.unwrap_err().outcome(), Outcome::NotWritten);
    assert_eq!(group.nodes[0].values(), ["a", "b"]);
    assert_eq!(producer.flush().await, Ok(()));
    drop(producer.send(record("c")).await.unwrap());
    assert_eq!(producer.close().await, Ok(()));
    assert_eq!(group.nodes[0].values(), ["a", "b", "c"]);
}
