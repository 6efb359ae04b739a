//! Invalid bytes and messages over gRPC: the node answers with the reason and continues.

use seedlog_agent::{Agent, Config};
use seedlog_api::ApiError;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest, Record, Start};
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::channel;
use seedlog_server::MESSAGE_BYTES_MAX;
use std::sync::Arc;
use tonic::{Code, Status};

async fn start() -> Agent {
    let config = Config::new("/data".into(), ([127, 0, 0, 1], 0).into());
    let agent = Agent::start(config, Arc::new(SimDisk::new(1))).await.expect("it starts");
    agent.node().monitor().ready().await.expect("it does not stop");
    agent
}

macro_rules! client {
    ($agent:expr) => {
        LogClient::new(channel(&$agent.rpc_addr().to_string()).unwrap())
    };
}

fn value(bytes: usize) -> Record {
    Record { value: vec![b'x'; bytes].into(), ..Record::default() }
}

fn facts(status: &Status) -> ApiError {
    ApiError::from_status(status).unwrap_or_else(|| panic!("no facts in {status:?}"))
}

#[tokio::test]
async fn a_request_that_is_too_large_is_refused_with_its_size_and_the_limit() {
    let agent = start().await;
    let mut client = client!(agent);
    let max = 1 << 20;
    let at_the_limit = ProduceRequest { record: Some(value(max)), ..ProduceRequest::default() };
    assert_eq!(client.produce(at_the_limit).await.unwrap().into_inner().offset, 0);
    let over = ProduceRequest { records: vec![value(1), value(max + 1)], ..ProduceRequest::default() };
    let refused = client.produce(over).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(facts(&refused), ApiError::RecordTooLarge { index: 1, bytes: max + 1, max });

    let batch = ProduceRequest { records: vec![value(max - 100); 5], ..ProduceRequest::default() };
    let refused = client.produce(batch).await.unwrap_err();
    let ApiError::BatchTooLarge { bytes, max: 4_194_304 } = facts(&refused) else { panic!("{refused:?}") };
    assert!(bytes > 5 * (max - 100), "{bytes}");

    let message = ProduceRequest { record: Some(value(MESSAGE_BYTES_MAX)), ..ProduceRequest::default() };
    let refused = client.produce(message).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused:?}");
    assert!(refused.message().contains(&MESSAGE_BYTES_MAX.to_string()), "{refused:?}");

    let miss = client.consume(ConsumeRequest { offset: 1, ..ConsumeRequest::default() }).await.unwrap_err();
    assert!(matches!(facts(&miss), ApiError::OffsetOutOfRange { asked: 1, first: 0, next: 1, .. }));
    agent.shutdown().await;
}

#[tokio::test]
async fn fields_without_meaning_are_refused_by_name() {
    let agent = start().await;
    let mut client = client!(agent);
    let record = || Some(Record::default());
    let produces = [
        (ProduceRequest::default(), Code::InvalidArgument, "neither record nor records"),
        (
            ProduceRequest { record: record(), records: vec![Record::default()], ..Default::default() },
            Code::InvalidArgument,
            "both record and records",
        ),
        (ProduceRequest { record: record(), topic: "a b".into(), ..Default::default() }, Code::InvalidArgument, "a b"),
        (
            ProduceRequest { record: record(), partition: Some(7), ..Default::default() },
            Code::NotFound,
            "no partition 7",
        ),
        (
            ProduceRequest { record: record(), sequence: Some(1), ..Default::default() },
            Code::InvalidArgument,
            "sequence is set without producer_id",
        ),
        (
            ProduceRequest { record: record(), topic: "p".repeat(250), ..Default::default() },
            Code::InvalidArgument,
            "250 bytes, expected 1 to 249",
        ),
    ];
    for (request, code, wanted) in produces {
        let refused = client.produce(request).await.unwrap_err();
        assert_eq!(refused.code(), code, "{refused:?}");
        assert!(refused.message().contains(wanted), "{refused:?}");
    }
    let consumes = [
        (ConsumeRequest { start: 99, ..Default::default() }, Code::InvalidArgument, "99"),
        (
            ConsumeRequest { start: Start::Latest.into(), offset: 5, ..Default::default() },
            Code::InvalidArgument,
            "offset",
        ),
        (ConsumeRequest { start_time_ms: 5, ..Default::default() }, Code::InvalidArgument, "start_time_ms"),
        (ConsumeRequest { max_bytes: 1, ..Default::default() }, Code::InvalidArgument, "max_records"),
        (ConsumeRequest { partition: Some(7), ..Default::default() }, Code::NotFound, "no partition 7"),
    ];
    for (request, code, wanted) in consumes {
        let refused = client.consume(request).await.unwrap_err();
        assert_eq!(refused.code(), code, "{refused:?}");
        assert!(refused.message().contains(wanted), "{refused:?}");
    }
    agent.shutdown().await;
}

#[tokio::test]
async fn records_that_do_not_fit_into_an_answer_are_left_out_without_an_error() {
    let agent = start().await;
    let mut client = client!(agent).max_decoding_message_size(MESSAGE_BYTES_MAX);
    for _ in 0..10 {
        let batch = ProduceRequest { records: vec![value((1 << 20) - 100); 3], ..ProduceRequest::default() };
        client.produce(batch).await.unwrap();
    }
    let everything = ConsumeRequest { max_records: u32::MAX, max_bytes: u32::MAX, ..ConsumeRequest::default() };
    let some = client.consume(everything.clone()).await.unwrap().into_inner().records;
    assert!((1..30).contains(&some.len()), "{} records", some.len());

    let tiny = ProduceRequest { records: vec![Record::default(); 60_000], ..ProduceRequest::default() };
    let offset = client.produce(tiny).await.unwrap().into_inner().offset;
    let some = client.consume(ConsumeRequest { offset, ..everything }).await.unwrap().into_inner().records;
    assert!((1..60_000).contains(&some.len()), "{} records", some.len());
    agent.shutdown().await;
}
