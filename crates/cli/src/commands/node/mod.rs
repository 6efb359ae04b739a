//! `seedlog node`: the commands for a single node.

pub(crate) mod log_level;
pub(crate) mod ping;
pub(crate) mod scrub;
pub(crate) mod verify;
