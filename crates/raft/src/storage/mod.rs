//! openraft's storage, on top of `seedlog_log`.
//!
//! - `log_store.rs`: the log as openraft reads and appends it. `recent_entries.rs` has its newest entries in memory.
//! - `writer.rs`: the only task that writes to the disk, with one sync for each batch.
//! - `purge.rs`: purges the segments that no partition needs. `removal.rs` removes their files.
//! - `state_machine.rs`: applies committed entries. `applied.rs` and `partition_watch.rs` tell the readers.
//! - `deferred_payloads.rs`: bounds the memory of the entries that wait to be applied.
//! - `shared.rs`: what the files above share.
//! - `vote.rs`: the file with the vote. `disk_space.rs`: refuses entries before the disk is full.
//! - `reserve.rs`: how much of the disk's reserve each kind of entry leaves free. `reserve_size.rs` sizes the reserve.
//! - `small_files.rs`: checks the files that only a start reads.
//! - `entry_reservation.rs`: the memory and the disk space that are reserved for an entry.
//! - `sync_latency.rs`: measures how long a sync takes.

pub mod applied;
mod deferred_payloads;
pub mod disk_space;
pub mod entry_reservation;
pub mod log_store;
pub mod partition_watch;
pub mod purge;
pub mod recent_entries;
mod removal;
pub mod reserve;
pub(crate) mod reserve_size;
pub mod shared;
pub mod small_files;
pub mod state_machine;
pub mod sync_latency;
mod unfreed_files;
pub mod vote;
pub mod writer;
