//! [`BrokerStatus`]: what the leader's tasks report about their work.

use crate::cleaner::compaction::CompactionStatus;
use crate::cleaner::held_back::HeldBack;
use seedlog_runtime::{Mutex, watch};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The facts that are not in the replicated state, so that only the leader knows them.
#[derive(Default)]
pub struct BrokerStatus {
    pub(crate) held_back: watch::Sender<Option<HeldBack>>,
    pub(crate) compaction: watch::Sender<CompactionStatus>,
    /// [`seedlog_groups::Coordinator::waiting_for_joins`] after the coordinator's last event.
    pub(crate) waiting_for_joins: Mutex<Arc<BTreeSet<String>>>,
}

impl BrokerStatus {
    /// Why the leader cannot free disk space. `None` if it can, and on a follower.
    pub fn held_back(&self) -> Option<HeldBack> {
        self.held_back.borrow().clone()
    }

    /// The progress and the problems of this node's compaction passes.
    pub fn compaction(&self) -> CompactionStatus {
        self.compaction.borrow().clone()
    }

    /// As [`Group::waits_for_joins`](crate::Group::waits_for_joins), without asking the leader: always false on a follower.
    pub fn waits_for_joins(&self, group: &str) -> bool {
        self.waiting_for_joins.lock().contains(group)
    }
}
