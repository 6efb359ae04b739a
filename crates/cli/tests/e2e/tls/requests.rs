//! Requests of gRPC and HTTP, which can share a connection, and the codes of their answers.

use crate::grpc_bytes::Raw;
use bytes::Bytes;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest, Record};
use std::future::poll_fn;
use std::pin::pin;
use tonic::Request;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{Body as _, Service as _, http};
use tonic::transport::Channel;

pub fn produce(value: impl Into<Bytes>) -> ProduceRequest {
    let record = Some(Record { value: value.into(), ..Record::default() });
    ProduceRequest { record, ..ProduceRequest::default() }
}

pub fn consume(offset: u64) -> ConsumeRequest {
    ConsumeRequest { offset, ..ConsumeRequest::default() }
}

/// Returns the name of the answer's code, such as `PermissionDenied` or `Ok`. Works for unary methods and for streams,
/// of which it awaits the first answer.
pub async fn grpc(channel: &Channel, method: &str, message: impl Into<Bytes>) -> String {
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await.unwrap();
    let request = Request::new(tokio_stream::once(message.into()));
    let path = PathAndQuery::try_from(format!("/{method}")).unwrap();
    let answer = match grpc.streaming(request, path, Raw).await {
        Ok(answers) => answers.into_inner().message().await.map(drop),
        Err(refused) => Err(refused),
    };
    answer.map_or_else(|status| format!("{:?}", status.code()), |()| "Ok".to_owned())
}

/// Returns the status and the code in the body, with the same name as in gRPC.
pub async fn http(channel: &Channel, route: &str, body: &str) -> (u16, String) {
    let (status, text) = http_text(channel, route, body).await;
    if status == 200 {
        return (status, "Ok".to_owned());
    }
    let answer: serde_json::Value = serde_json::from_str(&text).unwrap();
    (status, in_grpc(answer["error"]["code"].as_str().unwrap()))
}

/// Returns the status and the body. A stream of events has no end, so its text is empty.
pub async fn http_text(channel: &Channel, route: &str, body: &str) -> (u16, String) {
    let (method, path) = route.split_once(' ').unwrap();
    let request = http::Request::builder().method(method).uri(path).body(Body::new(body.to_owned())).unwrap();
    let mut channel = channel.clone();
    poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    let answer = channel.call(request).await.unwrap();
    let status = answer.status().as_u16();
    if answer.headers()["content-type"] == "text/event-stream" {
        return (status, String::new());
    }
    let mut body = pin!(answer.into_body());
    let mut whole = Vec::new();
    while let Some(frame) = poll_fn(|context| body.as_mut().poll_frame(context)).await {
        whole.extend_from_slice(&frame.unwrap().into_data().unwrap_or_default());
    }
    (status, String::from_utf8(whole).unwrap())
}

/// `PERMISSION_DENIED` becomes `PermissionDenied`.
fn in_grpc(code: &str) -> String {
    let word = |word: &str| format!("{}{}", &word[..1], word[1..].to_lowercase());
    code.split('_').map(word).collect()
}
