//! What this node knows of its own membership. `ready.rs` updates it.

use std::sync::atomic::AtomicBool;

#[derive(Default)]
pub struct OwnMembership {
    pub was_member: AtomicBool,
    pub is_removed: AtomicBool,
}

impl OwnMembership {
    pub fn new(was_member: bool) -> OwnMembership {
        OwnMembership { was_member: was_member.into(), ..OwnMembership::default() }
    }
}
