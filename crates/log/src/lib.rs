//! The segmented log on disk. [`open()`] recovers a log and returns its [`Writer`] and a [`Reader`]. This crate also
//! verifies and repairs the files, and builds the entries for relocation and compaction. The state machine that
//! interprets the entries is in `seedlog_state`.
//!
//! All code here is synchronous. It uses no clock, no randomness, no tasks and no network, does not know Raft, and
//! reaches files only through `seedlog_runtime::disk`.
//!
//! A segment consists of three files. Their names are the 20-digit index of the segment's first entry:
//!
//! - `.store` contains the entries and is the truth. [`segment::format`] describes its layout.
//! - `.index` contains the position of each entry. It is a hint: readers check each row against the store.
//! - `.state` contains the checkpoint before the first entry, and the offset table, with which reads find a segment.

pub mod atomic_file;
mod by_time;
mod change_owner;
mod check;
mod chunk;
mod compact;
mod compare;
mod config;
mod data_dir;
mod deferred;
mod error;
mod find;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod identity;
mod object;
mod offset_table;
mod open;
mod probes;
mod purge;
mod read;
mod reader;
mod relocate;
mod relocated;
mod repair;
mod retention;
mod segment;
mod segment_table;
mod segments;
mod stored_batch;
mod truncate;
mod values;
mod verify;
mod writer;

pub use by_time::CandidateRange;
pub use change_owner::change_owner;
pub use check::TornTail;
pub use compact::key_map::capacity as key_map_capacity;
pub use compact::{
    AbortedStretch, CleanableRecords, CompactionEntry, CompactionPass, PassError, PassPlan, TombstoneScan,
};
pub use compare::{Comparison, Difference, compare};
pub use config::{CHECKPOINTS_PER_SEGMENT, Config};
pub use data_dir::DataDir;
pub use deferred::DeferredWrite;
pub use error::{Damage, OpenError, ReadError, WriteError};
pub use identity::{Identity, RAFT_GROUP};
pub use object::{ObjectBody, ObjectRecords, UploadStart};
pub use open::{OpenedLog, RecoverySummary, open};
pub use probes::{AppliedUpTo, WrittenEntry};
pub use purge::PurgedFiles;
pub use read::{BatchPage, ReadBounds, ReadRequest};
pub use reader::Reader;
pub use relocate::{BatchLayout, EXTENT_OVERHEAD_BYTES, LiveRange, MERGED_BYTES_MAX, SpaceUsage, TrimmedBytes};
pub use repair::offline::{RepairPlan, repair};
pub use repair::online::{DamagedSegment, RepairedSegment, SegmentCondition, SegmentRepairer};
pub use repair::scrub::{Scrub, ScrubOutcome};
pub use repair::survey::{DamageReport, EntrySource, MissingEntries, diagnose};
pub use segment::format;
pub use segment::frames::{put_frame, take_frames};
pub use stored_batch::StoredBatch;
pub use values::{StoredValue, values};
pub use verify::{LogEnd, SegmentReport, VerifyReport, verify, verify_data_dir, verify_small_files};
pub use writer::Writer;
