//! The leader's task that rewrites records: `relocation.rs` frees old segments, and `compaction/` removes overwritten
//! records. They take turns, because a compaction makes the state machine refuse the relocations that are in progress.

use crate::compaction::Compactor;
use crate::leader::Leading;
use crate::node::Node;
use crate::relocation::{Relocator, Step};
use seedlog_runtime::{clock, select};

/// The caller drops this future when the node stops.
pub async fn run(node: Node) {
    let mut freed = node.group.freed.subscribe();
    let mut relocator = Relocator::new(node.clone());
    let mut compactor = Compactor::new(node.clone());

    loop {
        drop(freed.borrow_and_update());
        let leads = node.leader_now() == Leading::ThisNode && node.monitor().is_ready();
        if !leads {
            node.group.held_back.send(None);
            relocator.forget_live_bytes();
            compactor.reset();
        } else if take_turns(&node, &mut relocator, &mut compactor).await {
            continue;
        }

        if node.progress().now().kept_records == 0 {
            node.group.held_back.send(None);
            compactor.reset();
            node.progress().wait_for(|applied| applied.kept_records > 0).await;
        }
        select! {
            _ = freed.changed() => {}
            () = clock::sleep(node.config().retention_check) => {}
        }
    }
}

/// Returns whether there was work.
async fn take_turns(node: &Node, relocator: &mut Relocator, compactor: &mut Compactor) -> bool {
    let began = clock::now();
    let step = relocator.step(compactor).await.unwrap_or_else(|error| {
        tracing::debug!(%error, "cannot relocate records now; trying again");
        Step::Idle(None)
    });
    let has_relocated = matches!(step, Step::Relocated);
    let held_back = if let Step::Idle(held_back) = step { held_back } else { None };
    node.group.held_back.send(held_back.or_else(|| compactor.held_back()).or_else(|| relocator.oversize()));

    // While both have work, each gets about half of the time.
    let turn = if has_relocated { began.elapsed() } else { node.config().retention_check };
    let has_compacted = compactor.work_for(turn).await;
    if has_compacted {
        relocator.forget_live_bytes();
    }
    has_relocated || has_compacted
}
