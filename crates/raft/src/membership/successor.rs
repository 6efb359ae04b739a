//! Chooses the voter that takes over the leadership. A leader that begins a transfer accepts no more entries and sends
//! no more heartbeats, so a failed transfer costs an election. The leader therefore asks this voter first.

use super::catch_up::LAG_MAX;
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
    pub(super) async fn successor(&self, status: &Status, to: Option<u64>) -> Result<u64, ChangeError> {
        let is_meant = |member: &&Member| to.is_none_or(|to| to == member.node_id);
        let other_voters = status.members.iter().filter(|member| member.voter && member.node_id != status.node_id);
        let mut asked: Vec<&Member> = other_voters.filter(is_meant).collect();
        // The leader last asks the voters from which it has heard nothing, because their responses may take long.
        asked.sort_by_key(|member| Reverse((self.is_heard(member.node_id), member.matched_index)));
        let node_id = status.node_id;
        let mut refusal = to.map_or(ChangeError::LastVoter { node_id }, |node_id| ChangeError::NoVoter { node_id });
        for (place, member) in asked.into_iter().enumerate() {
            match self.can_lead(member, status).await {
                Ok(()) => return Ok(member.node_id),
                Err(reason) if place == 0 => {
                    refusal = ChangeError::CannotLead { node_id: member.node_id, name: member.name.clone(), reason };
                }
                Err(_) => {}
            }
        }
        Err(refusal)
    }

    /// Asks the voter for the end of its log. A voter that must not lead refuses the question.
    async fn can_lead(&self, member: &Member, status: &Status) -> Result<(), String> {
        let response = self.node.peers().pre_vote(member.node_id, &member.rpc_addr, status.term).await;
        let last = response.map_err(|error| refusal(&error))?.last.map_or(0, |last| last.index);
        match status.last_index.unwrap_or(0).saturating_sub(last) {
            0..=LAG_MAX => Ok(()),
            behind => Err(format!("its log is {behind} entries behind; try again later")),
        }
    }
}

fn refusal(error: &tonic::Status) -> String {
    // Only an error of the connection has a source. An error that the other node sent has none.
    let is_unreachable = error.code() == Code::DeadlineExceeded || error.source().is_some();
    if is_unreachable { format!("the leader cannot reach it ({})", status_reason(error)) } else { status_reason(error) }
}
