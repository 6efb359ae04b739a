//! One format of records: a record is the same through each interface and with each codec.

use crate::fixtures::node::{Node, must, text};
use crate::fixtures::preloaded::json_of;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest};
use serde_json::{Value, json};

/// The record at `offset` without its position. The node decodes it for HTTP, and the command decodes it itself.
fn read(node: &Node, offset: usize) -> Value {
    let by_http = node.curl("GET", &format!("/v1/topics/default/records?offset={offset}&values=text"), "").body;
    let mut record = json_of(node, &["consume", "--from", &offset.to_string(), "-n", "1"]);
    assert_eq!(serde_json::from_str::<Value>(&by_http).unwrap()["records"][0], record);
    record
        .as_object_mut()
        .unwrap()
        .retain(|name, _| !["partition", "offset", "term", "append_time_ms"].contains(&name.as_str()));
    record
}

#[test]
fn null_and_empty_stay_apart_with_each_codec() {
    let node = Node::start_with(&[]);
    let header = json!({"name": "a", "value_text": ""});
    let records = [
        json!({"value_text": "x".repeat(200_000), "headers": [header, header], "type": 7, "timestamp_ms": -1}),
        json!({"value": null, "key_text": "", "timestamp_ms": 5}),
        json!({"value_text": "", "timestamp_ms": 0}),
    ];
    assert_eq!(node.curl("POST", "/v1/topics/default/records", &json!({"records": records}).to_string()).status, 200);
    let lines = must(&["consume", "--output", "json", "--addr", &node.rpc], b"");
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        must(&["produce", "--json", "-z", codec, "--addr", &node.rpc], &lines);
    }
    for offset in 0..15 {
        assert_eq!(read(&node, offset), records[offset % 3]);
    }
    let stored = json_of(&node, &["node", "scrub"])["bytes"].as_u64().unwrap();
    assert!(stored < 250_000, "{stored} bytes: the log has not kept the batches compressed");
}

#[tokio::test]
async fn batches_of_kafka_clients_are_served_as_they_came_and_damaged_ones_write_nothing() {
    let node = Node::start_with(&[]);
    let mut log = LogClient::new(seedlog_runtime::rpc::channel(&node.rpc).unwrap());
    let request = |batch: Vec<u8>| ProduceRequest { batch: batch.into(), ..ProduceRequest::default() };
    for (line, offset) in include_str!("../../../../records/samples/batches.txt").lines().zip((0..).step_by(3)) {
        let batch = BASE64_STANDARD.decode(line.rsplit(' ').next().unwrap()).unwrap();
        let mut damaged = batch.clone();
        damaged[70] ^= 1;
        assert!(log.produce(request(damaged)).await.unwrap_err().message().contains("checksum"));
        assert_eq!(log.produce(request(batch.clone())).await.unwrap().get_ref().offset, offset);
        let asked = ConsumeRequest { offset: offset + 1, batches: true, ..ConsumeRequest::default() };
        let got = log.consume(asked).await.unwrap().into_inner().batches.remove(0);
        assert_eq!((&got.batch[16..], got.first_offset, got.skip), (&batch[16..], offset, 1));
    }
    let values = text(&must(&["consume", "--addr", &node.rpc], b""));
    assert_eq!(values, format!("{}\n\n\n", "value ".repeat(50)).repeat(10));
}
