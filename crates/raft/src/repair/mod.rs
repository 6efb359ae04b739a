//! Finds damage in the log, and replaces damaged entries by copies from peers.
//!
//! At a start, before Raft runs:
//!
//! - `startup.rs`: opens the log, and repairs it until it opens. `collect.rs` gets what is missing from the peers.
//! - `context.rs`: what the starting node shares with gossip and the listeners.
//!
//! While the node runs:
//!
//! - `scrub.rs`: reads the whole log repeatedly to find damage.
//! - `queue.rs`: receives the damaged entries that reads and the scrub find. `live.rs` repairs them.
//!
//! After the end of the log was lost:
//!
//! - `tail_lost.rs`: the 'tail lost' marker, and what the node refuses while the marker is set.
//! - `tail_recovery.rs`: sets and removes the marker.
//!
//! `fetch.rs` asks one peer after another for entries; `../peer/entries.rs` is the peer's side. `counters.rs` has the
//! numbers for the metrics.

pub mod collect;
pub mod context;
pub mod counters;
pub mod fetch;
pub mod live;
pub mod queue;
pub mod scrub;
pub mod startup;
pub mod tail_lost;
pub mod tail_recovery;
