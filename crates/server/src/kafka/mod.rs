//! Kafka's protocol. Every node serves every request. docs/kafka.md lists the differences from Kafka, and
//! docs/internals/kafka.md has the reasons.

mod brokers;
mod commits;
mod configs;
mod connection;
mod error;
mod fetch;
mod frame;
mod groups;
mod handler;
mod members;
mod metadata;
mod offsets;
mod produce;
mod responses;
mod settings;
mod topics;

pub(crate) use connection::server;
