//! [`Process`]: the parts of a node that do not belong to its Raft group. Several groups would share them.

use crate::pauses::PauseDetector;
use crate::peer::addresses::Addresses;
use crate::repair::counters::RepairCounters;
use crate::settings::NodeConfig;
use crate::stop::Stop;
use crate::storage::disk_space::DiskSpace;
use crate::storage::sync_latency::SyncLatency;
use crate::telemetry::EndedCalls;
use seedlog_runtime::watch;
use std::sync::Arc;
use tokio::sync::Semaphore;

pub(crate) struct Process {
    pub config: NodeConfig,
    pub addresses: Addresses,
    pub disk_space: Arc<DiskSpace>,
    /// Has a permit for each read of a client that may use the disk now.
    pub reads: Arc<Semaphore>,
    /// Held while a thread measures the log for a client or for the metrics. These do not wait for the reads.
    pub measuring: Arc<tokio::sync::Mutex<()>>,
    pub pauses: PauseDetector,
    pub peer_streams_end: watch::Sender<bool>,
    pub stop: Stop,
    pub sync_latency: SyncLatency,
    pub counters: RepairCounters,
    pub ended_calls: EndedCalls,
}
