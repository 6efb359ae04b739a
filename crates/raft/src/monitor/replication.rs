//! Reports how far the leader has replicated its log to each member.

use crate::KnownLeader;
use crate::monitor::Monitor;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;

impl Monitor {
    /// By node id, the index after the last entry that a member shares with the leader. A follower asks the leader.
    /// Members are missing if the leader has not reached them, or does not respond.
    pub async fn log_ends(&self) -> BTreeMap<NodeId, u64> {
        match self.node.known_leader() {
            KnownLeader::ThisNode => self.known_log_ends(),
            KnownLeader::OtherNode(leader) => self.node.peers().log_ends(&leader).await.unwrap_or_default(),
            KnownLeader::Unknown => BTreeMap::new(),
        }
    }

    /// As [`Monitor::log_ends`], on the leader.
    pub(crate) fn known_log_ends(&self) -> BTreeMap<NodeId, u64> {
        let status = self.status();
        let followers = status.members.iter().filter_map(|member| Some((member.node_id, member.matched_index?)));
        let own = status.last_index.map(|index| (status.node_id, index));
        followers.chain(own).map(|(node_id, last_index)| (node_id, last_index + 1)).collect()
    }
}
