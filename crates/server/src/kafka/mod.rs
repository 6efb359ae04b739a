//! The Kafka protocol. Every node serves every request. docs/reference/kafka-compatibility.md lists the differences
//! from Kafka, and docs/internals/kafka.md has the reasons.

mod acls;
mod alter_configs;
mod awaited_offsets;
mod brokers;
mod commits;
mod connection;
mod create_topics;
mod delete_offsets;
mod describe_configs;
mod describe_transactions;
mod duplicates;
pub(crate) mod error;
mod fetch;
mod frame;
mod groups;
mod handler;
pub(crate) mod member_calls;
mod members;
mod metadata;
mod offsets;
mod operations;
mod produce;
mod redirects;
mod responses;
mod sasl;
mod succession;
mod topic_id;
mod topics;
mod transactions;
mod turns;
mod users;
mod versions;

pub(crate) use connection::server;
