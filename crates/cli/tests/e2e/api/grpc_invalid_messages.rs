//! gRPC requests whose messages are invalid.

use crate::fixtures::node::{Node, must};
use crate::fixtures::raw_codec::Raw;
use bytes::Bytes;
use seedlog_runtime::rpc::channel;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Request, Status};

async fn unary(node: &Node, path: &'static str, message: &[u8]) -> Result<Bytes, Status> {
    let mut grpc = tonic::client::Grpc::new(channel(&node.rpc).unwrap());
    grpc.ready().await.unwrap();
    let request = Request::new(Bytes::copy_from_slice(message));
    grpc.unary(request, PathAndQuery::from_static(path), Raw).await.map(|answer| answer.into_inner())
}

#[tokio::test]
async fn bytes_that_are_no_message_are_refused_and_the_node_continues() {
    let node = Node::start_with(&[]);
    for (path, message) in [
        ("/log.v1.Log/Produce", &b"\xff\xff\xff\xff"[..]),
        ("/log.v1.Log/Produce", b"\x0a\xff\xff\xff\xff\x0f"),
        ("/log.v1.Log/Consume", b"\x08"),
        ("/log.v1.Log/ConsumeStream", b"\x08"),
        ("/log.v1.Log/ProduceStream", b"\x0a\x7fshort"),
    ] {
        let refused = unary(&node, path, message).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{path}: {refused:?}");
        assert!(refused.message().starts_with("failed to decode Protobuf message: "), "{path}: {refused:?}");
    }
    let unknown = unary(&node, "/log.v1.Log/Nothing", b"").await.unwrap_err();
    assert_eq!(unknown.code(), Code::Unimplemented);
    must(&["produce", "--addr", &node.rpc], b"hi\n");
}

#[tokio::test]
async fn only_a_write_can_be_so_large_that_it_reserves_memory() {
    let node = Node::start_with(&[]);
    // The unknown field 99 with 16 KiB.
    let padding = [&b"\x9a\x06\x80\x80\x01"[..], &[0; 16 << 10]].concat();
    unary(&node, "/log.v1.Log/Produce", &[&b"\x0a\x03\x0a\x01a"[..], &padding].concat()).await.unwrap();
    for path in ["/log.v1.Log/Consume", "/log.v1.Log/ConsumeStream", "/log.v1.Log/GetServers"] {
        let refused = unary(&node, path, &padding).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{path}: {refused:?}");
        assert!(refused.message().contains("16389") && refused.message().contains("16383"), "{path}: {refused:?}");
    }
}
