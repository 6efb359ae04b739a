//! The conditions of a produce, the starts of a consume, and the administration calls, through the generated client.
//! This test runs with real sockets, and with simulated ones in the simulation.

use seedlog_agent::{Agent, Config};
use seedlog_api::ApiError;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    ConsumeRequest, Fencing, ListTopicsRequest, ProduceRequest, Record, RegisterProducerRequest, Retention,
    SetTopicRequest, Start, TopicChange, TrimRequest,
};
use seedlog_runtime::clock;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::channel;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Much longer than any step of these tests takes.
const SOON: Duration = Duration::from_secs(20);

async fn start(disk: &Arc<SimDisk>) -> Agent {
    start_with(disk, |_| {}).await
}

pub async fn start_with(disk: &Arc<SimDisk>, change: impl FnOnce(&mut Config)) -> Agent {
    let mut config = Config::new("/data".into(), ([127, 0, 0, 1], 0).into());
    change(&mut config);
    let agent = Agent::start(config, disk.clone()).await.expect("it starts");
    clock::timeout(SOON, agent.node().monitor().ready()).await.expect("it is ready soon").expect("it does not stop");
    agent
}

// Macros, because the generated clients have other types in the simulation, so no function can name them.
macro_rules! log {
    ($agent:expr) => {
        LogClient::new(channel(&$agent.rpc_addr().to_string()).unwrap())
    };
}

macro_rules! admin {
    ($agent:expr) => {
        AdminClient::new(channel(&$agent.rpc_addr().to_string()).unwrap())
    };
}

pub(crate) use {admin, log};

fn records(values: &[&str]) -> ProduceRequest {
    let record = |value: &&str| Record { value: value.as_bytes().to_vec().into(), ..Record::default() };
    ProduceRequest { records: values.iter().map(record).collect(), ..ProduceRequest::default() }
}

fn by(producer_id: u64, sequence: u32, values: &[&str]) -> ProduceRequest {
    ProduceRequest { producer_id, sequence: Some(sequence), ..records(values) }
}

fn set(change: TopicChange) -> SetTopicRequest {
    SetTopicRequest { change: Some(change), ..SetTopicRequest::default() }
}

pub fn facts(status: Status) -> ApiError {
    ApiError::from_status(&status).unwrap_or_else(|| panic!("no facts in {status:?}"))
}

#[tokio::test]
async fn a_produce_sent_again_happens_once_also_across_a_restart() {
    let disk = Arc::new(SimDisk::new(1));
    let agent = start(&disk).await;
    let mut log = log!(agent);
    let id = log.register_producer(RegisterProducerRequest {}).await.unwrap().into_inner().producer_id;
    assert_eq!(log.produce(by(id, 0, &["a", "b"])).await.unwrap().into_inner().offset, 0);
    assert_eq!(log.produce(by(id, 2, &["c"])).await.unwrap().into_inner().offset, 2);
    agent.shutdown().await;

    let agent = start(&disk).await;
    let mut log = log!(agent);
    let again = log.produce(by(id, 0, &["a", "b"])).await.unwrap().into_inner();
    assert_eq!((again.offset, again.count, again.repeated), (0, 2, true));
    let gap = facts(log.produce(by(id, 4, &["e"])).await.unwrap_err());
    assert_eq!(gap, ApiError::SequenceGap { sequence: 4, expected: 3 });
    let old = facts(log.produce(by(id, 1, &["z"])).await.unwrap_err());
    assert_eq!(old, ApiError::SequenceTooOld { sequence: 1, expected: 3 });
    let raised = ProduceRequest { producer_epoch: 1, ..by(id, 0, &["e"]) };
    let new = log.produce(raised).await.unwrap().into_inner();
    assert_eq!((new.offset, new.repeated), (3, false));
    let ended = facts(log.produce(by(id, 3, &["d"])).await.unwrap_err());
    assert_eq!(ended, ApiError::EpochTooOld { epoch: 0, current: 1 });
    agent.shutdown().await;
}

#[tokio::test]
async fn of_two_appends_at_the_same_offset_one_is_refused_with_the_next_offset() {
    let agent = start(&Arc::new(SimDisk::new(1))).await;
    let mut one = log!(agent);
    let mut other = log!(agent);
    let at = |offset, value| ProduceRequest { expected_offset: Some(offset), ..records(&[value]) };
    let (first, second) = tokio::join!(one.produce(at(0, "one")), other.produce(at(0, "other")));
    let refused = facts(first.err().or(second.err()).expect("one of them comes too late"));
    assert_eq!(refused, ApiError::ExpectedOffset { expected: 0, next: 1 });
    assert_eq!(one.produce(at(1, "one")).await.unwrap().into_inner().offset, 1);
    agent.shutdown().await;
}

#[tokio::test]
async fn an_older_fencing_token_is_refused_and_none_at_all_where_one_is_required() {
    let agent = start(&Arc::new(SimDisk::new(1))).await;
    let mut log = log!(agent);
    let mut admin = admin!(agent);
    let with = |token| ProduceRequest { fencing_token: Some(token), ..records(&["x"]) };
    let fence = |token, required| {
        set(TopicChange { fencing_token: Some(token), token_required: Some(required), ..Default::default() })
    };
    log.produce(with(1)).await.unwrap();
    admin.set_topic(fence(5, false)).await.unwrap();
    let old = facts(log.produce(with(4)).await.unwrap_err());
    assert_eq!(old, ApiError::Fenced { given: Some(4), current: 5 });
    log.produce(with(5)).await.unwrap();
    log.produce(records(&["without"])).await.unwrap();
    admin.set_topic(fence(5, true)).await.unwrap();
    let none = facts(log.produce(records(&["without"])).await.unwrap_err());
    assert_eq!(none, ApiError::Fenced { given: None, current: 5 });
    let back = facts(admin.set_topic(fence(4, false)).await.unwrap_err());
    assert_eq!(back, ApiError::Fenced { given: Some(4), current: 5 });
    let topic = admin.list_topics(ListTopicsRequest::default()).await.unwrap().into_inner().topics.remove(0);
    assert_eq!(topic.fencing, Some(Fencing { token: 5, required: true }));
    assert_eq!((topic.partitions[0].first_offset, topic.partitions[0].next_offset), (0, 3));
    agent.shutdown().await;
}

#[tokio::test]
async fn a_trim_is_answered_with_the_first_offset_and_reads_before_it_say_so() {
    let agent = start_with(&Arc::new(SimDisk::new(1)), |config| config.log.segment_bytes_max = 4 << 10).await;
    let mut log = log!(agent);
    let mut admin = admin!(agent);
    for _ in 0..30 {
        log.produce(records(&[&"x".repeat(1000)])).await.unwrap();
    }
    let before = admin.list_topics(ListTopicsRequest::default()).await.unwrap().into_inner();
    assert!(before.segments > 5, "{before:?}");
    let trim = |first_offset| TrimRequest { first_offset, ..TrimRequest::default() };
    assert_eq!(admin.trim(trim(25)).await.unwrap().into_inner().first_offset, 25);
    assert_eq!(admin.trim(trim(3)).await.unwrap().into_inner().first_offset, 25);
    let after = admin.list_topics(ListTopicsRequest::default()).await.unwrap().into_inner();
    assert!(after.segments < before.segments && after.bytes < before.bytes, "{after:?}");
    let gone = facts(log.consume(ConsumeRequest { offset: 24, ..Default::default() }).await.unwrap_err());
    assert!(matches!(gone, ApiError::OffsetOutOfRange { asked: 24, first: 25, next: 30, .. }));
    for asked in [31, u64::MAX] {
        let refused = facts(admin.trim(trim(asked)).await.unwrap_err());
        assert!(
            matches!(refused, ApiError::OffsetOutOfRange { asked: named, first: 25, next: 30, .. } if named == asked)
        );
    }
    assert_eq!(admin.trim(trim(30)).await.unwrap().into_inner().first_offset, 30);
    agent.shutdown().await;
}

#[tokio::test]
async fn retention_by_size_keeps_about_that_much_and_never_less() {
    let agent = start_with(&Arc::new(SimDisk::new(1)), |config| config.log.segment_bytes_max = 4 << 10).await;
    let mut log = log!(agent);
    let mut admin = admin!(agent);
    for _ in 0..40 {
        log.produce(records(&[&"x".repeat(1000)])).await.unwrap();
    }
    let retention = Some(Retention { bytes_max: 16 << 10, age_ms_max: 0 });
    admin.set_topic(set(TopicChange { bytes_max: Some(16 << 10), ..Default::default() })).await.unwrap();
    let kept = clock::timeout(SOON, async {
        loop {
            let now = admin.list_topics(ListTopicsRequest::default()).await.unwrap().into_inner();
            // The size also has the zeros at the end of each store.
            if now.topics[0].partitions[0].first_offset > 0 && now.bytes <= 22 << 10 {
                return now;
            }
            clock::sleep(Duration::from_millis(20)).await;
        }
    });
    let kept = kept.await.expect("it is carried out soon");
    assert_eq!(kept.topics[0].retention, retention);
    // A segment holds three of these records. Retention removes whole segments, so at most one segment less than the
    // limit remains.
    assert!(kept.bytes > 10 << 10, "{kept:?}");
    assert_eq!(
        log.consume(ConsumeRequest { offset: 39, ..Default::default() })
            .await
            .unwrap()
            .into_inner()
            .record
            .unwrap()
            .offset,
        39
    );
    agent.shutdown().await;
}

#[tokio::test]
async fn a_start_at_a_time_is_the_first_record_of_that_time_or_later() {
    let agent = start(&Arc::new(SimDisk::new(1))).await;
    let mut log = log!(agent);
    let mut times = Vec::new();
    for _ in 0..20 {
        let offset = log.produce(records(&["x"])).await.unwrap().into_inner().offset;
        let read = log.consume(ConsumeRequest { offset, ..Default::default() }).await.unwrap().into_inner();
        times.push(read.record.unwrap().timestamp_ms.unwrap());
        clock::sleep(Duration::from_millis(3)).await;
    }
    let since = |start_time_ms| ConsumeRequest { start: Start::Time.into(), start_time_ms, ..Default::default() };
    for time in [i64::MIN, -1, 0, times[0], times[7], times[7] + 1, times[19]] {
        let first = times.iter().position(|at| *at >= time).unwrap() as u64;
        let read = log.consume(since(time)).await.unwrap().into_inner().record.unwrap();
        assert_eq!(read.offset, first, "since {time} of {times:?}");
        let mut tail = log.consume_stream(since(time)).await.unwrap().into_inner();
        assert_eq!(tail.message().await.unwrap().unwrap().record.unwrap().offset, first);
    }
    let late = facts(log.consume(since(times[19] + 1)).await.unwrap_err());
    assert!(matches!(late, ApiError::OffsetOutOfRange { asked: 20, first: 0, next: 20, .. }));
    agent.shutdown().await;
}

#[tokio::test]
async fn a_start_in_the_future_waits_for_its_time_and_skips_older_records() {
    let agent = start(&Arc::new(SimDisk::new(1))).await;
    let mut log = log!(agent);
    log.produce(records(&["before"])).await.unwrap();
    let soon = clock::wall_ms() as i64 + 400;
    let request = ConsumeRequest { start: Start::Time.into(), start_time_ms: soon, ..Default::default() };
    let mut tail = log.consume_stream(request.clone()).await.unwrap().into_inner();
    let mut waiting = log.clone();
    let waited =
        seedlog_runtime::spawn(async move { waiting.consume(ConsumeRequest { wait_ms: 10_000, ..request }).await });
    let mut older = 0;
    while (clock::wall_ms() as i64) < soon {
        older = log.produce(records(&["older"])).await.unwrap().into_inner().offset;
        clock::sleep(Duration::from_millis(10)).await;
    }
    log.produce(records(&["later"])).await.unwrap();
    let first = tail.message().await.unwrap().unwrap().record.unwrap();
    assert!(first.timestamp_ms >= Some(soon) && first.offset > 1 && first.offset <= older + 1, "{first:?}");
    assert_eq!(waited.await.unwrap().unwrap().into_inner().record.unwrap().offset, first.offset);
    agent.shutdown().await;
}

#[tokio::test]
async fn a_stream_of_batches_has_about_64_kib_a_message_and_one_of_records_has_one() {
    let agent = start(&Arc::new(SimDisk::new(1))).await;
    let mut log = log!(agent);
    let value = "x".repeat(1000);
    for _ in 0..3 {
        log.produce(records(&[value.as_str(); 100])).await.unwrap();
    }
    let request = ConsumeRequest { max_records: 1000, ..ConsumeRequest::default() };
    let mut batches = log.consume_stream(request).await.unwrap().into_inner();
    let mut next = 0;
    while next < 300 {
        let message = batches.message().await.unwrap().unwrap();
        let bytes: usize = message.records.iter().map(|record| record.value.len()).sum();
        next += message.records.len();
        // A message may end early with a stored batch.
        assert!(bytes <= 64 << 10 && (bytes > 48 << 10 || next % 100 == 0), "{bytes} bytes up to offset {next}");
    }
    let mut single = log.consume_stream(ConsumeRequest::default()).await.unwrap().into_inner();
    for offset in 0..3 {
        let message = single.message().await.unwrap().unwrap();
        assert_eq!((message.record.unwrap().offset, message.records.len()), (offset, 0));
    }
    agent.shutdown().await;
}
