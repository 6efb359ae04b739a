use super::*;
use crate::v1::{GetServersResponse, Gossip, Liveness, Role, Server, SurveyServersResponse};

/// The report of the node `own` in a cluster of three voters, which it believes to be led by `leader`.
fn report(own: u32, leader: u32, term: u64, not_ready: &str) -> GetServersResponse {
    let server = |id: u32| {
        let role = if id == leader { Role::Leader } else { Role::Voter };
        let name = format!("node-{id}");
        let listed =
            Server { id: id.to_string(), name, is_leader: id == leader, role: role.into(), ..Server::default() };
        if id == own { Server { version: "0.3.0".into(), term, not_ready: not_ready.into(), ..listed } } else { listed }
    };
    GetServersResponse { servers: (1..=3).map(server).collect(), non_members: Vec::new() }
}

fn merged(reports: &[GetServersResponse]) -> Vec<NodeStatus> {
    merge_reports(reports, |_| NoReport::Unreachable)
}

fn judged(reports: &[GetServersResponse]) -> (HealthState, String) {
    let HealthVerdict { state, headline, .. } = HealthVerdict::of(&merged(reports));
    (state, headline)
}

fn roles(reports: &[GetServersResponse]) -> Vec<&'static str> {
    merged(reports).iter().map(|node| node.role.name()).collect()
}

#[test]
fn a_cluster_is_healthy_only_if_each_member_says_so() {
    let mut reports = [1, 2, 3].map(|own| report(own, 1, 2, ""));
    assert_eq!(judged(&reports), (HealthState::Healthy, "Cluster healthy".into()));
    assert_eq!(judged(&reports[..2]), (HealthState::Degraded, "1 of 3 nodes unreachable".into()));
    reports[2].servers[2].problems.push("the disk is full".into());
    let summary = HealthVerdict::of(&merged(&reports)).summary;
    let wanted =
        "The cluster has a problem: node-1 (1) is the leader, 3 of 3 nodes ready. node-3 (3): the disk is full.";
    assert_eq!(summary, wanted);
    reports[2] = report(3, 1, 2, "catching up");
    assert_eq!(judged(&reports), (HealthState::Degraded, "1 of 3 nodes not ready".into()));
}

#[test]
fn the_last_survivor_has_no_leader_whichever_role_it_had() {
    for survivor in [1, 2] {
        let reports = [report(survivor, 1, 2, "no majority")];
        assert_eq!(judged(&reports), (HealthState::Unavailable, "No leader".into()));
        assert_eq!(roles(&reports), ["voter"; 3]);
    }
}

#[test]
fn a_leader_with_a_majority_is_called_the_leader_although_it_is_not_ready() {
    let reports = [report(1, 1, 2, "the disk is full"), report(2, 1, 2, "")];
    assert_eq!(judged(&reports), (HealthState::Unavailable, "Leader not ready".into()));
    assert_eq!(roles(&reports), ["leader", "voter", "voter"]);
}

#[test]
fn a_leader_of_an_earlier_term_and_another_cluster_are_not_believed() {
    let old = report(1, 1, 2, "");
    let new = report(2, 2, 3, "");
    let mut foreign = report(2, 2, 9, "");
    foreign.servers[1].cluster_id = "other".into();
    assert_eq!(roles(&[old.clone(), new.clone()]), ["voter", "leader", "voter"]);
    assert_eq!(roles(&[new, old.clone()]), ["voter", "leader", "voter"]);
    assert_eq!(roles(&[old, foreign]), ["leader", "voter", "voter"]);
}

#[test]
fn a_survey_needs_a_report_from_each_member_and_none_from_other_nodes() {
    let gossip = Some(Gossip { liveness: Liveness::Alive.into(), ..Gossip::default() });
    let mut survey = SurveyServersResponse::default();
    for own in 1..=3 {
        let mut report = report(own, 1, 2, "");
        report.non_members.push(Server { id: "4".into(), ..Server::default() });
        report.servers.iter_mut().chain(&mut report.non_members).for_each(|it| it.gossip.clone_from(&gossip));
        survey.reports.push(report);
    }
    let nodes = merge_survey(&survey);
    assert_eq!(nodes[3].self_report, Err(NoReport::NotAsked));
    assert_eq!(HealthVerdict::of(&nodes).state, HealthState::Healthy);

    survey.reports.pop();
    assert_eq!(HealthVerdict::of(&merge_survey(&survey)).headline, "1 of 3 nodes unreachable");
}
