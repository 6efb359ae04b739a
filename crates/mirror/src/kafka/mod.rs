//! Migration from Apache Kafka: [`KafkaSource`] lets a [mirror](crate) copy a Kafka cluster, and
//! [`preflight`] reports what would not work.
//!
//! Nothing here writes to Kafka. It also sends no request that makes a broker create a topic, such as FindCoordinator.

mod brokers;
mod fetch;
mod groups;
mod login;
mod members;
mod metadata;
mod outages;
pub mod preflight;
mod settings;
mod sizes;
mod source;
mod topics;

pub use brokers::KafkaOptions;
pub use source::KafkaSource;
