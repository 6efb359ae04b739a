//! [`Node`]: the log, openraft, and everything that the node's tasks share. `start.rs` creates it.

use crate::journal::{EndedCalls, Journal};
use crate::late_clock::LateClock;
use crate::measures::Measures;
use crate::peer::addresses::Addresses;
use crate::peer::addresses::peer_addresses;
use crate::peer::{Forwarder, Peers};
use crate::ready::OwnMembership;
use crate::repair::counters::RepairCounters;
use crate::repair::queue::LiveRepairs;
use crate::repair::tail_lost::TailLost;
use crate::settings::NodeConfig;
use crate::status::{self, Status};
use crate::stop::{Stop, StopReason};
use crate::storage::applied::Progress;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log_store::LogStore;
use crate::storage::shared::SharedState;
use crate::storage::state_machine::Raft;
use crate::storage::sync_latency::SyncLatency;
use crate::storage::writer::{Queue, Request};
use crate::types::{self, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::type_config::alias::WatchReceiverOf;
use seedlog_log::{EntryId, SegmentRepairer};
use seedlog_runtime::{clock, select, watch};
use seedlog_trace::Tracer;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::Duration;
use tokio::sync::{Mutex, Semaphore, oneshot};

type ServerMetrics = WatchReceiverOf<TypeConfig, openraft::metrics::RaftServerMetrics<TypeConfig>>;

/// How long a shutdown waits for the open produce calls.
const ANSWERS_MAX: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub config: NodeConfig,
    pub raft: Raft,
    pub server_metrics: ServerMetrics,
    pub peers: Peers,
    pub forwarder: Forwarder,
    pub addresses: Addresses,
    pub log_store: LogStore,
    pub repairer: SegmentRepairer,
    pub queue: Queue,
    pub progress: Progress,
    pub state: SharedState,
    pub disk_space: Arc<DiskSpace>,
    pub in_flight: Arc<Semaphore>,
    /// Has a permit for each read of a client that may use the disk now.
    pub reads: Arc<Semaphore>,
    pub freed: watch::Sender<u64>,
    /// Counts the produce calls that this node refused as leader because its disk was full.
    pub disk_full_refusals: watch::Sender<u64>,
    pub peer_streams_end: watch::Sender<bool>,
    pub stop: Stop,
    /// Compares this node's clock with the log's last append time.
    pub late_clock: LateClock,
    /// Compares the clocks of a majority with this node's clock.
    pub late_majority: LateClock,
    /// Held while this node changes the membership.
    pub change_lock: Mutex<()>,
    /// The newest term in which this node, as leader, began to transfer its leadership.
    pub handover_term: AtomicU64,
    /// The newest feature level to which this node, as leader, began to raise the cluster.
    pub level_proposed: AtomicU32,
    pub sync_latency: SyncLatency,
    pub pristine: bool,
    /// Wakes the callers of [`Node::out_of_service`].
    pub is_out_of_service: watch::Sender<bool>,
    pub own_membership: OwnMembership,
    pub tail_lost: TailLost,
    pub repaired: Option<usize>,
    pub counters: RepairCounters,
    pub ended_calls: EndedCalls,
}

impl Node {
    /// Whether this node belonged to no cluster when it started, and so waits until a cluster adds it.
    pub fn is_pristine(&self) -> bool {
        self.inner.pristine
    }

    /// Whether the last committed membership that this node knows contains this node.
    pub fn is_committed_member(&self) -> bool {
        let seen = self.server_metrics().borrow_watched();
        let membership = &seen.committed_membership_config;
        self.has_applied(membership.log_id().as_ref().map(types::entry_id))
            && membership.membership().get_node(&self.config().node_id).is_some()
    }

    /// How many entries the start-up repair fetched from peers. `None` if the log needed no repair.
    pub fn repaired(&self) -> Option<usize> {
        self.inner.repaired
    }

    /// Whether the 'tail lost' marker is set: this node lost the end of its log and does not vote yet.
    pub fn is_tail_lost(&self) -> bool {
        self.tail_lost().is_tail_lost()
    }

    /// How many entries this node acknowledged and then lost without a trace on its disk. Leaders reported them since
    /// this node started.
    pub fn silently_lost_entries(&self) -> u64 {
        self.tail_lost().silently_lost_entries()
    }

    /// The live repairs since this node started.
    pub fn live_repairs(&self) -> LiveRepairs {
        self.log_store().repair_queue().live_repairs()
    }

    /// For how long the log has been damaged. `None` if no damage is known, or if the node gave up the repair.
    pub fn damaged_since(&self) -> Option<Duration> {
        self.log_store().repair_queue().damaged_since().borrow().map(clock::Instant::elapsed)
    }

    /// The counters of repairs and scrubs.
    pub fn repair_counters(&self) -> &RepairCounters {
        &self.inner.counters
    }

    pub fn tracer(&self) -> &Tracer {
        &self.config().tracer
    }

    /// How long writes, commits and applies take.
    pub fn measures(&self) -> &Measures {
        &self.log_store().shared().measures
    }

    /// The heartbeat, and how long a sync takes: recently, or when this node started if it has written nothing since.
    pub fn sync_latency(&self) -> SyncLatency {
        let SyncLatency { heartbeat, sync } = self.inner.sync_latency;
        SyncLatency { heartbeat, sync: self.measures().recent_sync().or(sync) }
    }

    pub fn status(&self) -> Status {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        status::status(&metrics, self.progress().now(), self.addresses(), self.stop_reason().is_some())
    }

    /// Returns the first reason to stop, when the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        self.inner.stop.stopped().await
    }

    /// Ends the streams that other nodes have open to this node, after the answers to their requests. A server waits
    /// for these streams when it stops.
    pub fn end_peer_streams(&self) {
        self.inner.peer_streams_end.send(true);
    }

    /// Returns when [`Node::end_peer_streams`] was called.
    pub(crate) async fn peer_streams_ended(self) {
        let mut end = self.inner.peer_streams_end.subscribe();
        // The channel closes only when the node is dropped.
        let _ = end.wait_for(|ends| *ends).await;
    }

    /// Refuses new produce calls, answers the open ones, seals the log and stops. Also returns if the disk has failed.
    pub async fn shutdown(&self) {
        let Inner { in_flight, config, .. } = &*self.inner;
        let all = in_flight.clone();
        // Each open produce call holds some permits. So all permits are free when the last call has its answer.
        let drained = clock::timeout(ANSWERS_MAX, all.acquire_many_owned(config.in_flight_bytes_max as u32));
        select! {
            drained = drained => drop(drained),
            _ = self.stopped() => {}
        }
        in_flight.close();
        // An error here adds nothing: `stop` already has the first reason.
        let _ = self.raft().shutdown().await;
        let (done, ended) = oneshot::channel();
        if self.inner.queue.send(Request::Shutdown { done }).is_ok() {
            // The writer drops `done` when it has ended.
            let _ = ended.await;
        }
        if config.tracer.is_on() {
            self.ended_calls().flush().await;
        }
        self.inner.stop.shutdown();
    }

    pub(crate) fn config(&self) -> &NodeConfig {
        &self.inner.config
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    pub(crate) fn server_metrics(&self) -> &ServerMetrics {
        &self.inner.server_metrics
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.inner.peers
    }

    pub(crate) fn forwarder(&self) -> &Forwarder {
        &self.inner.forwarder
    }

    /// The addresses of the other nodes. A caller that learns a newer address sets it here.
    pub fn addresses(&self) -> &Addresses {
        &self.inner.addresses
    }

    pub(crate) fn log_store(&self) -> &LogStore {
        &self.inner.log_store
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.log_store().shared().journal
    }

    pub(crate) fn ended_calls(&self) -> &EndedCalls {
        &self.inner.ended_calls
    }

    pub(crate) fn repairer(&self) -> &SegmentRepairer {
        &self.inner.repairer
    }

    pub(crate) fn progress(&self) -> &Progress {
        &self.inner.progress
    }

    pub(crate) fn shared_state(&self) -> &SharedState {
        &self.inner.state
    }

    pub(crate) fn disk_space(&self) -> &Arc<DiskSpace> {
        &self.inner.disk_space
    }

    pub(crate) fn in_flight(&self) -> Arc<Semaphore> {
        self.inner.in_flight.clone()
    }

    pub(crate) fn handover_term(&self) -> &AtomicU64 {
        &self.inner.handover_term
    }

    /// Stops the node because of a failure.
    pub fn fail(&self, reason: impl std::fmt::Display) {
        self.inner.stop.fail(reason);
    }

    pub(crate) fn tail_lost(&self) -> &TailLost {
        &self.inner.tail_lost
    }

    /// The address of another node; empty if this node does not know it.
    pub(crate) fn known_address(&self, node_id: u64) -> String {
        self.known_addresses().remove(&node_id).unwrap_or_default()
    }

    /// The addresses of all other nodes that this node knows.
    pub(crate) fn known_addresses(&self) -> BTreeMap<u64, String> {
        let membership = self.shared_state().lock().expect("no holder panics").membership.clone();
        peer_addresses(self.addresses(), &membership, self.config().node_id)
    }

    pub(crate) fn change_lock(&self) -> &Mutex<()> {
        &self.inner.change_lock
    }

    pub(crate) fn reads(&self) -> &Arc<Semaphore> {
        &self.inner.reads
    }

    pub(crate) fn freed(&self) -> &watch::Sender<u64> {
        &self.inner.freed
    }

    /// Changes with each produce call that this node refuses as leader because its disk is full.
    pub(crate) fn disk_full_refusals(&self) -> &watch::Sender<u64> {
        &self.inner.disk_full_refusals
    }

    pub(crate) fn has_applied(&self, entry: Option<EntryId>) -> bool {
        self.progress().now().last >= entry
    }

    /// Why the node has stopped; `None` if it runs.
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.inner.stop.reason()
    }

    /// The first reason to stop, or else what openraft reports.
    pub(crate) fn stopped_by(&self, fatal: &Fatal<TypeConfig>) -> StopReason {
        self.stop_reason().unwrap_or_else(|| reason_of(fatal))
    }
}

pub(crate) fn reason_of(fatal: &Fatal<TypeConfig>) -> StopReason {
    match fatal {
        Fatal::Stopped => StopReason::Shutdown,
        Fatal::Panicked => StopReason::Failed("Raft panicked".into()),
        Fatal::StorageError(error) => StopReason::Failed(error.to_string()),
    }
}
