//! Tests of the agent through its public API, on a real or a simulated network. They are one program, so that the
//! linker runs once.

mod bad_input;
mod cluster;
mod compaction;
mod grpc;
mod http;
mod new_cluster;
mod panics;
mod promises;
mod read_view;
mod search;
mod start;
mod topics;
mod waiting;
