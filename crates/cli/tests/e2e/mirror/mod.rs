//! `seedlog mirror`: copies between clusters whose nodes are killed, copies that it refuses, and cutovers.

mod crashes;
mod cutover;
mod topics_and_conflicts;
