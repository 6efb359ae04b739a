//! The peer call `LogStart`, with which a node learns how far the others have purged their logs.

use crate::monitor::Monitor;
use crate::monitor::status::Member;
use seedlog_api::raft_v1::{LogStartRequest, LogStartResponse};
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_state::cleaner::LogStart;

/// What a member has left on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberLog {
    pub start: LogStart,
    /// The approximate length of its entries before the index that the caller has named.
    pub bytes_before: u64,
}

impl Monitor {
    /// Asks all members where their logs begin. A member that does not respond within the peer timeout has `None`.
    pub async fn member_logs(&self, end_index: u64) -> Vec<(Member, Option<MemberLog>)> {
        let status = self.status();
        let peers = self.node.peers();
        let is_leader = self.leads().is_some();
        let ask = async |member: &Member| {
            if member.node_id == status.node_id {
                return Some(self.own_log_start(end_index));
            }
            // The leader knows who is down, and must not wait for it.
            if is_leader && !self.is_reachable(member.node_id) {
                return None;
            }
            let peer = peers.connection(member.node_id, &member.rpc_addr).ok()?;
            let request = LogStartRequest { route: peers.route(member.node_id), end_index };
            as_encoded(peer.response(peers.peer_timeout, peer.client().log_start(request)).await.ok()?).ok()
        };

        let responses = futures_util::future::join_all(status.members.iter().map(&ask)).await;
        let member_log = |LogStartResponse { first_index, counted_ms, bytes_before }| MemberLog {
            start: LogStart { first_index, counted_ms },
            bytes_before,
        };
        status.members.iter().cloned().zip(responses.into_iter().map(|response| response.map(member_log))).collect()
    }

    pub(super) fn own_log_start(&self, end_index: u64) -> LogStartResponse {
        let reader = self.node.log_reader();
        LogStartResponse {
            first_index: self.node.log_store().shared().first_on_disk(),
            counted_ms: reader.start().outline().state.ages.counted_ms(),
            bytes_before: reader.bytes_before(end_index),
        }
    }
}
