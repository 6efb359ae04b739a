//! [`Node`], the handle to a running Raft node, with its accessors and its shutdown. `startup/` creates it, and most
//! other modules of this crate add methods to it.

use crate::audit::Requester;
use crate::config::NodeConfig;
use crate::membership::MembershipState;
use crate::peer::Peers;
use crate::peer::addresses::{Addresses, peer_addresses};
use crate::process::ProcessState;
use crate::propose::proposer::Proposer;
use crate::readiness::ReadinessFlags;
use crate::repair::tail_lost::TailLostMarker;
use crate::server_metrics::ServerMetrics;
use crate::stop::StopReason;
use crate::storage::applied::ApplyProgress;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log_store::LogStore;
use crate::storage::shared::SharedState;
use crate::storage::state_machine::Raft;
use crate::storage::writer::{WriterQueue, WriterRequest};
use crate::telemetry::trace_events::TraceEventBuffer;
use crate::types::TypeConfig;
use openraft::errors::Fatal;
use seedlog_log::SegmentRepairer;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{FairPermit, ResourceOwner, clock, select, supervisor, watch};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::EntryId;
use seedlog_state::owners::PrincipalId;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a shutdown waits for the open produce calls.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to a running node. Clones are cheap and refer to the same node.
#[derive(Clone)]
pub struct Node {
    pub(crate) group: Arc<RaftGroup>,
    /// See [`Node::for_request`]. `None` for the node's own tasks.
    pub(crate) request_received_at: Option<clock::Instant>,
    /// See [`Node::on_behalf_of`].
    pub(crate) owner: ResourceOwner,
    /// See [`Node::with_principal`].
    pub(crate) principal: Option<PrincipalId>,
    /// See [`Node::requested_by`].
    pub(crate) requester: Option<Arc<Requester>>,
}

// Both traits would be derived, but the compiler would walk all types of openraft again for each future that holds a
// node. That was a large part of the build time of `server`.
// SAFETY: `fields_are_send_and_sync` compiles only if the compiler could derive the trait.
unsafe impl Send for Node {}
// SAFETY: as above.
unsafe impl Sync for Node {}

#[expect(dead_code, reason = "a check at compile time")]
fn fields_are_send_and_sync(
    Node { group, request_received_at, owner, principal, requester }: Node,
) -> impl Send + Sync {
    (group, request_received_at, owner, principal, requester)
}

/// This node's part of the Raft group.
pub(crate) struct RaftGroup {
    pub process: ProcessState,
    pub raft: Raft,
    pub server_metrics: ServerMetrics,
    pub peers: Peers,
    pub log_store: LogStore,
    pub repairer: SegmentRepairer,
    pub queue: WriterQueue,
    pub progress: ApplyProgress,
    pub state: SharedState,
    /// See [`Node::watch_freed`].
    pub freed: watch::Sender<u64>,
    pub tail_lost: TailLostMarker,
    pub startup_repaired_entries: Option<usize>,
    // The state of the modules `propose`, `membership` and `readiness`.
    pub proposer: Proposer,
    pub membership: MembershipState,
    pub readiness: ReadinessFlags,
}

impl Node {
    /// The same node for one application. The writes and disk reads of this handle, and of the topics and partitions
    /// that it opens, use the shares of `owner` in the node's queues.
    #[must_use]
    pub fn on_behalf_of(self, owner: ResourceOwner) -> Node {
        Node { owner, ..self }
    }

    pub fn owner(&self) -> &ResourceOwner {
        &self.owner
    }

    /// Waits until the node has stopped, and returns the reason.
    pub async fn stopped(&self) -> StopReason {
        self.group.process.stop.stopped().await
    }

    /// Runs the result of `start` in the background, and again after each panic. It must end when the node stops.
    pub fn spawn_restarting<F>(&self, name: &'static str, start: impl Fn(Node) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let node = self.clone();
        supervisor::spawn_restarting(name, move || start(node.clone()));
    }

    /// As [`Node::spawn_restarting`], but drops the task when the node stops.
    pub fn spawn_until_stopped<F>(&self, name: &'static str, start: impl Fn(Node) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_restarting(name, move |node| node.group.process.stop.clone().run_until_stopped(start(node)));
    }

    /// Subscribes to the progress of purging. The value is an entry index: the purge task has processed all deletions
    /// and relocations before it.
    pub fn watch_freed(&self) -> watch::Receiver<u64> {
        self.group.freed.subscribe()
    }

    /// Ends the streams that other nodes have open to this node, after the responses to their requests. A node waits
    /// for these streams when it stops.
    pub fn end_peer_streams(&self) {
        self.group.process.peer_streams_end.send(true);
    }

    /// Returns when [`Node::end_peer_streams`] was called.
    pub(crate) async fn peer_streams_ended(self) {
        let mut end = self.group.process.peer_streams_end.subscribe();
        // The channel closes only when the node is dropped.
        let _ = end.wait_for(|ends| *ends).await;
    }

    /// Refuses new produce calls, completes the open ones, seals the log and stops. Also returns if the disk has
    /// failed.
    pub async fn shutdown(&self) {
        let proposer = &self.group.proposer;
        select! {
            _ = clock::timeout(DRAIN_TIMEOUT, proposer.drained()) => {}
            _ = self.stopped() => {}
        }
        proposer.close();

        // An error here adds nothing: `stop` already has the first reason.
        let _ = self.raft().shutdown().await;
        let (done, ended) = oneshot::channel();
        if self.group.queue.send(WriterRequest::Shutdown { done }).is_ok() {
            // The writer drops `done` when it has ended.
            let _ = ended.await;
        }
        if self.config().tracer.is_on() {
            self.group.process.ended_calls.flush().await;
        }
        self.group.process.stop.shutdown();
    }

    /// The configuration with which the node was started.
    pub fn config(&self) -> &NodeConfig {
        &self.group.process.config
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.group.raft
    }

    pub(crate) fn server_metrics(&self) -> &ServerMetrics {
        &self.group.server_metrics
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.group.peers
    }

    /// The addresses of the other nodes. A caller that learns a newer address sets it here.
    pub(crate) fn addresses(&self) -> &Addresses {
        &self.group.process.addresses
    }

    pub(crate) fn log_store(&self) -> &LogStore {
        &self.group.log_store
    }

    pub(crate) fn trace_events(&self) -> &TraceEventBuffer {
        &self.log_store().shared().trace_events
    }

    /// Returns the handle for reading how far the log is applied, and for waiting for further entries.
    pub fn progress(&self) -> &ApplyProgress {
        &self.group.progress
    }

    /// Locks and returns the state after the last applied entry. The state machine is blocked until the guard is
    /// dropped, so hold it only briefly.
    pub fn applied(&self) -> impl Deref<Target = Checkpoint> {
        self.group.state.read()
    }

    pub(crate) fn disk_space(&self) -> &Arc<DiskSpace> {
        &self.group.process.disk_space
    }

    /// Stops the node because of an unrecoverable error, and logs `reason`. Has no effect if it has already stopped.
    pub fn fail(&self, reason: impl std::fmt::Display) {
        self.group.process.stop.fail(reason);
    }

    pub(crate) fn tail_lost(&self) -> &TailLostMarker {
        &self.group.tail_lost
    }

    /// The address of another node; empty if this node does not know it.
    pub(crate) fn known_address(&self, node_id: NodeId) -> String {
        self.known_addresses().remove(&node_id).unwrap_or_default()
    }

    /// The addresses of all other nodes that this node knows.
    pub(crate) fn known_addresses(&self) -> BTreeMap<NodeId, String> {
        let membership = self.applied().membership.clone();
        peer_addresses(self.addresses(), &membership, self.config().node_id)
    }

    /// Waits until a further read of a client may use the disk.
    pub(crate) async fn read_permit(&self) -> FairPermit {
        self.group.process.reads.acquire(&self.owner, 1).await
    }

    /// Reads the disk for a client. The read continues if its caller stops waiting, so the read holds the permit.
    pub(crate) async fn read_disk<T: Send + 'static>(&self, read: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.read_permit().await;
        let (result, _permit) = self.log_store().shared().read(move || (read(), permit)).await;
        result
    }

    pub(crate) fn has_applied(&self, entry: Option<EntryId>) -> bool {
        self.progress().now().last >= entry
    }

    /// Why the node has stopped; `None` if it runs.
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.group.process.stop.reason()
    }

    /// Returns the stop reason to report for a fatal error of openraft. A reason that is already recorded takes
    /// precedence.
    pub(crate) fn stopped_by(&self, fatal: &Fatal<TypeConfig>) -> StopReason {
        self.stop_reason().unwrap_or_else(|| stop_reason_of(fatal))
    }
}

pub(crate) fn stop_reason_of(fatal: &Fatal<TypeConfig>) -> StopReason {
    match fatal {
        Fatal::Stopped => StopReason::Shutdown,
        Fatal::Panicked => StopReason::Failed("Raft panicked".into()),
        Fatal::StorageError(error) => StopReason::Failed(error.to_string()),
    }
}
