//! What a node records about its own work, for traces and metrics.

pub(crate) mod ended_calls;
pub(crate) mod journal;
pub(crate) mod measures;
pub(crate) mod span_export;
pub(crate) mod spans;

pub use ended_calls::EndedCalls;
pub use span_export::run;
pub use spans::{Forward, Traced, from_wire, to_leader};
