//! Finds the other nodes and tells which of them are alive: SWIM over UDP with the crate foca, and with the timers,
//! randomness and sockets of `seedlog-runtime`.
//!
//! For each node that this one has ever seen alive, [`Members`] tells whether it is alive, has left, or is dead and
//! since when. Gossip decides nothing, and knows neither Raft nor leaders nor voters.
//!
//! ```text
//!            Gossip (handle) --commands-->  task  --Arc<Members>--> watchers
//!                                           | ^
//!                  foca <- timers, packets -+ +- reader <- socket
//! ```
//!
//! A node is known by its id. Its *identity* is the member's data together with an incarnation number that only grows.
//! The newest identity of a node is the valid one.
//!
//! With [`Keys`], all datagrams are encrypted, and a node drops those of nodes without a common key.
//!
//! Deliberately absent: state on disk, hash maps (their order would reach the network), and a clock or random generator
//! of its own.

mod config;
mod contacts;
mod copies;
mod counters;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod gossip;
mod identity;
mod keys;
mod member;
mod members;
mod news;
mod outbox;
mod reader;
mod receive;
mod seal;
mod task;
mod timers;
mod tuning;
mod window;
mod wire;

pub use config::{BadJoinAddress, Config, StartError};
pub use contacts::Contact;
pub use counters::Counters;
pub use gossip::Gossip;
pub use keys::{BadKeys, KEY_BYTES, Keys};
pub use member::{BadMember, Member, NAME_BYTES_MAX, RPC_ADDR_BYTES_MAX, VERSION_BYTES_MAX};
pub use members::{KnownNode, Members, State};
pub use seal::nonce_of;
pub use wire::DATAGRAM_BYTES_MAX;
