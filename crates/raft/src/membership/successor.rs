//! Hands the leadership to another voter. A leader that begins a transfer accepts no more entries and sends no more
//! heartbeats, so a failed transfer costs an election. The leader therefore asks its successor first.

use super::catch_up::LAG_ENTRIES_MAX;
use super::level::unconfirmed_leader_error;
use crate::error::ChangeError;
use crate::membership::Membership;
use crate::monitor::status::{Member, Status};
use crate::peer::status_reason;
use seedlog_runtime::clock;
use seedlog_runtime::ids::NodeId;
use std::cmp::Reverse;
use std::error::Error as _;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tonic::Code;

/// How long a transfer waits for the new leader.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

impl Membership {
    /// Transfers this node's leadership to `to`, or to the most suitable voter, and waits for the result of the
    /// election.
    pub(crate) async fn transfer_here(&self, to: Option<NodeId>) -> Result<(), ChangeError> {
        let status = self.node.monitor().status();
        let me = status.node_id;
        if status.leader_id != Some(me) {
            return Err(ChangeError::NotLeader { leader: None });
        }
        if to == Some(me) {
            // There is nothing to transfer, but an isolated leader may have been replaced without knowing it.
            return self.node.confirm_leadership().await.map(drop).map_err(unconfirmed_leader_error);
        }

        let to = self.choose_successor(&status, to).await?;
        self.node.group.membership.transfer_term.fetch_max(status.term, Ordering::Relaxed);
        let triggered = self.node.raft().trigger().transfer_leader(to).await;
        triggered.map_err(|fatal| ChangeError::Stopped(self.node.stopped_by(&fatal)))?;

        let mut metrics_watch = self.node.server_metrics().clone();
        // If the target does not take over in time, this node campaigns, too, and may win.
        let next_leader = async {
            loop {
                let metrics = metrics_watch.borrow_watched().clone();
                let is_later_term = metrics.vote.leader_id.term > status.term;
                match metrics.current_leader {
                    Some(leader) if leader != me || is_later_term => return Some(leader),
                    _ => {}
                }
                if metrics_watch.changed().await.is_err() {
                    return None;
                }
            }
        };
        match clock::timeout(TRANSFER_TIMEOUT, next_leader).await {
            Ok(Some(leader)) if leader == to => Ok(()),
            Ok(Some(leader)) => Err(ChangeError::OtherLeads { leader }),
            Ok(None) | Err(_) => {
                Err(ChangeError::Unknown { reason: format!("node {to} is not the leader after {TRANSFER_TIMEOUT:?}") })
            }
        }
    }

    /// Returns the voter `to`, or else the voter with the longest log, once this voter has said that it can lead.
    ///
    /// # Errors
    /// If `to` is not another voter, or if no such voter can lead.
    async fn choose_successor(&self, status: &Status, to: Option<NodeId>) -> Result<NodeId, ChangeError> {
        let is_requested = |member: &&Member| to.is_none_or(|to| to == member.node_id);
        let other_voters = status.members.iter().filter(|member| member.voter && member.node_id != status.node_id);
        let mut candidates: Vec<&Member> = other_voters.filter(is_requested).collect();
        // Voters that have not responded recently come last, because a call to them may have to time out.
        candidates.sort_by_key(|member| Reverse((self.is_heard(member.node_id), member.matched_index)));
        let node_id = status.node_id;
        let mut refusal = to.map_or(ChangeError::LastVoter { node_id }, |node_id| ChangeError::NoVoter { node_id });
        for (rank, member) in candidates.into_iter().enumerate() {
            match self.check_can_lead(member, status).await {
                Ok(()) => return Ok(member.node_id),
                Err(reason) if rank == 0 => {
                    refusal = ChangeError::CannotLead { node_id: member.node_id, name: member.name.clone(), reason };
                }
                Err(_) => {}
            }
        }
        Err(refusal)
    }

    /// Checks with a pre-vote request that the voter's log is nearly complete. A voter that must not lead, because its
    /// disk is stalled or it has lost entries, rejects the request.
    async fn check_can_lead(&self, member: &Member, status: &Status) -> Result<(), String> {
        let response = self.node.peers().pre_vote(member.node_id, &member.rpc_addr, status.term).await;
        let last = response.map_err(|error| refusal_reason(&error))?.last.map_or(0, |last| last.index);
        match status.last_index.unwrap_or(0).saturating_sub(last) {
            0..=LAG_ENTRIES_MAX => Ok(()),
            behind => Err(format!("its log is {behind} entries behind; try again later")),
        }
    }
}

fn refusal_reason(error: &tonic::Status) -> String {
    // Only an error of the connection has a source. An error that the other node sent has none.
    let is_unreachable = error.code() == Code::DeadlineExceeded || error.source().is_some();
    if is_unreachable { format!("the leader cannot reach it ({})", status_reason(error)) } else { status_reason(error) }
}
