//! Chooses the voter that takes over the leadership. A leader that begins a transfer accepts no more entries and sends
//! no more heartbeats, so a failed transfer costs an election. The leader therefore asks this voter first.

use super::catch_up::LAG_ENTRIES_MAX;
use crate::error::ChangeError;
use crate::membership::Membership;
use crate::monitor::status::{Member, Status};
use crate::peer::status_reason;
use std::cmp::Reverse;
use std::error::Error as _;
use tonic::Code;

impl Membership {
    /// Returns the voter `to`, or else the voter with the longest log, once this voter has said that it can lead.
    ///
    /// # Errors
    /// If `to` is not another voter, or if no such voter can lead.
    pub(super) async fn choose_successor(&self, status: &Status, to: Option<u64>) -> Result<u64, ChangeError> {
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
