//! [`HealthVerdict`]: judges a cluster by the status of its nodes.

use super::{NoReport, NodeRole, NodeStatus, access_findings};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthState {
    Healthy,
    /// The cluster has a leader that is ready, and a problem.
    Degraded,
    /// The cluster has no leader that is ready.
    Unavailable,
}

#[derive(Debug, PartialEq)]
pub struct HealthVerdict {
    pub state: HealthState,
    /// A few words, such as `1 of 3 nodes unreachable`.
    pub headline: String,
    /// A sentence about the leader and the ready nodes, and one for each problem.
    pub summary: String,
}

impl HealthState {
    pub fn name(self) -> &'static str {
        match self {
            HealthState::Healthy => "healthy",
            HealthState::Degraded => "degraded",
            HealthState::Unavailable => "unavailable",
        }
    }

    pub fn has_problem(self) -> bool {
        self != HealthState::Healthy
    }
}

impl HealthVerdict {
    pub fn of(nodes: &[NodeStatus]) -> HealthVerdict {
        let members = Vec::from_iter(nodes.iter().filter(|node| node.is_member()));
        let leader = members.iter().find(|member| member.role == NodeRole::Leader);
        let is_leader_unready = leader.is_some_and(|leader| leader.self_report.is_ok() && !leader.is_ready());
        let ready = members.iter().filter(|member| member.is_ready()).count();
        let unreachable = members.iter().filter(|member| member.self_report == Err(NoReport::Unreachable)).count();
        let unready = members.len() - ready;
        let problems = problems(nodes);

        let of_all = format!("of {} {}", members.len(), if members.len() == 1 { "node" } else { "nodes" });
        let (state, headline) = if leader.is_none() {
            (HealthState::Unavailable, "No leader".to_owned())
        } else if is_leader_unready {
            (HealthState::Unavailable, "Leader not ready".to_owned())
        } else if unreachable > 0 {
            (HealthState::Degraded, format!("{unreachable} {of_all} unreachable"))
        } else if unready > 0 {
            (HealthState::Degraded, format!("{unready} {of_all} not ready"))
        } else if !problems.is_empty() {
            (HealthState::Degraded, "Cluster has a problem".to_owned())
        } else {
            (HealthState::Healthy, "Cluster healthy".to_owned())
        };

        let judgement = if state.has_problem() { "has a problem" } else { "is healthy" };
        let leadership = match (leader, members.iter().find(|member| member.listed.is_leader)) {
            (Some(leader), _) if is_leader_unready => {
                format!("{} is the leader but is not ready", leader.name_and_id())
            }
            (Some(leader), _) => format!("{} is the leader", leader.name_and_id()),
            (None, Some(last)) => format!("no leader (the last leader was {})", last.name_and_id()),
            (None, None) => "no leader".to_owned(),
        };
        let mut summary = format!("The cluster {judgement}: {leadership}, {ready} {of_all} ready.");
        summary.extend(problems.iter().map(|problem| format!(" {problem}.")));
        HealthVerdict { state, headline, summary }
    }
}

/// Whether there are exactly two voters. Such a cluster loses its majority when either of them fails.
pub fn has_two_voters(nodes: &[NodeStatus]) -> bool {
    nodes.iter().filter(|node| node.is_voter()).count() == 2
}

/// One sentence for each problem, without its full stop.
fn problems(nodes: &[NodeStatus]) -> Vec<String> {
    let mut problems = Vec::new();
    for member in nodes.iter().filter(|node| node.is_member()) {
        let name = member.name_and_id();
        match &member.self_report {
            Ok(own) if member.is_ready() => problems.extend(own.problems.iter().map(|it| format!("{name}: {it}"))),
            _ => problems.push(format!("{name}: {}", member.state_text())),
        }
    }

    for node in nodes.iter().filter(|node| !node.is_member()) {
        let cluster_id = &node.listed.cluster_id;
        let is_foreign = !cluster_id.is_empty() && nodes[0].listed.cluster_id != *cluster_id;
        if is_foreign && node.listed.is_alive() {
            problems.push(format!("{} belongs to another cluster, with another log", node.name_and_id()));
        } else if !is_foreign && node.self_report.as_ref().is_ok_and(|own| own.last_index == 0) {
            problems.push(format!("{} is waiting to join; the leader's log says why", node.name_and_id()));
        }
    }

    problems.extend(access_findings(nodes).iter().map(|drift| format!("Access control: {}", drift.what)));
    if has_two_voters(nodes) {
        problems
            .push("There are only two voters, so writes stop when either of them does; add a third node".to_owned());
    }
    problems
}
