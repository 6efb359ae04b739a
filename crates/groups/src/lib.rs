//! The coordinator of the consumer groups. [`Coordinator`] is a state machine without I/O, clock or randomness. The
//! leader of the cluster runs it. The files here implement Kafka's classic protocol, with join, sync, heartbeat, leave
//! and static members. `consumer/` implements the consumer protocol of KIP-848. `queues/` has a coordinator of its own,
//! for share groups.
//!
//! The replicated state stores the current generation of each group, with its members and their assignments. Only
//! sessions and pending requests live in the coordinator's memory, so a new leader continues without a rebalance and
//! simply restarts the session timeouts.
//!
//! ```text
//! a member joins, leaves or is silent --> all members join --> BeginGeneration is applied --> the joins complete
//!                 --> the group's leader syncs --> Assign is applied --> the syncs complete
//! ```
//!
//! `rebalance.rs` decides when a rebalance starts. Offset commits bypass the coordinator; `seedlog-state` checks them.
//!
//! Source: "Kafka Client-side Assignment Proposal", KIP-345 (static members) and KIP-394 (member ids) of Apache Kafka.

mod action;
mod consumer;
mod coordinator;
mod group;
mod join;
mod message;
mod offered_ids;
pub mod queues;
mod rebalance;
mod session;
mod size;
#[cfg(test)]
mod tests;

pub use action::{Action, Event, ProposalResult};
pub use consumer::DELETED_TOPIC;
pub use coordinator::Coordinator;
pub use message::{ConsumerHeartbeat, JoiningClient, Request, Response, error_code_of};
