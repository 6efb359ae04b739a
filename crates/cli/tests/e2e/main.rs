//! Tests of the `seedlog` command with real processes, sockets and files. The system chooses the ports, and the tests
//! read them from the line that a node prints when it is ready.

// The lints are for the product. Tests read its files and wait for its processes.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod admin;
mod agent;
mod backup;
mod bad_input;
mod bad_start;
mod bench;
mod certs;
mod chapter_1;
mod client_addrs;
mod cluster;
mod conditions;
mod connections;
mod conventions;
mod copied_directory;
mod copy;
mod crash;
mod deadlines;
mod doctor;
mod faults;
mod feature_level;
mod flipped_bits;
mod forgotten;
mod full_disk;
mod gossip_key;
mod grpc_bytes;
mod health;
mod k8s_hook;
mod large_batches;
mod lifecycle;
mod lines;
mod log_format;
mod log_levels;
mod log_lines;
mod lost_disk;
mod majority;
mod metrics;
mod mirror;
mod node;
mod preloaded;
mod process;
mod read_only;
mod recover;
mod servers;
mod shell;
mod stalled_disk;
mod tail;
mod tls;
mod traces;
mod v1;
mod waiting;
mod web_pages;
mod wrong_clock;
