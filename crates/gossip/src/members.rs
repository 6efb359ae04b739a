//! [`Members`]: this node's view of all other nodes, which gossip publishes after each change.
//!
//! foca tracks nodes by address, but a node can move and an address can be reused. [`Members::update_from_foca`]
//! converts foca's list into one entry for each node id.

use crate::contacts::Contact;
use crate::identity::Identity;
use crate::member::Member;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The node responds, or has been silent for a short time only.
    Alive,
    /// The node has announced that it is leaving.
    Left { at: Instant },
    /// The node is silent, or another node has its address.
    Dead { since: Instant },
}

/// What gossip knows about another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KnownNode {
    /// The node's latest data.
    pub member: Member,
    pub state: State,
    /// The incarnation of that data. It grows with each restart and each change.
    pub incarnation: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Members {
    pub me: Member,
    /// When this node started to gossip. Nodes that died earlier are never reported: a node that is not listed has been
    /// gone for at least that long.
    pub started: Instant,
    pub others: BTreeMap<NodeId, KnownNode>,
    /// The addresses that this node was told to join, and which nodes responded there.
    pub join: BTreeMap<String, Contact>,
    /// The gossip address of another process that has this node's id, because it uses a copy of its data directory.
    /// Both must stop: the others count the two as one node, and may lose records that only one of them has.
    pub copy: Option<SocketAddr>,
}

impl KnownNode {
    pub fn is_alive(&self) -> bool {
        self.state == State::Alive
    }

    /// When the node left or fell silent.
    pub fn gone_since(&self) -> Option<Instant> {
        match self.state {
            State::Alive => None,
            State::Left { at } => Some(at),
            State::Dead { since } => Some(since),
        }
    }

    pub(crate) fn identity(&self) -> Identity {
        let leaving = matches!(self.state, State::Left { .. });
        Identity { incarnation: self.incarnation, leaving, member: self.member.clone() }
    }
}

impl Members {
    pub(crate) fn new(me: Member, started: Instant) -> Members {
        Members { me, started, others: BTreeMap::new(), join: BTreeMap::new(), copy: None }
    }

    pub fn get(&self, node_id: NodeId) -> Option<&KnownNode> {
        self.others.get(&node_id)
    }

    /// This node and all others that are alive, by node id.
    pub fn alive(&self) -> Vec<&Member> {
        let others = self.others.values().filter(|known| known.is_alive()).map(|known| &known.member);
        let mut alive: Vec<&Member> = others.chain([&self.me]).collect();
        alive.sort_by_key(|member| member.node_id);
        alive
    }

    /// Whether no other node is alive, as far as this node knows.
    pub fn is_alone(&self) -> bool {
        !self.others.values().any(KnownNode::is_alive)
    }

    pub(crate) fn dead(&self) -> impl Iterator<Item = &KnownNode> {
        self.others.values().filter(|known| matches!(known.state, State::Dead { .. }))
    }

    /// Updates the view from foca's identities, each paired with whether it is active (not declared dead). Returns the
    /// ids of the nodes that changed.
    ///
    /// Only the newest identity of a node counts. A node that this one never saw alive is not listed.
    pub(crate) fn update_from_foca<'a>(
        &mut self,
        identities: impl Iterator<Item = (&'a Identity, bool)>,
        now: Instant,
    ) -> Vec<NodeId> {
        let mut newest: BTreeMap<NodeId, (&Identity, bool)> = BTreeMap::new();
        for (identity, active) in identities.filter(|(identity, _)| identity.node_id() != self.me.node_id) {
            let entry = newest.entry(identity.node_id()).or_insert((identity, active));
            if *identity > *entry.0 {
                *entry = (identity, active);
            }
        }

        let mut changed = Vec::new();
        for (node_id, known) in &mut self.others {
            let (identity, active) = match newest.remove(node_id) {
                Some((identity, active)) if *identity >= known.identity() => (identity.clone(), active),
                // foca no longer has the known identity, because another node has its address.
                _ => (known.identity(), false),
            };
            let state = next_state(&identity, active, known.state, now);
            let updated = KnownNode { member: identity.member, state, incarnation: identity.incarnation };
            if updated != *known {
                *known = updated;
                changed.push(*node_id);
            }
        }

        for (node_id, (identity, active)) in newest {
            if active && !identity.leaving {
                let member = identity.member.clone();
                self.others
                    .insert(node_id, KnownNode { member, state: State::Alive, incarnation: identity.incarnation });
                changed.push(node_id);
            }
        }
        changed
    }

    /// Removes the nodes that have been gone for longer than `retention`, and then the oldest ones until at most
    /// `gone_nodes_max` are left. Returns whether any node was removed.
    pub(crate) fn forget_gone_nodes(&mut self, retention: Duration, gone_nodes_max: usize, now: Instant) -> bool {
        let before = self.others.len();
        self.others.retain(|_, known| known.gone_since().is_none_or(|gone| now - gone <= retention));

        let mut gone: Vec<_> = self.others.iter().filter_map(|(id, known)| Some((known.gone_since()?, *id))).collect();
        gone.sort();
        let excess = gone.len().saturating_sub(gone_nodes_max);
        for (_, node_id) in &gone[..excess] {
            self.others.remove(node_id);
        }
        self.others.len() != before
    }
}

/// The new state of a node whose state was `before`. A node that is still gone keeps its timestamp.
fn next_state(identity: &Identity, active: bool, before: State, now: Instant) -> State {
    match (identity.leaving, before) {
        (true, State::Left { .. }) => before,
        (true, _) => State::Left { at: now },
        (false, _) if active => State::Alive,
        (false, State::Dead { .. }) => before,
        (false, _) => State::Dead { since: now },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::identity;
    use crate::member::tests::member;
    use seedlog_runtime::clock;

    const SECOND: Duration = Duration::from_secs(1);

    fn moved(node_id: u64, incarnation: u64, addr: &str) -> Identity {
        let mut identity = identity(node_id, incarnation);
        identity.member.gossip_addr = addr.parse().unwrap();
        identity
    }

    fn leaving(node_id: u64, incarnation: u64) -> Identity {
        Identity { leaving: true, ..identity(node_id, incarnation) }
    }

    /// The members as node 9 sees them. Each step returns the nodes that changed and all states as letters.
    struct View {
        members: Members,
        start: Instant,
        seconds: u32,
    }

    impl View {
        fn new() -> View {
            let start = clock::now();
            View { members: Members::new(member(9), start), start, seconds: 0 }
        }

        /// Takes over `identities`, one second later.
        fn see(&mut self, identities: &[(Identity, bool)]) -> String {
            self.seconds += 1;
            let identities = identities.iter().map(|(identity, active)| (identity, *active));
            self.members.update_from_foca(identities, self.start + self.seconds * SECOND);
            let after = |at: Instant| (at - self.start).as_secs();
            let states = self.members.others.iter().map(|(NodeId(id), known)| match known.state {
                State::Alive => format!("{id} alive"),
                State::Left { at } => format!("{id} left at {}", after(at)),
                State::Dead { since } => format!("{id} dead since {}", after(since)),
            });
            states.collect::<Vec<_>>().join(", ")
        }
    }

    #[tokio::test]
    async fn a_node_is_dead_since_it_fell_silent_and_alive_again_when_it_is_back() {
        let mut view = View::new();
        assert_eq!(view.see(&[(identity(1, 5), true), (identity(2, 5), true)]), "1 alive, 2 alive");
        assert_eq!(view.see(&[(identity(1, 5), false), (identity(2, 5), true)]), "1 dead since 2, 2 alive");
        assert_eq!(view.see(&[(identity(1, 5), false), (identity(2, 5), true)]), "1 dead since 2, 2 alive");
        assert_eq!(view.see(&[(identity(1, 6), true), (identity(2, 5), true)]), "1 alive, 2 alive");
        assert_eq!(view.members.get(NodeId(1)).unwrap().incarnation, 6);
    }

    #[tokio::test]
    async fn a_node_that_said_goodbye_has_left_and_is_not_dead() {
        let mut view = View::new();
        view.see(&[(identity(1, 5), true), (identity(2, 5), true)]);
        // Node 1 still responds, node 2 is only known to be down.
        assert_eq!(view.see(&[(leaving(1, 6), true), (leaving(2, 6), false)]), "1 left at 2, 2 left at 2");
        assert_eq!(view.see(&[(leaving(1, 6), false), (leaving(2, 6), false)]), "1 left at 2, 2 left at 2");
        assert_eq!(view.see(&[(identity(1, 7), true)]), "1 alive, 2 left at 2");
    }

    #[tokio::test]
    async fn a_node_that_moved_is_alive_at_its_new_address_whatever_becomes_of_the_old_one() {
        let mut view = View::new();
        let old = identity(1, 5);
        let new = moved(1, 6, "10.0.9.9:8401");
        view.see(&[(old.clone(), true)]);
        assert_eq!(view.see(&[(new.clone(), true), (old.clone(), true)]), "1 alive");
        assert_eq!(view.see(&[(new.clone(), true), (old.clone(), false)]), "1 alive");
        assert_eq!(view.members.get(NodeId(1)).unwrap().member, new.member);
        assert_eq!(view.see(&[(new, false), (old, false)]), "1 dead since 4");
    }

    #[tokio::test]
    async fn a_wiped_node_replaces_the_old_one_at_its_address_and_the_old_one_is_dead() {
        let mut view = View::new();
        view.see(&[(identity(1, 5), true)]);
        let wiped = moved(7, 6, "10.0.0.1:8401");
        assert_eq!(view.see(&[(wiped, true)]), "1 dead since 2, 7 alive");
    }

    #[tokio::test]
    async fn nodes_that_exchange_their_addresses_stay_alive() {
        let mut view = View::new();
        view.see(&[(identity(1, 5), true), (identity(2, 5), true)]);
        let one = moved(1, 6, "10.0.0.2:8401");
        let two = moved(2, 6, "10.0.0.1:8401");
        assert_eq!(view.see(&[(two, true), (one, true)]), "1 alive, 2 alive");
    }

    #[tokio::test]
    async fn news_of_a_past_life_changes_nothing() {
        let mut view = View::new();
        view.see(&[(identity(1, 5), true)]);
        view.see(&[(identity(1, 5), false)]);
        assert_eq!(view.see(&[(moved(1, 4, "10.0.9.9:8401"), true)]), "1 dead since 2");
        assert_eq!(view.see(&[]), "1 dead since 2");
    }

    #[tokio::test]
    async fn the_other_members_include_neither_this_node_nor_nodes_that_were_gone_before() {
        let mut view = View::new();
        assert_eq!(view.see(&[(identity(9, 50), true), (identity(1, 5), false), (leaving(2, 5), true)]), "");
        view.see(&[(identity(3, 5), true), (identity(12, 5), true)]);
        let alive: Vec<u64> = view.members.alive().iter().map(|member| member.node_id.0).collect();
        assert_eq!(alive, [3, 9, 12]);
    }

    #[tokio::test]
    async fn the_gone_are_forgotten_after_a_time_and_the_first_of_too_many() {
        let mut view = View::new();
        for last in 1..=4 {
            let identities: Vec<_> = (1..=5).map(|id| (identity(id, 5), id > last - 1)).collect();
            view.see(&identities); // 1 is dead since 2, 2 since 3, 3 since 4
        }
        let now = view.start + 4 * SECOND;
        assert!(!view.members.forget_gone_nodes(2 * SECOND, 3, now));
        assert!(view.members.forget_gone_nodes(SECOND, 3, now));
        assert_eq!(view.members.others.keys().copied().collect::<Vec<_>>(), [2, 3, 4, 5].map(NodeId));
        assert!(view.members.forget_gone_nodes(SECOND, 1, now));
        assert_eq!(view.members.others.keys().copied().collect::<Vec<_>>(), [3, 4, 5].map(NodeId));
        // foca remembers the nodes for longer, which does not bring them back here.
        let identities: Vec<_> = (1..=5).map(|id| (identity(id, 5), id > 3)).collect();
        assert_eq!(view.see(&identities), "3 dead since 4, 4 alive, 5 alive");
    }
}
