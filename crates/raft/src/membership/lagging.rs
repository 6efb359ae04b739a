//! Decides for which lagging member the leader waits before it rewrites or purges records.
//!
//! A member must also copy all that relocation and compaction append, and a purge makes it start over with a snapshot.
//! So the leader postpones both while a member is catching up. A member that is too slow to catch up delays nothing.

use crate::monitor::status::Role;
use crate::node::Node;
use seedlog_runtime::clock;
use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, VecDeque};

// The following durations are numbers of checks. Checks are `retention_check` apart, one second by default.

/// A member lags if it lacks an entry that was applied this long ago.
const LAG_CHECKS: usize = 5;
/// A member has caught up when it has been up to date for this long. That leaves time for its promotion.
const SETTLE_CHECKS: u32 = 3;
/// The leader waits this long before it judges a member's speed, and for each acknowledgement.
const GRACE_CHECKS: u32 = 20;
/// The measured bytes are halved this often, so that they stand for about the last minute.
const HALF_LIFE_CHECKS: u32 = 30;

/// A member that is catching up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AwaitedMember {
    pub node_id: NodeId,
    /// The first entry that it lacks.
    pub next_index: u64,
}

/// The measurements since a member began to lag.
#[derive(Default)]
struct LagStats {
    checks: u32,
    checks_without_progress: u32,
    checks_up_to_date: u32,
    copied_bytes: u64,
    client_bytes: u64,
}

impl LagStats {
    /// Adds what the member has acknowledged and the clients have written since the last check.
    fn add(&mut self, copied_bytes: u64, client_bytes: u64, is_up_to_date: bool) {
        self.checks += 1;
        self.checks_without_progress = if copied_bytes == 0 { self.checks_without_progress + 1 } else { 0 };
        self.checks_up_to_date = if is_up_to_date { self.checks_up_to_date + 1 } else { 0 };
        if self.checks.is_multiple_of(HALF_LIFE_CHECKS) {
            self.copied_bytes /= 2;
            self.client_bytes /= 2;
        }
        self.copied_bytes += copied_bytes;
        self.client_bytes += client_bytes;
    }

    /// Whether the member is expected to catch up: it copies more than 1.5 times as fast as the clients write, or is
    /// still in its grace period. The factor leaves a margin, so that a member that is twice as fast always qualifies.
    fn is_shrinking(&self) -> bool {
        let is_fast = self.copied_bytes > self.client_bytes / 2 * 3 && self.checks_without_progress < GRACE_CHECKS;
        is_fast || self.checks < GRACE_CHECKS
    }
}

#[derive(Default)]
struct LagTracker {
    /// The applied indexes at the last checks, the oldest first.
    applied: VecDeque<Option<u64>>,
    lags: BTreeMap<NodeId, LagStats>,
}

impl LagTracker {
    /// Returns the member that is furthest behind, among those that are catching up.
    fn check(&mut self, node: &Node) -> Option<AwaitedMember> {
        let status = node.monitor().status();
        let client_bytes = node.group.proposer.take_client_bytes();
        let copied_bytes = node.peers().contact().take_copied_bytes();
        if status.role != Role::Leader {
            *self = LagTracker::default();
            return None;
        }

        let recent_index = self.applied.back().copied().flatten();
        let old_index = if self.applied.len() == LAG_CHECKS { self.applied.pop_front().flatten() } else { None };
        self.applied.push_back(status.applied_index);

        let first_index = node.log_reader().first_index();
        let full = node.peers().contact().full_followers();
        let mut earlier = std::mem::take(&mut self.lags);
        let mut awaited = Vec::new();
        for member in &status.members {
            let node_id = member.node_id;
            let next_index = member.matched_index.map_or(0, |index| index + 1);
            let can_copy = node.monitor().is_reachable(node_id) && !full.contains_key(&node_id);
            // A new leader does not know yet how far its followers are.
            let needs_snapshot = next_index < first_index && recent_index.is_some();
            let lags = needs_snapshot || member.matched_index < old_index || earlier.contains_key(&node_id);
            if node_id == status.node_id || !can_copy || !lags {
                continue;
            }

            let mut lag = earlier.remove(&node_id).unwrap_or_default();
            let is_up_to_date = member.matched_index >= recent_index && !needs_snapshot;
            lag.add(copied_bytes.get(&node_id).copied().unwrap_or(0), client_bytes, is_up_to_date);
            if lag.checks_up_to_date >= SETTLE_CHECKS {
                continue;
            }
            if lag.is_shrinking() {
                awaited.push(AwaitedMember { node_id, next_index });
            }
            self.lags.insert(node_id, lag);
        }
        awaited.into_iter().min_by_key(|member| member.next_index)
    }
}

/// Updates [`Node::awaited_member`] periodically. The caller drops this future when the node stops.
pub(crate) async fn run(node: Node) {
    let mut tracker = LagTracker::default();
    loop {
        clock::sleep(node.config().retention_check).await;
        let awaited = tracker.check(&node);
        node.group.membership.awaited_member.send_if_modified(|known| std::mem::replace(known, awaited) != awaited);
    }
}

impl Node {
    /// The member for which this leader postpones rewrites and purges.
    pub fn awaited_member(&self) -> Option<AwaitedMember> {
        *self.group.membership.awaited_member.borrow()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_waits_only_while_a_member_gains_on_the_clients() {
        let mut lag = LagStats::default();
        for (situation, checks, copied_bytes, client_bytes, waits) in [
            ("starting", GRACE_CHECKS - 1, 0, 1_000, true),
            ("as fast as the clients", 60, 1_000, 1_000, false),
            ("twice as fast", 60, 2_000, 1_000, true),
            ("stuck in an idle cluster", GRACE_CHECKS, 0, 0, false),
        ] {
            for _ in 0..checks {
                lag.add(copied_bytes, client_bytes, false);
            }
            assert_eq!(lag.is_shrinking(), waits, "{situation}");
        }
    }
}
