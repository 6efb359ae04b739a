//! What a cluster and its clients do after a crash or a loss of data.

mod crash;
mod lost_disk;
mod lost_quorum;
mod one_survivor;
mod rollback;
