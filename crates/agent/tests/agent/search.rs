//! Searches, and reads from a time, through the generated client.

use crate::compaction::{TOPIC, compacted, start, start_with_gaps};
use crate::promises::{admin, log};
use seedlog_agent::Agent;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    ConfigChange, ConsumeRequest, Header, ProduceRequest, Record, SearchRange, SearchRequest, Start, TopicChange,
    TrimRequest,
};
use seedlog_records::Compression;
use seedlog_runtime::clock;
use seedlog_runtime::rpc::channel;
use std::time::Duration;

async fn start_with_partitions(count: u32) -> Agent {
    start(TopicChange { partitions: Some(count), ..TopicChange::default() }).await
}

fn record(timestamp_ms: i64, value: impl Into<String>) -> Record {
    Record { timestamp_ms: Some(timestamp_ms), value: value.into().into(), ..Record::default() }
}

async fn produce(agent: &Agent, partition: u32, records: &[Record], codec: Compression) {
    let batch = seedlog_api::encode(records, 0, codec).unwrap().bytes().clone();
    let request = ProduceRequest { topic: TOPIC.into(), partition: Some(partition), batch, ..Default::default() };
    log!(agent).produce(request).await.unwrap();
}

#[derive(Default)]
struct Searched {
    records: Vec<Record>,
    offsets: u64,
    undecoded: u64,
    steps: usize,
}

impl Searched {
    fn times(&self) -> Vec<i64> {
        self.records.iter().map(Record::timestamp_ms).collect()
    }
}

async fn search(agent: &Agent, mut request: SearchRequest) -> Searched {
    let mut log = log!(agent);
    let mut searched = Searched::default();
    request.topic = TOPIC.into();
    loop {
        let response = log.search(request.clone()).await.unwrap().into_inner();
        searched.undecoded += response.undecoded_records();
        searched.records.extend(response.records);
        searched.offsets += response.searched_offsets;
        searched.steps += 1;
        if response.remaining.is_empty() {
            return searched;
        }
        assert_ne!(response.remaining, request.ranges, "each step makes progress");
        request.ranges = response.remaining;
    }
}

#[tokio::test]
async fn partitions_are_merged_by_timestamp_in_both_directions_and_across_steps() {
    let agent = start_with_partitions(4).await;
    for partition in 0..3 {
        let records: Vec<_> = (0..100).map(|at| record(3 * at + i64::from(partition), "x")).collect();
        for batch in records.chunks(7) {
            produce(&agent, partition, batch, Compression::Lz4).await;
        }
    }
    for max_records in [1, 13, 1000] {
        let forward = search(&agent, SearchRequest { max_records, ..Default::default() }).await;
        assert_eq!(forward.times(), Vec::from_iter(0..300));
        let backward = search(&agent, SearchRequest { max_records, newest_first: true, ..Default::default() }).await;
        assert_eq!(backward.times(), Vec::from_iter((0..300).rev()));
        assert_eq!([forward.offsets, backward.offsets], [300, 300]);
    }
    agent.shutdown().await;
}

#[tokio::test]
async fn a_record_must_meet_all_conditions() {
    let agent = start_with_partitions(1).await;
    let records = [
        Record { key: Some("order-1".into()), ..record(50, "paid") },
        Record { key: Some("order-12".into()), ..record(10, "M\u{fc}ller (a.b)") },
        Record { headers: vec![Header::new("trace", "ORDER-1")], ..record(40, "axb") },
        Record { key: Some("".into()), ..record(20, "paid") },
    ];
    produce(&agent, 0, &records, Compression::None).await;

    let text = |text: &str| SearchRequest { text: text.into(), ..Default::default() };
    let key = |key: &'static str| SearchRequest { key: Some(key.into()), ..Default::default() };
    let range = SearchRange { first_offset: 1, end_offset: Some(3), ..Default::default() };
    for (request, wanted) in [
        (key("order-1"), &[50][..]),
        (key(""), &[20]),
        (text("order-1"), &[50, 10, 40]),
        (text("M\u{dc}LLER"), &[10]),
        (text("a.b"), &[10]),
        (text("trace"), &[40]),
        (SearchRequest { since_ms: Some(20), until_ms: Some(50), ..text("") }, &[40, 20]),
        (SearchRequest { since_ms: Some(21), ..text("paid") }, &[50]),
        (SearchRequest { since_ms: Some(51), ..text("") }, &[]),
        (SearchRequest { ranges: vec![range], newest_first: true, ..text("") }, &[40, 10]),
    ] {
        assert_eq!(search(&agent, request.clone()).await.times(), wanted, "{request:?}");
    }

    for (request, wanted) in [
        (text(&"x".repeat(1025)), "1025 bytes, the limit is 1024"),
        (SearchRequest { ranges: vec![range; 2], ..text("") }, "partition 0 has two ranges"),
        (SearchRequest { since_ms: Some(2), until_ms: Some(1), ..text("") }, "before since_ms"),
    ] {
        let status = log!(agent).search(request).await.unwrap_err();
        assert!(status.message().contains(wanted), "{status}");
    }
    agent.shutdown().await;
}

#[tokio::test]
async fn a_step_is_bounded_by_the_decompressed_size() {
    let agent = start_with_partitions(1).await;
    let large = vec![record(1, "x".repeat(1_000_000)); 4];
    for _ in 0..20 {
        produce(&agent, 0, &large, Compression::Zstd).await;
    }
    let searched = search(&agent, SearchRequest { key: Some("none".into()), ..Default::default() }).await;
    assert!(searched.steps >= 2 && searched.offsets == 80, "{} steps", searched.steps);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_backward_search_finds_records_that_are_far_larger_than_the_average() {
    let agent = start_with_partitions(1).await;
    produce(&agent, 0, &vec![record(0, ""); 10_000], Compression::None).await;
    for time in 1..=6 {
        produce(&agent, 0, &[record(time, "x".repeat(900_000))], Compression::None).await;
    }
    let searched = search(&agent, SearchRequest { text: "x".into(), newest_first: true, ..Default::default() }).await;
    assert_eq!(searched.times(), [6, 5, 4, 3, 2, 1]);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_search_steps_over_gaps() {
    let agent = start_with_gaps().await;
    for (newest_first, wanted) in [(false, [5, 100_006]), (true, [100_006, 5])] {
        let searched = search(&agent, SearchRequest { newest_first, max_records: 1, ..Default::default() }).await;
        assert_eq!(Vec::from_iter(searched.records.iter().map(|record| record.offset)), wanted);
    }
    agent.shutdown().await;
}

#[tokio::test]
async fn a_request_can_have_a_range_for_each_of_thousands_of_partitions() {
    let agent = start_with_partitions(3000).await;
    produce(&agent, 2999, &[record(7, "x")], Compression::None).await;
    let range = |partition| SearchRange { partition, end_offset: Some(u64::MAX), ..Default::default() };
    let request = SearchRequest { ranges: (0..3000).map(range).collect(), ..Default::default() };
    assert_eq!(search(&agent, request).await.times(), [7]);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_time_means_the_timestamp_that_the_topic_shows() {
    for (kind, wanted_offset) in [("CreateTime", 1), ("LogAppendTime", 0)] {
        let configs = vec![ConfigChange { name: "message.timestamp.type".into(), value: Some(kind.into()) }];
        let agent = start(TopicChange { configs, ..TopicChange::default() }).await;
        produce(&agent, 0, &[record(10, ""), record(30, ""), record(5, "")], Compression::None).await;

        let start = Start::Time.into();
        let request = ConsumeRequest { topic: TOPIC.into(), start, start_time_ms: 20, ..Default::default() };
        let consumed = log!(agent).consume(request).await.unwrap().into_inner().record.unwrap();
        assert_eq!(consumed.offset, wanted_offset, "{kind}");
        assert!(consumed.timestamp_ms >= Some(20), "{kind}: {consumed:?}");

        let searched = search(&agent, SearchRequest { since_ms: Some(20), ..Default::default() }).await;
        assert_eq!(searched.records[0], consumed, "{kind}");
        agent.shutdown().await;
    }
}

/// Makes the first step of a search, which returns one record. Returns the request for the other records.
async fn begin_search(agent: &Agent, newest_first: bool) -> SearchRequest {
    let request = SearchRequest { topic: TOPIC.into(), newest_first, ..Default::default() };
    let first = log!(agent).search(SearchRequest { max_records: 1, ..request.clone() }).await.unwrap();
    SearchRequest { ranges: first.into_inner().remaining, ..request }
}

#[tokio::test]
async fn a_search_finds_a_key_that_compaction_replaces_ahead_of_it() {
    let agent = start(compacted("max.compaction.lag.ms", "1")).await;
    let keyed = |time, key: &'static str| Record { key: Some(key.into()), ..record(time, "") };
    produce(&agent, 0, &[keyed(1, "a"), keyed(2, "b"), keyed(3, "c")], Compression::None).await;
    let forward = begin_search(&agent, false).await;
    let backward = begin_search(&agent, true).await;

    produce(&agent, 0, &[keyed(4, "b")], Compression::None).await;
    let compaction = async {
        while search(&agent, SearchRequest::default()).await.times().contains(&2) {
            clock::sleep(Duration::from_millis(50)).await;
        }
    };
    clock::timeout(Duration::from_secs(60), compaction).await.unwrap();

    assert_eq!(search(&agent, forward).await.times(), [3, 4]);
    assert_eq!(search(&agent, backward).await.times(), [1, 4]);
    agent.shutdown().await;
}

#[tokio::test]
async fn offsets_that_are_deleted_ahead_of_a_search_do_not_count_as_searched() {
    let agent = start_with_partitions(1).await;
    produce(&agent, 0, &vec![record(1, ""); 10], Compression::None).await;
    let request = begin_search(&agent, false).await;
    admin!(agent).trim(TrimRequest { topic: TOPIC.into(), first_offset: 7, ..Default::default() }).await.unwrap();
    let rest = log!(agent).search(request).await.unwrap().into_inner();
    assert_eq!([rest.deleted_offsets, rest.searched_offsets], [6, 3]);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_late_record_does_not_hide_the_newer_ones_of_its_partition() {
    let agent = start_with_partitions(2).await;
    produce(&agent, 0, &[record(50, ""), record(51, "")], Compression::None).await;
    produce(&agent, 1, &[record(90, ""), record(1, "")], Compression::None).await;
    let searched = search(&agent, SearchRequest { newest_first: true, ..Default::default() }).await;
    assert_eq!(searched.times(), [1, 90, 51, 50]);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_field_of_plain_json_is_compared_and_each_other_record_is_counted_once() {
    let agent = start_with_partitions(3).await;
    let values = [r#"{"customer":{"id":42}}"#, r#"{"customer":{"id":420}}"#, "text", "\0\0\0\0\x07Avro"];
    for partition in 0..3 {
        let records: Vec<_> = (0..100).map(|at| record(at as i64, values[at % 4])).collect();
        for batch in records.chunks(30) {
            produce(&agent, partition, batch, Compression::None).await;
        }
    }

    for (newest_first, max_records) in [(false, 1), (true, 1), (false, 7), (true, 7), (true, 1000)] {
        let request = SearchRequest { newest_first, max_records, ..Default::default() };
        let by_field = SearchRequest { field_condition: "customer.id = 42".into(), ..request.clone() };
        let searched = search(&agent, by_field).await;
        assert_eq!((searched.records.len(), searched.undecoded), (75, 150), "{request:?}");

        let searched = search(&agent, SearchRequest { text: "42".into(), decode: true, ..request.clone() }).await;
        assert_eq!((searched.records.len(), searched.undecoded), (150, 75), "{request:?}");
    }
}
