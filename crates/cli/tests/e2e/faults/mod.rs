//! Injects faults into a cluster of processes under steady load, in a separate network. Afterwards every node must have
//! each acknowledged record once, every tail must have seen all records in order, and writes must go on soon after a
//! majority is back. Network namespaces need root, so `ci/nightly` runs these tests.

mod address_change;
mod crashes;
mod damage;
mod leader_changes;
mod lost_disk;
mod memory;
mod network_partitions;
mod pause;
mod resume;
mod rolling_restart;
mod upgrade;
