//! Whether clients can use this node, and if not, why.
//!
//! openraft's word is not enough: a leader without followers still says that it leads, and a follower still names a
//! leader that is dead. So a node is ready only while a majority of the voters has been heard within
//! [`NodeConfig::silence_max`](crate::NodeConfig): by this node if it leads, else by its leader, whose requests say so.

use crate::error::NotReady;
use crate::leader::Leading;
use crate::membership::VOTERS_MAX;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::peer::contact::{FromLeader, LeaderHints};
use crate::peer::stuck::Stuck;
use crate::storage::reserve::Purpose;
use crate::types::{LogId, TypeConfig};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics, ServerState};
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::{clock, select};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Why clients cannot use a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// The cluster has removed the node.
    #[error(
        "removed from the cluster. To come back as a new member, stop this node, delete its data directory and \
         start it again. To come back with its records, run `seedlog cluster replace OLD {node_id:016x}` with \
         the `--addr` of a member, where OLD is the voter that leaves"
    )]
    Removed { node_id: u64 },
    /// The names of the voters that do not answer. The others are no majority.
    #[error(
        "{} of {voters} voters reachable: {} {} not",
        voters.saturating_sub(missing.len()),
        missing.join(", "),
        if missing.len() == 1 { "is" } else { "are" }
    )]
    NoMajority { voters: usize, missing: Vec<String> },
    /// The writer, a read or the probe of the disk has waited for the disk for longer than `longest`.
    #[error("the disk has not finished a read or a write for more than {longest:?}")]
    DiskStalled { longest: Duration },
    /// A segment is still damaged after its repair, or its files do not open.
    #[error("the disk cannot read what this node has written")]
    DiskUnreadable,
    /// The follower has no space for the entries of its leader, so it falls behind.
    #[error("the disk is full, so this node cannot store the newest records")]
    DiskFull,
    /// The follower can neither forward writes nor confirm reads.
    #[error("this node hears the leader, but its own calls do not reach the leader")]
    LeaderUnreachable,
    /// The names of the members that take no entries, or take them too late. They include this node, or the other voters
    /// are no majority.
    #[error("the leader's entries do not reach {}: check the disks and the network", stuck.join(", "))]
    ReplicationStuck { stuck: Vec<String> },
    /// The node has reached a majority and heard no leader for longer than an election takes.
    #[error("no leader has called this node for {longest:?}, although a majority of the voters answers it")]
    LeaderSilent { longest: Duration },
    #[error("no leader")]
    NoLeader,
    /// The node has not applied all entries that were committed before this term, or it follows the leader so late that
    /// its reads fail.
    #[error("this node has not applied all committed entries yet")]
    CatchingUp,
    /// The node is new, or has a new disk. Until it votes, the cluster may not survive the restart of a voter.
    #[error("the leader has not made this node a voter yet")]
    NotVotingYet,
    /// The cluster is new, and has too few voters to accept writes. Has the names of the founders that do not vote.
    #[error(
        "the new cluster waits until {} of --bootstrap-expect vote; check that the nodes reach each other's gRPC port",
        missing.join(", ")
    )]
    AwaitingFounders { missing: Vec<String> },
}

impl Unready {
    /// Whether the state probably lasts until a person acts. Otherwise it is over after an election or a start.
    pub fn is_lasting(&self) -> bool {
        !matches!(self, Unready::NoLeader | Unready::CatchingUp | Unready::NotVotingYet)
    }
}

impl Monitor {
    /// Returns when clients can use this node: a majority of the voters is reachable, this node knows the leader, and it
    /// has applied an entry of the current term. Then it has also applied all entries that were committed in earlier
    /// terms.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn ready(&self) -> Result<(), NotReady> {
        let mut metrics = self.node.raft().metrics();
        while !self.is_ready() {
            select! {
                reason = self.node.stopped() => return Err(NotReady(reason)),
                changed = metrics.changed() => if changed.is_err() {
                    return Err(NotReady(self.node.stopped().await));
                },
            }
        }
        Ok(())
    }

    /// Whether [`Monitor::ready`] would return at once.
    pub fn is_ready(&self) -> bool {
        self.why_not_ready().is_none()
    }

    /// Returns when the node is not ready, or has stopped.
    pub async fn unready(&self) {
        // The other metrics change with every record.
        let mut rare = self.node.raft().server_metrics();
        while self.is_ready() {
            select! {
                _ = self.node.stopped() => return,
                changed = rare.changed() => if changed.is_err() {
                    return;
                },
                // A peer may be silent, and openraft does nothing while it waits for a stalled disk.
                () = clock::sleep(self.node.config().heartbeat) => {}
            }
        }
    }

    /// Returns when the node is not ready for a reason that [lasts](Unready::is_lasting). A reader must not wait for
    /// new records here, because the cluster may go on without this node. Never returns on a node that has no peers.
    pub async fn out_of_service(&self) -> Unready {
        let mut flag = self.node.group.is_out_of_service.subscribe();
        loop {
            // The channel cannot close, because this node has the sender.
            let _ = flag.wait_for(|is_out| *is_out).await;
            match self.why_not_ready().filter(Unready::is_lasting) {
                Some(why) => return why,
                // The flag is set once for each heartbeat.
                None => clock::sleep(self.node.config().heartbeat).await,
            }
        }
    }

    /// Whether another node has told this one that the cluster has removed it.
    pub(crate) fn is_removed(&self) -> bool {
        self.node.group.is_removed.load(Ordering::Relaxed)
    }

    /// # Errors
    /// If the node waits for the disk for so long that this node should not lead.
    pub fn disk_works(&self) -> Result<(), Unready> {
        let longest = self.node.config().disk_operation_max();
        let is_stalled =
            self.node.log_store().shared().is_disk_stalled(longest) || self.node.disk_space().is_stalled(longest);
        if is_stalled {
            return Err(Unready::DiskStalled { longest });
        }
        // A read may wait for a thread or decode a checkpoint, and one removal frees a whole segment.
        let longest = 3 * longest;
        let is_stalled = self.node.log_store().shared().is_call_stalled(longest);
        if is_stalled { Err(Unready::DiskStalled { longest }) } else { Ok(()) }
    }

    /// Returns when the disk is stalled, but after 10 s at the earliest. So a read that races this call still succeeds
    /// on a disk of which only the writes hang.
    pub async fn disk_stalled(&self) -> Unready {
        loop {
            clock::sleep(Duration::from_secs(10)).await;
            if let Err(stalled) = self.disk_works() {
                return stalled;
            }
        }
    }

    /// Why clients cannot use this node. `None` if they can.
    pub fn why_not_ready(&self) -> Option<Unready> {
        self.why_not_replicating().or_else(|| {
            let missing = self.node.awaited_founders()?;
            Some(Unready::AwaitingFounders { missing })
        })
    }

    /// All reasons except the wait for the founders, during which the leader must promote learners.
    fn why_not_replicating(&self) -> Option<Unready> {
        // After a stop, openraft's metrics keep their last values.
        if self.node.stop_reason().is_some() {
            return Some(Unready::NoLeader);
        }
        let applied = self.node.progress().now().last;
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        let leader = self.leader_heard(&seen);
        let leads = seen.state == ServerState::Leader;
        if !leads && leader.is_none() && self.is_removed() {
            return Some(Unready::Removed { node_id: seen.id });
        }
        if let Err(stalled) = self.disk_works() {
            return Some(stalled);
        }
        if self.node.log_store().repair_queue().is_unreadable() {
            return Some(Unready::DiskUnreadable);
        }
        if !leads && self.node.disk_space().shortage().is_some_and(|(_, refused)| refused) {
            return Some(Unready::DiskFull);
        }
        let missing = self.missing(&seen, leader.as_ref());
        let membership = seen.membership_config.membership();
        let name = |node_id: &u64| match membership.get_node(node_id) {
            Some(peer) if !peer.name.is_empty() => peer.name.clone(),
            _ => format!("{node_id:016x}"),
        };
        if !missing.is_empty() {
            let voters = membership.voter_ids().count();
            return Some(Unready::NoMajority { voters, missing: missing.iter().map(name).collect() });
        }
        let stuck = leader.as_ref().map_or_else(|| self.node.peers().contact().hints().stuck, |it| it.stuck.clone());
        if stuck.contains(&seen.id) || !is_majority_without(&seen, &stuck) {
            return Some(Unready::ReplicationStuck { stuck: stuck.iter().map(name).collect() });
        }
        if leader.is_some() && self.node.peers().contact().is_leader_unreachable() {
            return Some(Unready::LeaderUnreachable);
        }
        let (contact, longest) = (self.node.peers().contact(), self.node.config().leader_wait_max);
        let is_behind = |index| !leads && contact.is_behind(Some(index), longest);
        match (leads || leader.is_some(), applied) {
            (false, _) if self.node.group.is_leader_silent.load(Ordering::Relaxed) => {
                Some(Unready::LeaderSilent { longest: self.node.config().election_max() })
            }
            (false, _) => Some(Unready::NoLeader),
            (true, Some(last)) if last.term == seen.current_term && !is_behind(last.index) => {
                self.awaits_promotion(&seen).then_some(Unready::NotVotingYet)
            }
            (true, _) => Some(Unready::CatchingUp),
        }
    }

    /// Whether this node does not vote, although a place is free or a voter has its name. A change that is half done
    /// still needs a majority of the old voters.
    fn awaits_promotion(&self, seen: &RaftMetrics<TypeConfig>) -> bool {
        let (membership, name) = (seen.committed_membership_config.membership(), &self.node.config().node_name);
        let has_name = |voter: &u64| membership.get_node(voter).is_some_and(|peer| peer.name == *name);
        let old_voters = membership.get_joint_config().first().filter(|voters| !voters.contains(&seen.id));
        old_voters.is_some_and(|voters| voters.len() < VOTERS_MAX || voters.iter().any(has_name))
    }

    /// Whether a majority of the voters answers, as far as this node or its leader knows.
    pub fn reaches_majority(&self) -> bool {
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        self.node.stop_reason().is_none() && self.missing(&seen, self.leader_heard(&seen).as_ref()).is_empty()
    }

    /// Whether another node has answered lately.
    pub fn is_reachable(&self, node_id: u64) -> bool {
        !self.node.peers().contact().is_silent(node_id, self.node.config().silence_max())
    }

    /// The other voters that can serve reads, as far as this node knows. Empty unless it leads.
    pub fn ready_followers(&self) -> Vec<u64> {
        let status = self.status();
        let contact = self.node.peers().contact();
        let troubled = contact.reporting(|it| it.cannot_call || it.disk_stalled || it.no_space.is_some());
        let caught_up = status.members.iter().filter(|it| it.voter && it.matched_index >= Some(status.caught_up_index));
        let is_ready = |id: &u64| *id != status.node_id && self.is_reachable(*id) && !troubled.contains(id);
        caught_up.map(|member| member.node_id).filter(is_ready).collect()
    }

    /// For how long another node has not answered this leader. `None` if it is reachable.
    pub fn unreachable_for(&self, node_id: u64) -> Option<Duration> {
        (!self.is_reachable(node_id)).then(|| self.node.peers().contact().silence(node_id))
    }

    /// How far this node's clock is ahead of the clocks of a majority of the voters, in milliseconds. `None` if neither
    /// this node nor its leader knows their clocks.
    pub fn clock_offset_ms(&self) -> Option<i64> {
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        match self.leader_heard(&seen) {
            Some(leader) => leader.ahead_ms,
            None => self.node.ahead_of_majority_ms(),
        }
    }

    /// The voters that do not answer. Empty if the others are a majority.
    fn missing(&self, seen: &RaftMetrics<TypeConfig>, leader: Option<&FromLeader>) -> Vec<u64> {
        leader.map_or_else(|| self.missing_voters(seen), |leader| leader.missing.clone())
    }

    /// The last request of the leader that this node follows, if it is recent.
    fn leader_heard(&self, seen: &RaftMetrics<TypeConfig>) -> Option<FromLeader> {
        let last = self.node.peers().contact().leader(self.node.config().silence_max())?;
        let leader = last.leader.leader_id;
        let is_followed = leader.term == seen.current_term && Some(leader.voted_for) == seen.current_leader;
        (is_followed && seen.state != ServerState::Leader).then_some(last)
    }

    /// The voters that do not answer this node. Empty if the others are a majority.
    fn missing_voters(&self, seen: &RaftMetrics<TypeConfig>) -> Vec<u64> {
        let silent = self.silent_voters(seen);
        if is_majority_without(seen, &silent) { Vec::new() } else { silent.into_iter().collect() }
    }

    /// Whether the other voters that answer this node are a majority without it.
    pub(crate) fn are_others_a_majority(&self) -> bool {
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        let mut missing = self.silent_voters(&seen);
        missing.insert(seen.id);
        is_majority_without(&seen, &missing)
    }

    /// Whether a majority of the voters answers this leader, and says that its own calls do not reach the leader.
    pub(crate) fn is_unreachable_for_a_majority(&self) -> bool {
        let cannot_call = self.node.peers().contact().reporting(|report| report.cannot_call);
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        let voters = seen.membership_config.membership().voter_ids();
        let others = voters.filter(|voter| !cannot_call.contains(voter) || !self.is_reachable(*voter));
        seen.state == ServerState::Leader && is_majority_without(&seen, &others.collect())
    }

    /// The disk of a follower, if this node leads and the followers with full disks leave it no majority for records.
    /// It is the fullest disk of the majority with the most free space.
    pub(crate) fn blocked_by_full_disks(&self) -> Option<NoSpace> {
        let mut full = self.node.peers().contact().full();
        if full.is_empty() {
            return None;
        }
        let metrics = self.node.raft().metrics();
        let seen = metrics.borrow_watched();
        let silent = self.silent_voters(&seen);
        full.retain(|node_id, _| self.is_reachable(*node_id));
        let needed = fullest_needed(full, |full| is_majority_without(&seen, &(full | &silent)));
        needed.filter(|_| seen.state == ServerState::Leader)
    }

    /// The other voters that do not answer this node.
    fn silent_voters(&self, seen: &RaftMetrics<TypeConfig>) -> BTreeSet<u64> {
        let (contact, longest) = (self.node.peers().contact(), self.node.config().silence_max());
        let others = seen.membership_config.membership().voter_ids().filter(|voter| *voter != seen.id);
        others.filter(|voter| contact.is_silent(*voter, longest)).collect()
    }

    /// The followers that lack entries, with their last indexes, unless silence or a full disk explains that.
    fn lagging(&self, seen: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = (u64, Option<u64>)> {
        let full = self.node.peers().contact().full();
        let matched = seen.replication.iter().flatten().map(|(node_id, last)| (*node_id, last.map(|it| it.index)));
        matched.filter(move |(node_id, matched)| {
            let is_explained = *node_id == seen.id || !self.is_reachable(*node_id) || full.contains_key(node_id);
            *matched < seen.last_log_index && !is_explained
        })
    }

    /// The voters that answer this leader, but so late that its lease has ended: openraft accepts entries only while a
    /// majority has answered a request that is younger than the patience. Empty if the other voters are a majority.
    fn answering_late(&self, seen: &RaftMetrics<TypeConfig>) -> BTreeSet<u64> {
        let Some(answered) = seen.heartbeat.as_ref().filter(|_| seen.state == ServerState::Leader) else {
            return BTreeSet::new();
        };
        let sent = |voter: &u64| answered.get(voter).copied().flatten();
        let is_late = |voter: &u64| sent(voter).is_none_or(|sent| sent.elapsed() >= self.node.config().patience());
        let others = seen.membership_config.membership().voter_ids().filter(|voter| *voter != seen.id);
        let late: BTreeSet<u64> = others.filter(is_late).collect();
        if is_majority_without(seen, &late) { BTreeSet::new() } else { &late - &self.silent_voters(seen) }
    }

    /// The members that take no entries of this leader: the `stuck` followers and all nodes with a stalled disk. Also the
    /// silent voters, if the majority is lost only with them.
    fn taking_no_entries(&self, seen: &RaftMetrics<TypeConfig>, mut stuck: BTreeSet<u64>) -> BTreeSet<u64> {
        // An idle leader has no entries that would show a stalled disk.
        let stalled = self.node.peers().contact().reporting(|report| report.disk_stalled);
        stuck.extend(stalled.into_iter().filter(|id| seen.membership_config.membership().get_node(id).is_some()));
        stuck.extend(self.node.group.is_disk_stalled.load(Ordering::Relaxed).then_some(seen.id));
        let with_silent = &stuck | &self.silent_voters(seen);
        if stuck.is_empty() || is_majority_without(seen, &with_silent) { stuck } else { with_silent }
    }

    /// The entry with the newest committed membership, if `node_id` does not belong to this membership.
    pub(crate) fn membership_without(&self, node_id: u64) -> Option<LogId> {
        let seen = self.node.server_metrics().borrow_watched();
        let membership = &seen.committed_membership_config;
        if membership.membership().get_node(&node_id).is_some() { None } else { *membership.log_id() }
    }
}

/// Adds the `full` disks to the other nodes, those with more room first, and returns the one that completes a majority.
/// `None` if the majority needs none of them, or if all of them are not enough.
fn fullest_needed(
    full: BTreeMap<u64, NoSpace>,
    is_majority_without: impl Fn(&BTreeSet<u64>) -> bool,
) -> Option<NoSpace> {
    let mut missing: BTreeSet<u64> = full.keys().copied().collect();
    if is_majority_without(&missing) {
        return None;
    }
    let mut disks = Vec::from_iter(full);
    disks.sort_by_key(|(_, disk)| Reverse(Purpose::Freeing.room_bytes(disk.free_bytes, disk.reserve_bytes)));
    disks
        .into_iter()
        .find(|(node_id, _)| missing.remove(node_id) && is_majority_without(&missing))
        .map(|(_, disk)| disk)
}

fn is_majority_without(seen: &RaftMetrics<TypeConfig>, missing: &BTreeSet<u64>) -> bool {
    let has_majority =
        |voters: &BTreeSet<u64>| voters.is_empty() || voters.difference(missing).count() > voters.len() / 2;
    // During a change of the voters, decisions need a majority of the old and one of the new voters.
    seen.membership_config.membership().get_joint_config().iter().all(has_majority)
}

/// Keeps up to date what [`Monitor::why_not_ready`] and the promotion of learners need. Runs until the node stops.
pub async fn run(node: Node) {
    let following = async {
        let (mut stuck, mut leaderless_since) = (Stuck::default(), None);
        loop {
            let has_asked = update(&node, &mut stuck).await;
            let why = node.monitor().why_not_replicating();
            let leads = why.is_none() && node.leader_now() == Leading::ThisNode;
            node.group.catch_up.note(node.progress().now().last.map(|last| last.index).filter(|_| leads));
            let is_leaderless = has_asked && matches!(why, Some(Unready::NoLeader | Unready::LeaderSilent { .. }));
            leaderless_since = is_leaderless.then(|| leaderless_since.unwrap_or_else(clock::now));
            let is_silent = leaderless_since.is_some_and(|since| clock::now() - since > node.config().election_max());
            node.group.is_leader_silent.store(is_silent, Ordering::Relaxed);
            let is_out = why.is_some_and(|why| why.is_lasting()) && !node.known_addresses().is_empty();
            node.group.is_out_of_service.send_if_modified(|was_out| std::mem::replace(was_out, is_out) != is_out);
            // With the time that the answers take, this is less than `silence_max`.
            clock::sleep(if has_asked { node.config().patience() / 2 } else { node.config().heartbeat }).await;
        }
    };
    select! {
        _ = node.stopped() => {}
        () = following => {}
        never = crate::peer::ping::run(&node) => match never {},
    }
}

/// Returns whether the node has asked the other nodes, because it hears no leader.
async fn update(node: &Node, stuck: &mut Stuck) -> bool {
    let (contact, own) = (node.peers().contact(), &node.group);
    if node.membership().is_committed_member() {
        own.was_member.store(true, Ordering::Relaxed);
    }
    let use_reserve = node.monitor().blocked_by_full_disks().is_some();
    let (term, newest) = {
        let metrics = node.raft().metrics();
        let seen = metrics.borrow_watched();
        let leads = seen.state == ServerState::Leader;
        let late = stuck.late(node.monitor().answering_late(&seen), node.config().patience());
        let stuck = node.monitor().taking_no_entries(&seen, &late | &stuck.update(node.monitor().lagging(&seen)));
        contact.set_hints(match leads {
            true => LeaderHints {
                missing: node.monitor().missing_voters(&seen),
                stuck,
                majority_ahead_ms: node.ahead_of_majority_ms().map(|ahead| -ahead),
                use_reserve,
            },
            false => LeaderHints::default(),
        });
        // A leader sends requests only to members.
        if leads || contact.leader(node.config().patience()).is_some() {
            own.is_removed.store(false, Ordering::Relaxed);
            return false;
        }
        let newest = &seen.membership_config;
        // No cluster has added this node yet.
        if newest.membership().get_node(&seen.id).is_none() && !own.was_member.load(Ordering::Relaxed) {
            return false;
        }
        (seen.current_term, *newest.log_id())
    };
    let peers = node.known_addresses();
    let asked = peers.iter().map(|(node_id, address)| node.peers().pre_vote(*node_id, address, term));
    for answer in futures_util::future::join_all(asked).await.into_iter().flatten() {
        // An answer from before this node was added, or added again, proves nothing.
        let without = answer.without_caller.map(crate::wire::from_log_id).filter(|without| Some(*without) >= newest);
        let is_removed = without.is_some() && own.was_member.load(Ordering::Relaxed);
        if is_removed && !own.is_removed.swap(true, Ordering::Relaxed) {
            tracing::error!("{}", Unready::Removed { node_id: node.config().node_id });
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_the_majority_can_do_without_does_not_count() {
        let full = BTreeMap::from(
            [(1, 10), (2, 30), (3, 20)].map(|(id, free_bytes)| (id, NoSpace { free_bytes, ..NoSpace::default() })),
        );
        let needed = |spare| fullest_needed(full.clone(), |missing| missing.len() <= spare).map(|disk| disk.free_bytes);
        assert_eq!([3, 2, 1, 0].map(needed), [None, Some(30), Some(20), Some(10)]);
        assert_eq!(fullest_needed(full, |_| false), None);
    }
}
