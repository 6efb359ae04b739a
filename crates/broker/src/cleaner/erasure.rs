//! Begins and ends erasures. [`seedlog_state::cleaner::Erasures`] says when one is due, and `relocation.rs` does the
//! work in between.
//!
//! This runs in the cleaner's task, between two of its steps. So no relocation that was read before an erasure began
//! can carry deleted records past that point.

use crate::cleaner::compaction::Compactor;
use crate::cleaner::entry_size::usual_entry_bytes;
use crate::cleaner::propose::propose_all;
use crate::status::{BrokerStatus, TooFewExtents};
use seedlog_raft::{Node, ProposeError, QuorumDiskRoom};
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::Command;
use seedlog_state::cleaner::ErasureChange;
use seedlog_state::topics::{PartitionState, Topics};
use std::sync::Arc;

/// Checks that half of the extents stay free after all live records are relocated. Ordinary relocations need them.
///
/// # Errors
/// If they would not.
pub fn check_erasure_extents(node: &Node) -> Result<(), TooFewExtents> {
    let topics = node.applied().state.topics.clone();
    let live_bytes = node.monitor().live_bytes();
    let entry_bytes = usual_entry_bytes(node.config(), live_bytes);
    let ahead_bytes = copy_ahead_bytes_max(QuorumDiskRoom::of(node).room_bytes, &topics);
    let segments = live_bytes.div_ceil(node.monitor().segment_bytes()).max(1);

    let extents_of = |partition: &PartitionState| {
        let extent_bytes = (partition.kept_bytes / segments).max(ahead_bytes).min(entry_bytes);
        partition.kept_bytes.div_ceil(extent_bytes.max(1))
    };
    let needed = topics.partitions().map(extents_of).sum();
    let allowed = node.config().limits.extents as u64 / 2;
    if needed <= allowed { Ok(()) } else { Err(TooFewExtents { needed, allowed }) }
}

/// How far an erasure copies ahead in one partition. All partitions together leave half of the room to producers.
pub(super) fn copy_ahead_bytes_max(room_bytes: u64, topics: &Topics) -> u64 {
    room_bytes / 2 / (topics.created_partition_count() as u64 + 1)
}

pub(super) struct ErasureScheduler {
    node: Node,
    status: Arc<BrokerStatus>,
    next_check_at: Instant,
}

impl ErasureScheduler {
    pub fn new(node: Node, status: Arc<BrokerStatus>) -> ErasureScheduler {
        ErasureScheduler { node, status, next_check_at: clock::now() }
    }

    /// Ends an erasure that all members have completed, or begins one that is due.
    pub async fn check(&mut self, compactor: &mut Compactor) -> Result<(), ProposeError> {
        let (erasures, now_ms) = self.node.monitor().erasures();
        let first_index = self.node.log_reader().first_index();
        let is_relocated = erasures.running.is_some_and(|running| running.deletions.end_index <= first_index);
        // An erasure that only waits for a member must not delay the next one on the others.
        let may_begin = erasures.is_due(now_ms)
            && (erasures.running.is_none() || is_relocated || erasures.waiting.is_some_and(|it| it.is_requested));
        if !may_begin {
            self.forget_obstacle();
        }
        if !(may_begin || is_relocated) || clock::now() < self.next_check_at {
            return Ok(());
        }

        let logs = self.node.monitor().member_logs(0).await;
        self.next_check_at = clock::now() + self.node.config().retention_check / 2;
        let starts = logs.iter().filter_map(|(_, log)| log.map(|log| log.start));
        let Some(start) = starts.min_by_key(|start| start.first_index) else { return Ok(()) };

        let purged = erasures.after_purge(start);
        let has_ended = purged.running != erasures.running;
        let is_postponed = purged.is_due(now_ms) != erasures.is_due(now_ms);
        if (has_ended || is_postponed) && logs.iter().all(|(_, log)| log.is_some()) {
            self.commit(ErasureChange::NotePurge(start)).await?;
            if has_ended {
                tracing::info!("all members have erased the deleted records");
            }
        } else if may_begin && !is_postponed {
            let obstacle = check_erasure_extents(&self.node).err();
            *self.status.erasure_obstacle.lock() = obstacle;
            if obstacle.is_none() && compactor.has_swept() {
                // The running pass holds records that may have been deleted since it read them.
                compactor.reset();
                self.commit(ErasureChange::Begin).await?;
                tracing::info!(is_requested = erasures.is_requested(), "began to erase the deleted records");
            }
        }
        Ok(())
    }

    pub fn forget_obstacle(&self) {
        *self.status.erasure_obstacle.lock() = None;
    }

    /// Only as the leader: a forwarded command would not fall between the steps of the new leader's cleaner.
    async fn commit(&self, change: ErasureChange) -> Result<(), ProposeError> {
        propose_all(&self.node, vec![Command::Erasure(change).encode()]).await
    }
}
