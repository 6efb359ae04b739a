//! The parts of a node that exist once per process. They are kept apart from the state of the Raft group in `node.rs`,
//! because several groups would share them. At present, a node has only one group.

use crate::audit::RecentCommitters;
use crate::config::NodeConfig;
use crate::pauses::PauseDetector;
use crate::peer::addresses::Addresses;
use crate::peer::announce::Announcements;
use crate::peer::report::ReportSource;
use crate::peer::traffic::TrafficSource;
use crate::repair::counters::RepairCounters;
use crate::stop::StopSignal;
use crate::storage::disk_space::DiskSpace;
use crate::storage::sync_latency::SyncLatency;
use crate::telemetry::EndedCallQueue;
use seedlog_runtime::{FairSemaphore, watch};
use std::sync::{Arc, OnceLock};

pub(crate) struct ProcessState {
    pub config: NodeConfig,
    pub addresses: Addresses,
    pub disk_space: Arc<DiskSpace>,
    /// Limits the number of concurrent disk reads for clients.
    pub reads: FairSemaphore,
    /// Allows one measurement of the disk usage at a time. It is separate from `reads`, so that status calls and
    /// metrics do not wait behind consumers.
    pub measuring: Arc<tokio::sync::Mutex<()>>,
    pub pauses: PauseDetector,
    /// Set to `true` during a shutdown, to end the streams that other nodes have open to this one.
    pub peer_streams_end: watch::Sender<bool>,
    pub stop: StopSignal,
    /// The sync latency that was measured at start-up.
    pub sync_latency: SyncLatency,
    pub counters: RepairCounters,
    pub ended_calls: EndedCallQueue,
    pub traffic_source: OnceLock<TrafficSource>,
    pub report_source: OnceLock<ReportSource>,
    pub announcements: Announcements,
    pub recent_committers: RecentCommitters,
}
