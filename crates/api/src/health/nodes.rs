//! Merges the reports of several nodes. The membership comes from the best informed one, normally the leader's, and
//! each node's details come from its own.

use crate::rounded_age;
use crate::v1::{GetServersResponse, Gossip, Liveness, Role, Server, SurveyServersResponse};
use std::fmt;

/// A member, or a node that the cluster knows by gossip only.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeStatus {
    /// The node as the best informed node lists it.
    pub listed: Server,
    pub role: NodeRole,
    /// The node as it describes itself.
    pub self_report: Result<Server, NoReport>,
    /// How many entries of the leader's log the node does not have, as far as the leader knows.
    pub lag: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoReport {
    Unreachable,
    /// The node's own words, such as "it waits for a cluster".
    Refused(String),
    /// The node is alive, but a survey leaves it out because it is no member.
    NotAsked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeRole {
    Leader,
    Voter,
    Learner,
    /// The node does not know yet that it is a member.
    Starting,
    Unknown,
    NonMember,
}

/// The status of each node. `reports[0]` decides which cluster is meant, and `why_silent` explains a missing report.
pub fn merge_reports(reports: &[GetServersResponse], why_silent: impl Fn(&Server) -> NoReport) -> Vec<NodeStatus> {
    // A partitioned leader still claims to be the leader. Trust the highest term, and within it the leader.
    let rank = |report: &&GetServersResponse| {
        let knows_leader = report.servers.iter().any(|server| server.is_leader);
        report.own_entry().map(|own| (knows_leader, own.term, own.is_leader, own.applied_index))
    };
    let cluster_id = |report: &GetServersResponse| report.own_entry().map(|own| own.cluster_id.clone());
    let of_this_cluster = reports.iter().filter(|report| cluster_id(report) == cluster_id(&reports[0]));
    let Some(best) = of_this_cluster.max_by_key(rank) else { return Vec::new() };

    let leader = best.own_entry().filter(|own| own.is_leader);
    let status = |listed: &Server, role: NodeRole| {
        let own = reports.iter().filter_map(GetServersResponse::own_entry).find(|own| own.id == listed.id);
        let lag = match leader {
            Some(leader) if leader.id == listed.id => Some(0),
            Some(leader) => listed.matched_index.map(|matched| leader.last_index.saturating_sub(matched)),
            None => None,
        };
        NodeStatus { self_report: own.cloned().ok_or_else(|| why_silent(listed)), listed: listed.clone(), role, lag }
    };
    let mut nodes = Vec::from_iter(best.servers.iter().map(|server| status(server, NodeRole::of_member(server))));
    nodes.extend(best.non_members.iter().map(|server| status(server, NodeRole::NonMember)));
    demote_lost_leader(&mut nodes);
    nodes
}

/// As [`merge_reports`], for the reports that a node has collected. It asks only the members.
pub fn merge_survey(survey: &SurveyServersResponse) -> Vec<NodeStatus> {
    merge_reports(&survey.reports, |listed| {
        if listed.role() == Role::Unspecified && listed.is_alive() { NoReport::NotAsked } else { NoReport::Unreachable }
    })
}

/// A node lists its last leader until there is another one. It is ready only while it hears that leader, and the leader
/// only while it hears a majority.
fn demote_lost_leader(nodes: &mut [NodeStatus]) {
    let voters = || nodes.iter().filter(|node| node.is_voter());
    let has_majority =
        2 * voters().filter(|node| node.self_report != Err(NoReport::Unreachable)).count() > voters().count();
    let is_any_ready = nodes.iter().any(|node| node.is_member() && node.is_ready());
    for leader in nodes.iter_mut().filter(|node| node.role == NodeRole::Leader) {
        let still_leads = match &leader.self_report {
            Ok(own) => own.is_leader && (leader.is_ready() || has_majority),
            Err(_) => is_any_ready,
        };
        if !still_leads {
            leader.role = NodeRole::Voter;
        }
    }
}

impl GetServersResponse {
    /// The entry in which the responding node describes itself.
    pub fn own_entry(&self) -> Option<&Server> {
        // A node that knows that it was removed describes itself among the non-members.
        self.servers.iter().chain(&self.non_members).find(|server| server.is_own())
    }
}

impl Server {
    /// Whether this entry describes the node that sent the list. Only that entry has details such as the version.
    pub fn is_own(&self) -> bool {
        !self.version.is_empty()
    }

    /// Whether gossip reports the node as alive.
    pub fn is_alive(&self) -> bool {
        self.gossip.as_ref().is_some_and(|gossip| gossip.liveness() == Liveness::Alive)
    }
}

impl NodeStatus {
    pub fn is_member(&self) -> bool {
        self.role != NodeRole::NonMember
    }

    pub fn is_voter(&self) -> bool {
        matches!(self.role, NodeRole::Leader | NodeRole::Voter)
    }

    pub fn is_ready(&self) -> bool {
        self.self_report.as_ref().is_ok_and(|own| own.not_ready.is_empty())
    }

    /// The node's name, or `-` if it has none.
    pub fn name(&self) -> &str {
        if self.listed.name.is_empty() { "-" } else { &self.listed.name }
    }

    /// The name and the id, as the nodes log them.
    pub fn name_and_id(&self) -> String {
        format!("{} ({})", self.name(), self.listed.id)
    }

    /// Such as `ready`, or `unreachable (gossip: dead for 2h)`.
    pub fn state_text(&self) -> String {
        let reported = match &self.self_report {
            Ok(own) if own.not_ready.is_empty() => "ready".to_owned(),
            Ok(own) => format!("not ready: {}", own.not_ready),
            Err(why) => why.to_string(),
        };
        match &self.listed.gossip {
            Some(gossip) if self.self_report.is_err() || !self.listed.is_alive() => {
                format!("{reported} (gossip: {})", gossip_text(gossip))
            }
            _ => reported,
        }
    }
}

impl NodeRole {
    pub fn of_member(server: &Server) -> NodeRole {
        match server.role() {
            Role::Leader => NodeRole::Leader,
            Role::Voter => NodeRole::Voter,
            Role::Learner => NodeRole::Learner,
            Role::Unspecified if server.is_own() => NodeRole::Starting,
            Role::Unspecified => NodeRole::Unknown,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            NodeRole::Leader => "leader",
            NodeRole::Voter => "voter",
            NodeRole::Learner => "learner",
            NodeRole::Starting => "starting",
            NodeRole::Unknown => "unknown",
            NodeRole::NonMember => "non-member",
        }
    }
}

impl fmt::Display for NoReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NoReport::Unreachable => "unreachable",
            NoReport::Refused(why) => why,
            NoReport::NotAsked => "readiness unknown",
        })
    }
}

impl Liveness {
    pub fn name(self) -> &'static str {
        match self {
            Liveness::Alive => "alive",
            Liveness::Left => "left",
            Liveness::Dead => "dead",
            Liveness::Unspecified => "unknown",
        }
    }
}

fn gossip_text(gossip: &Gossip) -> String {
    let liveness = gossip.liveness();
    if !matches!(liveness, Liveness::Left | Liveness::Dead) {
        return liveness.name().to_owned();
    }
    format!("{} for {}", liveness.name(), rounded_age(gossip.gone_ms))
}
