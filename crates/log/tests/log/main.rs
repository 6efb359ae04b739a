//! Tests of the log on a simulated disk that fails, crashes and loses data.

mod common;
mod compaction;
mod large_state;
mod live_repair;
mod model;
mod open_transactions;
mod partitions;
mod planned_reads;
mod recovery;
mod repair;
mod repair_bounds;
mod segments;
mod test_disk;
mod unreadable_index;
