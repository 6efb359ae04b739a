//! A small message that would take much memory.

use crate::fixtures::memory::sample;
use crate::fixtures::requests::grpc;
use crate::fixtures::tls::Secured;
use bytes::Bytes;
use prost::Message as _;
use seedlog_api::v1::{ProduceRequest, Record};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_of_very_many_empty_records_is_refused_before_it_is_decoded() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let before = sample(node.pid()).own;
    // Protobuf merges concatenated messages.
    let one_record = ProduceRequest { records: vec![Record::default()], ..ProduceRequest::default() }.encode_to_vec();
    let message = Bytes::from(one_record.repeat(4 << 20));
    assert_eq!(message.len(), 8 << 20);
    let channel = certs.dialer("root-client").channel(&node.rpc).unwrap();
    assert_eq!(grpc(&channel, "log.v1.Log/Produce", message).await, "InvalidArgument");
    let after = sample(node.pid()).own;
    assert!(after < before + 40.0, "{before} MiB before, and {after} MiB after");
}
