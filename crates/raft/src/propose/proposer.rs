//! The state that all proposals of a node share: memory limits, the backlog, the stream to the leader, and counters for
//! background tasks. The logic that uses it is in `mod.rs`.

use super::FREEING_BYTES_MAX;
use super::append_time::ClockLagWarning;
use super::backlog::Backlog;
use super::growth::PendingGrowth;
use crate::config::NodeConfig;
use crate::peer::{Forwarder, Peers};
use crate::server_metrics::ServerMetrics;
use seedlog_runtime::{FairSemaphore, ResourceOwner, watch};
use seedlog_shares::BudgetUsage;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub(crate) struct Proposer {
    /// The bytes that uncommitted entries may take in memory.
    pub(super) in_flight: FairSemaphore,
    /// A separate memory pool for commands that free disk space, so that they never wait behind records.
    pub(super) freeing: FairSemaphore,
    is_closed: watch::Sender<bool>,
    pub(super) forwarder: Forwarder,
    /// The uncommitted entries that this node has proposed or forwarded.
    pub(super) backlog: Arc<Backlog>,
    pub(super) pending_growth: Arc<PendingGrowth>,
    /// Whether this process has committed its run id; see `run_id.rs`.
    pub(super) has_begun_run: watch::Sender<bool>,
    /// Compares this node's clock with the log's last append time.
    pub(super) clock_behind_log: ClockLagWarning,
    /// Compares the clocks of a majority with this node's clock.
    pub(super) majority_behind_clock: ClockLagWarning,
    /// See [`Proposer::take_client_bytes`].
    pub(super) client_bytes: AtomicU64,
    /// Counts the produce calls that this node refused as leader because its disk was full.
    pub(super) disk_full_refusals: watch::Sender<u64>,
}

impl Proposer {
    pub fn new(config: &NodeConfig, peers: Peers, server_metrics: ServerMetrics) -> Proposer {
        Proposer {
            in_flight: FairSemaphore::new(config.in_flight_bytes_max),
            freeing: FairSemaphore::new(FREEING_BYTES_MAX),
            is_closed: watch::channel(false).0,
            forwarder: Forwarder::new(peers, server_metrics, config.response_timeout),
            backlog: Backlog::new(config.in_flight_bytes_max, config.response_timeout / 4),
            pending_growth: PendingGrowth::new(),
            has_begun_run: watch::channel(false).0,
            clock_behind_log: ClockLagWarning::default(),
            majority_behind_clock: ClockLagWarning::default(),
            client_bytes: AtomicU64::new(0),
            disk_full_refusals: watch::channel(0).0,
        }
    }

    /// The memory of the uncommitted entries.
    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight.held()
    }

    pub fn in_flight_bytes_of(&self, owner: &ResourceOwner) -> usize {
        self.in_flight.held_by(owner)
    }

    pub fn waiting_write_count(&self, owner: &ResourceOwner) -> usize {
        self.in_flight.waiter_count_of(owner) + self.backlog.waiter_count_of(owner)
    }

    pub fn backlog_usage(&self) -> BudgetUsage<ResourceOwner> {
        self.backlog.usage()
    }

    /// Returns when all open proposals have their responses, and so have returned their permits.
    pub async fn drained(&self) {
        drop(self.in_flight.acquire(&ResourceOwner::ThisNode, usize::MAX).await);
    }

    /// Refuses further proposals.
    pub fn close(&self) {
        self.is_closed.send(true);
    }

    /// Returns when [`Proposer::close`] was called.
    pub(super) async fn closed(&self) {
        // The channel cannot close, because this value has the sender.
        let _ = self.is_closed.subscribe().wait_for(|is_closed| *is_closed).await;
    }

    /// The bytes that this leader has appended since the last call, without relocations and compactions.
    pub fn take_client_bytes(&self) -> u64 {
        self.client_bytes.swap(0, Ordering::Relaxed)
    }

    /// Changes whenever this leader refuses records because its disk is full.
    pub fn watch_disk_full_refusals(&self) -> watch::Receiver<u64> {
        self.disk_full_refusals.subscribe()
    }
}
