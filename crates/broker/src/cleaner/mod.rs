//! The cleaner: the leader's task that rewrites records to free disk space.
//!
//! `relocation.rs` moves live records out of old segments, and `compaction/` removes overwritten records. The two
//! alternate in one task, because a compaction entry makes the state machine refuse any relocation of the same
//! partition that is in progress. `erasure.rs` makes relocation remove deleted records by a deadline. When there is
//! nothing to free, `gathering.rs` relocates quiet partitions so that they replay fast.

pub(crate) mod compaction;
pub(crate) mod entry_size;
pub(crate) mod erasure;
pub(crate) mod gathering;
pub(crate) mod held_back;
mod propose;
pub(crate) mod relocation;

use crate::cleaner::compaction::Compactor;
use crate::cleaner::erasure::ErasureScheduler;
use crate::cleaner::gathering::Gatherer;
use crate::cleaner::relocation::{RelocationOutcome, Relocator};
use crate::status::BrokerStatus;
use seedlog_raft::{AppliedSummary, KnownLeader, Node};
use seedlog_runtime::{clock, select};
use std::sync::Arc;

/// Runs the cleaner whenever this node is the leader. Never returns; the caller drops the future when the node stops.
pub async fn run(node: Node, status: Arc<BrokerStatus>) {
    let mut freed = node.watch_freed();
    let mut relocator = Relocator::new(node.clone());
    let mut compactor = Compactor::new(node.clone(), status.clone());
    let mut erasure = ErasureScheduler::new(node.clone(), status.clone());
    let mut gatherer = Gatherer::new(node.clone(), status.clone());
    let has_work = |applied: &AppliedSummary| applied.kept_records > 0 || applied.has_pending_erasure;

    loop {
        drop(freed.borrow_and_update());
        let leads = node.known_leader() == KnownLeader::ThisNode && node.monitor().is_ready();
        if !leads {
            status.held_back.send(None);
            relocator.forget_live_bytes();
            compactor.reset();
            erasure.forget_obstacle();
            gatherer.reset();
        } else {
            if let Err(error) = erasure.check(&mut compactor).await {
                tracing::debug!(%error, "cannot begin or end an erasure now; trying again");
            }
            if take_turns(&node, &status, &mut relocator, &mut compactor).await {
                continue;
            }
            gatherer.step().await;
        }

        if !has_work(&node.progress().now()) {
            status.held_back.send(None);
            compactor.reset();
            erasure.forget_obstacle();
            node.progress().wait_for(has_work).await;
        }
        select! {
            _ = freed.changed() => {}
            () = clock::sleep(gatherer.pause()) => {}
        }
    }
}

/// Runs one relocation step, and then gives compaction a time slice. Returns whether either had work.
async fn take_turns(node: &Node, status: &BrokerStatus, relocator: &mut Relocator, compactor: &mut Compactor) -> bool {
    let began = clock::now();
    let step = relocator.step(compactor).await.unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot relocate records now; trying again");
        RelocationOutcome::Idle
    });
    let has_relocated = matches!(step, RelocationOutcome::Relocated);
    let held_back = if let RelocationOutcome::HeldBack(report) = step { Some(report) } else { None };
    status.held_back.send(held_back.or_else(|| compactor.held_back()).or_else(|| relocator.oversize()));

    // While both have work, each gets about half of the time.
    let time_slice = if has_relocated { began.elapsed() } else { node.config().retention_check };
    let has_compacted = compactor.work_for(time_slice).await;
    if has_compacted {
        relocator.forget_live_bytes();
    }
    has_relocated || has_compacted
}
