//! Which other nodes respond, and what a majority of the voters can still do.

use super::rules;
use crate::monitor::Monitor;
use crate::peer::contact::LastLeaderRequest;
use crate::storage::reserve::WritePurpose;
use crate::types::TypeConfig;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{RaftMetrics, ServerState};
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::ids::NodeId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

impl Monitor {
    /// Whether a majority of the voters responds, as far as this node or its leader knows.
    pub fn reaches_majority(&self) -> bool {
        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        self.node.stop_reason().is_none()
            && self.missing_voters(&metrics, self.recent_leader_request(&metrics).as_ref()).is_empty()
    }

    /// Whether another node has responded recently.
    pub fn is_reachable(&self, node_id: NodeId) -> bool {
        !self.node.peers().contact().is_silent(node_id, self.node.config().silence_max())
    }

    /// The other voters that can serve reads, as far as this node knows. Empty unless it leads.
    pub fn ready_followers(&self) -> Vec<NodeId> {
        let status = self.status();
        let contact = self.node.peers().contact();
        let troubled = contact.followers_reporting(|it| it.cannot_call || it.disk_stalled || it.no_space.is_some());
        let caught_up = status.members.iter().filter(|it| it.voter && it.matched_index >= Some(status.caught_up_index));
        let is_ready = |id: &NodeId| *id != status.node_id && self.is_reachable(*id) && !troubled.contains(id);
        caught_up.map(|member| member.node_id).filter(is_ready).collect()
    }

    /// For how long another node has not responded to this leader. `None` if it is reachable.
    pub fn unreachable_for(&self, node_id: NodeId) -> Option<Duration> {
        (!self.is_reachable(node_id)).then(|| self.node.peers().contact().silence(node_id))
    }

    /// The voters that do not respond; empty if the others are a majority. A follower calls no other voters, so it
    /// relies on the request of its leader.
    pub(super) fn missing_voters(
        &self,
        metrics: &RaftMetrics<TypeConfig>,
        leader_request: Option<&LastLeaderRequest>,
    ) -> Vec<NodeId> {
        if let Some(request) = leader_request {
            return request.missing.clone();
        }
        let silent = self.silent_voters(metrics);
        if is_majority_without(metrics, &silent) { Vec::new() } else { silent.into_iter().collect() }
    }

    /// The last request of the leader that this node follows, if it is recent.
    pub(super) fn recent_leader_request(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<LastLeaderRequest> {
        let last = self.node.peers().contact().recent_leader_request(self.node.config().silence_max())?;
        let leader = last.leader.leader_id;
        let is_followed = leader.term == metrics.current_term && Some(leader.voted_for) == metrics.current_leader;
        (is_followed && metrics.state != ServerState::Leader).then_some(last)
    }

    /// Whether the other voters could elect a leader without this node. Asks them, because a voter with a stalled disk
    /// responds to heartbeats, but cannot save a vote.
    pub(crate) async fn can_others_elect(&self) -> bool {
        let status = self.status();
        let mut unable = BTreeSet::from([status.node_id]);
        for voter in status.members.iter().filter(|member| member.voter && member.node_id != status.node_id) {
            let can_vote = self.is_reachable(voter.node_id)
                && self.node.peers().pre_vote(voter.node_id, &voter.rpc_addr, status.term).await.is_ok();
            if !can_vote {
                unable.insert(voter.node_id);
            }
        }
        is_majority_without(&self.node.raft().metrics().borrow_watched(), &unable)
    }

    /// Whether a majority of the voters responds to this leader, and says that its own calls do not reach the leader.
    pub(crate) fn is_unreachable_for_a_majority(&self) -> bool {
        let cannot_call = self.node.peers().contact().followers_reporting(|report| report.cannot_call);
        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        let voters = metrics.membership_config.membership().voter_ids();
        let not_complaining = voters.filter(|voter| !cannot_call.contains(voter) || !self.is_reachable(*voter));
        metrics.state == ServerState::Leader && is_majority_without(&metrics, &not_complaining.collect())
    }

    /// If this leader cannot commit records without followers whose disks are full, returns the report of the limiting
    /// disk: the fullest one within the majority that has the most free space.
    pub(crate) fn blocked_by_full_disks(&self) -> Option<NoSpace> {
        let mut full = self.node.peers().contact().full_followers();
        if full.is_empty() {
            return None;
        }

        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        let silent = self.silent_voters(&metrics);
        full.retain(|node_id, _| self.is_reachable(*node_id));
        let limiting = fullest_disk_in_majority(full, |left_out| is_majority_without(&metrics, &(left_out | &silent)));
        if metrics.state == ServerState::Leader { limiting } else { None }
    }

    /// The other voters that do not respond to this node.
    pub(super) fn silent_voters(&self, metrics: &RaftMetrics<TypeConfig>) -> BTreeSet<NodeId> {
        let contact = self.node.peers().contact();
        let timeout = self.node.config().silence_max();
        let others = metrics.membership_config.membership().voter_ids().filter(|voter| *voter != metrics.id);
        others.filter(|voter| contact.is_silent(*voter, timeout)).collect()
    }
}

/// Adds the `full` disks to the other nodes, those with more room first, and returns the one that completes a majority.
/// `None` if the majority needs none of them, or if all of them are not enough.
fn fullest_disk_in_majority(
    full: BTreeMap<NodeId, NoSpace>,
    is_majority_without: impl Fn(&BTreeSet<NodeId>) -> bool,
) -> Option<NoSpace> {
    let mut missing: BTreeSet<NodeId> = full.keys().copied().collect();
    if is_majority_without(&missing) {
        return None;
    }

    let mut disks = Vec::from_iter(full);
    disks.sort_by_key(|(_, disk)| Reverse(WritePurpose::Freeing.room_bytes(disk.free_bytes, disk.reserve_bytes)));
    for (node_id, disk) in disks {
        missing.remove(&node_id);
        if is_majority_without(&missing) {
            return Some(disk);
        }
    }
    None
}

pub(super) fn is_majority_without(metrics: &RaftMetrics<TypeConfig>, missing: &BTreeSet<NodeId>) -> bool {
    rules::is_majority_without(metrics.membership_config.membership(), missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_the_majority_can_do_without_does_not_count() {
        let full = BTreeMap::from(
            [(1, 10), (2, 30), (3, 20)]
                .map(|(id, free_bytes)| (NodeId(id), NoSpace { free_bytes, ..NoSpace::default() })),
        );
        let needed = |spare| {
            fullest_disk_in_majority(full.clone(), |missing| missing.len() <= spare).map(|disk| disk.free_bytes)
        };
        assert_eq!([3, 2, 1, 0].map(needed), [None, Some(30), Some(20), Some(10)]);
        assert_eq!(fullest_disk_in_majority(full, |_| false), None);
    }
}
