//! [`StartContext`]: the peers that a starting node may ask, and the progress of its repair.

use super::counters::RepairCounters;
use crate::peer::addresses::Addresses;
use crate::stop::StopSignal;
use seedlog_log::{EntrySource, Identity};
use seedlog_runtime::watch;
use std::sync::Arc;

/// The state that a starting node shares with gossip and the listeners, which already run while the log is repaired.
#[derive(Clone, Default)]
pub struct StartContext {
    /// The addresses of the peers. Gossip updates them.
    pub addresses: Addresses,
    /// Whether gossip runs and may still report peers.
    pub has_gossip: bool,
    /// Whether the node has ever been a member of its cluster.
    pub was_member: bool,
    /// The state of the start-up repair; `None` if there is none.
    pub repairing: watch::Sender<Option<StartupRepairStatus>>,
    /// The repair counters, which continue to count after the start.
    pub counters: RepairCounters,
    /// Stops the node. The tasks that start before it raise this signal if they fail.
    pub stop: StopSignal,
}

/// The progress of a start-up repair, and what the node needs to serve its intact entries to peers meanwhile.
#[derive(Clone)]
pub struct StartupRepairStatus {
    /// A message for operators that says which entries are missing and what the peers responded.
    pub description: String,
    pub(crate) me: Identity,
    /// Reads the intact entries.
    pub(crate) source: Arc<EntrySource>,
    pub(crate) counters: RepairCounters,
}
