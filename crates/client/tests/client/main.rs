//! Tests of the client with a log in memory, which fails on request.

mod cluster;
mod cluster_producer;
mod history;
#[cfg(not(madsim))]
mod kafka;
mod memory_admin;
mod memory_log;
mod produce;
mod read;
#[cfg(madsim)]
mod simulated;
#[cfg(not(madsim))]
mod topics;
