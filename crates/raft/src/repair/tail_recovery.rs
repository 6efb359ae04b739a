//! What a node with the 'tail lost' marker does until it again has every entry that it may have acknowledged.
//!
//! The node tells each new leader of the loss, receives the missing entries from it, and removes the marker when an
//! entry that was proposed after the loss is committed and durable here. All entries that the node ever acknowledged
//! come before that entry in the leader's log.
//!
//! A start notices a lost end in most cases. If a disk loses its last writes without a trace, only the leader notices:
//! with each append stream, it says up to which entry this node has acknowledged.

use crate::leader::KnownLeader;
use crate::monitor::status::{Role, Status};
use crate::node::Node;
use crate::peer::status_reason;
use crate::peer::wire::decode_log_id;
use crate::types::{LogId, Vote, entry_id};
use seedlog_api::raft_v1 as v1;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{blocking, clock, select};
use seedlog_state::Command;
use std::sync::atomic::Ordering;
use tonic::Status as Refusal;
impl Node {
    /// Decides whether `leader` may append. `acknowledged` is the last entry that this node has acknowledged to it.
    ///
    /// # Errors
    /// If the marker is set, also by this call, and `leader` does not know of the loss.
    pub(crate) fn check_may_append(&self, leader: &Vote, acknowledged: Option<v1::LogId>) -> Result<(), Refusal> {
        if let Some(acknowledged) = acknowledged {
            self.check_acknowledged(decode_log_id(acknowledged), leader);
        }
        self.tail_lost().check_may_append(leader)
    }

    /// Sets the marker if this log ends before `acknowledged`: then the disk has lost entries without a trace.
    fn check_acknowledged(&self, acknowledged: LogId, leader: &Vote) {
        // `last` is read before the vote. A newer leader that truncates this log has this node's vote first, so the
        // vote then shows that the entries were not lost.
        let last = self.log_store().recent().last();
        let has_newer_vote = self.log_store().vote().is_some_and(|vote| vote.leader_id.term > leader.leader_id.term);
        let acknowledged = entry_id(&acknowledged);
        // A log with a later entry of this term also has all entries before it.
        if has_newer_vote || last >= Some(acknowledged) || !self.tail_lost().set() {
            return;
        }

        self.set_may_campaign(false);
        let lost = (acknowledged.index + 1).saturating_sub(last.map_or(0, |last| last.index + 1)).max(1);
        self.tail_lost().silently_lost_entries.fetch_add(lost, Ordering::Relaxed);
        tracing::error!(
            last = last.map(|last| last.to_string()),
            acknowledged = acknowledged.to_string(),
            "the disk has lost acknowledged entries without a trace, and may do so again"
        );
    }

    fn set_may_campaign(&self, may_campaign: bool) {
        self.peers().set_may_campaign(may_campaign);
        self.raft().runtime_config().elect(may_campaign);
    }

    /// A follower reports that it has lost acknowledged entries, or has them again. Returns the term in which this node
    /// leads; 0 if it does not lead.
    pub(crate) async fn note_follower_loss(&self, node_id: NodeId, lost: bool) -> u64 {
        let Status { role: Role::Leader, term, .. } = self.monitor().status() else { return 0 };
        if lost {
            tracing::warn!(node = %node_id, "a follower has lost entries that it acknowledged");
        }

        // Allows one shorter log of this follower. For all other followers, a shorter log must stay an error, because
        // it reveals a faulty disk.
        match self.raft().trigger().allow_next_revert(&node_id, lost).await {
            Ok(Ok(())) => term,
            // This node is not the leader any more, or stops, or does not know the follower.
            Ok(Err(_)) | Err(_) => 0,
        }
    }
}

/// Runs the recovery each time the marker is set, until the node stops.
pub async fn run(node: Node) {
    let mut is_tail_lost = node.tail_lost().is_tail_lost.subscribe();
    let recovering = async {
        while is_tail_lost.wait_for(|is_tail_lost| *is_tail_lost).await.is_ok() {
            let file = node.tail_lost().file.clone();
            if let Err(error) = blocking(move || file.set()).await {
                return node.fail(error);
            }
            tracing::warn!(
                "this node lost the end of its log: it does not vote until it has received the lost entries again"
            );
            select! {
                () = inform_leaders(&node) => {}
                () = recover(&node) => {}
            }
        }
    };

    select! {
        _ = node.stopped() => {}
        () = recovering => {}
    }
}

/// Tells each leader whose appends were refused.
async fn inform_leaders(node: &Node) {
    let mut refused_leader = node.tail_lost().refused_leader.subscribe();
    let mut logged = String::new();
    loop {
        let Ok(leader) = refused_leader.wait_for(Option::is_some).await.map(|leader| *leader) else { return };
        let leader = leader.expect("it was waited for");
        if node.tail_lost().informed_leader.borrow().as_ref() == Some(&leader) {
            if refused_leader.changed().await.is_err() {
                return;
            }
            continue;
        }
        match inform(node, &leader, true).await {
            Ok(true) => node.tail_lost().informed_leader.send(Some(leader)),
            Ok(false) => {}
            Err(status) => {
                let why = status_reason(&status);
                if logged != why {
                    tracing::info!(why, "cannot tell the leader that this node has lost entries");
                    logged = why;
                }
            }
        }
        clock::sleep(node.config().heartbeat).await;
    }
}

/// Returns whether `leader` still leads.
async fn inform(node: &Node, leader: &Vote, lost: bool) -> Result<bool, Refusal> {
    let node_id = leader.leader_id.voted_for;
    let term = node.peers().report_loss(node_id, &node.known_address(node_id), lost).await?;
    Ok(term == leader.leader_id.term)
}

async fn recover(node: &Node) {
    loop {
        match confirm_recovery(node).await {
            Ok(()) => break,
            Err(why) => tracing::debug!(why, "this node may still lack entries that it acknowledged"),
        }
        clock::sleep(node.config().heartbeat).await;
    }

    let file = node.tail_lost().file.clone();
    if let Err(error) = blocking(move || file.clear()).await {
        // The next start runs the recovery again.
        tracing::warn!(%error, "cannot remove the 'tail lost' marker");
    }

    node.tail_lost().is_tail_lost.send(false);
    node.set_may_campaign(true);
    tracing::info!("this node has recovered all lost entries and can vote again");
    let informed = *node.tail_lost().informed_leader.borrow();
    if let Some(leader) = informed
        && let Err(status) = inform(node, &leader, false).await
    {
        tracing::debug!(why = status_reason(&status), "cannot tell the leader that this node has its entries again");
    }
}

/// Proposes a command, and returns when it is durable here, with all entries before it.
///
/// # Errors
/// Why this is not certain yet.
async fn confirm_recovery(node: &Node) -> Result<(), String> {
    if node.known_leader() == KnownLeader::Unknown {
        return Err("there is no leader".to_owned());
    }
    // This command trims nothing.
    let proposed = node.submit_command(Command::Trim(Vec::new())).await;
    proposed.map_err(|error| error.to_string())?;
    let applied = node.linearize().await.map_err(|error| error.to_string())?;
    node.wait_until_durable(applied.last).await.map_err(|error| error.to_string())
}
