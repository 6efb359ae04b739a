//! The queue through which reads and the scrub report damaged entries to the repair task in `live.rs`, and the status
//! that this task publishes.

use seedlog_runtime::{clock, probe, watch};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{mpsc, oneshot};

/// The live repairs since this node started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LiveRepairs {
    pub segments: u64,
    /// Entries that peers sent. Sound entries of a repaired segment do not count.
    pub entries: u64,
    /// Repairs that were abandoned because no peer has the entries. The next read of such an entry starts a new repair.
    pub abandoned: u64,
}

/// Tells the simulation that a read has found this entry damaged.
pub struct SuspectedDamage {
    pub index: u64,
}

/// Why a segment will not be repaired.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RepairError {
    #[error("the node is stopping")]
    Stopping,
    /// No peer has the entries, or the writer has failed.
    #[error("{reason}")]
    Failed { reason: String },
}

pub(super) struct RepairRequest {
    pub index: u64,
    pub reply: oneshot::Sender<Result<(), RepairError>>,
}

/// Receives reports of damage. Cheap to clone.
#[derive(Clone)]
pub struct RepairQueue {
    pub(super) requests: mpsc::UnboundedSender<RepairRequest>,
    pub(super) status: Arc<RepairStatus>,
}

#[derive(Default)]
pub(super) struct RepairStatus {
    pub repaired: watch::Sender<LiveRepairs>,
    /// Since when the log has known damage; `None` if it has none.
    pub damaged: watch::Sender<Option<clock::Instant>>,
    pub is_unreadable: AtomicBool,
}

impl RepairQueue {
    /// Returns when the segment with entry `index` is readable again; at once if it is not damaged.
    ///
    /// # Errors
    /// If waiting does not help.
    pub async fn repair(&self, index: u64) -> Result<(), RepairError> {
        probe(|| SuspectedDamage { index });
        let (reply, result) = oneshot::channel();
        self.requests.send(RepairRequest { index, reply }).map_err(|_| RepairError::Stopping)?;
        result.await.unwrap_or(Err(RepairError::Stopping))
    }

    /// As [`RepairQueue::repair`], but does not wait.
    pub fn report(&self, index: u64) {
        probe(|| SuspectedDamage { index });
        // The worker has ended if the node stops.
        let _ = self.requests.send(RepairRequest { index, reply: oneshot::channel().0 });
    }

    /// A queue without a worker, for tests of the log store.
    #[cfg(test)]
    pub fn without_worker() -> RepairQueue {
        RepairQueue { requests: mpsc::unbounded_channel().0, status: Arc::default() }
    }

    /// Whether the disk cannot read a segment although the node has repaired it, or cannot open its files.
    pub fn is_unreadable(&self) -> bool {
        self.status.is_unreadable.load(Ordering::Relaxed)
    }

    pub fn live_repairs(&self) -> LiveRepairs {
        *self.status.repaired.borrow()
    }

    /// Since when the log has known damage; `None` if it has none.
    pub fn damaged_since(&self) -> watch::Receiver<Option<clock::Instant>> {
        self.status.damaged.subscribe()
    }
}
