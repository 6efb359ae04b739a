//! A process commits a random run id when it leads for the first time, and proposes no change before that. See
//! [`seedlog_state::history::History`] for the reason.

use crate::error::ProduceError;
use crate::leader::Leading;
use crate::node::Node;
use rand::Rng as _;
use seedlog_runtime::{clock, select};
use seedlog_state::Command;

/// Returns when the run id is committed and applied.
pub(crate) async fn begin(node: Node) {
    let run_id = seedlog_runtime::rng("run id").next_u64();
    let mut metrics = node.raft().server_metrics();
    loop {
        while node.leader_now() != Leading::ThisNode {
            if metrics.changed().await.is_err() {
                return;
            }
        }

        let is_applied = select! {
            written = node.write_without_admission(Command::NewRun { run_id }) => written.is_ok(),
            () = node.leader_differs(&Leading::ThisNode) => false,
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
    pub(crate) async fn wait_for_run(&self) -> Result<(), ProduceError> {
        let mut has_begun = self.group.proposer.has_begun_run.subscribe();
        let begun = async { has_begun.wait_for(|has_begun| *has_begun).await.is_ok() };
        select! {
            _ = begun => Ok(()),
            reason = self.stopped() => Err(ProduceError::Stopped(reason)),
            () = self.leader_differs(&Leading::ThisNode) => {
                Err(ProduceError::NotLeader { leader: self.monitor().leader_elsewhere() })
            }
            () = clock::sleep(self.config().leader_wait_max) => Err(ProduceError::NotLeader { leader: None }),
        }
    }
}
