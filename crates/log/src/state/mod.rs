//! The entries of the log, and the state computed from them (the state machine).

pub mod access;
pub(crate) mod ages;
pub(crate) mod batch;
pub(crate) mod checked;
pub(crate) mod checkpoint;
pub(crate) mod codec;
pub(crate) mod command;
pub(crate) mod compaction;
pub(crate) mod entry;
pub(crate) mod extents;
pub mod generation;
pub(crate) mod groups;
pub(crate) mod history;
pub(crate) mod level;
pub(crate) mod limits;
pub(crate) mod partition;
pub(crate) mod payload;
pub(crate) mod pieces;
pub(crate) mod producers;
pub(crate) mod ranges;
pub(crate) mod refusal;
pub(crate) mod relocation;
#[cfg(test)]
mod schema;
pub(crate) mod sections;
pub mod settings;
pub(crate) mod state_machine;
pub(crate) mod topics;
pub(crate) mod transactions;
pub(crate) mod usage;
