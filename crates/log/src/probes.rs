//! Events that a node reports to the simulation's reference model through [`seedlog_runtime::probe`].

use seedlog_state::entry::{Entry, EntryId};
use seedlog_state::{Outcome, State};

/// A node writes an entry, which may never be committed.
#[derive(Debug, Clone)]
pub struct WrittenEntry {
    /// The entry before it in the node's log.
    pub previous: Option<EntryId>,
    pub entry: Entry,
    pub outcome: Outcome,
    /// The state after the entry.
    pub state: State,
}

/// A node serves the state after this entry, so all entries up to it are committed.
#[derive(Debug, Clone, Copy)]
pub struct AppliedUpTo(pub Option<EntryId>);
