//! The autopilot: adds, promotes and removes members of the cluster.
//!
//! Gossip tells which nodes are alive. Only the leader acts on this, with one change at a time, each committed before
//! the next. A missed ping has no consequence: a dead voter stays a member for a long grace period, and is removed only
//! if at least three voters remain, and a majority of them is alive. A member counts as dead only while neither gossip
//! nor Raft hears it.

use crate::names::{check_new_name, live_nodes};
use crate::reports::ClusterEventLogger;
use seedlog_gossip::{Member, Members, State};
use seedlog_raft::{ChangeError, Node, Peer, Role, Status, VOTERS_MAX};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::{buggify, select, watch};
use seedlog_state::FeatureLevel;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Dead voters are not removed below this number. Two voters tolerate no failure, so removing the third would gain
/// nothing, and would keep it out when it returns.
const VOTERS_MIN: usize = 3;
/// The pause before a failed change is retried.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A change is logged once it has kept failing for this long. A joining node may still be starting.
const WARNING_DELAY: Duration = Duration::from_secs(3);
/// The longest time between two decisions, for changes that cause no event.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The shortest time between two decisions while a learner catches up, since its progress changes with each record.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// Given a node id, returns how long that member has not responded to the leader, or `None` if it responds.
type UnreachableFor<'a> = &'a dyn Fn(NodeId) -> Option<Duration>;

/// The changes that have failed, by their description.
type FailedChanges = BTreeMap<String, ChangeFailure>;

#[derive(Default)]
struct ChangeFailure {
    message: String,
    /// How many consecutive attempts failed with this message.
    count: u32,
    /// When the failure is to be logged. `None` once it was.
    warn_at: Option<Instant>,
}

/// A member that gossip does not report as alive.
struct MemberAbsence {
    since: Instant,
    /// The member left on purpose.
    has_left: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum AutopilotAction {
    AddLearner(Member),
    /// Makes the learner a voter, in place of a dead voter if there is one.
    Promote {
        node_id: NodeId,
        name: String,
        replaces: Option<NodeId>,
    },
    /// Makes these learners voters in one change.
    PromoteTogether {
        node_ids: BTreeSet<NodeId>,
    },
    /// Records the new name or feature level that a member reports.
    Update {
        node_id: NodeId,
        name: String,
        level: FeatureLevel,
    },
    /// Completes an interrupted change to these voters.
    FinishJointChange {
        voters: BTreeSet<NodeId>,
    },
    Remove {
        node_id: NodeId,
        why: &'static str,
    },
}

impl fmt::Display for AutopilotAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AutopilotAction::AddLearner(member) => {
                write!(f, "add {} ({}) at {} as a learner", member.name, member.node_id, member.rpc_addr)
            }
            AutopilotAction::Promote { node_id, name, replaces: None } => {
                write!(f, "make {name} ({node_id}) a voter, since it has caught up")
            }
            AutopilotAction::Promote { node_id, name, replaces: Some(dead) } => {
                write!(f, "make {name} ({node_id}) a voter in place of {dead}, which is dead")
            }
            AutopilotAction::PromoteTogether { node_ids } => {
                write!(f, "make {} voters, since they have caught up", format_ids(node_ids))
            }
            AutopilotAction::FinishJointChange { voters } => {
                write!(f, "complete the interrupted change to the voters {}", format_ids(voters))
            }
            AutopilotAction::Update { node_id, name, level } => {
                write!(f, "{node_id} is {name} and supports feature level {level}")
            }
            AutopilotAction::Remove { node_id, why } => write!(f, "remove {node_id}: {why}"),
        }
    }
}

fn format_ids(node_ids: &BTreeSet<NodeId>) -> String {
    node_ids.iter().map(|node_id| node_id.to_string()).collect::<Vec<_>>().join(", ")
}

/// Runs until the node stops. Decides again when gossip or Raft report a change, when a learner makes progress, and
/// when a grace period ends.
pub async fn run(node: Node, mut member_updates: watch::Receiver<Arc<Members>>, grace: Duration) {
    let mut changes = node.membership().changes();
    let mut progress = node.membership().changes();
    let mut event_logger = ClusterEventLogger::default();
    let mut failures = FailedChanges::new();
    loop {
        let members = member_updates.borrow_and_update().clone();
        let status = node.monitor().status();
        let now = clock::now();
        if let Err(taken) = check_new_name(&status, &members.me.name) {
            return node.fail(taken);
        }
        event_logger.update(&node, &status, &members, now);

        let unreachable_for = |node_id| node.monitor().unreachable_for(node_id);
        let next_poll = now + POLL_INTERVAL;
        let decision = decide(&status, &members, &unreachable_for, &failures, now, grace);
        // A restored node must remain the only voter until one change completes the majority of the founders.
        let decision = match (decision, node.membership().promoted_learners_min()) {
            (Some(AutopilotAction::Promote { .. }), count @ 2..) => {
                learners_to_promote_together(&status, &members, count)
            }
            (decision, _) => decision,
        };
        let wake_at = match decision {
            Some(change) => {
                if !buggify!("autopilot_hesitates") && apply_change(&node, change, &mut failures).await {
                    continue;
                }
                now + RETRY_PAUSE
            }
            None => {
                failures.clear();
                next_grace_end(&status, &members, now, grace).unwrap_or(next_poll)
            }
        };

        let learner_moved = async {
            progress.anything_changed().await;
            clock::sleep(PROGRESS_INTERVAL).await;
        };
        select! {
            _ = node.stopped() => return,
            changed = member_updates.changed() => if changed.is_err() {
                return;
            },
            () = changes.cluster_changed() => {}
            () = learner_moved, if has_live_learner(&status, &members) => {}
            () = clock::sleep_until(wake_at.min(next_poll)) => {}
        }
    }
}

/// Whether a learner is alive, so that its progress may lead to a decision.
fn has_live_learner(status: &Status, gossip: &Members) -> bool {
    let is_alive = |node_id| gossip.get(node_id).is_some_and(|known| known.is_alive());
    status.role == Role::Leader && status.members.iter().any(|member| !member.voter && is_alive(member.node_id))
}

/// The next time at which a member has been gone for the whole grace period.
fn next_grace_end(status: &Status, gossip: &Members, now: Instant, grace: Duration) -> Option<Instant> {
    if status.role != Role::Leader {
        return None;
    }
    let others = status.members.iter().filter(|member| member.node_id != status.node_id);
    let absences = others.filter_map(|member| absence(gossip, member.node_id));
    // A member that is still listed after its grace period is needed for the majority. Only a gossip update changes
    // that.
    absences.map(|absence| absence.since + grace).filter(|end| *end > now).min()
}

/// `None` if the member is alive.
fn absence(gossip: &Members, node_id: NodeId) -> Option<MemberAbsence> {
    match gossip.get(node_id).map(|known| known.state) {
        Some(State::Alive) => None,
        Some(State::Left { at }) => Some(MemberAbsence { since: at, has_left: true }),
        Some(State::Dead { since }) => Some(MemberAbsence { since, has_left: false }),
        // Gossip does not report nodes that died before this node started.
        None => Some(MemberAbsence { since: gossip.started, has_left: false }),
    }
}

/// Makes the change, and records a failure in `failures`. Returns whether it succeeded.
async fn apply_change(node: &Node, change: AutopilotAction, failures: &mut FailedChanges) -> bool {
    let done = match &change {
        AutopilotAction::AddLearner(member) => {
            let name = member.name.clone();
            let rpc_addr = member.rpc_addr.clone();
            let peer = Peer { name, rpc_addr, level: FeatureLevel(member.level) };
            node.membership().add_learner(member.node_id, peer).await
        }
        AutopilotAction::Promote { node_id, replaces, .. } => {
            node.membership().change_voters(BTreeSet::from([*node_id]), replaces.iter().copied().collect()).await
        }
        AutopilotAction::PromoteTogether { node_ids } => {
            node.membership().change_voters(node_ids.clone(), BTreeSet::new()).await
        }
        AutopilotAction::Update { node_id, name, level } => {
            node.membership().update_member(*node_id, name.clone(), *level).await
        }
        AutopilotAction::FinishJointChange { .. } => {
            node.membership().change_voters(BTreeSet::new(), BTreeSet::new()).await
        }
        AutopilotAction::Remove { node_id, .. } => node.membership().remove_at_once(*node_id).await,
    };

    match done {
        Ok(()) => {
            failures.remove(&change.to_string());
            tracing::info!("changed the membership: {change}");
        }
        // An operator's change is in progress, and `status` may show it half done.
        Err(ChangeError::InProgress) => tracing::debug!(%change, "another membership change is in progress"),
        // For example, this node no longer leads. The next decision tries again.
        Err(ref error) => {
            let message = format!("could not {change}: {error}");
            let failure = failures.entry(change.to_string()).or_default();
            if message != failure.message {
                *failure = ChangeFailure { message, count: 0, warn_at: Some(clock::now() + WARNING_DELAY) };
            }
            failure.count += 1;
            if failure.warn_at.take_if(|at| *at <= clock::now()).is_some() {
                tracing::warn!("{}; trying again", failure.message);
            }
        }
    }
    done.is_ok()
}

/// The next change to make, if this node is the leader.
fn decide(
    status: &Status,
    gossip: &Members,
    unreachable_for: UnreachableFor<'_>,
    failures: &FailedChanges,
    now: Instant,
    grace: Duration,
) -> Option<AutopilotAction> {
    if status.role != Role::Leader {
        return None;
    }
    if let Some(voters) = &status.joint_target_voters {
        return Some(AutopilotAction::FinishJointChange { voters: voters.clone() });
    }
    if let Some(update) = member_to_update(status, gossip) {
        return Some(update);
    }

    // A node that cannot be added must not hold up the other changes.
    let failure_count = |change: &AutopilotAction| failures.get(&change.to_string()).map_or(0, |failure| failure.count);
    let addition = learners_to_add(status, gossip, unreachable_for).into_iter().min_by_key(failure_count);
    if addition.as_ref().is_some_and(|addition| failure_count(addition) == 0) {
        return addition;
    }

    learner_to_promote(status, gossip, unreachable_for)
        .or_else(|| member_to_remove(status, gossip, unreachable_for, now, grace))
        .or(addition)
}

/// A member that reports a different name or feature level than the membership records.
fn member_to_update(status: &Status, gossip: &Members) -> Option<AutopilotAction> {
    for node in live_nodes(gossip).chain([&gossip.me]) {
        let Some(member) = status.members.iter().find(|member| member.node_id == node.node_id) else { continue };

        // A member never takes another member's name.
        let is_taken = status.members.iter().any(|member| member.name == node.name);
        let name = if is_taken { &member.name } else { &node.name };
        let level = FeatureLevel(node.level);
        if *name != member.name || level != member.level {
            return Some(AutopilotAction::Update { node_id: node.node_id, name: name.clone(), level });
        }
    }
    None
}

/// The live nodes that ask to join this cluster and are allowed to.
fn learners_to_add(status: &Status, gossip: &Members, unreachable_for: UnreachableFor<'_>) -> Vec<AutopilotAction> {
    let mut additions = Vec::new();
    for node in live_nodes(gossip) {
        let is_ours = node.cluster_id == gossip.me.cluster_id && node.cluster_id != ClusterId::NONE;
        let is_member = status.members.iter().any(|member| member.node_id == node.node_id);
        // A node that is too old stops by itself.
        let is_new_enough = FeatureLevel(node.level) >= status.level.max(FeatureLevel::PEER_MIN);
        // A node with the name of a running member also stops by itself, once it hears that member by gossip.
        let may_be_running = |node_id| is_alive(status, gossip, node_id) || unreachable_for(node_id).is_none();
        let is_taken = status.members.iter().any(|member| member.name == node.name && may_be_running(member.node_id));
        if is_ours && node.joining && !is_member && is_new_enough && !is_taken {
            additions.push(AutopilotAction::AddLearner(node.clone()));
        }
    }
    additions
}

/// This node counts as alive, although gossip lists only the other nodes.
fn is_alive(status: &Status, gossip: &Members, node_id: NodeId) -> bool {
    node_id == status.node_id || gossip.get(node_id).is_some_and(|known| known.is_alive())
}

/// A live learner that has caught up becomes a voter. If a dead voter has the same name, the learner replaces it.
/// If that voter is alive, the learner waits.
fn learner_to_promote(
    status: &Status,
    gossip: &Members,
    unreachable_for: UnreachableFor<'_>,
) -> Option<AutopilotAction> {
    let is_alive = |node_id| is_alive(status, gossip, node_id);
    let voters = status.members.iter().filter(|member| member.voter).count();
    for learner in status.members.iter().filter(|member| !member.voter && is_alive(member.node_id)) {
        if learner.matched_index < Some(status.caught_up_index) {
            continue;
        }
        let replaces = status.members.iter().find(|m| m.voter && m.name == learner.name).map(|m| m.node_id);
        if replaces.is_some_and(|namesake| is_alive(namesake) || unreachable_for(namesake).is_none()) {
            continue;
        }
        if replaces.is_some() || voters < VOTERS_MAX {
            return Some(AutopilotAction::Promote { node_id: learner.node_id, name: learner.name.clone(), replaces });
        }
    }
    None
}

/// `None` until `count` live learners have caught up.
fn learners_to_promote_together(status: &Status, gossip: &Members, count: usize) -> Option<AutopilotAction> {
    let learners = status.members.iter().filter(|member| !member.voter && is_alive(status, gossip, member.node_id));
    let caught_up = learners.filter(|learner| learner.matched_index >= Some(status.caught_up_index));
    let node_ids: BTreeSet<NodeId> = caught_up.map(|learner| learner.node_id).take(count).collect();
    (node_ids.len() == count).then_some(AutopilotAction::PromoteTogether { node_ids })
}

/// Whether this node, or a voter that both gossip and Raft hear, has this name.
fn has_running_voter_named(status: &Status, gossip: &Members, unreachable_for: UnreachableFor<'_>, name: &str) -> bool {
    status.members.iter().filter(|member| member.voter && member.name == name).any(|voter| {
        let is_heard = || voter.matched_index.is_some() && unreachable_for(voter.node_id).is_none();
        voter.node_id == status.node_id || (is_alive(status, gossip, voter.node_id) && is_heard())
    })
}

/// A member that has left, that has been dead for long enough, or a learner with the name of a running voter. A voter
/// is removed only if a majority of the remaining voters is alive.
fn member_to_remove(
    status: &Status,
    gossip: &Members,
    unreachable_for: UnreachableFor<'_>,
    now: Instant,
    grace: Duration,
) -> Option<AutopilotAction> {
    let is_alive = |node_id| is_alive(status, gossip, node_id);
    let voters = status.members.iter().filter(|member| member.voter).count();
    let has_majority_without = |gone: NodeId| {
        let rest = || status.members.iter().filter(|member| member.voter && member.node_id != gone);
        rest().filter(|member| is_alive(member.node_id)).count() > rest().count() / 2
    };
    for member in status.members.iter().filter(|member| member.node_id != status.node_id) {
        let node_id = member.node_id;
        // A learner can join with the name of a voter that is down. If that voter returns, remove the learner, which
        // would otherwise replace the voter the next time it restarts.
        if !member.voter && has_running_voter_named(status, gossip, unreachable_for, &member.name) {
            return Some(AutopilotAction::Remove { node_id, why: "a running voter has its name" });
        }

        let Some(MemberAbsence { since, has_left }) = absence(gossip, node_id) else { continue };
        if member.voter && !has_majority_without(node_id) {
            continue;
        }
        if has_left {
            return Some(AutopilotAction::Remove { node_id, why: "it has left" });
        }
        let Some(dead_for) = unreachable_for(node_id).map(|silence| silence.min(now - since)) else {
            continue;
        };
        if dead_for >= grace && (!member.voter || voters > VOTERS_MIN) {
            return Some(AutopilotAction::Remove { node_id, why: "it has been dead for the whole grace period" });
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_gossip::KnownNode;

    const HOUR: Duration = Duration::from_secs(3600);

    /// The decision if no member responds to the leader's calls, so that gossip alone counts.
    fn decide(status: &Status, gossip: &Members, now: Instant, grace: Duration) -> Option<AutopilotAction> {
        super::decide(status, gossip, &|_| Some(Duration::MAX), &FailedChanges::new(), now, grace)
    }

    fn member(node_id: u64) -> Member {
        Member {
            node_id: NodeId(node_id),
            name: format!("node-{}", node_id % 10),
            rpc_addr: format!("10.0.0.{node_id}:8400"),
            gossip_addr: ([10, 0, 0, node_id as u8], 8401).into(),
            cluster_id: ClusterId(7),
            joining: true,
            founder: false,
            version: String::new(),
            level: FeatureLevel::PEER_MIN.0,
            cluster_level: FeatureLevel::FIRST.0,
        }
    }

    /// Node 1 leads. Members are given as (node, is a voter), and what gossip says of the others as (node, state).
    fn world(members: &[(u64, bool)], others: &[(u64, State)], started: Instant) -> (Status, Members) {
        let members = members.iter().map(|(node_id, voter)| seedlog_raft::Member {
            node_id: NodeId(*node_id),
            name: member(*node_id).name,
            rpc_addr: String::new(),
            voter: *voter,
            level: FeatureLevel::PEER_MIN,
            is_being_promoted: false,
            matched_index: Some(100),
        });
        let status = Status {
            node_id: NodeId(1),
            role: Role::Leader,
            leader_id: Some(NodeId(1)),
            term: 1,
            last_index: Some(100),
            committed_index: Some(100),
            applied_index: Some(100),
            caught_up_index: 36,
            kept_records: 0,
            appended_records: 0,
            level: FeatureLevel::PEER_MIN,
            members: members.collect(),
            joint_target_voters: None,
        };
        let known = |(id, state): &(u64, State)| {
            (NodeId(*id), KnownNode { member: member(*id), state: *state, incarnation: 1 })
        };
        let others = others.iter().map(known).collect();
        (status, Members { me: member(1), started, others, join: BTreeMap::new(), copy: None })
    }

    #[tokio::test]
    async fn a_non_member_of_the_cluster_becomes_a_learner_and_one_of_another_does_not() {
        let now = clock::now();
        let (status, mut gossip) = world(&[(1, true)], &[(2, State::Alive)], now);
        assert_eq!(decide(&status, &gossip, now, HOUR), Some(AutopilotAction::AddLearner(member(2))));
        gossip.others.get_mut(&NodeId(2)).unwrap().member.cluster_id = ClusterId(8);
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
        gossip.others.get_mut(&NodeId(2)).unwrap().member.cluster_id = ClusterId::NONE;
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn a_node_that_cannot_be_added_holds_up_no_other_change() {
        let now = clock::now();
        let alive = [2, 3, 4].map(|node_id| (node_id, State::Alive));
        let add = |node_id| AutopilotAction::AddLearner(member(node_id));
        let next = |is_voter, counts: [u32; 2]| {
            let (status, gossip) = world(&[(1, true), (2, is_voter)], &alive, now);
            let failures = (3..)
                .zip(counts)
                .map(|(id, count)| (add(id).to_string(), ChangeFailure { count, ..ChangeFailure::default() }))
                .collect();
            super::decide(&status, &gossip, &|_| None, &failures, now, HOUR).unwrap()
        };
        assert_eq!(next(false, [1, 0]), add(4));
        assert!(matches!(next(false, [1, 1]), AutopilotAction::Promote { node_id: NodeId(2), .. }));
        assert_eq!((next(true, [1, 1]), next(true, [2, 1])), (add(3), add(4)));
    }

    #[tokio::test]
    async fn the_leader_notes_the_level_of_each_member_and_adds_no_node_that_is_too_old() {
        let now = clock::now();
        let (mut status, mut gossip) = world(&[(1, true), (2, true)], &[(2, State::Alive), (3, State::Alive)], now);
        let newer = FeatureLevel(FeatureLevel::PEER_MIN.0 + 1);
        let noted = |node_id| Some(AutopilotAction::Update { node_id, name: member(node_id.0).name, level: newer });
        gossip.others.get_mut(&NodeId(2)).unwrap().member.level = newer.0;
        assert_eq!(decide(&status, &gossip, now, HOUR), noted(NodeId(2)));
        status.members[1].level = newer;
        gossip.me.level = newer.0;
        assert_eq!(decide(&status, &gossip, now, HOUR), noted(NodeId(1)));
        status.members[0].level = newer;
        assert_eq!(decide(&status, &gossip, now, HOUR), Some(AutopilotAction::AddLearner(member(3))));
        status.level = newer;
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn a_node_of_version_0_2_is_not_added_even_at_its_level() {
        let now = clock::now();
        let (mut status, mut gossip) = world(&[(1, true)], &[(2, State::Alive)], now);
        status.level = FeatureLevel::V0_2;
        assert_eq!(decide(&status, &gossip, now, HOUR), Some(AutopilotAction::AddLearner(member(2))));
        gossip.others.get_mut(&NodeId(2)).unwrap().member.level = FeatureLevel::V0_2.0;
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn a_removed_node_is_not_added_again() {
        let now = clock::now();
        let (status, mut gossip) = world(&[(1, true)], &[(2, State::Alive)], now);
        gossip.others.get_mut(&NodeId(2)).unwrap().member.joining = false;
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn a_learner_votes_once_it_has_caught_up() {
        let now = clock::now();
        let (mut status, gossip) = world(&[(1, true), (2, false)], &[(2, State::Alive)], now);
        let promoted = AutopilotAction::Promote { node_id: NodeId(2), name: "node-2".into(), replaces: None };
        assert_eq!(decide(&status, &gossip, now, HOUR), Some(promoted));
        for behind in [None, Some(10)] {
            status.members[1].matched_index = behind;
            assert_eq!(decide(&status, &gossip, now, HOUR), None);
        }
    }

    #[tokio::test]
    async fn a_non_member_with_a_dead_voters_name_takes_its_place_in_one_change() {
        let now = clock::now();
        // Node 13 has the name of node 3.
        let members = [(1, true), (2, true), (3, true), (13, false)];
        let others = [(2, State::Alive), (3, State::Dead { since: now }), (13, State::Alive)];
        let (status, gossip) = world(&members, &others, now);
        let promoted =
            AutopilotAction::Promote { node_id: NodeId(13), name: "node-3".into(), replaces: Some(NodeId(3)) };
        assert_eq!(decide(&status, &gossip, now, HOUR), Some(promoted));
    }

    #[tokio::test]
    async fn a_name_removes_no_voter_and_is_not_given_twice() {
        let now = clock::now();
        let alive = State::Alive;
        let dead = State::Dead { since: now };
        // Node 13 has the name of node 3.
        let decided = |more: &[(u64, bool)], third, unreachable_for: Option<Duration>| {
            let (status, gossip) =
                world(&[&[(1, true), (2, true)], more].concat(), &[(2, alive), (3, third), (13, alive)], now);
            super::decide(
                &status,
                &gossip,
                &|node_id| unreachable_for.filter(|_| node_id == NodeId(3)),
                &FailedChanges::new(),
                now,
                HOUR,
            )
        };
        let heard = None;
        let silent = Some(HOUR / 2);
        assert_eq!(decided(&[(3, true)], alive, silent), None);
        assert_eq!(decided(&[(3, true)], dead, heard), None);
        assert_eq!(decided(&[(3, true)], dead, silent), Some(AutopilotAction::AddLearner(member(13))));
        assert_eq!(decided(&[(3, true), (13, false)], alive, silent), None);
        assert_eq!(decided(&[(3, true), (13, true)], dead, silent), None);
        let removed = |node_id| Some(AutopilotAction::Remove { node_id, why: "a running voter has its name" });
        assert_eq!(decided(&[(3, true), (13, false)], alive, heard), removed(NodeId(13)));
        assert_eq!(decided(&[(3, false), (13, true)], dead, silent), removed(NodeId(3)));

        let (status, mut gossip) = world(&[(1, true), (2, true)], &[(2, alive)], now);
        gossip.me.name = "node-2".into();
        assert_eq!(["node-1", "node-2", "new"].map(|name| check_new_name(&status, name).is_ok()), [true, false, true]);
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn a_voter_that_raft_hears_is_neither_removed_nor_replaced() {
        let now = clock::now();
        let members = [(1, true), (2, true), (3, true), (13, false)];
        let others = [(2, State::Alive), (3, State::Dead { since: now }), (13, State::Alive)];
        let (status, gossip) = world(&members, &others, now);
        assert_eq!(super::decide(&status, &gossip, &|_| None, &FailedChanges::new(), now + HOUR, HOUR), None);
        // The grace period begins with its last response.
        let (status, gossip) = world(&[(1, true), (2, true), (3, false)], &others[..2], now);
        assert_eq!(super::decide(&status, &gossip, &|_| Some(HOUR / 2), &FailedChanges::new(), now + HOUR, HOUR), None);
    }

    #[tokio::test]
    async fn a_dead_voter_stays_for_the_grace_and_one_that_left_goes_at_once() {
        let now = clock::now();
        let members = [(1, true), (2, true), (3, true), (4, true)];
        let state = |state| world(&members, &[(2, State::Alive), (3, state), (4, State::Alive)], now);
        let (status, gossip) = state(State::Dead { since: now });
        assert_eq!(decide(&status, &gossip, now + HOUR / 2, HOUR), None);
        assert!(matches!(
            decide(&status, &gossip, now + HOUR, HOUR),
            Some(AutopilotAction::Remove { node_id: NodeId(3), .. })
        ));
        let (status, gossip) = state(State::Left { at: now });
        assert!(matches!(
            decide(&status, &gossip, now, HOUR),
            Some(AutopilotAction::Remove { node_id: NodeId(3), .. })
        ));
        // Gossip never reported node 3, so its grace period begins when this node started.
        let (status, gossip) = world(&members, &[(2, State::Alive), (4, State::Alive)], now);
        assert_eq!(decide(&status, &gossip, now + HOUR / 2, HOUR), None);
        assert!(matches!(
            decide(&status, &gossip, now + HOUR, HOUR),
            Some(AutopilotAction::Remove { node_id: NodeId(3), .. })
        ));
    }

    #[tokio::test]
    async fn one_of_three_voters_is_removed_only_if_it_asks_to_leave() {
        let now = clock::now();
        let decided = |state| {
            let (status, gossip) = world(&[(1, true), (2, true), (3, true)], &[(2, State::Alive), (3, state)], now);
            decide(&status, &gossip, now + HOUR, HOUR)
        };
        assert_eq!(decided(State::Dead { since: now }), None);
        assert!(matches!(decided(State::Left { at: now }), Some(AutopilotAction::Remove { node_id: NodeId(3), .. })));
    }

    #[tokio::test]
    async fn it_looks_again_when_the_next_grace_is_over() {
        let now = clock::now();
        let members = [(1, true), (2, true), (3, true), (4, true)];
        let dead = |ago| State::Dead { since: now - ago };
        let (mut status, gossip) = world(&members, &[(2, State::Alive), (3, dead(HOUR / 4)), (4, dead(HOUR / 2))], now);
        assert_eq!(next_grace_end(&status, &gossip, now, HOUR), Some(now + HOUR / 2));
        assert_eq!(next_grace_end(&status, &gossip, now + HOUR / 2, HOUR), Some(now + 3 * HOUR / 4));
        assert_eq!(next_grace_end(&status, &gossip, now + HOUR, HOUR), None);
        status.role = Role::Follower;
        assert_eq!(next_grace_end(&status, &gossip, now, HOUR), None);
    }

    #[tokio::test]
    async fn no_voter_is_removed_if_no_live_majority_remains() {
        let now = clock::now();
        let dead = State::Dead { since: now };
        let members = [(1, true), (2, true), (3, true), (4, true)];
        let (status, gossip) = world(&members, &[(2, State::Alive), (3, dead), (4, dead)], now);
        assert!(matches!(
            decide(&status, &gossip, now + HOUR, HOUR),
            Some(AutopilotAction::Remove { node_id: NodeId(3), .. })
        ));
        let (status, gossip) = world(&members, &[(2, dead), (3, dead), (4, dead)], now);
        assert_eq!(decide(&status, &gossip, now + HOUR, HOUR), None);
    }

    #[tokio::test]
    async fn a_change_that_was_left_half_done_is_ended_before_anything_else() {
        let now = clock::now();
        let (mut status, gossip) =
            world(&[(1, true), (2, true), (3, true)], &[(2, State::Alive), (4, State::Alive)], now);
        status.joint_target_voters = Some(BTreeSet::from([1, 2].map(NodeId)));
        assert_eq!(
            decide(&status, &gossip, now, HOUR),
            Some(AutopilotAction::FinishJointChange { voters: BTreeSet::from([1, 2].map(NodeId)) })
        );
    }

    #[tokio::test]
    async fn only_the_leader_decides() {
        let now = clock::now();
        let (mut status, gossip) = world(&[(1, true)], &[(2, State::Alive)], now);
        status.role = Role::Follower;
        assert_eq!(decide(&status, &gossip, now, HOUR), None);
    }
}
