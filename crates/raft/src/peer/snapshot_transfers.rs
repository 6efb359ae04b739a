//! Remembers when the leader has been sending a snapshot to each follower.
//!
//! During a transfer, openraft keeps announcing the commit index with the entry that it last knew to match. A follower
//! that has lost this entry reports a conflict each time. If such a response is processed after the snapshot's, openraft
//! takes it for another loss. So a conflict that overlaps a transfer is discarded.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Default)]
pub struct SnapshotTransfers {
    by_follower: Arc<Mutex<BTreeMap<NodeId, FollowerTransfers>>>,
}

#[derive(Default)]
struct FollowerTransfers {
    running: u32,
    last_ended_at: Option<Instant>,
}

/// The transfer ends when this is dropped.
pub struct RunningTransfer {
    transfers: SnapshotTransfers,
    follower: NodeId,
}

impl SnapshotTransfers {
    pub fn begin(&self, follower: NodeId) -> RunningTransfer {
        self.by_follower.lock().entry(follower).or_default().running += 1;
        RunningTransfer { transfers: self.clone(), follower }
    }

    /// Whether a transfer to `follower` has been running at any time since `at`.
    pub fn has_run_since(&self, follower: NodeId, at: Instant) -> bool {
        self.by_follower.lock().get(&follower).is_some_and(|it| it.running > 0 || it.last_ended_at > Some(at))
    }
}

impl Drop for RunningTransfer {
    fn drop(&mut self) {
        if let Some(transfers) = self.transfers.by_follower.lock().get_mut(&self.follower) {
            transfers.running -= 1;
            transfers.last_ended_at = Some(clock::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Seed 96003836: the leader processed a conflict after the response to the snapshot that resolves it, and took it
    /// for a second loss of entries.
    #[tokio::test]
    async fn a_request_overlaps_a_transfer_that_ended_after_it_was_sent() {
        let transfers = SnapshotTransfers::default();
        let sent_before = clock::now() - Duration::from_millis(1);
        assert!(!transfers.has_run_since(NodeId(2), sent_before));

        let transfer = transfers.begin(NodeId(2));
        assert!(transfers.has_run_since(NodeId(2), clock::now()));
        assert!(!transfers.has_run_since(NodeId(3), sent_before));

        drop(transfer);
        assert!(transfers.has_run_since(NodeId(2), sent_before));
        assert!(!transfers.has_run_since(NodeId(2), clock::now()));
    }
}
