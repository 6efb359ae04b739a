//! The storage of a starting node: prepares the opening of the log, and starts its writer and its live repair.

use crate::config::NodeConfig;
use crate::peer::Peers;
use crate::readiness::restored::RestoredFile;
use crate::repair::context::StartContext;
use crate::repair::live;
use crate::repair::startup::LogOpener;
use crate::repair::tail_lost::TailLostFile;
use crate::stop::StopSignal;
use crate::storage::applied::ApplyProgress;
use crate::storage::disk_space::DiskSpace;
use crate::storage::log_store::LogStore;
use crate::storage::recent_entries::RecentEntries;
use crate::storage::shared::{SharedLog, SharedState};
use crate::storage::state_machine::StateMachine;
use crate::storage::vote::VoteFile;
use crate::storage::writer::{self, WriterQueue};
use crate::telemetry::trace_events::TraceEventBuffer;
use crate::types::{self, Vote};
use rand::Rng as _;
use seedlog_log::{Config, Identity, OpenedLog, SegmentRepairer};
use seedlog_runtime::buggify;
use seedlog_runtime::disk::Disk;
use std::path::Path;
use std::sync::Arc;

/// Checkpoints of at least this size are written in the background. A smaller one takes hardly longer than the syncs
/// that each new segment needs anyway.
const DEFERRED_CHECKPOINT_BYTES_MIN: u64 = 256 << 10;

pub(super) fn log_opener(disk: Arc<dyn Disk>, dir: &Path, config: &NodeConfig, context: StartContext) -> LogOpener {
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
pub(super) struct StorageHandles {
    pub log: LogStore,
    pub state: SharedState,
    pub progress: ApplyProgress,
    pub queue: WriterQueue,
    pub repairer: SegmentRepairer,
    pub disk_space: Arc<DiskSpace>,
}

impl StorageHandles {
    /// Starts the writer and the repair of the opened log.
    pub fn start(
        opener: &LogOpener,
        opened: OpenedLog,
        vote: Option<Vote>,
        config: &NodeConfig,
        stop: &StopSignal,
    ) -> (StorageHandles, StateMachine) {
        let LogOpener { disk, dir, peers, context, .. } = opener;
        let OpenedLog { writer: log_writer, reader, recovered } = opened;
        let disk_space = Arc::new(DiskSpace::new(disk.clone(), dir.clone(), config.reserve_bytes));
        let recent = RecentEntries::new(recovered.last_purged, recovered.last, config.recent_bytes_max);
        let shared = SharedLog::new(recent, vote, recovered.committed.map(types::log_id));
        let shared = Arc::new(shared.with_trace_events(TraceEventBuffer::new(config.tracer.is_on())));
        let start = reader.first_checkpoint();

        let queue = writer::start(writer::WriterContext {
            log: log_writer,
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
