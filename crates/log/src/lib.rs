//! The segmented log: its files on the disk, and the state computed from its entries (the state machine).
//!
//! All code here is synchronous. It uses no clock, no randomness, no tasks and no network, does not know Raft, and
//! reaches files only through `seedlog_runtime::disk`.
//!
//! A segment consists of three files. Their names are the 20-digit index of the segment's first entry:
//!
//! - `.store` contains the entries and is the truth. [`segment::format`] draws its bytes.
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
mod offset_table;
mod open;
mod probes;
mod purge;
mod reader;
mod relocate;
mod relocated;
mod repair;
mod retention;
mod segment;
mod segments;
mod state;
mod truncate;
mod values;
mod verify;
mod writer;

pub use by_time::Stretch;
pub use change_owner::change_owner;
pub use check::Torn;
pub use compact::{AbortedStretch, Cleanable, CompactionEntry, Pass, PassError, PassPlan};
pub use compare::{Comparison, Difference, compare};
pub use config::{CHECKPOINTS_PER_SEGMENT, Config};
pub use data_dir::DataDir;
pub use deferred::DeferredWrite;
pub use error::{Damage, OpenError, ReadError, WriteError};
pub use find::{Batches, StoredBatch};
pub use identity::{Identity, RAFT_GROUP};
pub use open::{Opened, Recovered, open};
pub use probes::{AppliedUpTo, WrittenEntry};
pub use purge::PurgedFiles;
pub use reader::Reader;
pub use relocate::{EXTENT_BYTES, MERGED_BYTES_MAX, Need, Space, TrimmedBytes};
pub use repair::offline::{RepairPlan, repair};
pub use repair::online::{DamagedSegment, Examined, RepairedSegment, SegmentRepairer};
pub use repair::scrub::{Scrub, Scrubbed};
pub use repair::survey::{DamageReport, EntrySource, Missing, diagnose};
pub use seedlog_records::{DEFAULT_TOPIC, ProducerSequence};
pub use segment::format;
pub use segment::frames::{put_frame, take_frames};
pub use state::access;
pub use state::ages::Ages;
pub use state::batch::{Append, AppendHeader, Conditions};
pub use state::checked::CheckedBytes;
pub use state::checkpoint::Checkpoint;
pub use state::command::Command;
pub use state::compaction::{Compacted, CompactionState, PassEnd, WaitingTombstones};
pub use state::entry::{BadPayload, Entry, EntryId, Kind};
pub use state::extents::Location;
pub use state::generation::{Generation, GroupMember};
pub use state::groups::{
    Committed, Committer, Group, GroupChange, Groups, METADATA_BYTES_MAX, OFFSET_BYTES, REBALANCES_KEPT,
    TransactionOffsets,
};
pub use state::history::{Bookmark, History};
pub use state::level::FeatureLevel;
pub use state::limits::{GROUP_BYTES_MAX, Growth, StateLimits};
pub use state::partition::{
    BytePosition, DEFAULT_PARTITION, Isolation, PartitionId, PartitionState, Placement, TopicId,
};
pub use state::payload::{Decoded, Unreadable};
pub use state::pieces::{BadPiece, Pieces, ReceivedPieces};
pub use state::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES, Producers};
pub use state::ranges::{Ranges, Start};
pub use state::refusal::{BadAccess, BadGroup, BadTopic, BadTransaction, Refusal};
pub use state::relocation::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, Relocation};
pub use state::settings::{
    CONFIG_BYTES_MAX, CleanupPolicy, CompactionSettings, ConfigChange, ConfigDefinition, ConfigKey, Fence,
    MirrorConditions, Retention, Settings, SparedRecords, Support, TopicChange, ValueType, WriteLimits,
};
pub use state::state_machine::{Outcome, State, Step};
pub use state::topics::{TOPIC_PARTITIONS_MAX, Topic, TopicInfo, Topics, is_reserved};
pub use state::transactions::{
    Ending, OpenTransaction, ProducerEpoch, TransactionChange, TransactionProgress, TransactionStatus, Transactional,
    Transactions, Turns,
};
pub use state::usage::{Limit, Usage, User};
pub use values::{Value, values};
pub use verify::{LogEnd, Report, SegmentReport, verify, verify_data_dir, verify_small_files};
pub use writer::Writer;
