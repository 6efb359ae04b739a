//! Decides whether a node is ready for clients. The decision is a pure function of the [`ReadinessInputs`] that
//! `mod.rs` collects, so it can be tested without locks or clocks.

use crate::membership::VOTERS_MAX;
use crate::types::Membership;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::BTreeSet;
use std::time::Duration;

/// Why clients cannot use a node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotReadyReason {
    /// The cluster has removed the node.
    #[error(
        "removed from the cluster. To come back as a new member, stop this node, delete its data directory and \
         start it again. To come back with its records, run `seedlog cluster replace OLD {node_id}` with \
         the `--addr` of a member, where OLD is the voter that leaves"
    )]
    Removed { node_id: NodeId },
    /// The names of the voters that do not respond. The others are not a majority.
    #[error(
        "{} of {voters} voters reachable: {} {} not",
        voters.saturating_sub(missing.len()),
        missing.join(", "),
        if missing.len() == 1 { "is" } else { "are" }
    )]
    NoMajority { voters: usize, missing: Vec<String> },
    /// The writer, a read or the probe of the disk has waited for the disk for longer than `timeout`.
    #[error("the disk has not finished a read or a write for more than {timeout:?}")]
    DiskStalled { timeout: Duration },
    /// A segment is still damaged after its repair, or its files do not open.
    #[error("the disk cannot read what this node has written")]
    DiskUnreadable,
    /// The follower has no space for the entries of its leader, so it falls behind.
    #[error("the disk is full, so this node cannot store the newest records")]
    DiskFull,
    /// The follower can neither forward writes nor confirm reads.
    #[error("this node hears the leader, but its own calls do not reach the leader")]
    LeaderUnreachable,
    /// The follower has just started. Its peers may yet refuse its certificate.
    #[error("this node has not connected to another node yet")]
    Connecting,
    /// The names of the members that take no entries, or take them too late. They include this node, or the other
    /// voters are not a majority.
    #[error("the leader's entries do not reach {}: check the disks and the network", stuck.join(", "))]
    ReplicationStuck { stuck: Vec<String> },
    /// The node has reached a majority and heard no leader for longer than an election takes.
    #[error("no leader has contacted this node for {timeout:?}, although a majority of the voters is reachable")]
    LeaderSilent { timeout: Duration },
    #[error("no leader")]
    NoLeader,
    /// The node has not applied all entries that were committed before this term, or it follows the leader so late that
    /// its reads fail.
    #[error("this node has not applied all committed entries yet")]
    CatchingUp,
    /// The node is new, or has a new disk. Until it votes, the cluster may not survive the restart of a voter.
    #[error("the leader has not made this node a voter yet")]
    NotVotingYet,
    /// The cluster is new or restored, and has too few voters to accept writes. Names the founders that do not vote.
    #[error(
        "the new cluster is waiting for {} (--bootstrap-expect) to vote; check that the nodes are running and can \
         reach each other's gRPC port, or take nodes that have left out of the list",
        missing.join(", ")
    )]
    AwaitingFounders { missing: Vec<String> },
    #[error(
        "the new cluster is waiting for {voters_min} voters, a majority of those of the old one; start the other nodes \
         with empty data directories, or repeat the restore or recovery with --voters to accept fewer"
    )]
    AwaitingVoters { voters_min: usize },
}

impl NotReadyReason {
    /// Whether the state probably lasts until a person acts. Otherwise it is over after an election or a start.
    pub fn is_lasting(&self) -> bool {
        !matches!(
            self,
            NotReadyReason::NoLeader
                | NotReadyReason::Connecting
                | NotReadyReason::CatchingUp
                | NotReadyReason::NotVotingYet
        )
    }
}

/// This node's contact with a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderContact {
    ThisNode,
    /// The leader of the current term has sent a request recently.
    Heard,
    NotHeard,
}

/// What a node knows at one moment. Collecting the facts of a ready node allocates nothing.
pub struct ReadinessInputs<'a> {
    pub node_id: NodeId,
    pub node_name: &'a str,
    pub has_stopped: bool,
    /// Another node has reported that the cluster removed this one.
    pub is_removed: bool,
    /// The newest membership in the log, committed or not.
    pub membership: &'a Membership,
    pub committed_membership: &'a Membership,

    /// The time limit that a disk operation has exceeded.
    pub disk_stalled_for: Option<Duration>,
    pub is_disk_unreadable: bool,
    /// This node has refused a leader's entries, and they would still not fit.
    pub is_disk_full: bool,

    pub leader: LeaderContact,
    /// This node's calls do not reach the newest leader.
    pub is_leader_unreachable: bool,
    /// Another node has responded to a call of this process.
    pub has_reached_a_peer: bool,
    /// The time limit for an election, if this node has been without a leader for longer.
    pub leader_silent_for: Option<Duration>,
    /// The voters that do not respond. Empty if the others are a majority.
    pub missing: Vec<NodeId>,
    /// The members that accept no entries from the leader.
    pub stuck: BTreeSet<NodeId>,

    pub term: u64,
    pub applied: Option<EntryId>,
    /// The cluster is new, and does not have its feature level yet.
    pub is_founding: bool,
    /// This node applies a leader's committed entries too late to serve reads.
    pub is_behind: bool,
}

/// Why the node is not ready; `None` if it is. If there are several reasons, returns the most likely cause of the
/// others. Does not cover the wait for the founders.
pub fn decide(inputs: &ReadinessInputs) -> Option<NotReadyReason> {
    // After a stop, the other facts keep their last values.
    if inputs.has_stopped {
        return Some(NotReadyReason::NoLeader);
    }
    if inputs.is_removed && inputs.leader == LeaderContact::NotHeard {
        return Some(NotReadyReason::Removed { node_id: inputs.node_id });
    }

    if let Some(timeout) = inputs.disk_stalled_for {
        return Some(NotReadyReason::DiskStalled { timeout });
    }
    if inputs.is_disk_unreadable {
        return Some(NotReadyReason::DiskUnreadable);
    }
    if inputs.is_disk_full && inputs.leader != LeaderContact::ThisNode {
        return Some(NotReadyReason::DiskFull);
    }

    if !inputs.missing.is_empty() {
        let voters = inputs.membership.voter_ids().count();
        return Some(NotReadyReason::NoMajority { voters, missing: names(inputs.membership, &inputs.missing) });
    }
    if inputs.stuck.contains(&inputs.node_id) || !is_majority_without(inputs.membership, &inputs.stuck) {
        return Some(NotReadyReason::ReplicationStuck { stuck: names(inputs.membership, &inputs.stuck) });
    }

    if inputs.leader == LeaderContact::NotHeard {
        return Some(match inputs.leader_silent_for {
            Some(timeout) => NotReadyReason::LeaderSilent { timeout },
            None => NotReadyReason::NoLeader,
        });
    }

    let follows = inputs.leader == LeaderContact::Heard;
    if follows && inputs.is_leader_unreachable {
        return Some(NotReadyReason::LeaderUnreachable);
    }

    let has_applied_this_term = inputs.applied.is_some_and(|last| last.term == inputs.term);
    if !has_applied_this_term || inputs.is_founding || (follows && inputs.is_behind) {
        return Some(NotReadyReason::CatchingUp);
    }
    if follows && !inputs.has_reached_a_peer {
        return Some(NotReadyReason::Connecting);
    }
    awaits_promotion(inputs).then_some(NotReadyReason::NotVotingYet)
}

/// Whether this node does not vote, although the cluster has room for a voter, or a voter has this node's name.
fn awaits_promotion(inputs: &ReadinessInputs) -> bool {
    let membership = inputs.committed_membership;
    // A change that is half done still needs a majority of the old voters.
    let Some(old_voters) = membership.get_joint_config().first() else { return false };
    if old_voters.contains(&inputs.node_id) {
        return false;
    }

    let has_this_name = |voter: &NodeId| membership.get_node(voter).is_some_and(|peer| peer.name == inputs.node_name);
    old_voters.len() < VOTERS_MAX || old_voters.iter().any(has_this_name)
}

fn names<'a>(membership: &Membership, node_ids: impl IntoIterator<Item = &'a NodeId>) -> Vec<String> {
    let name = |node_id: &NodeId| match membership.get_node(node_id) {
        Some(peer) if !peer.name.is_empty() => peer.name.clone(),
        _ => node_id.to_string(),
    };
    node_ids.into_iter().map(name).collect()
}

pub fn is_majority_without(membership: &Membership, missing: &BTreeSet<NodeId>) -> bool {
    let has_majority =
        |voters: &BTreeSet<NodeId>| voters.is_empty() || voters.difference(missing).count() > voters.len() / 2;
    // While the voters change, decisions need a majority of the old voters and a majority of the new ones.
    membership.get_joint_config().iter().all(has_majority)
}

#[cfg(test)]
#[expect(clippy::single_range_in_vec_init, reason = "each range is one set of voters")]
mod tests {
    use super::LeaderContact::{NotHeard, ThisNode};
    use super::NotReadyReason::*;
    use super::*;
    use crate::types::Peer;
    use std::collections::BTreeMap;
    use std::ops::RangeInclusive;

    /// The nodes `n1` to `n20`, with one set of voters, or with the old and the new set.
    fn membership<const N: usize>(voters: [RangeInclusive<u64>; N]) -> Membership {
        let node = |id: u64| (NodeId(id), Peer { name: format!("n{id}"), ..Peer::default() });
        let nodes: BTreeMap<NodeId, Peer> = (1..=20).map(node).collect();
        Membership::new(voters.map(|voters| BTreeSet::from_iter(voters.map(NodeId))).to_vec(), nodes).unwrap()
    }

    /// Node 1 follows a leader, and has no fault.
    fn healthy(membership: &Membership) -> ReadinessInputs<'_> {
        ReadinessInputs {
            node_id: NodeId(1),
            node_name: "n1",
            has_stopped: false,
            is_removed: false,
            membership,
            committed_membership: membership,
            disk_stalled_for: None,
            is_disk_unreadable: false,
            is_disk_full: false,
            leader: LeaderContact::Heard,
            is_leader_unreachable: false,
            leader_silent_for: None,
            missing: Vec::new(),
            stuck: BTreeSet::new(),
            term: 7,
            applied: Some(EntryId { term: 7, index: 100 }),
            is_behind: false,
            is_founding: false,
            has_reached_a_peer: true,
        }
    }

    const LONGEST: Duration = Duration::from_secs(3);

    fn stuck(names: &[&str]) -> NotReadyReason {
        ReplicationStuck { stuck: names.iter().map(ToString::to_string).collect() }
    }

    #[test]
    fn each_fault_hides_the_less_basic_ones() {
        type Fault = fn(&mut ReadinessInputs);
        let faults: [(Fault, NotReadyReason); 13] = [
            (|it| it.node_id = NodeId(4), NotVotingYet),
            (|it| it.has_reached_a_peer = false, Connecting),
            (|it| it.is_behind = true, CatchingUp),
            (|it| it.is_leader_unreachable = true, LeaderUnreachable),
            (|it| it.leader = NotHeard, NoLeader),
            (|it| it.leader_silent_for = Some(LONGEST), LeaderSilent { timeout: LONGEST }),
            (|it| it.stuck = [2, 3].map(NodeId).into(), stuck(&["n2", "n3"])),
            (
                |it| it.missing = vec![NodeId(1), NodeId(2)],
                NoMajority { voters: 3, missing: vec!["n1".into(), "n2".into()] },
            ),
            (|it| it.is_disk_full = true, DiskFull),
            (|it| it.is_disk_unreadable = true, DiskUnreadable),
            (|it| it.disk_stalled_for = Some(LONGEST), DiskStalled { timeout: LONGEST }),
            (|it| it.is_removed = true, Removed { node_id: NodeId(4) }),
            (|it| it.has_stopped = true, NoLeader),
        ];

        let three = membership([1..=3]);
        let mut inputs = healthy(&three);
        for (add_fault, expected) in faults {
            add_fault(&mut inputs);
            assert_eq!(decide(&inputs), Some(expected));
        }
    }

    #[test]
    fn readiness_depends_on_the_role_and_the_membership() {
        let three = membership([1..=3]);
        let shrinking = membership([1..=3, 1..=2]);
        let promoting = membership([2..=3, 1..=3]);
        let complete = membership([2..=VOTERS_MAX as u64 + 1]);
        let follower = || healthy(&three);
        let leader = || ReadinessInputs { leader: ThisNode, ..follower() };

        let cases = [
            ("a follower", follower(), None),
            ("a leader", leader(), None),
            ("added again", ReadinessInputs { is_removed: true, ..follower() }, None),
            ("the silence has ended", ReadinessInputs { leader_silent_for: Some(LONGEST), ..follower() }, None),
            ("a full follower", ReadinessInputs { is_disk_full: true, ..follower() }, Some(DiskFull)),
            ("a full leader", ReadinessInputs { is_disk_full: true, ..leader() }, None),
            ("lagged before it led", ReadinessInputs { is_behind: true, ..leader() }, None),
            ("cut off before it led", ReadinessInputs { is_leader_unreachable: true, ..leader() }, None),
            ("a new term", ReadinessInputs { term: 8, ..leader() }, Some(CatchingUp)),
            ("nothing applied", ReadinessInputs { applied: None, ..follower() }, Some(CatchingUp)),
            (
                "this node is stuck",
                ReadinessInputs { stuck: [1].map(NodeId).into(), ..follower() },
                Some(stuck(&["n1"])),
            ),
            ("a minority is stuck", ReadinessInputs { stuck: [2].map(NodeId).into(), ..follower() }, None),
            (
                "no new majority",
                ReadinessInputs { stuck: [2].map(NodeId).into(), ..healthy(&shrinking) },
                Some(stuck(&["n2"])),
            ),
            (
                "no name",
                ReadinessInputs { stuck: [1, 255].map(NodeId).into(), ..follower() },
                Some(stuck(&["n1", "00000000000000ff"])),
            ),
            ("half promoted", ReadinessInputs { committed_membership: &promoting, ..follower() }, Some(NotVotingYet)),
            ("a spare learner", healthy(&complete), None),
            ("replaces a voter", ReadinessInputs { node_name: "n2", ..healthy(&complete) }, Some(NotVotingYet)),
        ];
        for (case, inputs, expected) in cases {
            assert_eq!(decide(&inputs), expected, "{case}");
        }
    }
}
