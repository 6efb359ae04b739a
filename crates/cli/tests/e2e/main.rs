//! Tests of the `seedlog` command with real processes, sockets and files. The system chooses the ports, and the tests
//! read them from the line that a node prints when it is ready.
//!
//! Each directory has the tests of one subject. `fixtures` has their shared helpers.

// The tests use Linux's namespaces, mounts and /proc.
#![cfg(target_os = "linux")]
// The lints are for the product. Tests read its files and wait for its processes.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod api;
mod backup;
mod cli;
mod cluster;
mod compaction;
mod consume;
mod disk;
mod doctor;
mod faults;
mod fixtures;
mod limits;
mod mirror;
mod node;
mod observability;
mod produce;
mod recovery;
mod tls;
mod transactions;
