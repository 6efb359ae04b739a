//! Raises the feature level of a new cluster to the highest one that its founders support.
//!
//! The first entry of a log is a membership with only the node that has bootstrapped the cluster, and that node's level
//! in it is the *founding level*. The node raises the cluster to this level before it becomes ready or changes the
//! membership. It reads the level from the log, so a crash in between changes nothing. Later memberships, including
//! those of a restore or a recovery, never raise the level.

use crate::node::Node;
use seedlog_state::{Command, FeatureLevel, Outcome};

impl Node {
    /// The founding level, if this node has not applied it yet.
    pub(crate) fn pending_founding_level(&self) -> Option<FeatureLevel> {
        let membership = self.server_metrics().borrow_watched().membership_config.clone();
        membership.log_id().filter(|id| id.index == 0)?;
        let (_, founder) = membership.nodes().next()?;
        Some(founder.level).filter(|level| *level > self.progress().now().level)
    }

    /// Commits the founding level if it is pending, and returns whether the founding is complete. Works only on the
    /// leader.
    pub(crate) async fn complete_founding(&self) -> bool {
        // After a restart, the command may be in the log already.
        if self.pending_founding_level().is_some() && self.linearize().await.is_err() {
            return false;
        }
        let Some(level) = self.pending_founding_level() else { return true };
        let term = self.monitor().status().term;
        let outcome = self.write_without_admission(Command::RaiseLevel { term, level }).await;
        matches!(outcome, Ok(Outcome::LevelRaised { .. }))
    }
}
