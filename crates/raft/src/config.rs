//! The settings of a node, and the configuration of openraft that follows from them.

use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::memory::Budget;
use seedlog_runtime::rpc::Dialer;
use seedlog_state::FeatureLevel;
use seedlog_state::limits::StateLimits;
use seedlog_trace::Tracer;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

/// The allowed heartbeats. The shortest one allows for a round trip and a sync. With the longest one, an election
/// begins within about a minute.
pub const HEARTBEAT_MS: RangeInclusive<u64> = 10..=10_000;
/// A follower stands for election after this many heartbeat intervals without a heartbeat.
const ELECTION_HEARTBEATS: Range<u64> = 4..8;
/// The lower bound of the timeout for disk operations. Even healthy disks occasionally need a second or two for a sync.
const DISK_STALL_TIMEOUT_MIN: Duration = Duration::from_secs(3);

/// The configuration of a [`Node`](crate::Node). [`NodeConfig::new`] sets the defaults.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    pub node_id: NodeId,
    pub cluster_id: ClusterId,
    /// The node's name in messages for people.
    pub node_name: String,
    /// The zone of the node, from which Kafka consumers with the same `client.rack` read.
    pub rack: Option<String>,
    /// The address at which peers reach this node.
    pub rpc_addr: String,
    /// How this node connects to its peers.
    pub dialer: Dialer,
    /// The newest feature level that this node supports.
    pub level: FeatureLevel,
    /// The feature level of the cluster if this node bootstraps it. All founders must support it.
    pub founding_level: FeatureLevel,
    pub log: seedlog_log::Config,
    /// How far this node lets the state grow while it leads.
    pub limits: StateLimits,
    /// The interval between heartbeats. All other times of Raft follow from it. It must be longer than a round trip and
    /// a sync together.
    pub heartbeat: Duration,
    /// Whether a node with an empty log becomes the only voter of a new cluster.
    pub bootstrap: bool,
    /// Refuse to start if the log names other members, so that the node never contacts another cluster.
    pub must_be_only_member: bool,
    /// The names of the nodes that create the cluster together. A cluster without records accepts writes only when it
    /// has more than half as many voters.
    pub founders: Vec<String>,
    /// The size limit for the encoded records of one produce call.
    pub produce_bytes_max: usize,
    /// The size limit for all open produce calls together. Further calls wait.
    pub in_flight_bytes_max: usize,
    /// How many bytes of durable entries stay in memory, because most of them are read again at once.
    pub recent_bytes_max: usize,
    /// The node refuses records if less disk space than this would remain.
    pub reserve_bytes: u64,
    /// Whether the reserve grows beyond `reserve_bytes` to what relocation needs on a full disk.
    pub reserve_grows: bool,
    /// How often the leader checks the retention limits.
    pub retention_check: Duration,
    /// The leader deletes a consumer group that has had neither a member nor a commit for this long.
    pub group_retention: Duration,
    /// The leader removes a group member with the consumer protocol that has sent no heartbeat for this long.
    pub group_session_timeout: Duration,
    /// The speed limit of the scrub; 0 disables it.
    pub scrub_bytes_per_s: u64,
    /// The pause between two scrubs.
    pub scrub_pause: Duration,
    /// How long a call waits for a leader that responds.
    pub leader_wait_max: Duration,
    /// How long a proposal may take. After that its outcome is unknown.
    pub response_timeout: Duration,
    /// Keeps the spans of calls. Off by default.
    pub tracer: Tracer,
}

impl NodeConfig {
    pub fn new(node_id: NodeId, cluster_id: ClusterId, rpc_addr: impl Into<String>) -> NodeConfig {
        NodeConfig {
            node_id,
            cluster_id,
            node_name: String::new(),
            rpc_addr: rpc_addr.into(),
            dialer: Dialer::default(),
            level: FeatureLevel::SUPPORTED,
            founding_level: FeatureLevel::FIRST,
            log: seedlog_log::Config::default(),
            limits: crate::state_limits(Budget::current()),
            heartbeat: Duration::from_millis(150),
            bootstrap: true,
            must_be_only_member: false,
            founders: Vec::new(),
            produce_bytes_max: 4 << 20,
            in_flight_bytes_max: Budget::current().in_flight_bytes(),
            recent_bytes_max: Budget::current().recent_bytes(),
            reserve_bytes: 64 << 20,
            reserve_grows: true,
            retention_check: Duration::from_secs(1),
            group_retention: Duration::from_secs(7 * 24 * 3600),
            group_session_timeout: Duration::from_secs(45),
            scrub_bytes_per_s: 4 << 20,
            scrub_pause: Duration::from_secs(600),
            leader_wait_max: Duration::from_secs(5),
            rack: None,
            response_timeout: Duration::from_secs(10),
            tracer: Tracer::default(),
        }
    }

    /// How long this node waits for a peer's response: the longest time that a follower waits for a heartbeat.
    pub(crate) fn peer_timeout(&self) -> Duration {
        self.heartbeat * ELECTION_HEARTBEATS.end as u32
    }

    /// How long a voter may be silent and still count as reachable. A leader that has heard no majority for half of
    /// this time accepts no more writes.
    pub(crate) fn silence_max(&self) -> Duration {
        2 * self.peer_timeout()
    }

    /// The time within which a connected majority is expected to elect a leader, allowing for a few split votes.
    pub(crate) fn election_max(&self) -> Duration {
        5 * self.peer_timeout()
    }

    /// How long a disk operation of the writer may take. After that, the disk counts as stalled.
    pub(crate) fn disk_operation_max(&self) -> Duration {
        self.silence_max().max(DISK_STALL_TIMEOUT_MIN)
    }

    /// Derives openraft's configuration from these settings.
    ///
    /// # Errors
    /// If the heartbeat is out of range.
    pub(crate) fn openraft(&self) -> Result<openraft::Config, String> {
        let heartbeat_ms = u64::try_from(self.heartbeat.as_millis()).unwrap_or(u64::MAX);
        if !HEARTBEAT_MS.contains(&heartbeat_ms) {
            let least = HEARTBEAT_MS.start();
            let most = HEARTBEAT_MS.end();
            return Err(format!("a heartbeat of {:?} is not between {least} and {most} ms", self.heartbeat));
        }

        let config = openraft::Config {
            cluster_name: self.cluster_id.to_string(),
            heartbeat_interval: heartbeat_ms,
            // A follower that has just acknowledged records needs no heartbeat.
            heartbeat_min_interval: Some(heartbeat_ms),
            election_timeout_min: ELECTION_HEARTBEATS.start * heartbeat_ms,
            election_timeout_max: ELECTION_HEARTBEATS.end * heartbeat_ms,
            // A leader that hears no majority stays silent for this long, so that followers that still hear it can
            // elect another. They wait for its lease and their election timeout, and its last request may be a backoff
            // late.
            quorum_loss_probe_interval: Some(3 * ELECTION_HEARTBEATS.end * heartbeat_ms),
            // The log store limits each read by bytes.
            max_payload_entries: 4096,
            backoff: Some(format!("{heartbeat_ms}ms ...{}ms", 8 * heartbeat_ms)),
            install_snapshot_timeout: 4 * ELECTION_HEARTBEATS.end * heartbeat_ms,
            // Only a committed trim removes entries, never the size of the log.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            purge_batch_size: 1,
            max_in_snapshot_log_to_keep: u64::MAX,
            enable_pre_vote: Some(true),
            // Otherwise a restarted leader campaigns at once, even if elections are disabled because its log has lost
            // its end.
            enable_leader_restore: Some(false),
            ..openraft::Config::default()
        };
        config.validate().map_err(|error| error.to_string())
    }
}
