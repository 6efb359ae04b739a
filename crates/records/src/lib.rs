//! The one format of records: Kafka's record batch, version 2. Clients, disks and readers all use this format.
//!
//! A [`Builder`] encodes a [`Batch`]. [`Batch::parse`] reads only the header, [`Batch::check`] reads everything, and
//! [`Batch::records`] gives the records. [`read_committed`] converts what a Kafka broker stores into such batches. This
//! crate has no I/O and no clock.
//!
//! Source: the documentation of Apache Kafka, section "Message Format".

mod batch;
mod broker_batch;
mod builder;
mod committed;
mod compression;
mod error;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod producer;
mod record;
#[cfg(test)]
mod tests;
mod topic;
mod varint;

pub use batch::{Batch, HEADER_BYTES};
pub use builder::Builder;
pub use committed::{AbortedTransaction, CommittedRead, PlacedBatch, UnreadableBatch, read_committed};
pub use compression::Compression;
pub use error::BadBatch;
pub use producer::{IN_FLIGHT_MAX, ProducerSequence};
pub use record::{Header, Headers, Record, Records};
pub use topic::{BadGroupName, BadTopicName, BadTransactionalId, DEFAULT_TOPIC};
pub use topic::{check_group_name, check_topic_name, check_transactional_id, partition_of_key};
