//! Replicates the log with openraft. Records are stored only in the Raft log, and the state machine of `seedlog-state`
//! computes all other state from its entries.
//!
//! A [`Node`] is one running member of the cluster. `seedlog-broker` builds topics, consumer groups and transactions on
//! its methods for writing ([`Node::commit_entry`]) and reading ([`Node::linearize`], [`Node::read_log`]). The handle
//! [`Membership`] changes the cluster, and [`Monitor`] reports its status.
//!
//! ```text
//! propose/ ─> openraft ─> storage/log_store.rs ─> storage/writer.rs ─> seedlog_log::Writer ─> disk
//!                │             └ storage/recent_entries.rs: entries that are not on the disk yet
//!                │ committed
//!                └──────> storage/state_machine.rs ─> storage/applied.rs ─> wakes the waiting readers
//! ```
//!
//! Life cycle:
//!
//! - `startup/` starts a node from the configuration in `config.rs`, and `stop.rs` signals that it has stopped.
//! - `node.rs` and `process.rs` hold the state of a running node.
//!
//! Requests:
//!
//! - `propose/` admits new entries, and appends them or forwards them to the leader, which `leader.rs` finds.
//! - `read.rs` provides consistent reads, and `backup.rs` reads whole entries for a backup.
//! - `bookmarks.rs` detects that the cluster has lost a change that a client has seen.
//! - `pauses.rs` refuses commands that waited while the process was paused.
//!
//! Integration with openraft:
//!
//! - `storage/` implements the log store and the state machine, and manages the disk space.
//! - `peer/` makes and serves the calls between nodes.
//! - `rt/` and `types.rs` supply openraft's async runtime and type parameters.
//!
//! Operation:
//!
//! - `membership/` adds, removes and replaces members, transfers the leadership, and raises the feature level.
//! - `repair/` finds damaged entries and replaces them with copies from peers.
//! - `readiness/` determines whether clients can use the node.
//! - `monitor/` reports the node's status, and `telemetry/` records metrics and traces.

mod audit;
mod backup;
mod bookmarks;
mod config;
mod error;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod leader;
mod membership;
mod monitor;
mod node;
mod pauses;
mod peer;
mod process;
mod propose;
mod read;
mod readiness;
mod repair;
mod rt;
mod server_metrics;
mod startup;
mod state_limits;
mod stop;
mod storage;
mod telemetry;
mod types;

pub use audit::Requester;
pub use backup::BackupPart;
pub use config::{HEARTBEAT_MS, NodeConfig};
pub use error::{ChangeError, LeaderHint, ProposeError, ReadError, StartError, StoppedBeforeReady};
pub use leader::{AttemptError, KnownLeader};
pub use membership::lagging::AwaitedMember;
pub use membership::level::UnsupportedLevel;
pub use membership::watcher::ClusterWatcher;
pub use membership::{Membership, VOTERS_MAX};
pub use monitor::Monitor;
pub use monitor::disk_use::{DiskUse, QuorumDiskRoom};
pub use monitor::observe::{Observation, ObservedVote};
pub use monitor::status::{Member, Role, Status, broker_id};
pub use node::Node;
pub use pauses::StaleRequest;
pub use peer::addresses::Addresses;
pub use peer::announce::ANNOUNCE_INTERVAL;
pub use peer::budget::payload_bytes_max;
pub use peer::log_start::MemberLog;
pub use peer::{
    AppliedEntry, CoordinatorCall, CoordinatorHandler, PEER_SERVICE, add_entries_service, add_peer_service,
};
pub use propose::admission::EntryDraft;
pub use propose::pending::PendingProposal;
pub use readiness::NotReadyReason;
pub use repair::context::{StartContext, StartupRepairStatus};
pub use repair::counters::{RepairCounters, RepairCounts};
pub use repair::queue::{LiveRepairs, SuspectedDamage};
pub use repair::scrub::ScrubProgress;
pub use startup::found_cluster::{FoundClusterError, found_cluster, voter_count};
pub use startup::stopped_node::StoppedNode;
pub use state_limits::state_limits;
pub use stop::{StopReason, StopSignal as NodeStopSignal};
pub use storage::applied::{AppliedSummary, ApplyProgress};
pub use storage::partition_watch::PartitionWatch;
pub use storage::reserve::bytes_beside_relocation;
pub use storage::small_files::check_small_files;
pub use storage::sync_latency::SyncLatency;
pub use storage::vote::SaveVoteError;
pub use telemetry::trace_events::{TraceEvent, TraceEventKind};
pub use telemetry::write_metrics::WritePathMetrics;
pub use types::Peer;
