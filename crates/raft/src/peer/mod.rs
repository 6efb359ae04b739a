//! Calls between nodes, over `raft.v1`.
//!
//! - `peers.rs`: [`Peers`] calls other nodes. `addresses.rs` knows where they are. `network.rs` has openraft's calls.
//! - `connection.rs`: decides when a new connection replaces an old one.
//! - `service.rs`: responds to the calls of other nodes.
//! - `append.rs`: a follower's side of replication. `append_window.rs` limits the memory for it.
//! - `forward.rs`: sends produce calls of a follower to the leader. `serve_forward.rs` is the leader's side, and
//!   `forward_response.rs` encodes its responses.
//! - `entries.rs`: decides which entries a damaged node gets from this one.
//! - `acknowledged.rs`: what each follower has acknowledged to this leader.
//! - `budget.rs`: limits the size of messages that carry entries.
//! - `contact.rs`: when this node last heard from each other node. `clocks.rs`: their wall clocks.
//! - `ack_timeout.rs`: notices when a response takes too long. `stream_guard.rs` ends an abandoned stream.
//! - `call_limit.rs`: limits the calls to a node that does not respond.
//! - `coordinate.rs`: carries the requests of consumer groups to the leader.
//! - `history.rs`: stops a follower whose leader has lost committed entries.
//! - `ping.rs`, `stuck.rs`, `apply_lag.rs`: detect one-way connectivity, stuck replication and slow followers.
//! - `traffic.rs`, `report.rs`, `log_start.rs`: ask all members for their traffic, their state, and their purges.
//! - `announce.rs`: tells all members this node's rack, and the quota usage of its clients.
//! - `wire.rs`: converts between openraft's types and the protobuf messages.

mod ack_timeout;
mod acknowledged;
pub mod addresses;
pub mod announce;
mod append;
mod append_window;
pub mod apply_lag;
pub mod budget;
mod call_limit;
mod clocks;
mod connection;
pub mod contact;
pub(crate) mod coordinate;
mod entries;
mod forward;
mod forward_response;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod history;
pub(crate) mod log_start;
mod network;
mod peers;
pub mod ping;
pub(crate) mod report;
mod serve_forward;
mod service;
mod snapshot_transfers;
mod stream_guard;
pub mod stuck;
pub(crate) mod traffic;
pub(crate) mod wire;

pub use coordinate::{CoordinatorCall, CoordinatorHandler};
pub use entries::{EntryQuery, take_entries};
pub use forward::Forwarder;
pub use forward_response::{AppliedEntry, ProposeResult};
pub use network::Network;
pub use peers::{Peers, status_reason};
pub use service::{PEER_SERVICE, add_entries_service, add_peer_service};
