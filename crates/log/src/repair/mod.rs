//! Finds damage in a log, and repairs it with the sound frames of its stores and with entries from peers.

pub(crate) mod damaged_from;
pub(crate) mod offline;
pub(crate) mod online;
pub(crate) mod rewrite;
pub(crate) mod salvage;
pub(crate) mod scrub;
pub(crate) mod survey;
pub(crate) mod synced_to;
