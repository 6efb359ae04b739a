//! The client-facing side of a node. It serves seedlog's own API, `log.v1`, over gRPC and (with the feature `http`)
//! HTTP/JSON, and it serves the Kafka protocol.
//!
//! The handlers of all protocols work on a [`Service`]. They check the request and the caller's permission, call the
//! broker, and translate its result.
//!
//! Each row builds only on the rows below it.
//!
//! | module | contents |
//! |---|---|
//! | `endpoints.rs` | what the listeners serve |
//! | `grpc/`, `http/` | the two transports of `log.v1`; `http/` also has the web UI |
//! | `stage.rs` | the state that the transports serve |
//! | `native/`, `kafka/` | the handlers of `log.v1`; the connections and handlers of the Kafka protocol |
//! | `metrics/`, `diagnostics/` | readiness, the status of consumer groups, and the findings of `seedlog doctor` |
//! | `batches/`, `read.rs`, `write.rs` | the checks of a batch, and the paths of a record |
//! | `decoding/` | keys and values with a schema, as JSON |
//! | `topics/`, `groups.rs`, `transactions.rs`, `access/`, `quotas.rs` | what the protocols share of each feature |
//! | `service/` | the context of a call: its caller, permissions and quotas |
//! | `guard/`, `usage/` | logins and access decisions; what the clients use of this node |
//! | `call.rs`, `error.rs`, `limits.rs` | the metrics and trace of a call, its errors, and its size limits |
//!
//! "The book" in this crate is *Distributed Services with Go*, whose clients work with this API.

// An optimised build computes the layout of the deeply nested futures of a read, which exceeds the default of 128.
#![recursion_limit = "256"]

mod access;
mod batches;
mod call;
mod client_addrs;
mod decoding;
mod diagnostics;
mod endpoints;
mod error;
mod groups;
mod grpc;
mod guard;
#[cfg(feature = "http")]
pub mod http;
mod kafka;
mod limits;
#[cfg(feature = "http")]
mod metrics;
mod native;
mod queues;
mod quotas;
mod read;
#[cfg(test)]
mod reference;
mod service;
mod similar_names;
mod stage;
mod stopping;
#[cfg(all(test, feature = "http"))]
mod testing;
mod topics;
mod transactions;
mod usage;
mod write;

pub use client_addrs::{BadClientAddrs, ClientAddrs};
pub use diagnostics::Diagnostics;
pub use diagnostics::program::{FILE_DAMAGED, HostProgram, finding};
pub use endpoints::Endpoints;
pub use guard::PasswordSettings;
pub use kafka::KafkaState;
pub use limits::{BadLimit, Limits, MESSAGE_BYTES_MAX};
pub use native::NativeState;
pub use seedlog_schemas::SchemaRegistry;
pub use service::{AutoCreate, GossipView, GossipViewSource, Service, ServiceConfig};
pub use stage::{NodeStage, ServingNode};
pub use stopping::StopSignal;
