//! [`Monitor`]: the status of a node. `ready.rs` and `observe.rs` have further methods.

use crate::compaction::CompactionStatus;
use crate::measures::Measures;
use crate::node::Node;
use crate::repair::counters::RepairCounters;
use crate::repair::queue::LiveRepairs;
use crate::status::{self, Status};
use crate::stop::StopReason;
use crate::storage::sync_latency::SyncLatency;
use openraft::async_runtime::WatchReceiver as _;
use ref_cast::{RefCastCustom, ref_cast_custom};
use seedlog_runtime::clock;
use seedlog_trace::Tracer;
use std::time::Duration;

/// Tells the role, the readiness and the figures of a node. It gives no records and changes nothing.
#[derive(Clone, RefCastCustom)]
#[repr(transparent)]
pub struct Monitor {
    pub(crate) node: Node,
}

impl Node {
    pub fn monitor(&self) -> &Monitor {
        Monitor::of(self)
    }
}

impl Monitor {
    /// The progress and the problems of this node's compaction passes.
    pub fn compaction(&self) -> CompactionStatus {
        self.node.group.compaction.borrow().clone()
    }

    #[ref_cast_custom]
    fn of(node: &Node) -> &Monitor;

    /// How many entries the start-up repair fetched from peers. `None` if the log needed no repair.
    pub fn repaired(&self) -> Option<usize> {
        self.node.group.repaired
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
    pub fn measures(&self) -> &Measures {
        &self.node.log_store().shared().measures
    }

    /// The heartbeat, and how long a sync takes: recently, or when this node started if it has written nothing since.
    pub fn sync_latency(&self) -> SyncLatency {
        let SyncLatency { heartbeat, sync } = self.node.group.process.sync_latency;
        SyncLatency { heartbeat, sync: self.measures().recent_sync().or(sync) }
    }

    pub fn status(&self) -> Status {
        let metrics = self.node.raft().metrics();
        let metrics = metrics.borrow_watched();
        status::status(&metrics, &self.node)
    }

    /// As [`Node::stop_reason`].
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.node.stop_reason()
    }
}
