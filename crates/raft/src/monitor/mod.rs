//! [`Monitor`], the read-only view of a node that metrics, health checks and status calls use.
//!
//! This file has the basic accessors. The submodules add the disk usage, the Raft status and the internals that the
//! simulation checks, and `readiness/` adds the health checks.

pub(crate) mod disk_use;
pub(crate) mod observe;
pub(crate) mod replication;
pub(crate) mod status;

use crate::monitor::status::Status;
use crate::node::Node;
use crate::repair::counters::RepairCounters;
use crate::repair::queue::LiveRepairs;
use crate::stop::StopReason;
use crate::storage::sync_latency::SyncLatency;
use crate::telemetry::write_metrics::WritePathMetrics;
use openraft::async_runtime::WatchReceiver as _;
use ref_cast::{RefCastCustom, ref_cast_custom};
use seedlog_runtime::clock;
use seedlog_runtime::ids::NodeId;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::cleaner::Erasures;
use seedlog_state::groups::Groups;
use seedlog_state::limits::StateLimits;
use seedlog_state::quotas::Quotas;
use seedlog_state::topics::{TopicId, TopicInfo, Topics};
use seedlog_state::{FeatureLevel, State};
use seedlog_trace::Tracer;
use std::sync::Arc;
use std::time::Duration;

/// Reports the role, the readiness and the statistics of a node. It cannot read records or change the cluster.
#[derive(Clone, RefCastCustom)]
#[repr(transparent)]
pub struct Monitor {
    pub(crate) node: Node,
}

impl Node {
    /// Returns the read-only view of this node.
    pub fn monitor(&self) -> &Monitor {
        Monitor::of(self)
    }
}

impl Monitor {
    #[ref_cast_custom]
    fn of(node: &Node) -> &Monitor;

    /// How many entries the start-up repair fetched from peers. `None` if the log needed no repair.
    pub fn startup_repaired_entries(&self) -> Option<usize> {
        self.node.group.startup_repaired_entries
    }

    /// Whether the 'tail lost' marker is set: this node lost the end of its log and does not vote yet.
    pub fn is_tail_lost(&self) -> bool {
        self.node.tail_lost().is_tail_lost()
    }

    /// How many entries this node acknowledged and then lost without a trace on its disk. Leaders reported them since
    /// this node started.
    pub fn silently_lost_entries(&self) -> u64 {
        self.node.tail_lost().silently_lost_entries()
    }

    /// The live repairs since this node started.
    pub fn live_repairs(&self) -> LiveRepairs {
        self.node.log_store().repair_queue().live_repairs()
    }

    /// For how long the log has been damaged. `None` if no damage is known, or if the node gave up the repair.
    pub fn damaged_since(&self) -> Option<Duration> {
        self.node.log_store().repair_queue().damaged_since().borrow().map(clock::Instant::elapsed)
    }

    /// The counters of repairs and scrubs.
    pub fn repair_counters(&self) -> &RepairCounters {
        &self.node.group.process.counters
    }

    pub fn tracer(&self) -> &Tracer {
        &self.node.config().tracer
    }

    /// How long writes, commits and applies take.
    pub fn write_metrics(&self) -> &WritePathMetrics {
        &self.node.log_store().shared().write_metrics
    }

    /// The heartbeat, and how long a sync takes: recently, or when this node started if it has written nothing since.
    pub fn sync_latency(&self) -> SyncLatency {
        let SyncLatency { heartbeat, sync } = self.node.group.process.sync_latency;
        SyncLatency { heartbeat, sync: self.write_metrics().recent_sync().or(sync) }
    }

    pub fn status(&self) -> Status {
        let metrics = self.node.raft().metrics();
        let metrics = metrics.borrow_watched();
        status::status(&metrics, &self.node)
    }

    /// The id of the leader, if that is another node.
    pub fn other_leader(&self) -> Option<NodeId> {
        self.node.server_metrics().borrow_watched().current_leader.filter(|id| *id != self.node.config().node_id)
    }

    /// As [`Node::stop_reason`].
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.node.stop_reason()
    }
}

/// These methods show the applied state of this node.
impl Monitor {
    /// The limits that hold while this node leads.
    pub fn limits(&self) -> &StateLimits {
        &self.node.config().limits
    }

    /// The state after the last applied entry. The copy is cheap, and further entries do not wait for its holder.
    pub fn state(&self) -> State {
        self.node.applied().state.clone()
    }

    /// The quotas in [`Monitor::state`].
    pub fn quotas(&self) -> Arc<Quotas> {
        self.node.applied().state.quotas.clone()
    }

    /// The erasures in the applied state, and its counted time.
    pub fn erasures(&self) -> (Erasures, u64) {
        let applied = self.node.applied();
        (applied.state.erasures, applied.state.ages.counted_ms())
    }

    /// As [`Monitor::state`], with the id of that entry.
    pub fn checkpoint(&self) -> Checkpoint {
        self.node.applied().clone()
    }

    /// The index of the last applied entry. 0 before the first one.
    pub fn applied_index(&self) -> u64 {
        self.node.progress().now().last.map_or(0, |last| last.index)
    }

    /// The cluster's feature level.
    pub fn level(&self) -> FeatureLevel {
        self.node.progress().now().level
    }

    /// About the size of the next checkpoint on the disk.
    pub fn checkpoint_bytes(&self) -> u64 {
        self.node.log_reader().checkpoint_bytes()
    }

    /// Describes all topics, sorted by name.
    pub fn topics(&self) -> Vec<TopicInfo> {
        self.state().topics.infos()
    }

    /// The names of all topics, sorted.
    pub fn topic_names(&self) -> Vec<String> {
        self.state().topics.iter().map(|topic| topic.name.to_string()).collect()
    }

    pub fn topic_name(&self, id: TopicId) -> Option<Arc<str>> {
        Some(self.node.applied().state.topics.get(id)?.name.clone())
    }

    /// The sum of all time counts in the log: the clock by which the age of records is measured.
    pub fn counted_ms(&self) -> u64 {
        self.node.applied().state.ages.counted_ms()
    }

    /// The length of the frames of all local records. After a trim, this is an estimate.
    pub fn live_bytes(&self) -> u64 {
        self.state().topics.partitions().map(|it| it.kept_bytes).fold(0, u64::saturating_add)
    }

    /// How many producers the log remembers.
    pub fn producer_count(&self) -> usize {
        self.node.applied().state.producers.len()
    }

    /// The groups and the topics after the last applied entry. See [`Monitor::state`].
    pub fn groups(&self) -> (Arc<Groups>, Arc<Topics>) {
        let state = &self.node.applied().state;
        (state.groups.clone(), state.topics.clone())
    }

    /// The total bytes of all frames ever relocated, and the current number of extents.
    pub fn relocated(&self) -> (u64, usize) {
        let state = &self.node.applied().state;
        (state.relocated_bytes, state.topics.extent_count())
    }
}
