//! The faults, and the node that each of them hits.

use super::point::CrashPoint;
use seedlog_runtime::disk::sim as disk;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The node that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum FaultTarget {
    /// The number of the node, from 1.
    Node(u32),
    /// The node that leads when the fault begins. Without a leader: the first node that is up.
    Leader,
}

impl Default for FaultTarget {
    fn default() -> FaultTarget {
        FaultTarget::Node(1)
    }
}

impl FaultTarget {
    pub(super) fn is_default(&self) -> bool {
        *self == FaultTarget::default()
    }
}

impl fmt::Display for FaultTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultTarget::Node(number) => write!(f, "{number}"),
            FaultTarget::Leader => write!(f, "leader"),
        }
    }
}

impl From<FaultTarget> for String {
    fn from(target: FaultTarget) -> String {
        target.to_string()
    }
}

impl TryFrom<String> for FaultTarget {
    type Error = String;

    fn try_from(text: String) -> Result<FaultTarget, String> {
        match text.as_str() {
            "leader" => Ok(FaultTarget::Leader),
            number => match number.parse() {
                Ok(number) if number > 0 => Ok(FaultTarget::Node(number)),
                _ => Err(format!("{text:?} is not a node: write a number from 1, or \"leader\"")),
            },
        }
    }
}

/// A fault, with the time at which it begins and the node that it hits.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    pub at_ms: u64,
    #[serde(default, skip_serializing_if = "FaultTarget::is_default")]
    pub node: FaultTarget,
    #[serde(flatten)]
    pub fault: Fault,
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>9.3} s  ", self.at_ms as f64 / 1e3)?;
        if self.fault.has_target() {
            write!(f, "node {}: ", self.node)?;
        }
        write!(f, "{:?}", self.fault)
    }
}

/// The kind of [`Fault::Scattered`], which is drawn apart from the others.
pub(super) const SCATTERED: &str = "scattered";

/// The faults. Each kind has a counter; a sweep in which an enabled kind never happens fails.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Fault {
    /// The process is killed. The page cache survives.
    ProcessCrash {
        down_ms: u64,
    },
    /// The machine loses power. Each unsynced write survives, disappears or tears, as `power_seed` decides.
    PowerLoss {
        down_ms: u64,
        power_seed: u64,
    },
    /// The process is killed, or the machine loses power, during a disk operation.
    CrashAtDiskOp {
        after_ops: u64,
        at: CrashMoment,
        power_seed: Option<u64>,
        down_ms: u64,
    },
    /// The process is killed. Soon after its restart the machine loses power: recovery must not rely on data that is
    /// only in the page cache.
    CrashThenPowerLoss {
        down_ms: u64,
        then_ms: u64,
        power_seed: u64,
    },
    /// One sync of a matching file fails, and the unsynced pages are gone. Later syncs succeed.
    SyncError {
        path: String,
        skip: u64,
    },
    WriteError {
        path: String,
        skip: u64,
    },
    ReadError {
        path: String,
        skip: u64,
    },
    ShortWrites {
        times: u64,
    },
    /// The disk is slow. With `power_seed`, the machine loses power at the end of this time, during a slow operation.
    SlowDisk {
        for_ms: u64,
        step_ms_max: u64,
        #[serde(default)]
        power_seed: Option<u64>,
    },
    /// The disk finishes no write for many seconds. Reads continue.
    StalledDisk {
        for_ms: u64,
    },
    ClockJump {
        by_ms: i64,
    },
    ClockRate {
        per_mille: u32,
        for_ms: u64,
    },
    /// The agent is asked to stop, as an orchestrator would ask. It must stop, and starts again.
    GracefulRestart {
        down_ms: u64,
    },
    /// All acknowledged records are trimmed, and the machine goes down during a disk operation of the trim.
    CrashInTrim {
        after_ops: u64,
        power_seed: Option<u64>,
        down_ms: u64,
    },
    /// No client reaches the node.
    CutClients {
        for_ms: u64,
    },
    /// Requests reach the nodes, but no response reaches a client. Meanwhile a producer fills its window of unanswered
    /// batches, and later it sends all of them again.
    LostAnswers {
        for_ms: u64,
    },
    /// Other programs fill the disk and leave only `free_bytes`; later there is space again. The node must refuse
    /// records before its own writes fail.
    DiskFull {
        for_ms: u64,
        free_bytes: u64,
    },
    /// All processes are killed at once and restart one after the other.
    ProcessCrashAll {
        down_ms: u64,
        spread_ms: u64,
    },
    /// All machines lose power at once and restart one after the other.
    PowerLossAll {
        down_ms: u64,
        spread_ms: u64,
        power_seed: u64,
    },
    /// The nodes in `side` and the other nodes do not hear each other. With `clients`, no client reaches the nodes in
    /// `side`.
    Partition {
        side: Vec<u32>,
        clients: bool,
        for_ms: u64,
    },
    /// No node reaches any other node, for longer than gossip takes to declare all of them dead.
    Scattered {
        for_ms: u64,
    },
    /// One node is cut off from all other nodes; with `clients`, also from the clients.
    Isolate {
        way: LinkDirection,
        clients: bool,
        for_ms: u64,
    },
    /// Two nodes do not reach each other, or only in one direction.
    CutLink {
        other: u32,
        way: LinkDirection,
        for_ms: u64,
    },
    /// The link between two nodes fails and recovers many times.
    FlakyLink {
        other: u32,
        for_ms: u64,
    },
    /// The whole network loses and delays messages.
    NetworkStorm {
        loss_per_mille: u32,
        latency_ms_max: u64,
        for_ms: u64,
    },
    /// The gossip key is replaced in three steps. In each step, the nodes get their new key files one after the other,
    /// every `step_ms`. This happens only in clusters with encrypted gossip.
    RotateGossipKey {
        step_ms: u64,
    },
    /// No gossip of the node arrives, while its calls work. It must stay a member.
    MuteGossip {
        for_ms: u64,
    },
    /// A new machine starts with the name of the node. It must give up, and never become a member.
    Namesake,
    /// The process is stopped and continued later (SIGSTOP, SIGCONT). It can notice this only from its clock.
    Pause {
        for_ms: u64,
    },
    /// The machine's disk is replaced by an empty one. The node comes back with a new id under the same name. This
    /// happens only while all machines vote and no other disk was just lost: a second lost copy could lose acknowledged
    /// records.
    Wipe {
        down_ms: u64,
    },
    /// The node leaves its cluster. Once its removal is certain, the machine comes back with an empty disk.
    Leave {
        down_ms: u64,
    },
    /// The node is down for a while and comes back with another IP address.
    NewAddress {
        down_ms: u64,
    },
    /// For `heard_ms`, the other nodes hear the leader, but the leader does not hear them: the others can commit its
    /// last entries without its knowledge. Then they do not hear it either. Another leader commits these entries and
    /// trims its log again and again. The fault ends when no node has the entries any more for which the first leader
    /// waits, or after `for_ms`.
    Overtaken {
        heard_ms: u64,
        for_ms: u64,
    },
    /// The leader is cut off from the other nodes, still takes records from its own clients, and another leader is
    /// elected. Then the link recovers, and the first leader must remove its uncommitted entries. Its machine goes down
    /// `after_ops` disk operations after it shortened a file, if that happens within `for_ms`. With `restarts`, the
    /// uncommitted entries fill more than a segment, and the leader's process restarts before the link recovers.
    Outvoted {
        for_ms: u64,
        #[serde(default)]
        restarts: bool,
        after_ops: u64,
        at: CrashMoment,
        power_seed: u64,
        down_ms: u64,
    },
    /// The disk loses committed entries in up to `stores` closed segments, which `seed` selects. The node is down
    /// meanwhile, or keeps running if `live`. This happens only while all machines vote and no other damage is left to
    /// repair.
    Damage {
        what: Damage,
        stores: u32,
        seed: u64,
        down_ms: u64,
        #[serde(default)]
        live: bool,
    },
    /// The leader is cut off, still takes records from its own clients, and another leader is elected. A follower then
    /// goes down and loses the segment with the committed entries that replace the first leader's last entries. For
    /// `alone_ms` after its restart, the follower reaches only the first leader, which has the wrong entries. The fault
    /// ends after `for_ms` at the latest. It happens only while all machines vote and no other damage is left to
    /// repair.
    Misled {
        for_ms: u64,
        alone_ms: u64,
        down_ms: u64,
    },
    /// Some voters are cut off for `hidden_ms`. Then a follower that was not cut off goes down, and its disk loses the
    /// end of its log. The leader is cut off until the follower has been back for `away_ms`, so the follower hears only
    /// nodes that never had these entries. With `again_ms`, the follower's machine loses power this long after the
    /// restart. This happens only while all machines vote and no other damage is left to repair.
    LostEnd {
        hidden_ms: u64,
        away_ms: u64,
        down_ms: u64,
        #[serde(default)]
        again_ms: Option<u64>,
        seed: u64,
    },
    /// A follower's disk silently drops all writes within `for_ms`; then the node goes down and comes back with a valid
    /// log that ends too early. With `what`, its newest segment is damaged instead. This happens only if the follower
    /// has acknowledged the lost entries to the leader, enough other nodes have all of them, all machines vote, and no
    /// other damage is left to repair.
    LostWrites {
        for_ms: u64,
        down_ms: u64,
        seed: u64,
        #[serde(default)]
        what: Option<Damage>,
    },
    /// An operator asks the node to make node `to` the leader.
    LeaderTransfer {
        to: u32,
    },
    /// The process is killed, or the machine loses power, at a [`CrashPoint`] of the code. The first `skip` occurrences
    /// of the point pass, and the fault expires after `within_ms`. For a response, `inside` means `before`.
    CrashAtPoint {
        point: CrashPoint,
        skip: u64,
        at: CrashMoment,
        power_seed: Option<u64>,
        within_ms: u64,
        down_ms: u64,
    },
    /// The process is killed again and again, perhaps before it finishes its start.
    RestartLoop {
        times: u64,
        up_ms: u64,
        down_ms: u64,
        power_seed: Option<u64>,
    },
    /// The machines in `side` lose power, the others do not.
    PowerLossSome {
        side: Vec<u32>,
        down_ms: u64,
        spread_ms: u64,
        power_seed: u64,
    },
    /// All operations of one kind on matching files fail for a while.
    DiskErrors {
        what: DiskError,
        path: String,
        for_ms: u64,
    },
    /// As [`Fault::DiskFull`], but the free space comes and goes.
    FlakySpace {
        for_ms: u64,
        free_bytes: u64,
    },
    /// Each message of a call between two nodes takes this much longer.
    SlowLink {
        other: u32,
        way: LinkDirection,
        delay_ms: u64,
        for_ms: u64,
    },
    /// The node's connections to `other`, or to all machines, break while they carry messages. New connections work at
    /// once.
    BreakConnections {
        other: Option<u32>,
        times: u64,
        every_ms: u64,
    },
    /// The wall clock is off by days to years for `for_ms`, or until the end of the run.
    LongSkew {
        by_ms: i64,
        #[serde(default)]
        for_ms: Option<u64>,
    },
    /// The node is down for a while and comes back with other file sizes in its configuration.
    Reconfigure {
        segment_bytes_max: u64,
        index_rows_max: u32,
        prewrite_bytes: u64,
        down_ms: u64,
    },
    /// As [`Fault::Wipe`], but an operator asks the cluster to replace the old member by the new one. The operator
    /// repeats this for `for_ms`.
    Replace {
        down_ms: u64,
        for_ms: u64,
    },
    /// A node of the older version stops, or is killed, and starts as the current version. With `back`, a current node
    /// returns to the older version.
    Upgrade {
        down_ms: u64,
        graceful: bool,
        #[serde(default)]
        back: bool,
    },
}

/// The kind of disk operation that fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskError {
    Sync,
    Write,
    Read,
}

impl From<DiskError> for disk::FaultKind {
    fn from(error: DiskError) -> disk::FaultKind {
        match error {
            DiskError::Sync => disk::FaultKind::SyncError,
            DiskError::Write => disk::FaultKind::WriteError,
            DiskError::Read => disk::FaultKind::ReadError,
        }
    }
}

/// How a disk damages a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Damage {
    /// A bit flips.
    Rot,
    /// A sector cannot be read.
    Unreadable,
    /// Sectors are written to the wrong place in the file.
    Misdirected,
    /// The file is cut.
    Cut,
    /// The segment's files are gone.
    Lost,
}

/// The direction, seen from the node that the fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkDirection {
    Both,
    /// The node hears nothing.
    In,
    /// The other side does not hear the node.
    Out,
}

/// When a crash happens, relative to the operation that triggers it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashMoment {
    Before,
    Inside,
    After,
}

impl From<CrashMoment> for disk::CrashAt {
    fn from(at: CrashMoment) -> disk::CrashAt {
        match at {
            CrashMoment::Before => disk::CrashAt::Before,
            CrashMoment::Inside => disk::CrashAt::Inside,
            CrashMoment::After => disk::CrashAt::After,
        }
    }
}

impl Fault {
    /// Faults that can hit any node.
    pub const NODE_KINDS: [&'static str; 27] = [
        "process_crash",
        "power_loss",
        "crash_at_disk_op",
        "crash_then_power_loss",
        "sync_error",
        "write_error",
        "read_error",
        "short_writes",
        "slow_disk",
        "stalled_disk",
        "clock_jump",
        "clock_rate",
        "graceful_restart",
        "crash_in_trim",
        "cut_clients",
        "lost_answers",
        "disk_full",
        "crash_at_sync",
        "crash_at_rename",
        "crash_at_removal",
        "crash_at_ack",
        "restart_loop",
        "disk_errors",
        "flaky_space",
        "broken_connections",
        "long_skew",
        "reconfigure",
    ];

    /// Faults that need a cluster of several nodes.
    pub const CLUSTER_KINDS: [&'static str; 28] = [
        "process_crash_all",
        "power_loss_all",
        "partition",
        SCATTERED,
        "isolate",
        "cut_link",
        "flaky_link",
        "network_storm",
        "pause",
        "leader_transfer",
        "wipe",
        "leave",
        "new_address",
        "overtaken",
        "outvoted",
        "bit_rot",
        "latent_sector",
        "misdirected_write",
        "cut_store",
        "lost_segment",
        "power_loss_some",
        "slow_link",
        "replace",
        "misled",
        "lost_end",
        "lost_writes",
        "upgrade",
        "gossip_key_rotation",
    ];

    /// The kinds that a plan for this many nodes may draw.
    pub fn kinds(nodes: u32) -> impl Iterator<Item = &'static str> {
        let of_a_cluster = if nodes > 1 { &Fault::CLUSTER_KINDS[..] } else { &[] };
        Fault::NODE_KINDS.iter().chain(of_a_cluster).copied()
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Fault::ProcessCrash { .. } => "process_crash",
            Fault::PowerLoss { .. } => "power_loss",
            Fault::CrashAtDiskOp { .. } => "crash_at_disk_op",
            Fault::CrashThenPowerLoss { .. } => "crash_then_power_loss",
            Fault::SyncError { .. } => "sync_error",
            Fault::WriteError { .. } => "write_error",
            Fault::ReadError { .. } => "read_error",
            Fault::ShortWrites { .. } => "short_writes",
            Fault::SlowDisk { .. } => "slow_disk",
            Fault::StalledDisk { .. } => "stalled_disk",
            Fault::ClockJump { .. } => "clock_jump",
            Fault::ClockRate { .. } => "clock_rate",
            Fault::GracefulRestart { .. } => "graceful_restart",
            Fault::CrashInTrim { .. } => "crash_in_trim",
            Fault::CutClients { .. } => "cut_clients",
            Fault::LostAnswers { .. } => "lost_answers",
            Fault::DiskFull { .. } => "disk_full",
            Fault::ProcessCrashAll { .. } => "process_crash_all",
            Fault::PowerLossAll { .. } => "power_loss_all",
            Fault::Partition { .. } => "partition",
            Fault::Scattered { .. } => SCATTERED,
            Fault::Isolate { .. } => "isolate",
            Fault::CutLink { .. } => "cut_link",
            Fault::FlakyLink { .. } => "flaky_link",
            Fault::NetworkStorm { .. } => "network_storm",
            Fault::RotateGossipKey { .. } => "gossip_key_rotation",
            Fault::MuteGossip { .. } => "mute_gossip",
            Fault::Namesake => "namesake",
            Fault::Pause { .. } => "pause",
            Fault::LeaderTransfer { .. } => "leader_transfer",
            Fault::Wipe { .. } => "wipe",
            Fault::Leave { .. } => "leave",
            Fault::NewAddress { .. } => "new_address",
            Fault::Overtaken { .. } => "overtaken",
            Fault::Outvoted { .. } => "outvoted",
            Fault::Misled { .. } => "misled",
            Fault::LostEnd { .. } => "lost_end",
            Fault::LostWrites { .. } => "lost_writes",
            Fault::Damage { what: Damage::Rot, .. } => "bit_rot",
            Fault::Damage { what: Damage::Unreadable, .. } => "latent_sector",
            Fault::Damage { what: Damage::Misdirected, .. } => "misdirected_write",
            Fault::Damage { what: Damage::Cut, .. } => "cut_store",
            Fault::Damage { what: Damage::Lost, .. } => "lost_segment",
            Fault::CrashAtPoint { point, .. } => point.kind(),
            Fault::RestartLoop { .. } => "restart_loop",
            Fault::PowerLossSome { .. } => "power_loss_some",
            Fault::DiskErrors { .. } => "disk_errors",
            Fault::FlakySpace { .. } => "flaky_space",
            Fault::SlowLink { .. } => "slow_link",
            Fault::BreakConnections { .. } => "broken_connections",
            Fault::LongSkew { .. } => "long_skew",
            Fault::Reconfigure { .. } => "reconfigure",
            Fault::Replace { .. } => "replace",
            Fault::Upgrade { .. } => "upgrade",
        }
    }

    /// Whether the fault hits the node in [`PlannedFault::node`].
    pub fn has_target(&self) -> bool {
        !matches!(
            self,
            Fault::ProcessCrashAll { .. }
                | Fault::PowerLossAll { .. }
                | Fault::PowerLossSome { .. }
                | Fault::Partition { .. }
                | Fault::Scattered { .. }
                | Fault::Overtaken { .. }
                | Fault::Outvoted { .. }
                | Fault::Misled { .. }
                | Fault::LostEnd { .. }
                | Fault::LostWrites { .. }
                | Fault::NetworkStorm { .. }
                | Fault::RotateGossipKey { .. }
                | Fault::LostAnswers { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::FaultTarget;

    #[test]
    fn a_target_is_a_number_or_the_leader() {
        let read = |text: &str| FaultTarget::try_from(text.to_owned());
        assert_eq!(read("3"), Ok(FaultTarget::Node(3)));
        assert_eq!(read("leader"), Ok(FaultTarget::Leader));
        assert!(read("0").is_err() && read("follower").is_err());
    }
}
