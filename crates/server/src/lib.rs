//! The API of a node: the services of `log.v1` over gRPC, the Kafka protocol, and with the feature `http`
//! also HTTP/JSON.
//!
//! All end at the methods of [`Service`], which check a request, ask the node and translate the response. Handlers keep
//! no state. "The book" in this crate is *Distributed Services with Go*, whose clients work with this API.

// An optimised build computes the layout of the deeply nested futures of a read, which exceeds the default of 128.
#![recursion_limit = "256"]

mod access;
#[cfg(feature = "http")]
mod activity;
mod admin;
mod auto_create;
mod backup;
mod bookmarks;
mod by_time;
mod call;
mod client_addrs;
mod compaction;
mod consume;
mod consume_stream;
mod decode;
mod diagnose;
mod endpoints;
mod error;
mod findings;
mod groups;
mod grpc;
mod guard;
#[cfg(not(madsim))]
mod health;
mod held_back;
#[cfg(feature = "http")]
pub mod http;
mod kafka;
mod leader_hint;
mod limit_warnings;
mod limits;
mod member_calls;
#[cfg(not(madsim))]
mod only_writes_large;
mod open;
mod partitioning;
mod produce;
mod produce_stream;
mod program;
mod read;
#[cfg(any(feature = "http", not(madsim)))]
mod readiness;
#[cfg(test)]
mod reference;
#[cfg(not(madsim))]
mod reflection;
mod scan;
mod scrub;
mod search;
mod servers;
mod service;
mod similar;
mod stopping;
#[cfg(all(test, feature = "http"))]
mod testing;
mod topic_configs;
mod topics;
mod traffic;
mod transactions;
mod valid_batch;
mod write;

pub use auto_create::AutoCreate;
pub use client_addrs::{BadClientAddrs, ClientAddrs};
pub use endpoints::{Endpoints, Stage};
pub use grpc::add_log;
pub use guard::Passwords;
pub use limits::{BadLimit, Limits, MESSAGE_BYTES_MAX};
pub use program::{FILE_DAMAGED, Program, finding};
pub use servers::{shown_cluster_id, shown_id};
pub use service::{Gossip, GossipView, Service};
pub use stopping::Stopping;

use seedlog_runtime::rpc::Services;
use seedlog_runtime::watch;

/// Adds the standard services of a gRPC server: health and reflection. The simulation has neither.
fn add_standard(services: Services, service: Option<&Service>, healthy: watch::Receiver<bool>) -> Services {
    #[cfg(not(madsim))]
    let services = reflection::add_reflection(health::add_health(services, service, healthy.clone()));
    drop((service, healthy));
    services
}

/// Reports the node's health to those who watch it, until the node stops.
fn spawn_health(service: Service, healthy: watch::Sender<bool>) {
    #[cfg(not(madsim))]
    drop(seedlog_runtime::spawn(health::run(service, healthy)));
    #[cfg(madsim)]
    drop((service, healthy));
}
