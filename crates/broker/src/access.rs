//! [`AccessStore`]: reads and changes the users and ACL bindings of the cluster.

use rand::RngExt as _;
use seedlog_raft::{Node, ProposeError, ReadError};
use seedlog_runtime::watch;
use seedlog_state::Command;
use seedlog_state::access::{Access, AccessChange, AccessUpdate, Secret};
use std::sync::Arc;

/// A handle to the users and ACL bindings, which are part of the replicated state.
#[derive(Clone, Copy)]
pub struct AccessStore<'a> {
    pub(crate) node: &'a Node,
}

impl AccessStore<'_> {
    /// The applied state of this node, which may be old: see [`AccessStore::is_current`].
    pub fn applied(self) -> Arc<Access> {
        self.node.progress().access()
    }

    /// Returns a receiver that is notified when this node applies a change to the users or bindings.
    pub fn watch(self) -> watch::Receiver<Arc<Access>> {
        self.node.progress().watch_access()
    }

    /// Whether this node is up to date with the cluster. This is false after a start, and after the node has been out
    /// of service, until it has caught up. An election alone does not affect it.
    pub fn is_current(self) -> bool {
        self.node.monitor().has_caught_up()
    }

    /// The state with all changes that were acknowledged before this call. Asks the leader.
    ///
    /// # Errors
    /// If there is no leader, or no majority responds to the leader.
    pub async fn confirmed(self) -> Result<Arc<Access>, ReadError> {
        self.node.catch_up_with_leader().await?;
        Ok(self.applied())
    }

    /// Commits `changes`, provided that no other update has been committed since `planned_for` was read.
    ///
    /// # Errors
    /// [`Refusal::Access`](seedlog_state::refusal::Refusal::Access), and those of
    /// [`Partition::produce`](crate::Partition::produce).
    pub async fn update(self, planned_for: &Access, changes: Vec<AccessChange>) -> Result<(), ProposeError> {
        let random: [u8; 32] = seedlog_runtime::rng("decoy key").random();
        let update = AccessUpdate { revision: planned_for.revision(), random: Secret(random.to_vec()), changes };
        self.node.submit_command(Command::Access(update)).await.map(drop)
    }
}
