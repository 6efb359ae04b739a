//! [`AccessStore`]: reads and changes the users and ACL bindings of the cluster.

use rand::RngExt as _;
use seedlog_raft::{Node, ProduceError, ReadError};
use seedlog_runtime::watch;
use seedlog_state::Command;
use seedlog_state::access::{Access, AccessChange, AccessUpdate, Secret};
use std::sync::Arc;

#[derive(Clone, Copy)]
pub struct AccessStore<'a> {
    pub(crate) node: &'a Node,
}

impl AccessStore<'_> {
    /// The applied state of this node, which may be old: see [`AccessStore::is_current`].
    pub fn applied(self) -> Arc<Access> {
        self.node.progress().access()
    }

    /// Follows the applied state.
    pub fn watch(self) -> watch::Receiver<Arc<Access>> {
        self.node.progress().watch_access()
    }

    /// Whether this node follows the changes of the cluster. False from its start, and from the moment when it goes out
    /// of service, until it has caught up. An election alone does not change it.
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

    /// Commits `changes`, if the cluster still has the state `planned_for`.
    ///
    /// # Errors
    /// [`Refusal::Access`](seedlog_state::refusal::Refusal::Access), and those of
    /// [`Partition::produce`](crate::Partition::produce).
    pub async fn update(self, planned_for: &Access, changes: Vec<AccessChange>) -> Result<(), ProduceError> {
        let random: [u8; 32] = seedlog_runtime::rng("decoy key").random();
        let update = AccessUpdate { revision: planned_for.revision(), random: Secret(random.to_vec()), changes };
        self.node.submit_command(Command::Access(update)).await.map(drop)
    }
}
