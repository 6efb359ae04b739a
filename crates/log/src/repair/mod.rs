//! Finds damage in a log, and repairs it with entries from peers (docs/internals/repair.md).
//!
//! `scrub` looks for damage in the background. `salvage` collects the sound frames of a store, `survey` determines
//! which entries are missing, and `rewrite` builds the replacement store. `offline` combines these steps before Raft
//! starts, and `online` while the node runs. `damaged_from` and `synced_to` maintain the files of those names.

pub(crate) mod damaged_from;
pub(crate) mod offline;
pub(crate) mod online;
pub(crate) mod rewrite;
pub(crate) mod salvage;
pub(crate) mod scrub;
pub(crate) mod survey;
pub(crate) mod synced_to;
