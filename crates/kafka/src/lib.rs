//! The requests and responses of the Kafka protocol. This crate has no I/O and no clock.
//!
//! [`Api`] lists the APIs and their versions. Each message is a struct that implements [`Wire`]. The decoder allocates
//! memory only for data that is present, and never trusts a declared length.
//!
//! Source: the "Kafka protocol guide" of Apache Kafka.

mod api;
pub mod assignors;
mod batches;
pub mod consumer;
mod error_code;
mod frame;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
pub mod messages;
mod output;
#[cfg(test)]
mod tests;
mod wire;

pub use api::{Api, Request};
pub use batches::Batches;
pub use error_code::ErrorCode;
pub use frame::{RequestHeader, decode_request_header, decode_response, request_frame, response_frame};
pub use output::Output;
pub use wire::{BadMessage, Decoder, ELEMENTS_MAX, Length, NO_UUID, Tagged, Uuid, Varint, Version, Wire};
