//! What the transactions of Kafka producers mean for all other clients, and for operators. `ci/suites` has the tests
//! with real Kafka clients.

mod awaited_offsets;
mod cleanup;
mod copies;
mod operations;
mod readers;
