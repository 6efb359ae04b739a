//! `seedlog mirror`: copies between clusters whose nodes are killed, and copies that it refuses.

mod crashes;
mod topics_and_conflicts;
