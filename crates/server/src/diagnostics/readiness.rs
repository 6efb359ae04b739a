//! Decides whether the node is ready, for `/readyz`, `grpc.health.v1` and the metrics.

use crate::service::Service;
use seedlog_raft::{NotReadyReason, StopReason};
use seedlog_runtime::tls::{expired_certificates, server_certificate_fault};

/// The reasons why the node is not ready. Empty if it is ready.
pub fn unready_reasons(service: &Service) -> Vec<&'static str> {
    let stopped = service.monitor().stop_reason();
    let stops = [
        ("SHUTTING_DOWN", service.stopping().is_set() || stopped == Some(StopReason::Shutdown)),
        ("CERTIFICATE_EXPIRED", expired_certificates().contains(&"server")),
        ("CERTIFICATE_UNUSABLE", server_certificate_fault().is_some()),
        ("NODE_FAILED", matches!(stopped, Some(StopReason::Failed(_)))),
    ];
    let unready = service.monitor().why_not_ready().map(|why| match why {
        NotReadyReason::Removed { .. } => "REMOVED",
        NotReadyReason::NoMajority { .. } => "NO_MAJORITY",
        NotReadyReason::DiskStalled { .. } => "DISK_STALLED",
        NotReadyReason::DiskUnreadable => "DISK_UNREADABLE",
        NotReadyReason::DiskFull => "DISK_FULL",
        NotReadyReason::LeaderUnreachable => "LEADER_UNREACHABLE",
        NotReadyReason::ReplicationStuck { .. } => "REPLICATION_STUCK",
        NotReadyReason::LeaderSilent { .. } | NotReadyReason::NoLeader => "NO_LEADER",
        NotReadyReason::Connecting => "CONNECTING",
        NotReadyReason::CatchingUp => "CATCHING_UP",
        NotReadyReason::NotVotingYet => "NOT_VOTING_YET",
        NotReadyReason::AwaitingFounders { .. } | NotReadyReason::AwaitingVoters { .. } => "AWAITING_FOUNDERS",
    });
    stops.into_iter().filter(|(_, holds)| *holds).map(|(reason, _)| reason).chain(unready).collect()
}
