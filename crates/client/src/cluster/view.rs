//! The client's view of the cluster: the addresses of the leader and of the other members. Nodes may disagree, so the
//! client keeps the newest view that any of them reports. This module does no I/O and reads no clock.

use seedlog_api::v1::{Role, Server};

/// The cluster as the client knows it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ClusterView {
    /// The cluster id. Empty if the node does not send it.
    pub cluster_id: String,
    /// The term of the leader below.
    pub term: u64,
    pub leader: Option<String>,
    /// The other members, voters and learners, in the order of their ids.
    pub others: Vec<String>,
    /// How far the responding node had applied the log. Of two responses with the same leader, the higher index is
    /// newer.
    applied_index: u64,
    /// This field and the next break ties, because addresses can change without a new log entry. The leader's response
    /// wins over a follower's, and a node's later response wins over its own earlier one.
    reported_by_leader: bool,
    reported_by: String,
}

impl ClusterView {
    /// Reads the response of one node. Returns `None` if the node knows no leader, or not its own term.
    ///
    /// Only the responding node has a term in the list: the term of the leader that it names.
    pub fn of_servers(servers: &[Server]) -> Option<ClusterView> {
        let own = servers.iter().find(|server| server.term > 0)?;
        let is_usable = |server: &&Server| !server.rpc_addr.is_empty() && server.role() != Role::Unspecified;
        let mut members: Vec<&Server> = servers.iter().filter(is_usable).collect();
        members.sort_by(|a, b| a.id.cmp(&b.id));
        let leader = members.iter().find(|server| server.is_leader)?.rpc_addr.clone();
        let others = members.iter().map(|server| server.rpc_addr.clone()).filter(|addr| *addr != leader).collect();

        Some(ClusterView {
            cluster_id: own.cluster_id.clone(),
            term: own.term,
            leader: Some(leader),
            others,
            applied_index: own.applied_index,
            reported_by_leader: own.is_leader,
            reported_by: own.id.clone(),
        })
    }

    /// If the node that has responded at `address` is the only member, uses this address instead of the advertised one,
    /// which the client may be unable to reach, for example behind a mapped port.
    pub fn reached_at(mut self, address: &str) -> ClusterView {
        if self.reported_by_leader && self.others.is_empty() {
            self.leader = Some(address.to_owned());
        }
        self
    }

    fn freshness(&self) -> (u64, u64, bool) {
        (self.term, self.applied_index, self.reported_by_leader)
    }

    /// Adopts a reported view if it is newer. Returns whether the leader or the members have changed. A leader that was
    /// cut off still claims to lead, so the higher term wins.
    pub fn adopt_if_newer(&mut self, reported: ClusterView) -> bool {
        let is_newer = reported.freshness() > self.freshness()
            || (reported.freshness() == self.freshness() && reported.reported_by == self.reported_by);
        if !is_newer {
            return false;
        }

        let has_changed = reported.leader != self.leader || reported.others != self.others;
        *self = reported;
        has_changed
    }

    pub fn addresses(&self) -> impl Iterator<Item = &String> {
        self.leader.iter().chain(&self.others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The response of the node `by`, one of a, b and c.
    fn reported(by: &str, term: u64, leader: &str, applied_index: u64) -> Option<ClusterView> {
        let server = |id: &str| {
            let role = if id == leader { Role::Leader } else { Role::Voter };
            let server = Server {
                id: id.into(),
                rpc_addr: format!("{id}:1"),
                is_leader: id == leader,
                role: role.into(),
                ..Server::default()
            };
            if id == by { Server { term, applied_index, ..server } } else { server }
        };
        ClusterView::of_servers(&["c", "a", "b"].map(server))
    }

    #[test]
    fn the_others_are_all_members_but_the_leader_in_a_fixed_order() {
        let view = reported("a", 3, "b", 7).unwrap();
        assert_eq!((view.leader.as_deref(), view.others), (Some("b:1"), vec!["a:1".to_owned(), "c:1".to_owned()]));
    }

    #[test]
    fn a_response_without_a_leader_is_ignored() {
        assert_eq!(reported("a", 3, "unknown", 7), None);
        assert_eq!(reported("unknown", 3, "a", 7), None);
    }

    #[test]
    fn a_former_leader_does_not_replace_its_successor() {
        let mut view = ClusterView::default();
        assert!(view.adopt_if_newer(reported("a", 3, "a", 7).unwrap()));
        assert!(view.adopt_if_newer(reported("b", 4, "c", 5).unwrap()));
        assert!(!view.adopt_if_newer(reported("a", 3, "a", 9).unwrap()));
        assert_eq!((view.term, view.leader.as_deref()), (4, Some("c:1")));
    }

    #[test]
    fn a_new_address_is_learnt_from_the_leader_and_from_the_server_that_responded_last() {
        let moved = |by: &str| {
            let mut view = reported(by, 3, "a", 7).unwrap();
            view.others[0] = "elsewhere:1".to_owned();
            view
        };
        let mut view = reported("b", 3, "a", 7).unwrap();
        assert!(!view.adopt_if_newer(moved("c")), "which of the two followers is right is not known");
        assert!(view.adopt_if_newer(moved("b")));
        assert!(!view.adopt_if_newer(reported("c", 3, "a", 7).unwrap()));
        let mut view = reported("b", 3, "a", 7).unwrap();
        assert!(view.adopt_if_newer(moved("a")), "the leader knows better");
        assert!(!view.adopt_if_newer(reported("b", 3, "a", 7).unwrap()));
        assert!(view.adopt_if_newer(reported("a", 3, "a", 7).unwrap()), "it has moved back");
    }

    #[test]
    fn a_response_without_news_changes_nothing() {
        let mut view = reported("a", 3, "a", 7).unwrap();
        assert!(!view.adopt_if_newer(reported("b", 3, "a", 6).unwrap()), "it is behind");
        assert!(!view.adopt_if_newer(reported("a", 3, "a", 8).unwrap()), "it says the same");
    }
}
