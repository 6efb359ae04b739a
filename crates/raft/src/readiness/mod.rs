//! Determines whether clients can use this node, and if not, why. This file collects the inputs; `rules.rs` decides.
//!
//! openraft's view is not enough: a leader without followers still says that it leads, and a follower still names a
//! leader that is dead. So a node is ready only while a majority of the voters has been heard within
//! [`NodeConfig::silence_max`](crate::NodeConfig): by this node if it leads, else by its leader, whose requests say so.

use crate::error::{ReadError, StoppedBeforeReady};
use crate::leader::KnownLeader;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::peer::contact::{LastLeaderRequest, LeaderHints};
use crate::peer::stuck::StuckFollowerDetector;
use crate::storage::reserve::WritePurpose;
use crate::types::{LogId, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics, ServerState};
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::{clock, select, watch};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(crate) mod founders;
pub(crate) mod restored;
mod rules;

pub use rules::NotReadyReason;
use rules::{LeaderContact, ReadinessInputs};

/// The findings of a node's periodic checks.
pub(crate) struct ReadinessFlags {
    /// The wait for the founders is over; see `founders.rs`.
    has_formed: AtomicBool,
    /// The content of the file `restored` when the node started.
    restored_records: Option<u64>,
    /// Wakes the callers of [`Monitor::out_of_service`](crate::Monitor::out_of_service).
    is_out_of_service: watch::Sender<bool>,
    /// Wakes the callers of [`Monitor::fallen_behind`].
    has_fallen_behind: watch::Sender<bool>,
    /// This node has caught up with a leader since it started or was last out of service.
    has_caught_up: AtomicBool,
    /// This node has been without a leader for longer than an election takes.
    is_leader_silent: AtomicBool,
    /// The disk was stalled at the last two checks. The node reports this to its leader or its followers.
    pub is_disk_stalled: AtomicBool,
    /// A committed membership has included this node, possibly before a restart.
    was_member: AtomicBool,
    /// Another node has reported that the cluster removed this one.
    is_removed: AtomicBool,
}

impl ReadinessFlags {
    pub fn new(was_member: bool, restored_records: Option<u64>) -> ReadinessFlags {
        ReadinessFlags {
            has_formed: AtomicBool::new(false),
            restored_records,
            is_out_of_service: watch::channel(false).0,
            has_fallen_behind: watch::channel(false).0,
            has_caught_up: AtomicBool::new(false),
            is_leader_silent: AtomicBool::new(false),
            is_disk_stalled: AtomicBool::new(false),
            was_member: AtomicBool::new(was_member),
            is_removed: AtomicBool::new(false),
        }
    }
}

impl Monitor {
    /// Returns when clients can use this node: a majority of the voters is reachable, this node knows the leader, and
    /// it has applied an entry of the current term. Then it has also applied all entries that were committed in earlier
    /// terms.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn ready(&self) -> Result<(), StoppedBeforeReady> {
        let mut metrics_watch = self.node.raft().metrics();
        while !self.is_ready() {
            select! {
                reason = self.node.stopped() => return Err(StoppedBeforeReady(reason)),
                changed = metrics_watch.changed() => if changed.is_err() {
                    return Err(StoppedBeforeReady(self.node.stopped().await));
                },
            }
        }
        Ok(())
    }

    /// Whether [`Monitor::ready`] would return at once.
    pub fn is_ready(&self) -> bool {
        self.why_not_ready().is_none()
    }

    /// Whether this node has caught up with a leader since it started or was last out of service.
    pub fn has_caught_up(&self) -> bool {
        self.node.group.readiness.has_caught_up.load(Ordering::Relaxed) || self.is_ready()
    }

    /// Returns when the node is not ready, or has stopped.
    pub async fn unready(&self) {
        // The other metrics change with every record.
        let mut server_metrics = self.node.raft().server_metrics();
        while self.is_ready() {
            select! {
                _ = self.node.stopped() => return,
                changed = server_metrics.changed() => if changed.is_err() {
                    return;
                },
                // A peer may be silent, and openraft does nothing while it waits for a stalled disk.
                () = clock::sleep(self.node.config().heartbeat) => {}
            }
        }
    }

    /// Returns when the node is not ready for a reason that [lasts](NotReadyReason::is_lasting). A reader must not wait
    /// for new records here, because the cluster may continue without this node. Never returns on a node that has no
    /// peers.
    pub async fn out_of_service(&self) -> NotReadyReason {
        let mut flag = self.node.group.readiness.is_out_of_service.subscribe();
        loop {
            // The channel cannot close, because this node has the sender.
            let _ = flag.wait_for(|is_out_of_service| *is_out_of_service).await;
            match self.why_not_ready().filter(NotReadyReason::is_lasting) {
                Some(why) => return why,
                // The flag is set once for each heartbeat.
                None => clock::sleep(self.node.config().heartbeat).await,
            }
        }
    }

    /// Whether this follower knows that it applies the leader's entries seconds late. Its readers must go elsewhere.
    pub fn has_fallen_behind(&self) -> bool {
        *self.node.group.readiness.has_fallen_behind.borrow()
    }

    /// Returns when [`Monitor::has_fallen_behind`] holds.
    pub async fn fallen_behind(&self) -> NotReadyReason {
        // The channel cannot close, because this node has the sender.
        let _ = self.node.group.readiness.has_fallen_behind.subscribe().wait_for(|is_behind| *is_behind).await;
        NotReadyReason::CatchingUp
    }

    /// Whether another node has told this one that the cluster has removed it.
    pub(crate) fn is_removed(&self) -> bool {
        self.node.group.readiness.is_removed.load(Ordering::Relaxed)
    }

    /// Checks that the disk is not stalled.
    ///
    /// # Errors
    /// If the node waits for the disk for so long that this node should not lead.
    pub fn check_disk(&self) -> Result<(), NotReadyReason> {
        match self.disk_stalled_for() {
            Some(timeout) => Err(NotReadyReason::DiskStalled { timeout }),
            None => Ok(()),
        }
    }

    /// The time limit that a disk operation has exceeded, if any.
    fn disk_stalled_for(&self) -> Option<Duration> {
        let log = self.node.log_store().shared();
        let operation_max = self.node.config().disk_operation_max();
        if log.is_writer_io_stalled(operation_max) || self.node.disk_space().is_stalled(operation_max) {
            return Some(operation_max);
        }

        // A read may wait for a thread or decode a checkpoint, and one removal frees a whole segment.
        let call_max = 3 * operation_max;
        log.is_background_io_stalled(call_max).then_some(call_max)
    }

    /// Returns when the disk is stalled, but after 10 s at the earliest. So a read that races this call still succeeds
    /// on a disk of which only the writes hang.
    pub async fn disk_stalled(&self) -> NotReadyReason {
        loop {
            clock::sleep(Duration::from_secs(10)).await;
            if let Err(stalled) = self.check_disk() {
                return stalled;
            }
        }
    }

    /// Why clients cannot use this node. `None` if they can.
    pub fn why_not_ready(&self) -> Option<NotReadyReason> {
        if let Some(why) = self.why_not_replicating() {
            return Some(why);
        }

        // This is not one of the `ReadinessInputs`, because the check has an effect: it can end the wait permanently.
        let missing = self.node.awaited_founders()?;
        Some(NotReadyReason::AwaitingFounders { missing })
    }

    /// All reasons except the wait for the founders, during which the leader must promote learners.
    fn why_not_replicating(&self) -> Option<NotReadyReason> {
        let config = self.node.config();
        let contact = self.node.peers().contact();
        let has_stopped = self.node.stop_reason().is_some();
        let applied = self.node.progress().now().last;
        let is_founding = self.node.pending_founding_level().is_some();
        let is_leader_silent = self.node.group.readiness.is_leader_silent.load(Ordering::Relaxed);

        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        let heard = self.leader_heard(&metrics);
        let leader = match heard {
            Some(_) => LeaderContact::Heard,
            None if metrics.state == ServerState::Leader => LeaderContact::ThisNode,
            None => LeaderContact::NotHeard,
        };

        rules::decide(&ReadinessInputs {
            node_id: metrics.id,
            node_name: &config.node_name,
            has_stopped,
            is_removed: self.is_removed(),
            membership: metrics.membership_config.membership(),
            committed_membership: metrics.committed_membership_config.membership(),
            disk_stalled_for: self.disk_stalled_for(),
            is_disk_unreadable: self.node.log_store().repair_queue().is_unreadable(),
            // The conditions on `leader` only avoid locks for facts that the rules would ignore.
            is_disk_full: leader != LeaderContact::ThisNode
                && self.node.disk_space().shortage().is_some_and(|it| it.has_refused),
            is_leader_unreachable: leader == LeaderContact::Heard && contact.is_leader_unreachable(),
            has_reached_a_peer: leader == LeaderContact::Heard && contact.has_reached_a_peer(),
            is_behind: leader == LeaderContact::Heard
                && contact.is_behind(applied.map(|it| it.index), config.leader_wait_max),
            leader,
            leader_silent_for: is_leader_silent.then(|| config.election_max()),
            missing: self.missing(&metrics, heard.as_ref()),
            stuck: heard.map_or_else(|| contact.hints().stuck, |heard| heard.stuck),
            term: metrics.current_term,
            applied,
            is_founding,
        })
    }

    /// Whether a majority of the voters responds, as far as this node or its leader knows.
    pub fn reaches_majority(&self) -> bool {
        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        self.node.stop_reason().is_none() && self.missing(&metrics, self.leader_heard(&metrics).as_ref()).is_empty()
    }

    /// Whether another node has responded recently.
    pub fn is_reachable(&self, node_id: u64) -> bool {
        !self.node.peers().contact().is_silent(node_id, self.node.config().silence_max())
    }

    /// The other voters that can serve reads, as far as this node knows. Empty unless it leads.
    pub fn ready_followers(&self) -> Vec<u64> {
        let status = self.status();
        let contact = self.node.peers().contact();
        let troubled = contact.followers_reporting(|it| it.cannot_call || it.disk_stalled || it.no_space.is_some());
        let caught_up = status.members.iter().filter(|it| it.voter && it.matched_index >= Some(status.caught_up_index));
        let is_ready = |id: &u64| *id != status.node_id && self.is_reachable(*id) && !troubled.contains(id);
        caught_up.map(|member| member.node_id).filter(is_ready).collect()
    }

    /// For how long another node has not responded to this leader. `None` if it is reachable.
    pub fn unreachable_for(&self, node_id: u64) -> Option<Duration> {
        (!self.is_reachable(node_id)).then(|| self.node.peers().contact().silence(node_id))
    }

    /// How far this node's clock is ahead of the clocks of a majority of the voters, in milliseconds. `None` if neither
    /// this node nor its leader knows their clocks.
    pub fn clock_offset_ms(&self) -> Option<i64> {
        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        match self.leader_heard(&metrics) {
            Some(leader) => leader.ahead_ms,
            None => self.node.ahead_of_majority_ms(),
        }
    }

    /// The voters that do not respond. Empty if the others are a majority.
    fn missing(&self, metrics: &RaftMetrics<TypeConfig>, leader: Option<&LastLeaderRequest>) -> Vec<u64> {
        leader.map_or_else(|| self.missing_voters(metrics), |leader| leader.missing.clone())
    }

    /// The last request of the leader that this node follows, if it is recent.
    fn leader_heard(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<LastLeaderRequest> {
        let last = self.node.peers().contact().recent_leader_request(self.node.config().silence_max())?;
        let leader = last.leader.leader_id;
        let is_followed = leader.term == metrics.current_term && Some(leader.voted_for) == metrics.current_leader;
        (is_followed && metrics.state != ServerState::Leader).then_some(last)
    }

    /// The voters that do not respond to this node. Empty if the others are a majority.
    fn missing_voters(&self, metrics: &RaftMetrics<TypeConfig>) -> Vec<u64> {
        let silent = self.silent_voters(metrics);
        if is_majority_without(metrics, &silent) { Vec::new() } else { silent.into_iter().collect() }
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
        let others = voters.filter(|voter| !cannot_call.contains(voter) || !self.is_reachable(*voter));
        metrics.state == ServerState::Leader && is_majority_without(&metrics, &others.collect())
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
        let needed = fullest_disk_in_majority(full, |full| is_majority_without(&metrics, &(full | &silent)));
        needed.filter(|_| metrics.state == ServerState::Leader)
    }

    /// The other voters that do not respond to this node.
    fn silent_voters(&self, metrics: &RaftMetrics<TypeConfig>) -> BTreeSet<u64> {
        let contact = self.node.peers().contact();
        let timeout = self.node.config().silence_max();
        let others = metrics.membership_config.membership().voter_ids().filter(|voter| *voter != metrics.id);
        others.filter(|voter| contact.is_silent(*voter, timeout)).collect()
    }

    /// The followers that lack entries, with their last indexes, unless silence or a full disk explains that.
    fn lagging(&self, metrics: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = (u64, Option<u64>)> {
        let full = self.node.peers().contact().full_followers();
        let matched = metrics.replication.iter().flatten().map(|(node_id, last)| (*node_id, last.map(|it| it.index)));
        matched.filter(move |(node_id, matched)| {
            let is_explained = *node_id == metrics.id || !self.is_reachable(*node_id) || full.contains_key(node_id);
            *matched < metrics.last_log_index && !is_explained
        })
    }

    /// The voters that respond to this leader, but so late that its lease has ended. openraft accepts entries only
    /// while a majority has responded to a request sent within the peer timeout. Empty if the other voters are a
    /// majority.
    fn responding_late(&self, metrics: &RaftMetrics<TypeConfig>) -> BTreeSet<u64> {
        let Some(heartbeats) = metrics.heartbeat.as_ref().filter(|_| metrics.state == ServerState::Leader) else {
            return BTreeSet::new();
        };
        let sent = |voter: &u64| heartbeats.get(voter).copied().flatten();
        let is_late = |voter: &u64| sent(voter).is_none_or(|sent| sent.elapsed() >= self.node.config().peer_timeout());
        let others = metrics.membership_config.membership().voter_ids().filter(|voter| *voter != metrics.id);
        let late: BTreeSet<u64> = others.filter(is_late).collect();
        if is_majority_without(metrics, &late) { BTreeSet::new() } else { &late - &self.silent_voters(metrics) }
    }

    /// The members that take no entries of this leader: the `stuck` followers and all nodes with a stalled disk. Also
    /// the silent voters, if the majority is lost only with them.
    fn taking_no_entries(&self, metrics: &RaftMetrics<TypeConfig>, mut stuck: BTreeSet<u64>) -> BTreeSet<u64> {
        // An idle leader has no entries that would show a stalled disk.
        let stalled = self.node.peers().contact().followers_reporting(|report| report.disk_stalled);
        stuck.extend(stalled.into_iter().filter(|id| metrics.membership_config.membership().get_node(id).is_some()));
        if self.node.group.readiness.is_disk_stalled.load(Ordering::Relaxed) {
            stuck.insert(metrics.id);
        }

        let with_silent = &stuck | &self.silent_voters(metrics);
        if stuck.is_empty() || is_majority_without(metrics, &with_silent) { stuck } else { with_silent }
    }

    /// The entry with the newest committed membership, if `node_id` does not belong to this membership.
    pub(crate) fn membership_without(&self, node_id: u64) -> Option<LogId> {
        let metrics = self.node.server_metrics().borrow_watched();
        let membership = &metrics.committed_membership_config;
        if membership.membership().get_node(&node_id).is_some() { None } else { *membership.log_id() }
    }
}

/// Adds the `full` disks to the other nodes, those with more room first, and returns the one that completes a majority.
/// `None` if the majority needs none of them, or if all of them are not enough.
fn fullest_disk_in_majority(
    full: BTreeMap<u64, NoSpace>,
    is_majority_without: impl Fn(&BTreeSet<u64>) -> bool,
) -> Option<NoSpace> {
    let mut missing: BTreeSet<u64> = full.keys().copied().collect();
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

fn is_majority_without(metrics: &RaftMetrics<TypeConfig>, missing: &BTreeSet<u64>) -> bool {
    rules::is_majority_without(metrics.membership_config.membership(), missing)
}

/// Keeps up to date what [`Monitor::why_not_ready`] and the promotion of learners need. Runs until the node stops.
pub async fn run(node: Node) {
    select! {
        _ = node.stopped() => {}
        () = check_periodically(&node) => {}
        never = crate::peer::ping::run(&node) => match never {},
    }
}

async fn check_periodically(node: &Node) {
    let readiness = &node.group.readiness;
    let mut stuck = StuckFollowerDetector::default();
    let mut leaderless_since = None;
    loop {
        if node.membership().is_committed_member() {
            readiness.was_member.store(true, Ordering::Relaxed);
        }
        update_hints(node, &mut stuck);
        let has_asked = ask_peers_if_leaderless(node).await;
        let why = node.monitor().why_not_replicating();

        let leads = why.is_none() && node.known_leader() == KnownLeader::ThisNode;
        let applied_index = node.progress().now().last.map(|last| last.index);
        node.group.membership.catch_up.note(if leads { applied_index } else { None });

        let is_leaderless =
            has_asked && matches!(why, Some(NotReadyReason::NoLeader | NotReadyReason::LeaderSilent { .. }));
        leaderless_since = is_leaderless.then(|| leaderless_since.unwrap_or_else(clock::now));
        let is_silent = leaderless_since.is_some_and(|since| clock::now() - since > node.config().election_max());
        readiness.is_leader_silent.store(is_silent, Ordering::Relaxed);

        let is_behind = why == Some(NotReadyReason::CatchingUp) && node.peers().contact().has_fallen_behind();
        readiness.has_fallen_behind.send_if_modified(|was| std::mem::replace(was, is_behind) != is_behind);

        let is_ready = why.is_none();
        let is_out_of_service = why.is_some_and(|why| why.is_lasting()) && !node.known_addresses().is_empty();
        if is_ready || is_out_of_service {
            readiness.has_caught_up.store(is_ready, Ordering::Relaxed);
        }
        readiness
            .is_out_of_service
            .send_if_modified(|was_out| std::mem::replace(was_out, is_out_of_service) != is_out_of_service);

        // Together with the time that the responses take, this is less than `silence_max`.
        let pause = if has_asked { node.config().peer_timeout() / 2 } else { node.config().heartbeat };
        clock::sleep(pause).await;
    }
}

/// Updates what this node tells its followers while it leads.
fn update_hints(node: &Node, stuck: &mut StuckFollowerDetector) {
    let monitor = node.monitor();
    let use_reserve = monitor.blocked_by_full_disks().is_some();
    let metrics_watch = node.raft().metrics();
    let metrics = metrics_watch.borrow_watched();
    let late = stuck.update_late(monitor.responding_late(&metrics), node.config().peer_timeout());
    let without_progress = stuck.update_lagging(monitor.lagging(&metrics));

    let hints = if metrics.state == ServerState::Leader {
        LeaderHints {
            stuck: monitor.taking_no_entries(&metrics, &late | &without_progress),
            missing: monitor.missing_voters(&metrics),
            majority_ahead_ms: node.ahead_of_majority_ms().map(|ahead| -ahead),
            use_reserve,
        }
    } else {
        LeaderHints::default()
    };
    node.peers().contact().set_hints(hints);
}

/// A member that hears no leader calls the other nodes, to learn which of them respond and whether the cluster has
/// removed it. Returns whether it has called them.
async fn ask_peers_if_leaderless(node: &Node) -> bool {
    let readiness = &node.group.readiness;
    let was_member = readiness.was_member.load(Ordering::Relaxed);
    let (term, newest) = {
        let metrics_watch = node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        // A leader sends requests only to members.
        if metrics.state == ServerState::Leader
            || node.peers().contact().recent_leader_request(node.config().peer_timeout()).is_some()
        {
            readiness.is_removed.store(false, Ordering::Relaxed);
            return false;
        }

        let newest = &metrics.membership_config;
        // No cluster has added this node yet.
        if newest.membership().get_node(&metrics.id).is_none() && !was_member {
            return false;
        }
        (metrics.current_term, *newest.log_id())
    };

    let peers = node.known_addresses();
    let calls = peers.iter().map(|(node_id, address)| node.peers().pre_vote(*node_id, address, term));
    let responses = futures_util::future::join_all(calls).await;

    for response in responses.into_iter().flatten() {
        let excluded_at = response.without_caller.map(crate::peer::wire::decode_log_id);
        // A membership from before this node was added, or added again, proves nothing.
        let is_removed = was_member && excluded_at.is_some() && excluded_at >= newest;
        if is_removed && !readiness.is_removed.swap(true, Ordering::Relaxed) {
            tracing::error!("{}", NotReadyReason::Removed { node_id: node.config().node_id });
        }
    }
    true
}

impl Node {
    /// As [`Node::linearize`], and notes the success for [`Monitor::has_caught_up`].
    ///
    /// # Errors
    /// If there is no leader, or no majority responds to the leader.
    pub async fn catch_up_with_leader(&self) -> Result<(), ReadError> {
        self.linearize().await?;
        let readiness = &self.group.readiness;
        if !*readiness.is_out_of_service.borrow() {
            readiness.has_caught_up.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_the_majority_can_do_without_does_not_count() {
        let full = BTreeMap::from(
            [(1, 10), (2, 30), (3, 20)].map(|(id, free_bytes)| (id, NoSpace { free_bytes, ..NoSpace::default() })),
        );
        let needed = |spare| {
            fullest_disk_in_majority(full.clone(), |missing| missing.len() <= spare).map(|disk| disk.free_bytes)
        };
        assert_eq!([3, 2, 1, 0].map(needed), [None, Some(30), Some(20), Some(10)]);
        assert_eq!(fullest_disk_in_majority(full, |_| false), None);
    }
}
