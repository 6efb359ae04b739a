//! The error details of `google.rpc` that seedlog sends and reads. They are written by hand, since `tonic-types` does
//! not work in the simulation.

use prost::Message;
use prost_types::{Any, Duration};
use std::collections::BTreeMap;

/// google.rpc.Status
#[derive(Clone, PartialEq, Message)]
pub struct RpcStatus {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub message: String,
    #[prost(message, repeated, tag = "3")]
    pub details: Vec<Any>,
}

/// google.rpc.ErrorInfo: the error's fields, for programs.
#[derive(Clone, PartialEq, Message)]
pub struct ErrorInfo {
    #[prost(string, tag = "1")]
    pub reason: String,
    #[prost(string, tag = "2")]
    pub domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub metadata: BTreeMap<String, String>,
}

/// google.rpc.LocalizedMessage: the error's message, for people. The client from *Distributed Services with Go* prints
/// it.
#[derive(Clone, PartialEq, Message)]
pub struct LocalizedMessage {
    #[prost(string, tag = "1")]
    pub locale: String,
    #[prost(string, tag = "2")]
    pub message: String,
}

/// google.rpc.RetryInfo
#[derive(Clone, PartialEq, Message)]
pub struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    pub retry_delay: Option<Duration>,
}

/// A message that travels in a `google.protobuf.Any`.
pub trait ErrorDetail: Message + Default {
    const TYPE_URL: &'static str;

    fn pack(&self) -> Any {
        Any { type_url: Self::TYPE_URL.to_owned(), value: self.encode_to_vec() }
    }

    fn find(details: &[Any]) -> Option<Self> {
        let any = details.iter().find(|any| any.type_url == Self::TYPE_URL)?;
        Self::decode(&any.value[..]).ok()
    }
}

impl ErrorDetail for ErrorInfo {
    const TYPE_URL: &'static str = "type.googleapis.com/google.rpc.ErrorInfo";
}

impl ErrorDetail for LocalizedMessage {
    const TYPE_URL: &'static str = "type.googleapis.com/google.rpc.LocalizedMessage";
}

impl ErrorDetail for RetryInfo {
    const TYPE_URL: &'static str = "type.googleapis.com/google.rpc.RetryInfo";
}
