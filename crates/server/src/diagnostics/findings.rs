//! Derives findings from the status of this node. A finding describes a problem and gives advice; `seedlog doctor`
//! shows them.

use super::program::finding;
use crate::service::Service;
use seedlog_api::v1::{Certainty, Finding};
use seedlog_raft::{Monitor, NotReadyReason, SyncLatency};
use seedlog_runtime::supervisor::panic_counts;
use seedlog_runtime::tls::expired_certificates;

/// Returns the findings about the node's readiness, disk, log, tasks and clock.
pub(crate) fn findings(node: &Monitor) -> Vec<Finding> {
    let mut found: Vec<Finding> = node.why_not_ready().iter().map(not_ready_finding).collect();
    let mut add = |holds: bool, reason, certainty, what: String, advice: &str| {
        if holds {
            found.push(finding(reason, certainty, what, advice));
        }
    };

    let latency @ SyncLatency { heartbeat, sync } = node.sync_latency();
    if let (Some(least), Some(sync)) = (latency.recommended_heartbeat(), sync) {
        let what = format!(
            "a disk sync takes {sync:?}, which is too long for a heartbeat of {heartbeat:?}: \
             this can cause unnecessary leader elections"
        );
        let advice = format!("set heartbeat-ms to at least {} on every node, or use a faster disk", least.as_millis());
        add(node.status().members.len() > 1, "SLOW_DISK", Certainty::Likely, what, &advice);
    }

    let damaged = "a segment of the log is damaged, and no peer has sent its entries yet";
    let advice = "check that the other nodes are running; `seedlog node scrub` names the damage";
    add(node.damaged_since().is_some(), "DAMAGED", Certainty::Certain, damaged.to_owned(), advice);

    let abandoned = node.live_repairs().abandoned;
    let lost = format!("{abandoned} repairs of the log were abandoned, because no node has the entries");
    let advice =
        "`seedlog node scrub` names the damage; check the disk, and restore a backup or trim the damaged records";
    add(abandoned > 0, "ENTRIES_LOST", Certainty::Certain, lost, advice);

    let tail = "the end of the log is lost, and the node does not vote until it has the entries again";
    let advice = "keep the other nodes running, and check this node's disk";
    add(node.is_tail_lost(), "TAIL_LOST", Certainty::Certain, tail.to_owned(), advice);

    let lost = node.silently_lost_entries();
    let what = format!("the disk has lost {lost} synced entries without an error");
    add(lost > 0, "DISK_LOSES_DATA", Certainty::Certain, what, "replace this disk");

    // The text of a panic may contain the data of any client, so only the log has it.
    for (task, count) in panic_counts() {
        let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
        let advice = "this is a bug: report it with the node's log, then restart the node to clear this finding";
        add(true, "TASK_PANICKED", Certainty::Certain, format!("the task `{task}` has panicked {times}"), advice);
    }

    if let Some(seconds) = node.clock_behind_log_ms().map(|ms| ms / 1000) {
        let what = format!("the clock is {seconds} s behind the log's last append time, so reads by time are inexact");
        let advice = "set the clock if it is wrong; otherwise append times stand still until the clock reaches them";
        add(true, "CLOCK_BEHIND_LOG", Certainty::Likely, what, advice);
    }
    found
}

/// Describes the node's definite problems for `GetServers`. Lack of readiness is left out, since it has its own field.
pub(crate) fn problems(node: &Monitor) -> Vec<String> {
    let is_problem = |it: &Finding| it.certainty() == Certainty::Certain && it.reason != "NOT_READY";
    let full = node.is_disk_full().then(|| "the disk is full".to_owned());
    let expired = expired_certificates()
        .into_iter()
        .map(|file| format!("its {file} certificate has expired; see `seedlog doctor`"));
    let others = findings(node).into_iter().filter(is_problem).map(|it| it.what);
    full.into_iter().chain(expired).chain(others).collect()
}

/// A finding if a replacement for this node, with the same settings and an empty disk, could found a second cluster.
pub(crate) fn second_cluster_hazard(service: &Service) -> Option<Finding> {
    let what = "if it loses its disk, its settings let it found a second cluster";
    let advice = "put the other nodes into its start-join-addrs, and restart it";
    let is_hazard = service.monitor().status().members.len() > 1 && service.gossip_view().would_found_alone;
    is_hazard.then(|| finding("MAY_FOUND_SECOND_CLUSTER", Certainty::Certain, what.to_owned(), advice))
}

fn not_ready_finding(why: &NotReadyReason) -> Finding {
    let (certainty, advice) = match why {
        NotReadyReason::Removed { .. } => (Certainty::Certain, "stop the node, or take it back as described"),
        NotReadyReason::NoMajority { .. } => {
            (Certainty::Certain, "start these nodes, and check that the nodes reach each other's gRPC port")
        }
        NotReadyReason::LeaderUnreachable => (
            Certainty::Certain,
            "check that this node reaches the leader's gRPC port, and that its certificate is valid",
        ),
        NotReadyReason::LeaderSilent { .. } => {
            (Certainty::Certain, "check that the other nodes reach this node's gRPC port, and that one of them leads")
        }
        NotReadyReason::ReplicationStuck { .. } => (
            Certainty::Certain,
            "check the disks of these nodes, and that the network is not congested and passes large packets (MTU)",
        ),
        NotReadyReason::DiskFull => (Certainty::Certain, "free space on the disk, or trim the topics"),
        NotReadyReason::DiskStalled { .. } | NotReadyReason::DiskUnreadable => {
            (Certainty::Certain, "check the disk and the kernel log")
        }
        NotReadyReason::NotVotingYet => {
            (Certainty::Possible, "if this persists, check the node's lag and its gossip port")
        }
        NotReadyReason::AwaitingFounders { .. } | NotReadyReason::AwaitingVoters { .. } => {
            (Certainty::Possible, "if this persists, check that these nodes are running")
        }
        NotReadyReason::NoLeader | NotReadyReason::Connecting | NotReadyReason::CatchingUp => {
            (Certainty::Possible, "an election or a startup takes a few seconds: check again in a minute")
        }
    };
    finding("NOT_READY", certainty, format!("the node is not ready: {why}"), advice)
}
