//! Decides whether the node is ready, for `/readyz`, `grpc.health.v1` and the metrics.

use crate::service::Service;
use seedlog_raft::{StopReason, Unready};
use seedlog_runtime::tls::{expired_certificates, server_certificate_fault};

impl Service {
    /// The reasons why the node is not ready. Empty if it is ready.
    pub(crate) fn unready_reasons(&self) -> Vec<&'static str> {
        let stopped = self.monitor().stop_reason();
        let stops = [
            ("SHUTTING_DOWN", self.stopping().is_set() || stopped == Some(StopReason::Shutdown)),
            ("CERTIFICATE_EXPIRED", expired_certificates().contains(&"server")),
            ("CERTIFICATE_UNUSABLE", server_certificate_fault().is_some()),
            ("NODE_FAILED", matches!(stopped, Some(StopReason::Failed(_)))),
        ];
        let unready = self.monitor().why_not_ready().map(|why| match why {
            Unready::Removed { .. } => "REMOVED",
            Unready::NoMajority { .. } => "NO_MAJORITY",
            Unready::DiskStalled { .. } => "DISK_STALLED",
            Unready::DiskUnreadable => "DISK_UNREADABLE",
            Unready::DiskFull => "DISK_FULL",
            Unready::LeaderUnreachable => "LEADER_UNREACHABLE",
            Unready::ReplicationStuck { .. } => "REPLICATION_STUCK",
            Unready::LeaderSilent { .. } | Unready::NoLeader => "NO_LEADER",
            Unready::Connecting => "CONNECTING",
            Unready::CatchingUp => "CATCHING_UP",
            Unready::NotVotingYet => "NOT_VOTING_YET",
            Unready::AwaitingFounders { .. } => "AWAITING_FOUNDERS",
        });
        stops.into_iter().filter(|(_, holds)| *holds).map(|(reason, _)| reason).chain(unready).collect()
    }
}
