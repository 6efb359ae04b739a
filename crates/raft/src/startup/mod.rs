//! Starts a node: opens its log and repairs it if it is damaged, starts Raft over the log, and starts the node's tasks.

pub(crate) mod copies;
mod elections;
pub(crate) mod found_cluster;
pub(crate) mod stopped_node;
mod storage;

use crate::config::NodeConfig;
use crate::error::StartError;
use crate::membership::{MembershipState, lagging, transfer};
use crate::node::{Node, RaftGroup, stop_reason_of};
use crate::pauses::{self, PauseDetector};
use crate::peer::Network;
use crate::process::ProcessState;
use crate::propose::proposer::Proposer;
use crate::readiness::{self, ReadinessFlags, founders};
use crate::repair::context::StartContext;
use crate::repair::startup::{LogOpener, RecoveredStorage};
use crate::repair::tail_lost::TailLostMarker;
use crate::repair::{scrub, tail_recovery};
use crate::rt::NODE_STOP;
use crate::server_metrics::{ChangeRelay, ServerMetrics};
use crate::startup::elections::{StoredRaftState, begin_elections};
use crate::startup::storage::{StorageHandles, log_opener};
use crate::stop::{StopReason, StopSignal};
use crate::storage::shared::SharedLog;
use crate::storage::state_machine::Raft;
use crate::storage::sync_latency::SyncLatency;
use crate::storage::{purge, reserve_size};
use crate::telemetry::EndedCallQueue;
use crate::types::{Membership, TypeConfig};
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_log::OpenedLog;
use seedlog_runtime::disk::Disk;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::{FairSemaphore, ResourceOwner, select, watch};
use std::path::PathBuf;
use std::sync::Arc;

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
        let RecoveredStorage { opened, vote, is_tail_lost, restored, repaired } = opener.open().await?;
        report_recovery(&opened);
        let mut stored = StoredRaftState { vote, last: opened.recovered.last, is_tail_lost, restored };
        let sync_latency = SyncLatency::measure(disk.clone(), &raft_dir, config.heartbeat).await;

        let stop = opener.context.stop.clone();
        let (storage, state_machine) = StorageHandles::start(&opener, opened, vote, &config, &stop);
        let snapshot = state_machine.current_snapshot();
        let network =
            Network { peers: opener.peers.clone(), log: storage.log.shared().clone(), state: storage.state.clone() };
        let raft = Raft::new(config.node_id, raft_config, network, storage.log.clone(), state_machine);
        let raft = NODE_STOP.scope(stop.clone(), raft).await.map_err(StartError::raft)?;

        let members = newest_membership(&raft).await?;
        check_only_member(&members, &config)?;
        copies::check_not_a_copy(disk, &raft_dir, &members, &config).await?;
        begin_elections(&raft, &members, &opener.peers, &config, &mut stored, &opener.tail_lost).await?;

        // A node that is the only voter waits for no heartbeat.
        let is_only_voter = newest_membership(&raft).await?.voter_ids().eq([config.node_id]);
        if !is_only_voter {
            warn_of_a_slow_disk(&sync_latency);
        }

        let (server_metrics, relay) = ServerMetrics::new(raft.server_metrics());
        stop.spawn_essential(
            "raft watcher",
            supervise(raft.clone(), relay, stop.clone(), storage.log.shared().clone()),
        );

        let (ended_calls, traced_calls) = EndedCallQueue::new(config.tracer.clone());
        let process = new_process(config, &opener.context, &storage, stop, sync_latency, ended_calls);
        let group = new_raft_group(process, raft, server_metrics, storage, &opener, &stored, repaired);
        let node = Node {
            group: Arc::new(group),
            request_received_at: None,
            owner: ResourceOwner::ThisNode,
            principal: None,
            requester: None,
        };

        node.spawn_until_stopped("purge", move |node| purge::run(node, snapshot.clone()));
        spawn_tasks(&node);
        // A start that waits for nobody, such as for a look at the records, leaves the wait to a later start.
        if restored.is_some() && node.founding_voters_min() > 1 {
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
    server_metrics: ServerMetrics,
    storage: StorageHandles,
    opener: &LogOpener,
    stored: &StoredRaftState,
    repaired: Option<usize>,
) -> RaftGroup {
    let config = &process.config;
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
        readiness: ReadinessFlags::new(opener.context.was_member, stored.restored),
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
    node.spawn_restarting("transfer on a slow disk", transfer::on_slow_disk_or_firewall);
    node.spawn_restarting("scrub", scrub::run);
    stop.spawn_essential("tail recovery", tail_recovery::run(node.clone()));
    node.spawn_restarting("readiness", readiness::checks::run);

    let probed = node.clone();
    let probe = async move { probed.fail(probed.disk_space().clone().probe().await) };
    stop.spawn_essential("disk probe", stop.clone().run_until_stopped(probe));
}

fn raft_config(config: &NodeConfig) -> Result<openraft::Config, StartError> {
    let mut raft_config = config.openraft().map_err(StartError::Config)?;
    // Elections begin only when it is known whether the log has lost its end: see `begin_elections`.
    raft_config.enable_elect = false;
    Ok(raft_config)
}

fn warn_of_a_slow_disk(sync_latency: &SyncLatency) {
    let Some(recommended) = sync_latency.recommended_heartbeat() else { return };
    let sync = sync_latency.sync.unwrap_or_default();
    let heartbeat = sync_latency.heartbeat;
    tracing::warn!(
        "a sync of this node's disk takes {sync:?}, and the heartbeat is {heartbeat:?}: followers may replace a healthy \
         leader; set heartbeat-ms to {} or more on every node",
        recommended.as_millis()
    );
}

/// Reads openraft's state, because its metrics are still empty this early.
async fn newest_membership(raft: &Raft) -> Result<Membership, StartError> {
    let newest = |state: &openraft::RaftState<TypeConfig>| state.membership_state.effective().membership().clone();
    raft.with_raft_state(newest).await.map_err(StartError::raft)
}

/// Stops the node when openraft ends, and openraft when the node stops. Meanwhile, counts the leader changes.
async fn supervise(raft: Raft, mut relay: ChangeRelay, stop: StopSignal, shared: Arc<SharedLog>) {
    let mut last_leader = None;
    loop {
        let changed = select! {
            _ = stop.stopped() => break,
            changed = relay.relay_next() => changed,
        };
        let Ok(metrics) = changed else {
            match raft.metrics().borrow_watched().running_state.clone().map_err(|fatal| stop_reason_of(&fatal)) {
                Err(StopReason::Shutdown) => stop.shutdown(),
                Err(StopReason::Failed(reason)) => stop.fail(reason),
                Ok(()) => stop.fail("Raft ended without a reason"),
            }
            break;
        };

        let leader = metrics.current_leader;
        if leader.is_some() && leader != last_leader {
            if last_leader.is_some() {
                shared.write_metrics.record_leader_change();
            }
            last_leader = leader;
        }
    }
    // An error here adds nothing: `stop` already has the first reason.
    let _ = raft.shutdown().await;
}
