//! Replicates the log with openraft. The Raft log is the log itself; all other state is computed from its entries by
//! the state machine. The other crates start a [`Node`] and use its handles: [`Topics`], [`Partition`], [`Group`],
//! [`Transaction`], [`Membership`] and [`Monitor`].
//!
//! ```text
//! produce.rs ─> openraft ─> storage/log_store.rs ─> storage/writer.rs ─> seedlog_log::Writer ─> disk
//!                  │             └ storage/recent_entries.rs: entries that are not on the disk yet
//!                  │ committed
//!                  └──────> storage/state_machine.rs ─> storage/applied.rs ─> wakes the readers in read.rs
//! ```
//!
//! - `start.rs` starts a node, and `stop.rs` records why it stopped.
//! - `process.rs` holds what exists once in a process, and `node.rs` the parts of the Raft group.
//! - `found.rs` founds a new cluster on the log of an old one.
//! - `stopped_node.rs` reads a stopped node's role in its cluster.
//! - `storage/`: the log as openraft sees it, the writer, the vote, the disk space.
//! - `peer/`: calls to other nodes and their responses.
//! - `membership/`: adds, removes and replaces members, transfers the leadership, and raises the feature level.
//! - `repair/`: finds damage in the log and replaces damaged entries by copies from peers.
//! - `admission.rs`: what an entry needs before it is proposed. `growth.rs` keeps the state within its limits.
//! - `pauses.rs` refuses the commands that waited while the process was paused.
//! - `ready.rs`: whether clients can use the node, and if not, why.
//! - `trim.rs` and `retention.rs` delete records, and `storage/purge.rs` frees their disk space.
//! - `cleaner.rs` rewrites records. `reserve_size.rs` keeps room for that, and `lagging.rs` says when it must wait.
//! - `groups.rs` takes the requests of consumer groups, and `coordinator.rs` responds to them on the leader.
//! - `access.rs` reads and changes the users and ACL bindings.
//! - `transactions.rs` proposes the commands of transactions, and `transaction_expiry.rs` enforces their timeouts.
//! - `backup.rs` reads the committed entries for a backup.
//! - `append_time.rs` chooses the time of new entries.
//! - `journal/`: the recent steps of the node with their times, and the spans of traced calls.
//! - `measures.rs` measures how long writes, commits and applies take.

mod backup;
mod bookmarks;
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
mod settings;
mod startup;
mod stop;
mod storage;
mod telemetry;
mod types;

pub use backup::BackupPart;
pub use error::{ChangeError, LeaderHint, NotReady, ProduceError, ReadError, StartError};
pub use leader::{AttemptError, Leading};
pub use membership::changes::Changes;
pub use membership::lagging::AwaitedMember;
pub use membership::{Membership, VOTERS_MAX};
pub use monitor::Monitor;
pub use monitor::disk_use::{DiskUse, Disks};
pub use monitor::observe::{Observation, ObservedVote};
pub use monitor::status::{Member, Role, Status, broker_id};
pub use node::Node;
pub use pauses::StaleRequest;
pub use peer::addresses::Addresses;
pub use peer::budget::payload_bytes_max;
pub use peer::{
    AppliedEntry, CoordinatorCall, CoordinatorHandler, PEER_SERVICE, add_entries_service, add_peer_service,
};
pub use propose::Pending;
pub use propose::admission::Draft;
pub use readiness::Unready;
pub use repair::context::{Repairing, StartContext};
pub use repair::counters::{RepairCounters, RepairCounts};
pub use repair::queue::LiveRepairs;
pub use repair::scrub::Scrubbing;
pub use settings::{HEARTBEAT_MS, NodeConfig};
pub use startup::found_cluster::{FoundError, found_cluster};
pub use startup::stopped_node::StoppedNode;
pub use stop::StopReason;
pub use storage::applied::{Applied, Progress};
pub use storage::reserve::bytes_beside_relocation;
pub use storage::small_files::check_small_files;
pub use storage::sync_latency::SyncLatency;
pub use telemetry::journal::{Action, Step};
pub use telemetry::measures::Measures;
pub use types::Peer;
