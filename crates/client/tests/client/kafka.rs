//! What a real node answers to Kafka requests that no well-behaved client sends, and to hostile bytes. `ci/suites`
//! runs real clients.

use seedlog_agent::{Agent, Config};
use seedlog_api::v1;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::ProducerSequence;
use seedlog_client::kafka::messages::{
    AlterConfigsRequest, ByResource, ByTopic, Config as TopicConfig, DeleteRecordsRequest, EARLIEST,
    FETCH_BY_ID_FROM_VERSION, FetchPartition, FetchRequest, FetchTopic, FetchedPartition, InitProducerIdRequest,
    LATEST, ListOffsetsRequest, MAX_TIMESTAMP, MetadataRequest, OffsetQuery, ProduceOptions, ProducePartition,
    ProduceRequest, Resource, TrimPoint,
};
use seedlog_client::kafka::{Api, Connection, ErrorCode};
use seedlog_kafka::request_frame;
use seedlog_records::{Batch, Builder, Compression};
use seedlog_runtime::clock;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::{Dialer, channel};
use std::sync::Arc;
use std::time::Duration;

/// Runs `test` with a connection to a new node, and the node's address. A segment has four entries.
async fn with_node(test: impl AsyncFnOnce(Connection, &str)) {
    let mut config = Config::new("/data".into(), ([127, 0, 0, 1], 0).into());
    config.log.index_rows_max = 4;
    config.limits.wait_ms_max = 3_600_000;
    let node = Agent::start(config, Arc::new(SimDisk::new(1))).await.unwrap();
    node.node().monitor().ready().await.unwrap();
    let address = node.rpc_addr().to_string();
    clock::timeout(Duration::from_secs(60), test(connect(&address).await, &address)).await.expect("the test ends");
    node.shutdown().await;
}

async fn connect(address: &str) -> Connection {
    let mut connection = Connection::open(&Dialer::default(), address).await.unwrap();
    connection.limit_version(Api::Fetch, FETCH_BY_ID_FROM_VERSION - 1);
    connection
}

fn of_default<P>(partition: P) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: "default".into(), partitions: vec![partition] }]
}

fn write(batch: impl AsRef<[u8]>) -> ProduceRequest {
    let topics = of_default(ProducePartition { partition: 0, batch: batch.as_ref().to_vec().into() });
    ProduceRequest { topics, ..ProduceRequest::default() }
}

fn numbered(id: u64, epoch: u16, sequence: u32, count: usize) -> ProduceRequest {
    write(Batch::from_iter(vec!["x"; count]).with_producer(Some(ProducerSequence { id, epoch, sequence })).bytes())
}

/// The offset in the next response.
async fn produced(connection: &mut Connection) -> Result<i64, ErrorCode> {
    let answer = connection.receive::<ProduceRequest>().await.unwrap().topics.remove(0).partitions.remove(0);
    if answer.error == ErrorCode::NONE { Ok(answer.base_offset) } else { Err(answer.error) }
}

async fn produce(connection: &mut Connection, request: &ProduceRequest) -> Result<i64, ErrorCode> {
    connection.send(request).await.unwrap();
    produced(connection).await
}

async fn offset_at(connection: &mut Connection, timestamp: i64) -> (i64, i64) {
    offset_in(connection, "default", timestamp).await
}

async fn offset_in(connection: &mut Connection, topic: &str, timestamp: i64) -> (i64, i64) {
    let topics =
        vec![ByTopic { name: topic.into(), partitions: vec![OffsetQuery { timestamp, ..OffsetQuery::default() }] }];
    let response = connection.call(&ListOffsetsRequest { topics, ..ListOffsetsRequest::default() }).await.unwrap();
    let listed = &response.topics[0].partitions[0];
    assert_eq!(listed.error, ErrorCode::NONE);
    (listed.offset, listed.timestamp)
}

fn fetch(offset: i64, max_bytes: i32, max_wait_ms: i32) -> FetchRequest {
    let partitions = vec![FetchPartition { offset, max_bytes, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { name: "default".into(), partitions, ..FetchTopic::default() }];
    FetchRequest { topics, max_bytes, max_wait_ms, min_bytes: 1, ..FetchRequest::default() }
}

async fn fetched(connection: &mut Connection) -> FetchedPartition {
    connection.receive::<FetchRequest>().await.unwrap().topics.remove(0).partitions.remove(0)
}

#[tokio::test]
async fn each_sequence_of_an_idempotent_producer_gets_the_answer_of_kafka() {
    with_node(async |mut connection, _| {
        let id = connection.call(&InitProducerIdRequest::default()).await.unwrap().producer_id.cast_unsigned();
        let out_of_order = Err(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        let appended = (0..6).map(|nth| (0, 2 * nth, 2, Ok(2 * i64::from(nth))));
        for (epoch, sequence, count, wanted) in [(0, 1, 1, out_of_order)].into_iter().chain(appended).chain([
            (0, 2, 2, Ok(2)),
            (0, 0, 2, Err(ErrorCode::DUPLICATE_SEQUENCE_NUMBER)),
            (0, 11, 2, out_of_order),
            (0, 13, 1, out_of_order),
            (1, 1, 1, out_of_order),
            (1, 0, 1, Ok(12)),
            (0, 12, 1, Err(ErrorCode::INVALID_PRODUCER_EPOCH)),
        ]) {
            let answer = produce(&mut connection, &numbered(id, epoch, sequence, count)).await;
            assert_eq!(answer, wanted, "epoch {epoch}, sequence {sequence}");
        }
    })
    .await;
}

#[tokio::test]
async fn the_retry_of_an_appended_batch_succeeds_after_max_message_bytes_is_lowered() {
    with_node(async |mut connection, _| {
        assert_eq!(produce(&mut connection, &numbered(7, 0, 0, 20)).await, Ok(0));

        let resource = Resource { kind: Resource::TOPIC, name: "default".into() };
        let configs = vec![TopicConfig { name: "max.message.bytes".into(), value: Some("100".into()) }];
        let resources = vec![ByResource { resource, configs }];
        connection.call(&AlterConfigsRequest { resources, validate_only: false }).await.unwrap();

        assert_eq!(produce(&mut connection, &numbered(7, 0, 0, 20)).await, Ok(0));
        assert_eq!(produce(&mut connection, &numbered(7, 0, 20, 20)).await, Err(ErrorCode::MESSAGE_TOO_LARGE));
        assert_eq!(produce(&mut connection, &numbered(7, 0, 20, 1)).await, Ok(20));
    })
    .await;
}

#[tokio::test]
async fn fetches_and_searches_by_time_find_the_record_between_two_gaps() {
    with_node(async |mut connection, address| {
        let config = v1::ConfigChange { name: "message.timestamp.type".into(), value: Some("LogAppendTime".into()) };
        let change = v1::TopicChange { mirror_of: Some("source".into()), configs: vec![config], ..Default::default() };
        let mut admin = AdminClient::new(channel(address).unwrap());
        admin.create_topic(v1::CreateTopicRequest { topic: "copy".into(), settings: Some(change) }).await.unwrap();

        let mut builder = Builder::with_capacity(0);
        builder.skip(2);
        builder.push(0, None, Some(b"value"), std::iter::empty());
        let mut log = LogClient::new(channel(address).unwrap());
        for (offset, batch) in [(0, Batch::empty()), (10, builder.finish(Compression::None)), (23, Batch::empty())] {
            let batch = batch.bytes().clone();
            let expected_offset = Some(offset);
            let request =
                v1::ProduceRequest { mirror_claim: Some(1), expected_offset, gap: 10, batch, ..Default::default() };
            let refused = log.produce(request.clone()).await.unwrap_err();
            assert!(refused.message().contains("`default` has consecutive offsets"), "{refused}");
            log.produce(v1::ProduceRequest { topic: "copy".into(), ..request }).await.unwrap();
        }

        // In the last gap, a commit marker moves the consumer to the end.
        for (offset, expected) in [(0, [20]), (21, [20]), (23, [32])] {
            let mut request = fetch(offset, 1, 0);
            request.topics[0].name = "copy".into();
            connection.send(&request).await.unwrap();
            let partition = fetched(&mut connection).await;
            let base_offsets: Vec<i64> = partition.batches.0.iter().map(|(offset, _)| *offset).collect();
            assert_eq!(base_offsets, expected, "from {offset}");
            assert_eq!(partition.high_watermark, 33);
        }
        assert_eq!(offset_in(&mut connection, "copy", 0).await.0, 22);
        assert_eq!(offset_in(&mut connection, "copy", MAX_TIMESTAMP).await.0, 22);
    })
    .await;
}

#[tokio::test]
async fn a_produce_request_may_have_tagged_fields_everywhere() {
    with_node(async |mut connection, address| {
        let tags: &[u8] = &[1, 99, 2, b'a', b'b'];
        let batch = Batch::from_iter(["x"]);
        let partition = [&[0, 0, 0, 0, batch.bytes().len() as u8 + 1], &batch.bytes()[..], tags].concat();
        let topic = [b"\x08default\x03", &partition[..], &partition, tags].concat();
        let header = [&[0, 0, 0, 9, 0, 0, 0, 1, 0, 0], tags].concat();
        let options = [0, 0, 1, 0, 0, 0, 0];
        let request = [&header[..], &options, &[3], &topic, &topic, tags].concat();

        let (mut reader, mut writer) = Dialer::default().connect(address).await.unwrap();
        writer.write(&[&(request.len() as u32).to_be_bytes()[..], &request].concat()).await.unwrap();
        writer.flush().await.unwrap();
        reader.read(1).await.unwrap();
        assert_eq!(offset_at(&mut connection, LATEST).await, (4, -1));
    })
    .await;
}

#[tokio::test]
async fn the_second_batch_of_an_unknown_producer_is_not_appended_after_its_first_one_failed() {
    with_node(async |mut connection, address| {
        let last = ProducerSequence::SEQUENCE_MAX;
        let mut damaged = numbered(7, 0, 0, 1);
        damaged.topics[0].partitions[0].batch.truncate(65);
        for request in [damaged, numbered(7, 0, 1, 1)] {
            connection.send(&request).await.unwrap();
        }
        assert_eq!(produced(&mut connection).await, Err(ErrorCode::INVALID_RECORD));
        assert_eq!(produced(&mut connection).await, Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        assert!(connection.receive::<ProduceRequest>().await.is_err());

        let mut connection = connect(address).await;
        for request in [numbered(7, 0, last, 2), numbered(7, 0, 1, 1), numbered(7, 0, last, 2)] {
            connection.send(&request).await.unwrap();
        }
        for offset in [0, 2, 0] {
            assert_eq!(produced(&mut connection).await, Ok(offset));
        }
    })
    .await;
}

#[tokio::test]
async fn a_timestamp_finds_the_first_record_that_is_not_older_in_any_segment() {
    with_node(async |mut connection, _| {
        let timestamps = [30, 10, 20, 5, 25, 60, 40, -1, 50, 55, 45, 70, 65, 1, 2, 3, 4, 5, 6, 7];
        for (pair, codec) in timestamps.chunks(2).zip(Compression::ALL.into_iter().cycle()) {
            let mut builder = Builder::with_capacity(0);
            for timestamp in pair.iter() {
                builder.push(*timestamp, None, None, std::iter::empty());
            }
            produce(&mut connection, &write(builder.finish(codec).bytes())).await.unwrap();
        }
        for asked in 0..72 {
            let wanted = (0..).zip(timestamps).find(|(_, timestamp)| *timestamp >= asked).unwrap_or((-1, -1));
            assert_eq!(offset_at(&mut connection, asked).await, wanted, "{asked}");
        }
        assert_eq!(offset_at(&mut connection, EARLIEST).await, (0, -1));
        assert_eq!(offset_at(&mut connection, LATEST).await, (20, -1));

        // Deleted records do not count for the largest timestamp.
        for (first_offset, newest) in [(0, (11, 70)), (12, (12, 65)), (13, (19, 7)), (20, (-1, -1))] {
            let topics = of_default(TrimPoint { partition: 0, offset: first_offset });
            connection.call(&DeleteRecordsRequest { topics, timeout_ms: 0 }).await.unwrap();
            assert_eq!(offset_at(&mut connection, MAX_TIMESTAMP).await, newest, "from offset {first_offset}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_fetch_waits_at_the_end_gets_a_large_first_batch_whole_and_is_refused_beyond_the_end() {
    with_node(async |mut reader, address| {
        reader.send(&fetch(0, 1, 60_000)).await.unwrap();
        let mut unanswered = write(Batch::from_iter(["x".repeat(100_000)]).bytes());
        unanswered.options = ProduceOptions { acks: 0, ..ProduceOptions::default() };
        connect(address).await.send(&unanswered).await.unwrap();
        let answer = fetched(&mut reader).await;
        assert!(matches!(&answer.batches.0[..], [(0, batch)] if batch.bytes().len() > 100_000));
        for (offset, wanted) in
            [(1, ErrorCode::NONE), (2, ErrorCode::OFFSET_OUT_OF_RANGE), (-1, ErrorCode::OFFSET_OUT_OF_RANGE)]
        {
            reader.send(&fetch(offset, 1, 0)).await.unwrap();
            assert_eq!(fetched(&mut reader).await.error, wanted, "{offset}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_fetch_stops_waiting_when_its_client_closes_the_connection() {
    with_node(async |_, address| {
        let (mut reader, mut writer) = Dialer::default().connect(address).await.unwrap();
        writer.write(&request_frame(&fetch(0, 1, i32::MAX), 4, 0, "")).await.unwrap();
        writer.close().await.unwrap();
        while reader.read(1).await.is_ok() {}
    })
    .await;
}

#[tokio::test]
async fn the_response_to_a_request_with_many_bad_parts_is_small() {
    with_node(async |mut connection, _| {
        let partitions = vec![ProducePartition::default(); 30_000];
        let topics = vec![ByTopic { name: "\x1f".repeat(249), partitions }];
        let response = connection.call(&ProduceRequest { topics, ..ProduceRequest::default() }).await.unwrap();
        let parts = &response.topics[0].partitions;
        assert!(parts.iter().all(|part| part.error == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        let bytes: usize = parts.iter().flat_map(|part| &part.error_message).map(String::len).sum();
        assert!((1..100_000).contains(&bytes), "{bytes}");
    })
    .await;
}

#[tokio::test]
async fn hostile_bytes_end_only_their_own_connection_and_write_nothing() {
    with_node(async |mut connection, address| {
        let metadata = request_frame(&MetadataRequest::default(), 1, 0, "");
        let batch = Batch::from_iter(["x"]);
        let produce_frame = request_frame(&write(batch.bytes()), 8, 0, "");
        let changed =
            |frame: &[u8], at: usize, bytes: &[u8]| [&frame[..at], bytes, &frame[at + bytes.len()..]].concat();
        let huge = i32::MAX.to_be_bytes();
        for (what, bytes) in [
            ("an empty frame", vec![0; 4]),
            ("a frame above 100 MiB", changed(&produce_frame, 0, &(101_i32 << 20).to_be_bytes())),
            ("another frame above 8 MiB", changed(&metadata, 0, &(9_i32 << 20).to_be_bytes())),
            ("an unknown API", changed(&metadata, 4, &[0x7f, 0])),
            ("an unknown version", changed(&metadata, 6, &[0, 99])),
            ("a client id beyond the frame", changed(&metadata, 12, &[0x7f, 0])),
            ("two billion topics", changed(&metadata, 14, &huge)),
            ("two billion topics to write to", changed(&produce_frame, 22, &huge)),
            ("a batch beyond the frame", changed(&produce_frame, produce_frame.len() - batch.bytes().len() - 4, &huge)),
        ] {
            let (mut reader, mut writer) = Dialer::default().connect(address).await.unwrap();
            writer.write(&bytes).await.unwrap();
            writer.flush().await.unwrap();
            assert!(reader.read(1).await.is_err(), "{what}");
        }
        assert_eq!(produce(&mut connection, &write(batch.bytes())).await, Ok(0));
    })
    .await;
}
