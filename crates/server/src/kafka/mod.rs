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
mod member_calls;
mod members;
mod metadata;
mod offsets;
mod operations;
mod patterns;
mod produce;
mod quorum;
mod quotas;
mod redirects;
mod replicas;
mod responses;
mod sasl;
mod share;
mod throttle;
mod topic_id;
mod topics;
mod transactions;
mod turns;
mod users;
mod versions;

pub(crate) use connection::server;
use member_calls::MemberCalls;
use patterns::TopicPatterns;
use std::sync::atomic::AtomicUsize;

/// What the Kafka connections of a node share.
pub struct KafkaState {
    /// The partition count of a new topic, unless its creator gives one.
    default_partitions: u32,
    member_calls: MemberCalls,
    topic_patterns: TopicPatterns,
    /// Spreads redirected fetches over the followers, round-robin.
    redirect_count: AtomicUsize,
}

impl KafkaState {
    pub fn new(default_partitions: u32) -> KafkaState {
        KafkaState {
            default_partitions,
            member_calls: MemberCalls::default(),
            topic_patterns: TopicPatterns::default(),
            redirect_count: AtomicUsize::new(0),
        }
    }
}
