//! Decides how a starting node joins the elections: it bootstraps a cluster, campaigns at once as the only voter, waits
//! for its election timeout, or stays out because its log has lost its end.

use crate::config::NodeConfig;
use crate::error::StartError;
use crate::peer::Peers;
use crate::readiness::restored::RestoredLog;
use crate::repair::tail_lost::TailLostFile;
use crate::storage::state_machine::Raft;
use crate::types::{Membership, Peer, TypeConfig, Vote};
use seedlog_runtime::blocking;
use seedlog_runtime::ids::NodeId;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

/// The Raft state found on the disk at start-up.
pub(super) struct StoredRaftState {
    pub vote: Option<Vote>,
    pub last: Option<EntryId>,
    pub is_tail_lost: bool,
    pub restored: Option<RestoredLog>,
}

impl StoredRaftState {
    /// Whether the node has never belonged to a cluster.
    pub fn is_empty(&self) -> bool {
        self.last.is_none() && self.vote.is_none() && !self.is_tail_lost
    }
}

/// Allows elections, unless the log has lost its end. Begins a new cluster if the node has no past and
/// `config.bootstrap` is set.
pub(super) async fn begin_elections(
    raft: &Raft,
    members: &Membership,
    peers: &Peers,
    config: &NodeConfig,
    stored: &mut StoredRaftState,
    tail_lost_file: &TailLostFile,
) -> Result<(), StartError> {
    let is_alone = members.voter_ids().eq([config.node_id]);
    if !stored.is_tail_lost && is_alone && has_lost_its_voters(raft, config.node_id, stored).await? {
        let tail_lost_file = tail_lost_file.clone();
        blocking(move || tail_lost_file.set()).await?;
        stored.is_tail_lost = true;
    }
    peers.set_may_campaign(!stored.is_tail_lost);
    raft.runtime_config().elect(!stored.is_tail_lost);

    if stored.is_empty() && config.bootstrap {
        begin_cluster(raft, config).await?;
    } else if is_alone && !stored.is_tail_lost {
        // No other node could win or object, so this one need not wait for the election timeout.
        raft.trigger().elect(false).await.map_err(StartError::raft)?;
    }
    Ok(())
}

/// Whether a log that names this node as the only voter has lost the entries that made other nodes voters. The proof is
/// a vote for another node, in a later term than that of the last entry.
async fn has_lost_its_voters(raft: &Raft, node_id: NodeId, stored: &StoredRaftState) -> Result<bool, StartError> {
    let Some(vote) = stored.vote else { return Ok(false) };
    let candidate = vote.leader_id;
    let is_later_term = stored.last.is_none_or(|last| candidate.term > last.term);
    if candidate.voted_for == node_id || !is_later_term {
        return Ok(false);
    }
    if was_committed_voter(raft, candidate.voted_for).await? {
        return Ok(false);
    }
    tracing::error!(
        term = candidate.term,
        voted_for = %candidate.voted_for,
        "the disk has lost the end of the log: the log names this node as the only voter, but the node has voted for \
         another node in a later term"
    );
    Ok(true)
}

async fn begin_cluster(raft: &Raft, config: &NodeConfig) -> Result<(), StartError> {
    let me = Peer { name: config.node_name.clone(), rpc_addr: config.rpc_addr.clone(), level: config.founding_level };
    tracing::info!("the data directory has no log, so this node bootstraps a new cluster");
    raft.initialize(BTreeMap::from([(config.node_id, me)])).await.map_err(StartError::raft)
}

/// Whether `node_id` was a voter in the committed membership, the one before the newest in the log. Then the node may
/// have led while the cluster removed it.
async fn was_committed_voter(raft: &Raft, node_id: NodeId) -> Result<bool, StartError> {
    let is_voter = move |state: &openraft::RaftState<TypeConfig>| {
        state.membership_state.committed().voter_ids().any(|voter| voter == node_id)
    };
    raft.with_raft_state(is_voter).await.map_err(StartError::raft)
}
