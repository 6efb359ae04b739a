//! Background tasks that transfer the leadership away from a leader that cannot do its job. There are five cases:
//!
//! - Its disk is full, and another voter has free space.
//! - Its log is damaged, and the repair does not finish quickly.
//! - Its disk is stalled, and the other voters form a majority without it.
//! - Its disk falls behind those of the other voters, which commit entries without it.
//! - A majority of the voters cannot call it, for example because of a firewall.
//!
//! A leader with a full disk asks each voter for its free space at that moment and remembers nothing. If no voter has
//! space, the leadership stays, so that full nodes do not pass it around. After each attempt there is a pause.

use crate::error::ChangeError;
use crate::leader::KnownLeader;
use crate::monitor::status::{Member, Role, Status};
use crate::node::Node;
use crate::storage::reserve::WritePurpose;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{blocking, clock, select};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a leader keeps the leadership while its log is damaged.
const DAMAGE_GRACE_PERIOD: Duration = Duration::from_secs(2);
/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Transfers the leadership when the disk is full. Runs until the node stops.
pub async fn on_full_disk(node: Node) {
    let mut refused = node.group.proposer.watch_disk_full_refusals();
    // Whether the warning that no other voter has space has been logged.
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
            () = clock::sleep(RETRY_DELAY) => {}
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

        let is_still_damaged = select! {
            _ = node.stopped() => return,
            repaired = damaged.wait_for(Option::is_none) => match repaired {
                Ok(_) => false,
                Err(_) => return,
            },
            () = clock::sleep_until(since + DAMAGE_GRACE_PERIOD) => true,
        };
        if is_still_damaged {
            transfer_from_damaged_log(&node).await;
            select! {
                _ = node.stopped() => return,
                () = clock::sleep(RETRY_DELAY) => {}
            }
        }
    }
}

/// Transfers the leadership while the disk is stalled or far behind, or while the voters cannot call this node. Runs
/// until the node stops.
pub async fn on_slow_disk_or_firewall(node: Node) {
    let mut was_stalled = false;
    let mut disk_lag = DiskLag::default();
    let mut pause = node.config().heartbeat;
    loop {
        select! {
            _ = node.stopped() => return,
            () = clock::sleep(pause) => {}
        }
        pause = node.config().heartbeat;
        let stalled = node.monitor().check_disk().err();
        let is_stalled = stalled.is_some();
        // Two checks in a row must fail, because a pause of the process can make a single one fail.
        node.group.readiness.is_disk_stalled.store(was_stalled && is_stalled, Ordering::Relaxed);
        match (was_stalled, stalled) {
            (false, Some(stalled)) => tracing::error!("{stalled}"),
            (true, None) => tracing::info!("the disk is no longer stalled"),
            (true, Some(_)) => {
                select! {
                    _ = node.stopped() => return,
                    () = transfer_from_stalled_disk(&node) => {}
                }
                pause = RETRY_DELAY;
            }
            (false, None) if node.monitor().is_unreachable_for_a_majority() => {
                tracing::warn!("most voters hear this leader, but cannot call it: transferring the leadership");
                transfer_or_warn(&node, None).await;
                pause = RETRY_DELAY;
            }
            // Retention, relocation and compaction wait this long for the leader's disk, and would never run again.
            (false, None) if disk_lag.measure(&node) > node.config().leader_wait_max => {
                tracing::warn!("this leader's disk cannot keep up with the other voters: transferring the leadership");
                transfer_or_warn(&node, None).await;
                pause = RETRY_DELAY;
            }
            (false, None) => {}
        }
        was_stalled = is_stalled;
    }
}

/// Follows one applied entry at a time, until it is on the leader's disk.
#[derive(Default)]
struct DiskLag {
    index_and_start: Option<(u64, Instant)>,
}

impl DiskLag {
    /// How long the entry has been waiting. Zero on a follower.
    fn measure(&mut self, node: &Node) -> Duration {
        let durable_end = node.log_store().shared().durable_end();
        let leads = node.known_leader() == KnownLeader::ThisNode;
        let is_waiting = |(index, _): &(u64, Instant)| leads && *index >= durable_end;
        let newest = node.applied().last.map(|last| (last.index, clock::now()));
        self.index_and_start = self.index_and_start.filter(is_waiting).or(newest.filter(is_waiting));
        self.index_and_start.map_or(Duration::ZERO, |(_, start)| start.elapsed())
    }
}

/// Offers the leadership to each voter that has all entries. A stalled leader accepts no new entries, so the other
/// voters soon catch up.
async fn transfer_from_stalled_disk(node: &Node) {
    let status = node.monitor().status();
    if status.role != Role::Leader || !node.monitor().can_others_elect().await {
        return;
    }

    for Member { node_id, .. } in caught_up_voters(&status) {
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

    let Some(Member { node_id, .. }) = caught_up_voters(&status).into_iter().next() else {
        tracing::info!("this leader's log is damaged, and no other voter has the whole log");
        return;
    };
    tracing::warn!(to = %node_id, "this leader's log is damaged: transferring the leadership");
    transfer_or_warn(node, Some(node_id)).await;
}

async fn transfer_from_full_disk(node: &Node, has_warned: &mut bool) {
    // A leader must have space for at least one call of the largest size.
    let wanted_bytes = node.config().produce_bytes_max as u64;
    // There may be free space again, or another leader.
    if node.monitor().status().role != Role::Leader
        || node.disk_space().reserve(WritePurpose::Records, wanted_bytes).await.is_ok()
    {
        *has_warned = false;
        return;
    }

    for Member { node_id, rpc_addr, .. } in caught_up_voters(&node.monitor().status()) {
        match node.peers().free_record_bytes(node_id, &rpc_addr).await {
            Ok(free) if free >= wanted_bytes => {
                tracing::warn!(
                    to = %node_id,
                    "this leader's disk is full: transferring the leadership"
                );
                transfer_or_warn(node, Some(node_id)).await;
                return;
            }
            Ok(free) => tracing::debug!(%node_id, free, "this voter's disk is full, too"),
            Err(error) => {
                tracing::debug!(%node_id, %error, "this voter did not report its free space")
            }
        }
    }
    if !std::mem::replace(has_warned, true) {
        tracing::warn!("this leader's disk is full, and no voter with the whole log reports free space");
    }
}

async fn transfer_or_warn(node: &Node, to: Option<NodeId>) {
    if let Err(error) = node.membership().transfer_here(to).await {
        tracing::warn!(%error, "the leadership transfer failed");
    }
}

/// The voters that have all entries of the leader. No other voter could win the election.
fn caught_up_voters(status: &Status) -> Vec<Member> {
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
