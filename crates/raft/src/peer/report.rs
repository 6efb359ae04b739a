//! The peer call `Report`, with which a node learns the state or the clients of the others. This crate only transports
//! the reports; `seedlog-server` writes and reads them.

use crate::Member;
use crate::monitor::Monitor;
use prost::Message;
use seedlog_api::raft_v1::{ReportRequest, ReportResponse, ReportSubject};
use seedlog_runtime::rpc::node_wire as as_encoded;
use std::time::Duration;
use tonic::Status;

const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns this node's encoded report. `None` if it has none on this subject, or no longer serves.
pub type ReportSource = Box<dyn Fn(ReportSubject) -> Option<Vec<u8>> + Send + Sync>;

impl Monitor {
    /// Sets what this node reports to the others. Only the first call has an effect.
    pub fn set_report_source(&self, source: ReportSource) {
        let _ = self.node.group.process.report_source.set(source);
    }

    /// Asks all other members at once. A member that does not respond has no report.
    pub async fn peer_reports<T: Message + Default>(&self, subject: ReportSubject) -> Vec<(Member, Option<T>)> {
        let status = self.status();
        let others = status.members.into_iter().filter(|member| member.node_id != status.node_id);
        let calls = others.map(|member| async move {
            let response = self.request_report(&member, subject).await;
            let report = response.ok().and_then(|response| T::decode(response.report).ok());
            (member, report)
        });
        futures_util::future::join_all(calls).await
    }

    async fn request_report(&self, member: &Member, subject: ReportSubject) -> Result<ReportResponse, Status> {
        let peers = self.node.peers();
        let peer = peers.connection(member.node_id, &member.rpc_addr).map_err(|_| Status::unavailable("no address"))?;
        let request = ReportRequest { route: peers.route(member.node_id), subject: subject.into() };
        as_encoded(peer.response(REPORT_TIMEOUT, peer.client().report(request)).await?)
    }

    pub(super) fn own_report(&self, subject: ReportSubject) -> Result<ReportResponse, Status> {
        let report = self.node.group.process.report_source.get().and_then(|source| source(subject));
        Ok(ReportResponse { report: report.ok_or_else(|| Status::unavailable("this node has no such report"))?.into() })
    }
}
