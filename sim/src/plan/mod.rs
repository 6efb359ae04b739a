//! A plan says what one run does: the cluster, its configuration, its clients, and each fault with its time. `plan`
//! expands a seed into a plan. A plan in a TOML file runs without its seed's draws.

mod buggify;
mod cluster;
pub mod coverage;
mod defaults;
mod draw;
mod expand;
mod failure;
mod fault;
mod focus;
mod incident;
mod lasting;
mod limits;
mod mirror;
mod point;
mod rollback;
mod schedule;
mod topics;
mod upgrade;

pub use buggify::{BuggifySetting, points};
pub use cluster::MESSAGE_OVERHEAD_BYTES;
pub use coverage::is_counted;
pub use expand::{plan, plan_with};
pub use failure::Failure;
pub use fault::{CrashMoment, Damage, DiskError, Fault, FaultTarget, LinkDirection, PlannedFault};
pub use incident::{Incident, IncidentKind};
pub use lasting::{FaultyMinority, LastingFault};
pub use limits::Limits;
pub use mirror::{MirrorCrash, MirrorPlan};
pub use point::{CrashPoint, CrashTrigger};
pub use rollback::Rollback;
pub use topics::{TOPIC_NAMES, Topics};

use crate::workload::WorkloadSettings;
use defaults::{differences, is_default};
use seedlog_state::FeatureLevel;
use serde::{Deserialize, Serialize};

/// The partitions of a topic that a Kafka client creates without a number.
pub const DEFAULT_PARTITIONS: u32 = 2;

/// The complete description of one run. A field that is absent from the TOML has its default; see `defaults.rs`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    pub seed: u64,
    /// The number of nodes in the cluster.
    pub nodes: u32,
    /// 0 for the cluster; 1 for the cluster that it is mirrored into; 2 for one that is restored from its backup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub site: u32,
    /// How long clients work and faults happen, in simulated milliseconds. Then the faults end ("heal").
    pub trouble_ms: u64,
    /// If set: after heal, all nodes lose power once more, and every acknowledged record must survive.
    pub last_power_seed: Option<u64>,
    /// If set: at the very end one synced bit flips. The node must repair it from a peer, refuse to start, or at least
    /// serve no wrong record.
    pub last_rot_seed: Option<u64>,
    /// What must happen in a scenario, in this order; otherwise the scenario no longer tests its situation. Each entry
    /// is a counted state, optionally followed by `on node 3`, or part of an event's text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expect: Vec<String>,
    /// The planted bug that a scenario guards against. `cargo sim scenarios` demands a failure with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    #[serde(default, skip_serializing_if = "is_default", serialize_with = "differences")]
    pub config: Config,
    #[serde(default, skip_serializing_if = "is_default", serialize_with = "differences")]
    pub network: Network,
    #[serde(default, skip_serializing_if = "is_default", serialize_with = "differences")]
    pub traffic: Traffic,
    #[serde(default, rename = "workload", skip_serializing_if = "is_default")]
    pub workloads: WorkloadSettings,
    #[serde(default, skip_serializing_if = "is_default", serialize_with = "differences")]
    pub topics: Topics,
    #[serde(default, skip_serializing_if = "is_default", serialize_with = "differences")]
    pub limits: Limits,
    #[serde(default, rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<PlannedFault>,
    /// If set: before heal, the majority must make progress while these faults last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faulty_minority: Option<FaultyMinority>,
    /// The numbers of the nodes that start as the older version; see `to_next_version`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub previous_version: Vec<u32>,
    /// The upgrades lead from the current version to the next one, and not from version 0.3 to the current
    /// version.
    #[serde(default, skip_serializing_if = "is_default")]
    pub to_next_version: bool,
    /// If set, the cluster of the older nodes begins at this feature level, as if an even older version had founded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited_level: Option<FeatureLevel>,
    /// Which `buggify!` points are on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub buggify: Vec<BuggifySetting>,
    /// How an earlier run of this plan failed. A run ignores this field; the report compares the two failures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
    /// The mirror and the second cluster, if the log is mirrored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorPlan>,
    /// If set: after the run, another cluster is rolled back to an earlier copy of its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<Rollback>,
    /// If set: after the run, another cluster must recover from this incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incident: Option<Incident>,
}

/// The configuration of the nodes, and the speed of their disks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub segment_bytes_max: u64,
    pub index_rows_max: u32,
    pub prewrite_bytes: u64,
    /// How many bytes of the log a start reads and checks.
    pub start_check_bytes_max: u64,
    pub heartbeat_ms: u64,
    /// After this time, the cluster removes a dead member.
    pub dead_server_grace_ms: u64,
    /// The produce calls in flight hold at most this many bytes together.
    pub in_flight_bytes_max: usize,
    /// With less free space than this, the node refuses records.
    pub reserve_bytes: u64,
    /// The longest time of one disk operation on a healthy disk, in microseconds.
    pub disk_step_us_max: u64,
    /// How fast the scrub reads; 0 turns it off.
    pub scrub_bytes_per_s: u64,
    pub scrub_pause_ms: u64,
    /// Whether the nodes have a key for gossip.
    pub gossip_encrypted: bool,
    /// Whether all nodes start with the same `--bootstrap-expect`. Otherwise only the first one can begin a cluster.
    pub all_are_founders: bool,
    /// A group with neither members nor commits expires after this time.
    pub group_retention_ms: u64,
}

/// How the network behaves throughout the run, apart from the planned faults.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    pub latency_ms_min: u64,
    pub latency_ms_max: u64,
    /// Of 1,000 messages, this many are lost.
    pub loss_per_mille: u32,
    /// Of 1,000 datagrams, this many arrive twice.
    pub doubled_per_mille: u32,
    /// Of 1,000 calls whose caller gave up before the call arrived, this many are served all the same.
    pub calls_late_per_mille: u32,
    /// Of 1,000 calls between nodes, this many arrive a second time.
    pub calls_doubled_per_mille: u32,
    /// Of 1,000 messages between nodes that have entries, this many arrive with a flipped bit in one of them.
    pub bits_flipped_per_mille: u32,
    /// The largest message between two nodes.
    pub message_bytes_max: usize,
}

/// The sizes and the pace of records, for the producers of all workloads.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Traffic {
    pub record_bytes_max: u32,
    pub batch_records_max: u32,
    /// Whether records have keys, headers, types, and timestamps that are out of order.
    pub varied_records: bool,
    /// Producers with a stream make this many calls at once.
    pub burst_calls: u32,
    /// The mean pause between two produce calls of one client.
    pub pause_ms_mean: u64,
}
