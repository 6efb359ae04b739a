//! Commits the random run id of this process when it first becomes the leader. It proposes no change before that.
//!
//! Run ids are part of bookmarks. They distinguish two histories that have the same terms and indexes, as can happen
//! after a rollback. See [`seedlog_state::history::History`].

use crate::error::ProposeError;
use crate::leader::KnownLeader;
use crate::node::Node;
use rand::Rng as _;
use seedlog_runtime::{clock, select};
use seedlog_state::Command;

/// Waits until this node leads, completes the founding of a new cluster, and proposes the run id.
/// Retries until it is applied.
pub(crate) async fn begin(node: Node) {
    let run_id = seedlog_runtime::rng("run id").next_u64();
    let mut metrics = node.server_metrics().clone();
    loop {
        while node.known_leader() != KnownLeader::ThisNode {
            if metrics.changed().await.is_err() {
                return;
            }
        }

        let commit = async {
            node.complete_founding().await && node.write_without_admission(Command::NewRun { run_id }).await.is_ok()
        };
        let is_applied = select! {
            is_applied = commit => is_applied,
            () = node.wait_for_leader_change(&KnownLeader::ThisNode) => false,
        };
        if is_applied {
            node.group.proposer.has_begun_run.send(true);
            return;
        }
        clock::sleep(node.config().heartbeat).await;
    }
}

impl Node {
    /// Waits until this process has committed its run id.
    ///
    /// # Errors
    /// If this node does not lead, stops, or commits nothing within `leader_wait_max`.
    pub(crate) async fn wait_for_run(&self) -> Result<(), ProposeError> {
        let mut has_begun = self.group.proposer.has_begun_run.subscribe();
        let begun = async { has_begun.wait_for(|has_begun| *has_begun).await.is_ok() };
        select! {
            _ = begun => Ok(()),
            reason = self.stopped() => Err(ProposeError::Stopped(reason)),
            () = self.wait_for_leader_change(&KnownLeader::ThisNode) => {
                Err(ProposeError::NotLeader { leader: self.monitor().leader_elsewhere() })
            }
            () = clock::sleep(self.config().leader_wait_max) => Err(ProposeError::NotLeader { leader: None }),
        }
    }
}
