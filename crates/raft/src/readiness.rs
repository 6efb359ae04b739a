//! [`Readiness`]: the findings of a node's periodic checks. `ready.rs` decides what they mean for clients.

use seedlog_runtime::watch;
use std::sync::atomic::AtomicBool;

pub struct Readiness {
    /// Wakes the callers of [`Monitor::out_of_service`](crate::Monitor::out_of_service).
    pub is_out_of_service: watch::Sender<bool>,
    /// This node has caught up with a leader since it started or was last out of service.
    pub has_caught_up: AtomicBool,
    /// This node has been without a leader for longer than an election takes.
    pub is_leader_silent: AtomicBool,
    /// The disk was stalled at the last two checks. The node reports this to its leader or its followers.
    pub is_disk_stalled: AtomicBool,
    /// A committed membership has included this node, possibly before a restart.
    pub was_member: AtomicBool,
    /// Another node has reported that the cluster removed this one.
    pub is_removed: AtomicBool,
}

impl Readiness {
    pub fn new(was_member: bool) -> Readiness {
        Readiness {
            is_out_of_service: watch::channel(false).0,
            has_caught_up: AtomicBool::new(false),
            is_leader_silent: AtomicBool::new(false),
            is_disk_stalled: AtomicBool::new(false),
            was_member: AtomicBool::new(was_member),
            is_removed: AtomicBool::new(false),
        }
    }
}
