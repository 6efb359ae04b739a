//! Injects faults into a cluster of processes under steady load, in a separate network. Afterwards every node must have
//! each acknowledged record once, every tail must have seen all records in order, and writes must go on soon after a
//! majority is back. Network namespaces need root, so `ci/nightly` runs these tests.

mod address;
mod check;
mod cluster;
mod crashes;
mod damage;
mod leaders;
mod load;
pub mod memory;
mod network;
mod partitions;
mod pause;
mod producers;
mod restarts;
mod resume;
mod tail;
mod trial;
mod upgrade;
mod wipe;
