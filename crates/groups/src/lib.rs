//! The coordinator of the consumer groups: Kafka's classic protocol with join, sync, heartbeat, leave and static
//! members. [`Coordinator`] is a state machine without I/O, clock or randomness. The leader of the cluster runs it.
//!
//! The log has each generation with its members and their assignments. The coordinator adds only the sessions and the
//! requests that wait. So a new leader continues without a rebalance, and gives each member a full session.
//!
//! ```text
//! a member joins, leaves or is silent --> all members join --> BeginGeneration is applied --> the joins complete
//!                 --> the group's leader syncs --> Assign is applied --> the syncs complete
//! ```
//!
//! `rebalance.rs` says what starts a rebalance. Commits do not come here: the log itself checks them.
//!
//! Source: "Kafka Client-side Assignment Proposal", KIP-345 (static members) and KIP-394 (member ids) of Apache Kafka.

mod action;
mod coordinator;
mod group;
mod join;
mod message;
mod rebalance;
mod session;
mod size;
#[cfg(test)]
mod tests;

pub use action::{Action, Event, Proposed};
pub use coordinator::Coordinator;
pub use message::{Client, Request, Response, code_of};
