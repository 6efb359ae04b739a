//! Tracks when this node last heard from each other node, and what that node reported.
//!
//! Append requests and responses carry health information in both directions: [`LeaderHints`] and [`FollowerReport`].
//! The readiness checks are based on what is recorded here. All times come from the monotonic clock.

use super::apply_lag::ApplyLagDetector;
use crate::types::Vote;
use seedlog_api::raft_v1::{AppendResponse, NoSpace};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

#[derive(Clone)]
pub struct ContactTracker {
    inner: Arc<Mutex<ContactState>>,
}

struct ContactState {
    /// The silence of a node that was never heard counts from here.
    started_at: Instant,
    /// By node: the time of its last response to a call of this node.
    responses: BTreeMap<NodeId, Instant>,
    /// The last request of the newest leader.
    leader: Option<LastLeaderRequest>,
    /// The leader that does not respond to this node's pings, although its requests arrive.
    unreachable_leader: Option<Vote>,
    /// By follower: what its last response said.
    reports: BTreeMap<NodeId, FollowerReport>,
    /// By follower: the bytes of entries and snapshots that it has acknowledged recently.
    copied_bytes: BTreeMap<NodeId, u64>,
    hints: LeaderHints,
    apply_lag: ApplyLagDetector,
}

/// What a follower says about itself. The fields are those of [`AppendResponse`].
#[derive(Debug, Clone, Copy)]
pub struct FollowerReport {
    pub no_space: Option<NoSpace>,
    pub cannot_call: bool,
    pub disk_stalled: bool,
}

/// What this node tells its followers while it leads.
#[derive(Debug, Clone, Default)]
pub struct LeaderHints {
    /// The voters that do not respond, if the others are not a majority.
    pub missing: Vec<NodeId>,
    /// The members that take no entries: see `AppendRequest.stuck` in raft.proto.
    pub stuck: BTreeSet<NodeId>,
    /// How far the clocks of a majority of the voters are ahead of this node's clock.
    pub majority_ahead_ms: Option<i64>,
    /// This node refuses new records because of the disks of its followers. They may store the earlier records in their
    /// reserve, so that a trim can follow.
    pub use_reserve: bool,
}

/// What a leader's last request says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastLeaderRequest {
    pub leader: Vote,
    pub at: Instant,
    /// The voters that do not respond to the leader, if the others are not a majority.
    pub missing: Vec<NodeId>,
    /// As [`LeaderHints::stuck`].
    pub stuck: BTreeSet<NodeId>,
    /// How far this node's clock is ahead of the clocks of a majority of the voters, if the leader knows them.
    pub ahead_ms: Option<i64>,
}

impl ContactTracker {
    pub fn new() -> ContactTracker {
        let inner = ContactState {
            started_at: clock::now(),
            responses: BTreeMap::new(),
            leader: None,
            unreachable_leader: None,
            reports: BTreeMap::new(),
            copied_bytes: BTreeMap::new(),
            hints: LeaderHints::default(),
            apply_lag: ApplyLagDetector::default(),
        };
        ContactTracker { inner: Arc::new(Mutex::new(inner)) }
    }

    fn lock(&self) -> MutexGuard<'_, ContactState> {
        self.inner.lock()
    }

    /// Notes that the node has responded to a call.
    pub fn note_response(&self, node_id: NodeId) {
        self.lock().responses.insert(node_id, clock::now());
    }

    /// Whether any node has responded to a call of this process. That proves that peers accept its certificate.
    pub fn has_reached_a_peer(&self) -> bool {
        !self.lock().responses.is_empty()
    }

    /// Notes that a follower has responded, and what it says about itself.
    pub fn note_report(&self, node_id: NodeId, response: &AppendResponse) {
        let AppendResponse { no_space, cannot_call, disk_stalled, .. } = *response;
        let mut inner = self.lock();
        inner.reports.insert(node_id, FollowerReport { no_space, cannot_call, disk_stalled });
        inner.responses.insert(node_id, clock::now());
    }

    /// Notes that a follower has acknowledged entries, or a piece of a snapshot.
    pub fn note_copied(&self, node_id: NodeId, bytes: usize) {
        *self.lock().copied_bytes.entry(node_id).or_default() += bytes as u64;
    }

    /// The bytes that each follower has acknowledged since the last call.
    pub fn take_copied_bytes(&self) -> BTreeMap<NodeId, u64> {
        std::mem::take(&mut self.lock().copied_bytes)
    }

    /// The followers whose last response said that their disk is full.
    pub fn full_followers(&self) -> BTreeMap<NodeId, NoSpace> {
        self.lock().reports.iter().filter_map(|(node_id, report)| Some((*node_id, report.no_space?))).collect()
    }

    /// The followers whose last report satisfies the predicate `wanted`.
    pub fn followers_reporting(&self, wanted: impl Fn(&FollowerReport) -> bool) -> BTreeSet<NodeId> {
        self.lock().reports.iter().filter(|(_, report)| wanted(report)).map(|(node_id, _)| *node_id).collect()
    }

    /// Records a request from `leader`, unless a leader of a later term has been heard.
    pub fn note_leader(&self, leader: Vote, missing: Vec<NodeId>, stuck: BTreeSet<NodeId>, ahead_ms: Option<i64>) {
        let mut inner = self.lock();
        let term = |vote: &Vote| vote.leader_id.term;
        if inner.leader.as_ref().is_none_or(|before| term(&before.leader) <= term(&leader)) {
            inner.leader = Some(LastLeaderRequest { leader, at: clock::now(), missing, stuck, ahead_ms });
        }
    }

    /// The last request of the newest leader, if it is not older than `timeout`.
    pub fn recent_leader_request(&self, timeout: Duration) -> Option<LastLeaderRequest> {
        self.lock().leader.clone().filter(|last| last.at.elapsed() <= timeout)
    }

    /// See [`ApplyLagDetector::note`].
    pub fn note_committed(&self, committed: Option<u64>, applied: Option<u64>, timeout: Duration) {
        self.lock().apply_lag.note(committed, applied, clock::now(), timeout);
    }

    pub fn is_behind(&self, applied: Option<u64>, timeout: Duration) -> bool {
        self.lock().apply_lag.is_behind(applied, clock::now(), timeout)
    }

    pub fn has_fallen_behind(&self) -> bool {
        self.lock().apply_lag.has_fallen_behind()
    }

    pub fn set_unreachable(&self, leader: Option<Vote>) {
        self.lock().unreachable_leader = leader;
    }

    /// Whether this node's calls do not reach the newest leader.
    pub fn is_leader_unreachable(&self) -> bool {
        let inner = self.lock();
        inner.leader.as_ref().is_some_and(|last| inner.unreachable_leader == Some(last.leader))
    }

    /// Whether the node has not responded for longer than `timeout`. A node that follows a leader calls no other node,
    /// so this time begins at the leader's last request.
    pub fn is_silent(&self, node_id: NodeId, timeout: Duration) -> bool {
        self.silence(node_id) > timeout
    }

    /// For how long the node has not responded, as [`ContactTracker::is_silent`] counts it.
    pub fn silence(&self, node_id: NodeId) -> Duration {
        let inner = self.lock();
        let last = inner.responses.get(&node_id).copied().max(inner.leader.as_ref().map(|last| last.at));
        last.unwrap_or(inner.started_at).elapsed()
    }

    pub fn set_hints(&self, hints: LeaderHints) {
        self.lock().hints = hints;
    }

    pub fn hints(&self) -> LeaderHints {
        self.lock().hints.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Long enough for a busy machine to come back to the test.
    const TIMEOUT: Duration = Duration::from_millis(500);
    const LONGER: Duration = Duration::from_millis(600);

    #[tokio::test]
    async fn a_node_is_silent_when_neither_it_nor_a_leader_was_heard_for_long_enough() {
        let contact = ContactTracker::new();
        assert!(!contact.is_silent(NodeId(2), TIMEOUT));
        clock::sleep(LONGER).await;
        contact.note_response(NodeId(3));
        assert!(contact.is_silent(NodeId(2), TIMEOUT) && !contact.is_silent(NodeId(3), TIMEOUT));
        contact.note_leader(Vote::new_committed(4, NodeId(3)), vec![], BTreeSet::new(), None);
        assert!(!contact.is_silent(NodeId(2), TIMEOUT));
    }

    #[tokio::test]
    async fn only_the_newest_leader_is_heard_and_only_for_a_while() {
        let contact = ContactTracker::new();
        let heard = |contact: &ContactTracker| {
            contact.recent_leader_request(TIMEOUT).map(|last| (last.leader.leader_id.term, last.missing))
        };
        assert_eq!(heard(&contact), None);
        contact.note_leader(Vote::new_committed(4, NodeId(3)), vec![], BTreeSet::new(), None);
        contact.note_leader(Vote::new_committed(3, NodeId(2)), vec![NodeId(1)], BTreeSet::new(), None);
        assert_eq!(heard(&contact), Some((4, vec![])));
        contact.note_leader(Vote::new_committed(4, NodeId(3)), vec![NodeId(1)], BTreeSet::new(), None);
        assert_eq!(heard(&contact), Some((4, vec![NodeId(1)])));
        clock::sleep(LONGER).await;
        assert_eq!(heard(&contact), None);
    }
}
