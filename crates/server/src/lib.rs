//! The API of a node: the services of `log.v1` over gRPC, the Kafka protocol, and with the feature `http`
//! also HTTP/JSON.
//!
//! All end at the methods of [`Service`], which check a request, ask the node and translate the response. Handlers keep
//! no state. "The book" in this crate is *Distributed Services with Go*, whose clients work with this API.

// An optimised build computes the layout of the deeply nested futures of a read, which exceeds the default of 128.
#![recursion_limit = "256"]

mod access;
mod batches;
mod call;
mod client_addrs;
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
pub use diagnostics::program::{FILE_DAMAGED, Program, finding};
pub use endpoints::{Endpoints, Stage};
pub use grpc::add_log;
pub use guard::Passwords;
pub use limits::{BadLimit, Limits, MESSAGE_BYTES_MAX};
pub use native::servers::{shown_cluster_id, shown_id};
pub use service::{Gossip, GossipView, Service};
pub use stopping::Stopping;
pub use topics::auto_create::AutoCreate;
