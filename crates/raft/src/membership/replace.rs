//! Replaces a voter by another node in a single change, so that the number of voters never drops.
//!
//! Here a node is alive if it responds to the leader itself. Gossip plays no part.

use crate::error::ChangeError;
use crate::membership::Membership;
use crate::monitor::status::{Member, Status};
use crate::types::Peer;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::change_request::Change;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{clock, select};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a replacement waits for the new node to catch up. A node that needs the whole log takes longer; the caller
/// must try again then.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

impl Membership {
    /// Replaces the voter `old` by `new`. If `new` is not a member yet, `non_member` has its name and address, and the
    /// leader first adds it as a learner.
    ///
    /// # Errors
    /// [`ChangeError`]. After an error, `new` may be a learner.
    pub async fn replace_member(&self, old: NodeId, new: NodeId, non_member: Option<Peer>) -> Result<(), ChangeError> {
        let Peer { name, rpc_addr, level } = non_member.unwrap_or_default();
        let replace = v1::Replace { old: old.0, new: new.0, rpc_addr, name, feature_level: level.0 };
        self.ask_leader(Change::Replace(replace)).await
    }

    pub(crate) async fn replace_here(
        &self,
        old: NodeId,
        new: NodeId,
        non_member: Option<Peer>,
    ) -> Result<(), ChangeError> {
        // Without the lock, the autopilot would promote the learner, or remove it if it has the name of `old`.
        let lock = self.lock_changes().await?;
        let status = self.leading_status()?;
        let votes = |node_id| status.members.iter().find(|member| member.node_id == node_id).map(|member| member.voter);
        match votes(old) {
            None => return Err(ChangeError::NoMember { node_id: old }),
            Some(false) => return Err(ChangeError::NoPlace { node_id: old }),
            Some(true) => {}
        }
        match (votes(new), non_member) {
            (Some(true), _) => return Err(ChangeError::AlreadyVoter { node_id: new }),
            (Some(false), _) => {}
            (None, Some(peer)) => self.add_learner_locked(&lock, new, peer).await?,
            (None, None) => return Err(ChangeError::NoMember { node_id: new }),
        }

        self.wait_until_caught_up(new).await?;
        let mut voters = voters(&self.leading_status()?);
        voters.remove(&old);
        voters.insert(new);
        self.wait_for_live_majority(&voters).await?;
        self.change_voters_locked(&lock, BTreeSet::from([new]), BTreeSet::from([old])).await
    }

    fn leading_status(&self) -> Result<Status, ChangeError> {
        let status = self.node.monitor().status();
        if status.leader_id == Some(status.node_id) { Ok(status) } else { Err(ChangeError::NotLeader { leader: None }) }
    }

    /// Returns when `node_id` is alive and its log has caught up.
    async fn wait_until_caught_up(&self, node_id: NodeId) -> Result<(), ChangeError> {
        let mut metrics = self.node.raft().metrics();
        let deadline = clock::now() + CATCH_UP_TIMEOUT;
        loop {
            let status = self.leading_status()?;
            let member = status.members.iter().find(|member| member.node_id == node_id);
            let matched = member.ok_or(ChangeError::NoMember { node_id })?.matched_index;
            let leader_end = status.last_index.map_or(0, |last| last + 1);
            let member_end = matched.map_or(0, |last| last + 1);
            let behind = leader_end.saturating_sub(member_end);
            let heard = self.is_heard(node_id);
            if matched >= Some(status.caught_up_index) && heard {
                return Ok(());
            }

            select! {
                reason = self.node.stopped() => return Err(ChangeError::Stopped(reason)),
                () = clock::sleep_until(deadline) => {
                    let late = ChangeError::NotCaughtUp { node_id, behind };
                    return Err(if heard { late } else { ChangeError::NotAlive { node_id } });
                }
                changed = metrics.changed() => if changed.is_err() {
                    return Err(ChangeError::Stopped(self.node.stopped().await));
                },
            }
        }
    }

    /// Returns when a majority of `voters` has responded to a new request of this leader, and has stored its current
    /// log. An earlier response does not count, because its voter may have died since. Nor is a heartbeat enough,
    /// because it does not wait for the disk.
    ///
    /// # Errors
    /// If the leader hears from no majority of them. With these voters, the cluster could commit nothing, not even the
    /// change back.
    pub(super) async fn wait_for_live_majority(&self, voters: &BTreeSet<NodeId>) -> Result<(), ChangeError> {
        let mut metrics = self.node.raft().metrics();
        let began = clock::now();
        let deadline = began + self.node.config().heartbeat + self.node.config().peer_timeout();
        let last_index = self.leading_status()?.last_index;
        loop {
            let status = self.leading_status()?;
            let is_silent = |member: &&Member| {
                let has_responded = self.is_heard_within(member.node_id, began.elapsed());
                let has_log = member.node_id == status.node_id || member.matched_index >= last_index;
                voters.contains(&member.node_id) && !(has_responded && has_log)
            };

            let silent: Vec<String> = status.members.iter().filter(is_silent).map(Member::description).collect();
            let alive = voters.len() - silent.len();
            if alive > voters.len() / 2 {
                return Ok(());
            }
            match clock::timeout(deadline - clock::now(), metrics.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(ChangeError::Stopped(self.node.stopped().await)),
                Err(_) => {
                    let voters = voters.len();
                    let silent = silent.join(", ");
                    return Err(ChangeError::NoLiveMajority { alive, voters, silent });
                }
            }
        }
    }

    /// Whether this leader has heard from `node_id` recently.
    pub(super) fn is_heard(&self, node_id: NodeId) -> bool {
        self.is_heard_within(node_id, self.node.config().peer_timeout())
    }

    /// Whether `node_id` has responded to a request that this leader sent at most `age_max` ago.
    fn is_heard_within(&self, node_id: NodeId, age_max: Duration) -> bool {
        let metrics = self.node.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heard = metrics.heartbeat.as_ref().and_then(|heard| heard.get(&node_id).copied().flatten());
        node_id == metrics.id || heard.is_some_and(|heard| heard.is_within(age_max))
    }
}

pub(super) fn voters(status: &Status) -> BTreeSet<NodeId> {
    status.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect()
}
