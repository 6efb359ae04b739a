//! A leader with a full disk transfers its leadership to a voter with free space. A leader with a damaged log transfers
//! it to a voter with the whole log, unless the repair is quick. A leader whose disk finishes no write does the same if
//! the other voters are a majority without it, and so does a leader that a majority cannot call.
//!
//! A leader with a full disk asks each voter for its free space at that moment and remembers nothing. If no voter has
//! space, the leadership stays, so that full nodes do not pass it around. After each attempt there is a pause.

use crate::error::ChangeError;
use crate::monitor::status::{Member, Role, Status};
use crate::node::Node;
use crate::storage::reserve::Purpose;
use seedlog_runtime::{blocking, clock, select};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a leader keeps the leadership while its log is damaged.
const DAMAGED_MAX: Duration = Duration::from_secs(2);
/// The pause between two attempts.
const PAUSE: Duration = Duration::from_secs(2);

/// Transfers the leadership when the disk is full. Runs until the node stops.
pub async fn on_full_disk(node: Node) {
    let mut refused = node.group.proposer.watch_disk_full_refusals();
    // Whether the log says that no other voter has space.
    let mut has_warned = false;
    loop {
        select! {
            _ = node.stopped() => return,
            changed = refused.changed() => if changed.is_err() {
                return;
            },
        }
        refused.borrow_and_update();
        select! {
            _ = node.stopped() => return,
            () = transfer_from_full_disk(&node, &mut has_warned) => {}
        }

        select! {
            _ = node.stopped() => return,
            () = clock::sleep(PAUSE) => {}
        }
    }
}

/// Transfers the leadership when the log stays damaged: a leader may have to send or apply the lost entries. Runs until
/// the node stops.
pub async fn on_damage(node: Node) {
    let mut damaged = node.log_store().repair_queue().damaged_since();
    loop {
        let since = select! {
            _ = node.stopped() => return,
            damaged = damaged.wait_for(Option::is_some) => match damaged {
                Ok(since) => since.expect("it was waited for"),
                Err(_) => return,
            },
        };

        let late = select! {
            _ = node.stopped() => return,
            repaired = damaged.wait_for(Option::is_none) => match repaired {
                Ok(_) => false,
                Err(_) => return,
            },
            () = clock::sleep_until(since + DAMAGED_MAX) => true,
        };
        if late {
            transfer_from_damaged_log(&node).await;
            select! {
                _ = node.stopped() => return,
                () = clock::sleep(PAUSE) => {}
            }
        }
    }
}

/// Transfers the leadership while the disk is stalled, or while the voters cannot call this node. Runs until the node
/// stops.
pub async fn on_stall_or_firewall(node: Node) {
    let mut was_stalled = false;
    let mut pause = node.config().heartbeat;
    loop {
        select! {
            _ = node.stopped() => return,
            () = clock::sleep(pause) => {}
        }
        pause = node.config().heartbeat;
        let stalled = node.monitor().check_disk().err();
        let is_stalled = stalled.is_some();
        // A process that was stopped for a while sees a stalled disk only once.
        node.group.readiness.is_disk_stalled.store(was_stalled && is_stalled, Ordering::Relaxed);
        match (was_stalled, stalled) {
            (false, Some(stalled)) => tracing::error!("{stalled}"),
            (true, None) => tracing::info!("the disk is no longer stalled"),
            (true, Some(_)) => {
                select! {
                    _ = node.stopped() => return,
                    () = transfer_from_stalled_disk(&node) => {}
                }
                pause = PAUSE;
            }
            (false, None) if node.monitor().is_unreachable_for_a_majority() => {
                tracing::warn!("most voters hear this leader, but cannot call it: transferring the leadership");
                if let Err(error) = node.membership().transfer_here(None).await {
                    tracing::warn!(%error, "the leadership transfer failed");
                }
                pause = PAUSE;
            }
            (false, None) => {}
        }
        was_stalled = is_stalled;
    }
}

/// The stalled leader accepts no more entries, so the other voters soon have all of them.
async fn transfer_from_stalled_disk(node: &Node) {
    let status = node.monitor().status();
    if status.role != Role::Leader || !node.monitor().can_others_elect().await {
        return;
    }

    for Member { node_id, .. } in caught_up(&status) {
        match node.membership().transfer_here(Some(node_id)).await {
            // This leader does not learn of its successor before its disk has saved the vote.
            Ok(()) | Err(ChangeError::Unknown { .. } | ChangeError::OtherLeads { .. }) => return,
            Err(error) => tracing::debug!(%error, "this voter does not take over from the stalled leader"),
        }
    }
}

async fn transfer_from_damaged_log(node: &Node) {
    let status = node.monitor().status();
    if status.role != Role::Leader {
        return;
    }

    let Some(Member { node_id, .. }) = caught_up(&status).into_iter().next() else {
        tracing::info!("this leader's log is damaged, and no other voter has the whole log");
        return;
    };
    tracing::warn!(to = format!("{node_id:016x}"), "this leader's log is damaged: transferring the leadership");
    if let Err(error) = node.membership().transfer_here(Some(node_id)).await {
        tracing::warn!(%error, "the leadership transfer failed");
    }
}

async fn transfer_from_full_disk(node: &Node, has_warned: &mut bool) {
    // There may be free space again, or another leader.
    if node.monitor().status().role != Role::Leader
        || node.disk_space().reserve(Purpose::Records, node.config().produce_bytes_max as u64).await.is_ok()
    {
        *has_warned = false;
        return;
    }

    // The new leader must have space for at least one call of the largest size.
    let wanted = node.config().produce_bytes_max as u64;
    for Member { node_id, rpc_addr, .. } in caught_up(&node.monitor().status()) {
        match node.peers().free_record_bytes(node_id, &rpc_addr).await {
            Ok(free) if free >= wanted => {
                tracing::warn!(
                    to = format!("{node_id:016x}"),
                    "this leader's disk is full: transferring the leadership"
                );
                if let Err(error) = node.membership().transfer_here(Some(node_id)).await {
                    tracing::warn!(%error, "the leadership transfer failed");
                }
                return;
            }
            Ok(free) => tracing::debug!(node_id = format!("{node_id:016x}"), free, "this voter's disk is full, too"),
            Err(error) => {
                tracing::debug!(node_id = format!("{node_id:016x}"), %error, "this voter did not report its free space")
            }
        }
    }
    if !std::mem::replace(has_warned, true) {
        tracing::warn!("this leader's disk is full, and no voter with the whole log reports free space");
    }
}

/// The voters that have all entries of the leader. No other voter could win the election.
fn caught_up(status: &Status) -> Vec<Member> {
    let other_voters = status.members.iter().filter(|member| member.voter && member.node_id != status.node_id);
    other_voters.filter(|member| member.matched_index == status.last_index).cloned().collect()
}

impl Node {
    /// How many bytes of records still fit on this node's disk.
    pub(crate) async fn free_record_bytes(&self) -> u64 {
        let disk_space = self.disk_space().clone();
        blocking(move || disk_space.measure()).await.saturating_sub(self.disk_space().reserve_bytes())
    }
}
