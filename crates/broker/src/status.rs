//! [`BrokerStatus`]: what the leader's tasks report about their work.

use crate::cleaner::compaction::{CompactionStatus, SweepStatus};
use crate::cleaner::held_back::HeldBackSpace;
use crate::tier::status::TierStatus;
use seedlog_runtime::{Mutex, watch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An erasure cannot begin, because the relocated records would take more than half of the extents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "an erasure would need about {needed} extents, and may use only {allowed}; give all nodes more `memory` or, if their \
     disks are nearly full, more space"
)]
pub struct TooFewExtents {
    pub(crate) needed: u64,
    pub(crate) allowed: u64,
}

/// The work of gathering on this node.
#[derive(Debug, Clone, Copy, Default)]
pub struct GatheringStatus {
    /// Since the node started.
    pub gathered_bytes: u64,
    pub due_partitions: usize,
}

/// Status information that is not replicated. Most of it is available only on the leader.
#[derive(Default)]
pub struct BrokerStatus {
    pub(crate) held_back: watch::Sender<Option<HeldBackSpace>>,
    pub(crate) compaction: watch::Sender<CompactionStatus>,
    pub(crate) erasure_obstacle: Mutex<Option<TooFewExtents>>,
    pub(crate) sweep: Mutex<SweepStatus>,
    pub(crate) gathering: Mutex<GatheringStatus>,
    pub(crate) tier: Arc<Mutex<TierStatus>>,
    /// [`seedlog_groups::Coordinator::waiting_for_joins`] after the coordinator's last event.
    pub(crate) waiting_for_joins: Mutex<Arc<BTreeSet<String>>>,
    pub(crate) queue_locks: Mutex<BTreeMap<String, usize>>,
    pub(crate) failed_deliveries: watch::Sender<()>,
}

impl BrokerStatus {
    /// Why the leader cannot free disk space. `None` if it can, and on a follower.
    pub fn held_back(&self) -> Option<HeldBackSpace> {
        self.held_back.borrow().clone()
    }

    /// The progress and the problems of this node's compaction passes.
    pub fn compaction(&self) -> CompactionStatus {
        self.compaction.borrow().clone()
    }

    /// Why the erasure that is due cannot begin. `None` on a follower.
    pub fn erasure_obstacle(&self) -> Option<TooFewExtents> {
        *self.erasure_obstacle.lock()
    }

    /// Asks the leader's cleaner to remove the values of the keys that the entries before `end_index` have deleted.
    /// Returns how far it has come.
    pub fn request_sweep(&self, end_index: u64) -> SweepStatus {
        let mut status = self.sweep.lock();
        status.wanted_end = status.wanted_end.max(end_index);
        status.clone()
    }

    pub fn gathering(&self) -> GatheringStatus {
        *self.gathering.lock()
    }

    /// The locked records of a share group. 0 on a follower.
    pub fn locked_records(&self, group: &str) -> usize {
        self.queue_locks.lock().get(group).copied().unwrap_or(0)
    }

    /// Changes when this leader may have given up a record of a share group.
    pub fn watch_failed_deliveries(&self) -> watch::Receiver<()> {
        self.failed_deliveries.subscribe()
    }

    pub fn tier(&self) -> TierStatus {
        self.tier.lock().clone()
    }

    /// Like [`Group::waits_for_joins`](crate::Group::waits_for_joins), but does not ask the leader, so it is always
    /// false on a follower.
    pub fn waits_for_joins(&self, group: &str) -> bool {
        self.waiting_for_joins.lock().contains(group)
    }
}
