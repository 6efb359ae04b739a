//! A node limits what clients can take: connections, memory and time.

mod connections;
mod memory;
mod request_timeouts;
