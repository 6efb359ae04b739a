//! The client-facing side of a node. It serves seedlog's own API, `log.v1`, over gRPC and (with the feature `http`)
//! HTTP/JSON, and it serves the Kafka protocol.
//!
//! The handlers of all protocols work on a [`Service`]. They check the request and the caller's permission, call the
//! broker, and translate its result.
//!
//! | folder | contents |
//! |---|---|
//! | `grpc/`, `http/` | the two transports of `log.v1`; `http/` also has the metrics and the web UI |
//! | `native/` | the handlers of `log.v1`, which both transports call |
//! | `kafka/` | the connections and handlers of the Kafka protocol |
//! | `guard/` | logins and permission checks |
//! | `access/` | the administration of users and ACLs |
//! | `quotas/`, `clients/` | byte-rate quotas, and what each client uses of this node |
//! | `batches/` | validating, decoding and scanning record batches |
//! | `topics/` | topic settings and automatic topic creation |
//! | `progress/` | the status of consumer groups, and the last hour of topics and groups |
//! | `diagnostics/` | readiness, traffic counters and the findings of `seedlog doctor` |
//!
//! The files at the top level are shared by all protocols. Start with `open.rs` (authorization), `write.rs` and
//! `read.rs` (the paths of a record), and `endpoints.rs` (what the listeners serve).
//!
//! "The book" in this crate is *Distributed Services with Go*, whose clients work with this API.

// An optimised build computes the layout of the deeply nested futures of a read, which exceeds the default of 128.
#![recursion_limit = "256"]

mod access;
mod batches;
mod call;
mod client_addrs;
mod clients;
mod decoding;
mod diagnostics;
mod endpoints;
mod error;
mod grpc;
mod guard;
#[cfg(feature = "http")]
pub mod http;
mod kafka;
mod limits;
mod native;
mod open;
#[cfg(feature = "http")]
mod progress;
mod quotas;
mod read;
#[cfg(test)]
mod reference;
mod service;
mod stopping;
#[cfg(all(test, feature = "http"))]
mod testing;
mod topics;
mod write;

pub use client_addrs::{BadClientAddrs, ClientAddrs};
pub use diagnostics::program::{FILE_DAMAGED, HostProgram, finding};
pub use endpoints::{Endpoints, NodeStage};
pub use grpc::add_api_services;
pub use guard::PasswordSettings;
pub use limits::{BadLimit, Limits, MESSAGE_BYTES_MAX};
pub use native::servers::{format_cluster_id, format_node_id};
pub use seedlog_schemas::SchemaRegistry;
pub use service::{GossipView, GossipViewSource, Service};
pub use stopping::StopSignal;
pub use topics::auto_create::AutoCreate;
