//! What a node records about its own work, for traces and metrics.
//!
//! - `write_metrics.rs`: histograms of writes, syncs, commits and applies.
//! - `trace_events.rs`: a buffer with the times of recent operations, from which `spans.rs` builds spans.
//! - `ended_calls.rs`: queues the traced calls for `span_export.rs`, which exports their spans.

pub(crate) mod ended_calls;
pub(crate) mod span_export;
pub(crate) mod spans;
pub(crate) mod trace_events;
pub(crate) mod write_metrics;

pub use ended_calls::EndedCallQueue;
pub use span_export::run;
pub use spans::{ForwardSpan, TracedProposal, begin_forward_span, from_wire};
