//! Starts a node: opens its log and repairs it if it is damaged, starts Raft over the log, and starts the node's tasks.

pub(crate) mod copies;
pub(crate) mod found_cluster;
pub(crate) mod stopped_node;

use crate::config::NodeConfig;
use crate::error::StartError;
use crate::membership::{MembershipState, lagging, transfer};
use crate::node::{Node, RaftGroup, stop_reason_of};
use crate::pauses::{self, PauseDetector};
use crate::peer::{Network, Peers};
use crate::process::ProcessState;
use crate::propose::proposer::Proposer;
use crate::readiness::restored::RestoredFile;
use crate::readiness::{self, ReadinessFlags, founders};
use crate::repair::context::StartContext;
use crate::repair::startup::{LogOpener, RecoveredStorage};
use crate::repair::tail_lost::{TailLostFile, TailLostMarker};
use crate::repair::{live, scrub, tail_recovery};
use crate::rt::NODE_STOP;
use crate::stop::{StopReason, StopSignal};
use crate::storage::applied::ApplyProgress;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log_store::LogStore;
use crate::storage::recent_entries::RecentEntries;
use crate::storage::shared::{SharedLog, SharedState};
use crate::storage::state_machine::{Raft, StateMachine};
use crate::storage::sync_latency::SyncLatency;
use crate::storage::vote::VoteFile;
use crate::storage::writer::{self, WriterQueue};
use crate::storage::{purge, reserve_size};
use crate::telemetry::EndedCallQueue;
use crate::telemetry::trace_events::TraceEventBuffer;
use crate::types::{self, Membership, Peer, TypeConfig, Vote};
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use rand::Rng as _;
use seedlog_log::{Config, Identity, OpenedLog, SegmentRepairer};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::{FairSemaphore, ResourceOwner, blocking, buggify, select, watch};
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Checkpoints of at least this size are written in the background. A smaller one takes hardly longer than the syncs
/// that each new segment needs anyway.
const DEFERRED_CHECKPOINT_BYTES_MIN: u64 = 256 << 10;

impl Node {
    /// Opens the log in `raft_dir` and starts Raft. If the log is empty and `config.bootstrap` is set, the node
    /// becomes the only voter of a new cluster.
    ///
    /// # Errors
    /// If the log cannot be opened, or is damaged and no peer can help. The error names the file, and the log is
    /// unchanged.
    pub async fn start(disk: Arc<dyn Disk>, raft_dir: PathBuf, config: NodeConfig) -> Result<Node, StartError> {
        Node::start_in_context(disk, raft_dir, config, StartContext::default()).await
    }

    /// As [`Node::start`], but repairs a damaged log first, with entries from the peers in `context`. The repair waits
    /// until the peers respond.
    ///
    /// # Errors
    /// As [`Node::start`].
    pub fn start_in_context(
        disk: Arc<dyn Disk>,
        raft_dir: PathBuf,
        config: NodeConfig,
        context: StartContext,
    ) -> BoxFuture<'static, Result<Node, StartError>> {
        // Without the box, each crate that starts a node would compile all of openraft again.
        Box::pin(Node::open_and_start(disk, raft_dir, config, context))
    }

    async fn open_and_start(
        disk: Arc<dyn Disk>,
        raft_dir: PathBuf,
        config: NodeConfig,
        context: StartContext,
    ) -> Result<Node, StartError> {
        let raft_config = Arc::new(raft_config(&config)?);
        // The membership has the address that this node had when it was added.
        context.addresses.set(config.node_id, &config.rpc_addr);

        let opener = log_opener(disk.clone(), &raft_dir, &config, context);
        let RecoveredStorage { opened, vote, is_tail_lost, restored_records, repaired } = opener.open().await?;
        report_recovery(&opened);
        let mut stored = StoredRaftState { vote, last: opened.recovered.last, is_tail_lost, restored_records };
        let sync_latency = SyncLatency::measure(disk.clone(), &raft_dir, config.heartbeat).await;

        let stop = opener.context.stop.clone();
        let (storage, state_machine) = StorageHandles::start(&opener, opened, vote, &config, &stop);
        let snapshot = state_machine.current_snapshot();
        let network =
            Network { peers: opener.peers.clone(), log: storage.log.shared().clone(), state: storage.state.clone() };
        let raft = Raft::new(config.node_id, raft_config, network, storage.log.clone(), state_machine);
        let raft = NODE_STOP.scope(stop.clone(), raft).await.map_err(|fatal| StartError::Raft(fatal.to_string()))?;

        let members = membership(&raft).await?;
        check_only_member(&members, &config)?;
        copies::check_not_a_copy(disk, &raft_dir, &members, &config).await?;
        begin_elections(&raft, &members, &opener.peers, &config, &mut stored, &opener.tail_lost).await?;

        // A node that is the only voter waits for no heartbeat.
        let is_only_voter = membership(&raft).await?.voter_ids().eq([config.node_id]);
        if !is_only_voter {
            warn_of_a_slow_disk(&sync_latency);
        }

        stop.spawn_essential("raft watcher", supervise(raft.clone(), stop.clone(), storage.log.shared().clone()));

        let (ended_calls, traced_calls) = EndedCallQueue::new(config.tracer.clone());
        let process = new_process(config, &opener.context, &storage, stop, sync_latency, ended_calls);
        let group = new_raft_group(process, raft, storage, &opener, &stored, repaired);
        let node = Node {
            group: Arc::new(group),
            request_received_at: None,
            owner: ResourceOwner::ThisNode,
            principal: None,
            requester: None,
        };

        node.spawn_until_stopped("purge", move |node| purge::run(node, snapshot.clone()));
        spawn_tasks(&node);
        // A start without founders, such as for a look at the records, leaves the wait to a later start.
        if restored_records.is_some() && node.config().founders.len() > 1 {
            let file = opener.restored.clone();
            node.spawn_until_stopped("founders", move |node| founders::remove_when_formed(node, file.clone()));
        }
        if node.config().tracer.is_on() {
            let calls = Arc::new(tokio::sync::Mutex::new(traced_calls));
            node.spawn_restarting("spans", move |node| crate::telemetry::run(node, calls.clone()));
        }

        Ok(node)
    }
}

fn check_only_member(members: &Membership, config: &NodeConfig) -> Result<(), StartError> {
    let others = members.nodes().filter(|(id, _)| **id != config.node_id);
    let others: Vec<String> = others.map(|(_, peer)| peer.rpc_addr.clone()).collect();
    if config.must_be_only_member && !others.is_empty() { Err(StartError::NotOnlyMember { others }) } else { Ok(()) }
}

fn log_opener(disk: Arc<dyn Disk>, dir: &Path, config: &NodeConfig, context: StartContext) -> LogOpener {
    let owner = Identity { cluster_id: config.cluster_id, node_id: config.node_id };
    LogOpener {
        config: log_config(config, owner),
        vote: VoteFile::new(disk.clone(), dir, owner),
        tail_lost: TailLostFile::new(disk.clone(), dir, owner),
        restored: RestoredFile::new(disk.clone(), dir),
        peers: Peers::new(owner, config.dialer.clone(), context.addresses.clone(), config.peer_timeout()),
        disk,
        dir: dir.to_owned(),
        context,
        retry_delay: config.heartbeat,
    }
}

fn report_recovery(opened: &OpenedLog) {
    if let Some(torn) = &opened.recovered.torn {
        tracing::warn!(%torn, "cut off the last write, which a crash interrupted");
    }
    for (file, damage) in &opened.recovered.rewritten_states {
        let file = file.display();
        tracing::warn!(%file, %damage, "rebuilt a damaged state file from the entries before it");
    }
}

fn new_process(
    config: NodeConfig,
    context: &StartContext,
    storage: &StorageHandles,
    stop: StopSignal,
    sync_latency: SyncLatency,
    ended_calls: EndedCallQueue,
) -> ProcessState {
    ProcessState {
        addresses: context.addresses.clone(),
        disk_space: storage.disk_space.clone(),
        measuring: Arc::default(),
        reads: FairSemaphore::new(Budget::current().concurrent_reads_max()),
        pauses: PauseDetector::new(),
        peer_streams_end: watch::channel(false).0,
        stop,
        sync_latency,
        counters: context.counters.clone(),
        ended_calls,
        traffic_source: Default::default(),
        report_source: Default::default(),
        announcements: Default::default(),
        recent_committers: Default::default(),
        config,
    }
}

fn new_raft_group(
    process: ProcessState,
    raft: Raft,
    storage: StorageHandles,
    opener: &LogOpener,
    stored: &StoredRaftState,
    repaired: Option<usize>,
) -> RaftGroup {
    let config = &process.config;
    let server_metrics = raft.server_metrics();
    RaftGroup {
        server_metrics: server_metrics.clone(),
        raft,
        peers: opener.peers.clone(),
        log_store: storage.log,
        repairer: storage.repairer,
        queue: storage.queue,
        progress: storage.progress,
        state: storage.state,
        freed: watch::channel(0).0,
        proposer: Proposer::new(config, opener.peers.clone(), server_metrics),
        membership: MembershipState::new(stored.is_empty() && !config.bootstrap),
        readiness: ReadinessFlags::new(opener.context.was_member, stored.restored_records),
        tail_lost: TailLostMarker::new(opener.tail_lost.clone(), stored.is_tail_lost),
        startup_repaired_entries: repaired,
        process,
    }
}

fn spawn_tasks(node: &Node) {
    let stop = &node.group.process.stop;
    node.spawn_until_stopped("run id", crate::propose::run_id::begin);
    node.spawn_until_stopped("pause detector", pauses::detect);
    node.spawn_until_stopped("disk reserve", reserve_size::run);
    node.spawn_until_stopped("lag tracker", lagging::run);
    node.spawn_restarting("transfer on a full disk", transfer::on_full_disk);
    node.spawn_restarting("transfer on damage", transfer::on_damage);
    node.spawn_restarting("transfer on a stall", transfer::on_stall_or_firewall);
    node.spawn_restarting("scrub", scrub::run);
    stop.spawn_essential("tail recovery", tail_recovery::run(node.clone()));
    node.spawn_restarting("readiness", readiness::run);

    let probed = node.clone();
    let probe = async move { probed.fail(probed.disk_space().clone().probe().await) };
    stop.spawn_essential("disk probe", stop.clone().run_until_stopped(probe));
}

/// The Raft state found on the disk at start-up.
struct StoredRaftState {
    vote: Option<Vote>,
    last: Option<EntryId>,
    is_tail_lost: bool,
    restored_records: Option<u64>,
}

impl StoredRaftState {
    /// Whether the node has never belonged to a cluster.
    fn is_empty(&self) -> bool {
        self.last.is_none() && self.vote.is_none() && !self.is_tail_lost
    }
}

fn log_config(config: &NodeConfig, owner: Identity) -> Config {
    let mut log_config = Config { owner, ..config.log.clone() };
    if log_config.salt == 0 {
        log_config.salt = seedlog_runtime::rng("log salt").next_u64();
    }
    if buggify!("tiny_segments") {
        log_config.segment_bytes_max = 1 << 10;
    }
    if buggify!("one_open_segment") {
        log_config.open_segments_max = 1;
    }

    if buggify!("growing_index") {
        log_config.grown_segment_bytes_max = log_config.segment_bytes_max;
    }
    log_config.deferred_checkpoint_bytes_min =
        if buggify!("deferred_checkpoints") { 0 } else { DEFERRED_CHECKPOINT_BYTES_MIN };
    log_config
}

/// The log, its writer and its repair while the node runs.
struct StorageHandles {
    log: LogStore,
    state: SharedState,
    progress: ApplyProgress,
    queue: WriterQueue,
    repairer: SegmentRepairer,
    disk_space: Arc<DiskSpace>,
}

impl StorageHandles {
    /// Starts the writer and the repair of the opened log.
    fn start(
        opener: &LogOpener,
        opened: OpenedLog,
        vote: Option<Vote>,
        config: &NodeConfig,
        stop: &StopSignal,
    ) -> (StorageHandles, StateMachine) {
        let LogOpener { disk, dir, peers, context, .. } = opener;
        let OpenedLog { writer: log, reader, recovered } = opened;
        let disk_space = Arc::new(DiskSpace::new(disk.clone(), dir.clone(), config.reserve_bytes));
        let recent = RecentEntries::new(recovered.last_purged, recovered.last, config.recent_bytes_max);
        let shared = SharedLog::new(recent, vote, recovered.committed.map(types::log_id));
        let shared = Arc::new(shared.with_trace_events(TraceEventBuffer::new(config.tracer.is_on())));
        let start = reader.first_checkpoint();

        let queue = writer::start(writer::WriterContext {
            log,
            reader: reader.clone(),
            vote: opener.vote.clone(),
            shared: shared.clone(),
            disk_space: disk_space.clone(),
            stop: stop.clone(),
        });

        let repairer = SegmentRepairer::new(disk.clone(), dir.clone(), opener.config.clone(), reader.clone());
        let (repair_queue, worker) = live::repair_queue(live::LiveRepairContext {
            repairer: repairer.clone(),
            queue: queue.clone(),
            shared: shared.clone(),
            peers: peers.clone(),
            addresses: context.addresses.clone(),
            node_id: config.node_id,
            retry_delay: config.heartbeat,
            stop: stop.clone(),
        });

        let log = LogStore::new(shared, queue.clone(), reader, repair_queue);
        let progress = ApplyProgress::new((&recovered.checkpoint).into());
        let state_machine = StateMachine::new(recovered.checkpoint, start, log.clone(), progress.clone());
        let state = state_machine.shared_state();
        stop.spawn_essential("repair", stop.clone().run_until_stopped(worker.run(state.clone())));

        (StorageHandles { log, state, progress, queue, repairer, disk_space }, state_machine)
    }
}

fn raft_config(config: &NodeConfig) -> Result<openraft::Config, StartError> {
    let mut raft_config = config.openraft().map_err(StartError::Config)?;
    // `start_in_context` allows elections as soon as it knows whether the log has lost its end.
    raft_config.enable_elect = false;
    Ok(raft_config)
}

/// Allows elections, unless the log has lost its end. Begins a new cluster if the node has no past and
/// `config.bootstrap` is set.
async fn begin_elections(
    raft: &Raft,
    members: &Membership,
    peers: &Peers,
    config: &NodeConfig,
    stored: &mut StoredRaftState,
    tail_lost_file: &TailLostFile,
) -> Result<(), StartError> {
    let is_alone = members.voter_ids().eq([config.node_id]);
    if !stored.is_tail_lost && is_alone && has_lost_its_voters(raft, config.node_id, stored).await? {
        let tail_lost_file = tail_lost_file.clone();
        blocking(move || tail_lost_file.set()).await?;
        stored.is_tail_lost = true;
    }
    peers.set_may_campaign(!stored.is_tail_lost);
    raft.runtime_config().elect(!stored.is_tail_lost);

    if stored.is_empty() && config.bootstrap {
        begin_cluster(raft, config).await?;
    } else if is_alone && !stored.is_tail_lost {
        // No other node could win or object, so this one need not wait for the election timeout.
        raft.trigger().elect(false).await.map_err(|fatal| StartError::Raft(fatal.to_string()))?;
    }
    Ok(())
}

/// Whether a log that names this node as the only voter has lost the entries that made other nodes voters. The proof is
/// a vote for another node, in a later term than that of the last entry.
async fn has_lost_its_voters(raft: &Raft, node_id: u64, stored: &StoredRaftState) -> Result<bool, StartError> {
    let Some(vote) = stored.vote else { return Ok(false) };
    let other = vote.leader_id;
    let is_later_term = stored.last.is_none_or(|last| other.term > last.term);
    if other.voted_for == node_id || !is_later_term {
        return Ok(false);
    }
    if was_committed_voter(raft, other.voted_for).await? {
        return Ok(false);
    }
    tracing::error!(
        term = other.term,
        voted_for = format!("{:016x}", other.voted_for),
        "the disk has lost the end of the log: the log names this node as the only voter, but the node has voted for \
         another node in a later term"
    );
    Ok(true)
}

async fn begin_cluster(raft: &Raft, config: &NodeConfig) -> Result<(), StartError> {
    let me = Peer { name: config.node_name.clone(), rpc_addr: config.rpc_addr.clone(), level: config.founding_level };
    tracing::info!("the data directory has no log, so this node bootstraps a new cluster");
    let initialized = raft.initialize(BTreeMap::from([(config.node_id, me)])).await;
    initialized.map_err(|error| StartError::Raft(error.to_string()))
}

fn warn_of_a_slow_disk(sync_latency: &SyncLatency) {
    let Some(least) = sync_latency.recommended_heartbeat() else { return };
    let sync = sync_latency.sync.unwrap_or_default();
    let heartbeat = sync_latency.heartbeat;
    tracing::warn!(
        "a sync of this node's disk takes {sync:?}, and the heartbeat is {heartbeat:?}: followers may replace a healthy \
         leader; set heartbeat-ms to {} or more on every node",
        least.as_millis()
    );
}

/// Reads openraft's state, because its metrics are still empty this early.
async fn membership(raft: &Raft) -> Result<Membership, StartError> {
    let newest = |state: &openraft::RaftState<TypeConfig>| state.membership_state.effective().membership().clone();
    raft.with_raft_state(newest).await.map_err(|fatal| StartError::Raft(fatal.to_string()))
}

/// Whether `node_id` was a voter in the committed membership, the one before the newest in the log. Then the node may
/// have led while the cluster removed it.
async fn was_committed_voter(raft: &Raft, node_id: u64) -> Result<bool, StartError> {
    let voted = move |state: &openraft::RaftState<TypeConfig>| {
        state.membership_state.committed().voter_ids().any(|voter| voter == node_id)
    };
    raft.with_raft_state(voted).await.map_err(|fatal| StartError::Raft(fatal.to_string()))
}

/// Stops the node when openraft ends, and openraft when the node stops. Meanwhile, counts the leader changes.
async fn supervise(raft: Raft, stop: StopSignal, shared: Arc<SharedLog>) {
    // This channel closes when openraft ends. The full metrics would also close, but they change with every record.
    let mut until_ended = raft.server_metrics();
    let mut last_leader = None;
    loop {
        let leader = until_ended.borrow_watched().current_leader;
        if leader.is_some() && leader != last_leader {
            if last_leader.is_some() {
                shared.write_metrics.record_leader_change();
            }
            last_leader = leader;
        }

        select! {
            _ = stop.stopped() => break,
            changed = until_ended.changed() => if changed.is_err() {
                match raft.metrics().borrow_watched().running_state.clone().map_err(|fatal| stop_reason_of(&fatal)) {
                    Err(StopReason::Shutdown) => stop.shutdown(),
                    Err(StopReason::Failed(reason)) => stop.fail(reason),
                    Ok(()) => stop.fail("Raft ended without a reason"),
                }
            },
        }
    }
    // An error here adds nothing: `stop` already has the first reason.
    let _ = raft.shutdown().await;
}
