//! The state that all tasks of one simulated cluster share: the clients' histories, the reference model, the trace, the
//! running nodes, and the checks that run during the simulation.
//!
//! The methods of [`World`] are grouped by subject:
//!
//! - `events.rs`: records events, counts and violations.
//! - `nodes.rs`: the running nodes, their versions and their clocks.
//! - `membership.rs`: which nodes are voters, and which have been removed.
//! - `readiness.rs`: whether a node is ready and the cluster is healthy.
//! - `partitions.rs`: which partitions exist, and where they start and end.
//! - `restarts.rs`: what a node must still have after a restart.
//! - `observe.rs`: polls the nodes and runs the checks on their states.
//!
//! A node's *number* identifies its machine and counts from 1. Its *node id* changes when its disk is replaced.

mod events;
mod membership;
mod nodes;
mod observe;
mod partitions;
mod readiness;
mod restarts;

pub use partitions::{partition, range};

use crate::bucket::SimBucket;
use crate::checks::availability::AvailabilityCheck;
use crate::checks::groups::ProcessedOffsets;
use crate::checks::raft::RaftCheck;
use crate::checks::readiness::ReadinessCheck;
use crate::checks::same_state::SameStateCheck;
use crate::checks::served::ResponseTimeCheck;
use crate::checks::stalled_disk::StalledDiskCheck;
use crate::checks::steps::JournalCheck;
use crate::checks::transactions::TransactionLedger;
use crate::checks::working_leader::WorkingLeader;
use crate::health::Health;
use crate::histories::{Histories, TopicPartition};
use crate::issuer::IssuerState;
use crate::model::Model;
use crate::plan::{Limits, Plan};
use crate::timeline::Recording;
use crate::trace::Trace;
use restarts::ConfirmedStates;
use seedlog_agent::Agent;
use seedlog_raft::NotReadyReason;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

/// A handle to the [`WorldState`] of one cluster, shared by the supervisor, the clients and the nodes' tasks. All of
/// them run on one thread: the lock only satisfies the compiler, and is never held across an await.
#[derive(Clone)]
pub struct World(Arc<Mutex<WorldState>>);

pub struct WorldState {
    pub history: Histories,
    pub model: Model,
    pub trace: Trace,
    /// Messages and conditions for the timeline, if it was asked for.
    pub recording: Option<Recording>,
    /// How often each fault and rare state happened.
    pub fired: BTreeMap<String, u64>,
    /// What a scenario still expects to happen, in order.
    pub expected: VecDeque<String>,
    /// The running agents by number. The checks observe them directly.
    agents: BTreeMap<u32, Arc<Agent>>,
    /// Clients stop producing when this is set.
    pub stopping: bool,
    /// By consumer and partition: its next offset, and when it last got a record.
    pub tails: BTreeMap<(u32, TopicPartition), (u64, u64)>,
    /// The numbers of the nodes that run the older of the cluster's two versions.
    pub older_nodes: BTreeSet<u32>,
    /// If set, the two versions are the current and the next one. Otherwise they are version 0.3 and the current
    /// version.
    pub to_next_version: bool,
    /// By machine: the node id of its disk, known from its first start.
    ids: BTreeMap<u32, NodeId>,
    /// The machines whose wall clocks were wrong at some time.
    pub wrong_clocks: BTreeSet<u32>,
    /// The most that an append time has been ahead of the true time.
    pub log_ahead_ms_max: i64,
    nodes: u32,
    /// 0, except in a further cluster such as the destination of a mirror.
    site: u32,
    /// The topic and the number of the partition in which most clients work.
    busy: (&'static str, u32),
    /// Whether more producers may register than the log remembers.
    pub forgets_producers: bool,
    pub limits: Limits,
    /// Which nodes and links are undisturbed.
    pub health: Health,
    /// Until when a node may wait before it repeats a message that was damaged.
    pub backoff_end_ns: u64,
    pub groups: ProcessedOffsets,
    pub ledger: TransactionLedger,
    /// By machine: the disk with its data directory.
    pub disks: BTreeMap<u32, SimDisk>,
    /// For tiered storage.
    pub bucket: SimBucket,
    pub issuer: IssuerState,
    /// The disks with the policy files of the nodes, if they have access control.
    pub policy_disks: Vec<crate::policy::PolicyDisk>,
    #[cfg(madsim)]
    pub restored_cluster: Option<crate::workload::backups::restored::RestoredCluster>,
    availability: AvailabilityCheck,
    working_leader: WorkingLeader,
    /// By running node: when a sync of its log first failed.
    failed_syncs: BTreeMap<u32, u64>,
    served: ResponseTimeCheck,
    same_state: SameStateCheck,
    raft: RaftCheck,
    steps: JournalCheck,
    pub readiness: ReadinessCheck,
    stalled_disk: StalledDiskCheck,
    /// The nodes' setting of the same name.
    pub in_flight_bytes_max: usize,
    /// By running node: the last reason that it reported for not being ready, or `None` if it is ready.
    reported_readiness: BTreeMap<u32, Option<NotReadyReason>>,
    /// By node: when it last became ready.
    ready_ns: BTreeMap<u32, u64>,
    /// By term: what was acknowledged and trimmed before its leader was elected. Every node that follows this leader
    /// must have at least that.
    confirmed_by_term: BTreeMap<u64, ConfirmedStates>,
    /// What had been confirmed at the previous observation.
    last_confirmed: ConfirmedStates,
    /// By node: the index after the entries that it has purged.
    purged: BTreeMap<u32, u64>,
    pub largest_segment_bytes: u64,
    /// The partitions whose final read is not complete, with its last error.
    pub failed_reads: BTreeMap<TopicPartition, String>,
    /// The most that a node has relocated, in bytes.
    relocated_bytes: u64,
    /// The topic that is never trimmed, so that the leader must relocate its records.
    old_topic: Option<&'static str>,
}

/// Simulated nanoseconds since the start of the world.
#[cfg(madsim)]
pub fn now_ns() -> u64 {
    madsim::time::TimeHandle::current().elapsed().as_nanos() as u64
}

/// Nanoseconds since the first call.
#[cfg(not(madsim))]
pub fn now_ns() -> u64 {
    static BEGAN: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    BEGAN.get_or_init(std::time::Instant::now).elapsed().as_nanos() as u64
}

impl World {
    /// Creates the world of one cluster.
    pub fn new(trace: Trace, plan: &Plan) -> World {
        let Plan { nodes, site, .. } = *plan;
        let mut history = Histories::default();
        // In a destination, this topic belongs to the mirror.
        if site == 0 {
            history.add_topic(TopicPartition::DEFAULT.topic, TopicPartition::DEFAULT.topic_id, 1);
        }

        let state = WorldState {
            history,
            model: Model::new(plan.config.group_retention_ms),
            trace,
            recording: None,
            fired: BTreeMap::new(),
            expected: VecDeque::new(),
            agents: BTreeMap::new(),
            stopping: false,
            tails: BTreeMap::new(),
            older_nodes: BTreeSet::new(),
            to_next_version: false,
            ids: BTreeMap::new(),
            wrong_clocks: BTreeSet::new(),
            log_ahead_ms_max: 0,
            nodes,
            site,
            busy: plan.busy_partition(),
            forgets_producers: plan.limits.producer_bytes > 0,
            limits: plan.limits.clone(),
            health: Health::default(),
            backoff_end_ns: 0,
            groups: ProcessedOffsets::default(),
            ledger: TransactionLedger::default(),
            disks: BTreeMap::new(),
            bucket: SimBucket::new("sim://tier", plan.seed),
            issuer: IssuerState::default(),
            policy_disks: Vec::new(),
            #[cfg(madsim)]
            restored_cluster: None,
            availability: AvailabilityCheck::new(plan.config.heartbeat_ms),
            working_leader: WorkingLeader::default(),
            failed_syncs: BTreeMap::new(),
            served: ResponseTimeCheck::default(),
            same_state: SameStateCheck::default(),
            raft: RaftCheck::default(),
            steps: JournalCheck::default(),
            readiness: ReadinessCheck::default(),
            stalled_disk: StalledDiskCheck::default(),
            in_flight_bytes_max: usize::MAX,
            reported_readiness: BTreeMap::new(),
            ready_ns: BTreeMap::new(),
            confirmed_by_term: BTreeMap::new(),
            last_confirmed: ConfirmedStates::new(),
            purged: BTreeMap::new(),
            largest_segment_bytes: 0,
            failed_reads: BTreeMap::new(),
            relocated_bytes: 0,
            old_topic: plan.old_topic(),
        };
        World(Arc::new(Mutex::new(state)))
    }

    /// Creates the world of a cluster of real processes, whose internal state cannot be observed.
    #[cfg(not(madsim))]
    pub fn of_processes(trace: Trace, plan: &Plan) -> World {
        let world = World::new(trace, plan);
        world.lock().history.began_ms = seedlog_runtime::clock::wall_ms() as i64 - (now_ns() / 1_000_000) as i64;
        world
    }

    pub fn lock(&self) -> MutexGuard<'_, WorldState> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub fn site(&self) -> u32 {
        self.lock().site
    }

    pub fn is_stopping(&self) -> bool {
        self.lock().stopping
    }
}
