//! The entries of the log, and the deterministic state machine that applies them.
//!
//! [`State::apply`] turns each entry into an [`Outcome`]. It uses no clock, no randomness and no I/O, so every replica
//! computes the same state. Most features have their rules in a module here, their tasks in the module of the same name
//! in `seedlog-broker`, and their handlers in `seedlog-server`.

pub mod access;
pub mod checkpoint;
pub mod cleaner;
mod codec;
mod command;
pub mod entry;
pub mod groups;
pub mod history;
pub mod invariants;
mod level;
pub mod limits;
pub mod owners;
pub mod producers;
pub mod quotas;
pub mod refusal;
pub mod retention;
#[cfg(test)]
mod schema;
mod sequence_row;
pub mod settings;
mod state_machine;
pub mod tier;
pub mod topics;
pub mod transactions;

pub use command::{Command, unknown_tag};
pub use level::FeatureLevel;
pub use state_machine::{EntryDecision, Outcome, State};
