//! The environment in which a command runs: its threads, signals, streams, name lookups and telemetry.

pub mod closed_streams;
pub mod host_names;
pub mod http_server;
pub mod own_trace;
pub mod runtime;
pub mod signals;
