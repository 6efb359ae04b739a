//! Changes who belongs to the cluster and who leads it.
//!
//! - `change.rs`: adds and removes members, changes voters, and forwards requests to the leader.
//! - `replace.rs`: replaces a voter by another node in one change.
//! - `catch_up.rs`: says when a learner has caught up.
//! - `successor.rs`: chooses the voter that takes over the leadership, and hands it over.
//! - `transfer.rs`: transfers the leadership away from a node with a full, slow or stalled disk or a damaged log.
//! - `founding.rs`: the feature level of a new cluster.
//! - `level.rs`: the cluster's feature level, and which level each member supports.
//! - `joint.rs`: builds the joint membership through which every change of the voters goes.
//! - `lagging.rs`: decides for which lagging member the leader postpones rewrites and purges.
//! - `watcher.rs`: tells other tasks that the leader or the membership changed.

pub mod catch_up;
pub mod change;
mod founding;
mod joint;
pub(crate) mod lagging;
pub(crate) mod level;
pub mod replace;
mod successor;
pub mod transfer;
pub mod watcher;

use crate::node::Node;
use crate::types;
use catch_up::CatchUpThreshold;
use lagging::AwaitedMember;
use ref_cast::{RefCastCustom, ref_cast_custom};
use seedlog_runtime::watch;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use tokio::sync::Mutex;

/// The maximum number of voters. More would make commits slower, but hardly safer.
pub const VOTERS_MAX: usize = 7;

/// The state that a node keeps for membership changes, in addition to openraft's own.
#[derive(Default)]
pub(crate) struct MembershipState {
    /// Held while this node changes the membership.
    change_lock: Mutex<()>,
    /// The newest term in which this node, as leader, began to transfer its leadership.
    transfer_term: AtomicU64,
    /// The newest feature level to which this node, as leader, began to raise the cluster.
    level_proposed: AtomicU32,
    awaited_member: watch::Sender<Option<AwaitedMember>>,
    pub catch_up: CatchUpThreshold,
    pristine: bool,
}

impl MembershipState {
    /// See [`Membership::is_pristine`].
    pub fn new(pristine: bool) -> MembershipState {
        MembershipState { pristine, ..MembershipState::default() }
    }

    /// Whether this node has begun to transfer its leadership in `term`.
    pub fn is_transferring(&self, term: u64) -> bool {
        self.transfer_term.load(Ordering::Relaxed) == term
    }
}

/// Changes the members of the cluster, its leader and its feature level.
#[derive(Clone, RefCastCustom)]
#[repr(transparent)]
pub struct Membership {
    pub(crate) node: Node,
}

impl Node {
    /// Returns the handle for changing the members, the leader and the feature level.
    pub fn membership(&self) -> &Membership {
        Membership::of(self)
    }
}

impl Membership {
    #[ref_cast_custom]
    fn of(node: &Node) -> &Membership;

    /// Whether this node belonged to no cluster when it started, and so waits until a cluster adds it.
    pub fn is_pristine(&self) -> bool {
        self.node.group.membership.pristine
    }

    /// Whether the last committed membership that this node knows contains this node.
    pub fn is_committed_member(&self) -> bool {
        let metrics = self.node.server_metrics().borrow_watched();
        let membership = &metrics.committed_membership_config;
        self.node.has_applied(membership.log_id().as_ref().map(types::entry_id))
            && membership.membership().get_node(&self.node.config().node_id).is_some()
    }
}
