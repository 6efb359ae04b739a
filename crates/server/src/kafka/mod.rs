//! Serves the Kafka protocol. Every node can serve every request.
//!
//! Start with `connection.rs`, which reads each request (`frame.rs`), passes it to the file that implements its API,
//! and queues the response (`responses.rs`). `handler.rs` holds the state that every API needs during a request, and
//! `error.rs` chooses Kafka's error codes. The messages themselves are defined in the crate `kafka`.
//!
//! docs/reference/kafka-compatibility.md lists the differences from Kafka, and docs/internals/kafka.md explains the
//! design.

mod acls;
mod alter_configs;
mod awaited_offsets;
mod brokers;
mod commits;
mod connection;
mod consumer_heartbeat;
mod create_topics;
mod delete_offsets;
mod describe_configs;
mod describe_consumer_groups;
mod describe_transactions;
mod duplicates;
pub(crate) mod error;
mod fetch;
mod frame;
mod groups;
mod handler;
mod leader_change;
pub(crate) mod member_calls;
mod members;
mod metadata;
mod offsets;
mod operations;
pub(crate) mod patterns;
mod produce;
mod quorum;
mod quotas;
mod redirects;
mod replicas;
mod responses;
mod sasl;
mod throttle;
mod topic_id;
mod topics;
mod transactions;
mod turns;
mod users;
mod versions;

pub(crate) use connection::server;
