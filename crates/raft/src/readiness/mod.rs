//! Determines whether clients can use this node, and if not, why. This file collects the inputs; `rules.rs` decides.
//! `majority.rs` knows which voters respond, `hints.rs` what a leader tells its followers, and `checks.rs` runs the
//! periodic checks.
//!
//! openraft's view is not enough: a leader without followers still says that it leads, and a follower still names a
//! leader that is dead. So a node is ready only while a majority of the voters has been heard within
//! [`NodeConfig::silence_max`](crate::NodeConfig): by this node if it leads, else by its leader, whose requests say so.

use crate::error::{ReadError, StoppedBeforeReady};
use crate::monitor::Monitor;
use crate::node::Node;
use crate::types::LogId;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{clock, select, watch};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(crate) mod checks;
pub(crate) mod founders;
mod hints;
mod majority;
pub(crate) mod restored;
mod rules;

use restored::RestoredLog;
pub use rules::NotReadyReason;
use rules::{LeaderContact, ReadinessInputs};

/// The findings of a node's periodic checks.
pub(crate) struct ReadinessFlags {
    /// The wait for the founders is over; see `founders.rs`.
    has_formed: AtomicBool,
    /// The content of the file `restored` when the node started.
    restored: Option<RestoredLog>,
    /// Wakes the callers of [`Monitor::out_of_service`](crate::Monitor::out_of_service).
    is_out_of_service: watch::Sender<bool>,
    /// Wakes the callers of [`Monitor::fallen_behind`].
    has_fallen_behind: watch::Sender<bool>,
    /// This node has caught up with a leader since it started or was last out of service.
    has_caught_up: AtomicBool,
    /// This node has been without a leader for longer than an election takes.
    is_leader_silent: AtomicBool,
    /// The disk was stalled at the last two checks. The node reports this to its leader or its followers.
    pub is_disk_stalled: AtomicBool,
    /// A committed membership has included this node, possibly before a restart.
    was_member: AtomicBool,
    /// Another node has reported that the cluster removed this one.
    is_removed: AtomicBool,
}

impl ReadinessFlags {
    pub fn new(was_member: bool, restored: Option<RestoredLog>) -> ReadinessFlags {
        ReadinessFlags {
            has_formed: AtomicBool::new(false),
            restored,
            is_out_of_service: watch::channel(false).0,
            has_fallen_behind: watch::channel(false).0,
            has_caught_up: AtomicBool::new(false),
            is_leader_silent: AtomicBool::new(false),
            is_disk_stalled: AtomicBool::new(false),
            was_member: AtomicBool::new(was_member),
            is_removed: AtomicBool::new(false),
        }
    }
}

impl Monitor {
    /// Returns when clients can use this node: a majority of the voters is reachable, this node knows the leader, and
    /// it has applied an entry of the current term. Then it has also applied all entries that were committed in earlier
    /// terms.
    ///
    /// # Errors
    /// If the node stops first.
    pub async fn ready(&self) -> Result<(), StoppedBeforeReady> {
        let mut metrics_watch = self.node.raft().metrics();
        while !self.is_ready() {
            select! {
                reason = self.node.stopped() => return Err(StoppedBeforeReady(reason)),
                changed = metrics_watch.changed() => if changed.is_err() {
                    return Err(StoppedBeforeReady(self.node.stopped().await));
                },
            }
        }
        Ok(())
    }

    /// Whether [`Monitor::ready`] would return at once.
    pub fn is_ready(&self) -> bool {
        self.why_not_ready().is_none()
    }

    /// Whether this node has caught up with a leader since it started or was last out of service.
    pub fn has_caught_up(&self) -> bool {
        self.node.group.readiness.has_caught_up.load(Ordering::Relaxed) || self.is_ready()
    }

    /// Returns when the node is not ready, or has stopped.
    pub async fn unready(&self) {
        // The other metrics change with every record.
        let mut server_metrics = self.node.server_metrics().clone();
        while self.is_ready() {
            select! {
                _ = self.node.stopped() => return,
                changed = server_metrics.changed() => if changed.is_err() {
                    return;
                },
                // A peer may be silent, and openraft does nothing while it waits for a stalled disk.
                () = clock::sleep(self.node.config().heartbeat) => {}
            }
        }
    }

    /// Returns when the node is not ready for a reason that [lasts](NotReadyReason::is_lasting). A reader must not wait
    /// for new records here, because the cluster may continue without this node. Never returns on a node that has no
    /// peers.
    pub async fn out_of_service(&self) -> NotReadyReason {
        let mut flag = self.node.group.readiness.is_out_of_service.subscribe();
        loop {
            // The channel cannot close, because this node has the sender.
            let _ = flag.wait_for(|is_out_of_service| *is_out_of_service).await;
            match self.why_not_ready().filter(NotReadyReason::is_lasting) {
                Some(why) => return why,
                // The flag is set once for each heartbeat.
                None => clock::sleep(self.node.config().heartbeat).await,
            }
        }
    }

    /// Whether this follower knows that it applies the leader's entries seconds late. Its readers must go elsewhere.
    pub fn has_fallen_behind(&self) -> bool {
        *self.node.group.readiness.has_fallen_behind.borrow()
    }

    /// Returns when [`Monitor::has_fallen_behind`] holds.
    pub async fn fallen_behind(&self) -> NotReadyReason {
        // The channel cannot close, because this node has the sender.
        let _ = self.node.group.readiness.has_fallen_behind.subscribe().wait_for(|is_behind| *is_behind).await;
        NotReadyReason::CatchingUp
    }

    /// Whether another node has told this one that the cluster has removed it.
    pub(crate) fn is_removed(&self) -> bool {
        self.node.group.readiness.is_removed.load(Ordering::Relaxed)
    }

    /// Checks that the disk is not stalled.
    ///
    /// # Errors
    /// If the node waits for the disk for so long that this node should not lead.
    pub fn check_disk(&self) -> Result<(), NotReadyReason> {
        match self.disk_stalled_for() {
            Some(timeout) => Err(NotReadyReason::DiskStalled { timeout }),
            None => Ok(()),
        }
    }

    /// The time limit that a disk operation has exceeded, if any.
    fn disk_stalled_for(&self) -> Option<Duration> {
        let log = self.node.log_store().shared();
        let operation_max = self.node.config().disk_operation_max();
        if log.is_writer_io_stalled(operation_max) || self.node.disk_space().is_stalled(operation_max) {
            return Some(operation_max);
        }

        // A read may wait for a thread or decode a checkpoint, and one removal frees a whole segment.
        let background_max = 3 * operation_max;
        log.is_background_io_stalled(background_max).then_some(background_max)
    }

    /// Returns when the disk is stalled, but after 10 s at the earliest. So a read that races this call still succeeds
    /// on a disk of which only the writes hang.
    pub async fn disk_stalled(&self) -> NotReadyReason {
        loop {
            clock::sleep(Duration::from_secs(10)).await;
            if let Err(stalled) = self.check_disk() {
                return stalled;
            }
        }
    }

    /// Why clients cannot use this node. `None` if they can.
    pub fn why_not_ready(&self) -> Option<NotReadyReason> {
        if let Some(why) = self.why_not_replicating() {
            return Some(why);
        }

        // This is not one of the `ReadinessInputs`, because the check has an effect: it can end the wait permanently.
        self.node.awaited_founders()
    }

    /// All reasons except the wait for the founders, during which the leader must promote learners.
    fn why_not_replicating(&self) -> Option<NotReadyReason> {
        let config = self.node.config();
        let contact = self.node.peers().contact();
        let has_stopped = self.node.stop_reason().is_some();
        let applied = self.node.progress().now().last;
        let is_founding = self.node.pending_founding_level().is_some();
        let is_leader_silent = self.node.group.readiness.is_leader_silent.load(Ordering::Relaxed);

        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        let leader_request = self.recent_leader_request(&metrics);
        let leader = match leader_request {
            Some(_) => LeaderContact::Heard,
            None if metrics.state == ServerState::Leader => LeaderContact::ThisNode,
            None => LeaderContact::NotHeard,
        };

        rules::decide(&ReadinessInputs {
            node_id: metrics.id,
            node_name: &config.node_name,
            has_stopped,
            is_removed: self.is_removed(),
            membership: metrics.membership_config.membership(),
            committed_membership: metrics.committed_membership_config.membership(),
            disk_stalled_for: self.disk_stalled_for(),
            is_disk_unreadable: self.node.log_store().repair_queue().is_unreadable(),
            // The conditions on `leader` only avoid locks for facts that the rules would ignore.
            is_disk_full: leader != LeaderContact::ThisNode
                && self.node.disk_space().shortage().is_some_and(|it| it.has_refused),
            is_leader_unreachable: leader == LeaderContact::Heard && contact.is_leader_unreachable(),
            has_reached_a_peer: leader == LeaderContact::Heard && contact.has_reached_a_peer(),
            is_behind: leader == LeaderContact::Heard
                && contact.is_behind(applied.map(|it| it.index), config.leader_wait_max),
            leader,
            leader_silent_for: is_leader_silent.then(|| config.election_max()),
            missing: self.missing_voters(&metrics, leader_request.as_ref()),
            stuck: match leader_request {
                Some(request) => request.stuck,
                None => contact.hints().stuck,
            },
            term: metrics.current_term,
            applied,
            is_founding,
        })
    }

    /// How far this node's clock is ahead of the clocks of a majority of the voters, in milliseconds. `None` if neither
    /// this node nor its leader knows their clocks.
    pub fn clock_offset_ms(&self) -> Option<i64> {
        let metrics_watch = self.node.raft().metrics();
        let metrics = metrics_watch.borrow_watched();
        match self.recent_leader_request(&metrics) {
            Some(request) => request.ahead_ms,
            None => self.node.ahead_of_majority_ms(),
        }
    }

    /// The entry with the newest committed membership, if `node_id` does not belong to this membership.
    pub(crate) fn membership_without(&self, node_id: NodeId) -> Option<LogId> {
        let metrics = self.node.server_metrics().borrow_watched();
        let membership = &metrics.committed_membership_config;
        if membership.membership().get_node(&node_id).is_some() { None } else { *membership.log_id() }
    }
}

impl Node {
    /// As [`Node::linearize`], and notes the success for [`Monitor::has_caught_up`].
    ///
    /// # Errors
    /// If there is no leader, or no majority responds to the leader.
    pub async fn catch_up_with_leader(&self) -> Result<(), ReadError> {
        self.linearize().await?;
        let readiness = &self.group.readiness;
        if !*readiness.is_out_of_service.borrow() {
            readiness.has_caught_up.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}
