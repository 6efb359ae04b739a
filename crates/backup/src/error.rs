//! The errors of all backup operations.

use seedlog_runtime::clock::format_timestamp;
use std::ops::Range;

/// Why a backup was not taken, not read or not restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file operation failed. `file` is the full path or URL.
    #[error("cannot {what} {file}: {error}")]
    File { what: &'static str, file: String, error: Box<dyn std::error::Error + Send + Sync> },
    #[error("{file} is damaged: {what}")]
    Damaged { file: String, what: String },
    #[error("{file} is missing")]
    Missing { file: String },

    #[error("{target} has no backup")]
    NoBackup { target: String },
    #[error("{target} has the chunks of a backup, but its manifest is missing: put it back, or use another target")]
    NoManifest { target: String },
    #[error("the first backup to {target} was interrupted: run `seedlog backup create` again to complete it")]
    Unfinished { target: String },
    #[error("another backup to {target} is in progress: wait for it to finish, then run this command again")]
    Busy { target: String },
    #[error(
        "{target} has the backup of cluster {found}, and the node belongs to cluster {cluster}: use another target"
    )]
    OtherCluster { target: String, found: String, cluster: String },
    #[error("the node belongs to no cluster yet")]
    NoCluster,
    /// The node's log is shorter than the backup, but it may merely be lagging: it could not reach a leader.
    #[error(
        "the backup has entries up to index {}, and the node knows only those before {end_index}: ask another node",
        backup_end - 1
    )]
    Behind { backup_end: u64, end_index: u64 },
    /// The cluster's log is not a continuation of the log in the backup.
    #[error(
        "the cluster has lost committed entries: the backup has entries up to index {}, and the log does not; the \
         backup was not changed",
        backup_end.saturating_sub(1)
    )]
    Diverged { backup_end: u64 },
    /// The node's log is damaged or too new, or a response was damaged.
    #[error("cannot copy the node's log: {what}")]
    Log { what: String },
    #[error("the call to the node failed: {0}")]
    Call(#[from] seedlog_client::Error),
    /// The backup cannot be restored to the requested point.
    #[error("the backup has no log that ends {until}: {why}")]
    NotCovered { until: String, why: String },
    #[error(
        "the end of the backup says which access was revoked later, but {0}; --with-revoked-access restores without it, \
         and makes such passwords and ACLs valid again"
    )]
    UnknownRevocations(Box<Error>),
    #[error("the later ACLs that deny cannot be added: {0}")]
    Revocations(seedlog_state::refusal::BadAccess),
    #[error(transparent)]
    Open(#[from] seedlog_log::OpenError),
    #[error(transparent)]
    Write(#[from] seedlog_log::WriteError),
}

/// The reasons for [`Error::NotCovered`]. In the messages, "it" is the backup.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WhyNotCovered {
    #[error("that log would have no records")]
    EmptyLog,

    #[error("it has no such topic; `seedlog backup verify` lists the topics")]
    UnknownTopic,
    #[error("the topic has {count} partitions: name one of them with --partition")]
    PartitionRequired { count: usize },
    #[error("the last partition of the topic is {last}")]
    UnknownPartition { last: usize },
    #[error("that partition would have no records")]
    EmptyPartition,
    #[error("it begins at offset {0}")]
    BeginsAtOffset(u64),
    #[error("it ends at offset {0}")]
    EndsAtOffset(u64),
    #[error("it lacks the records {0:?}")]
    OffsetsInGap(Range<u64>),
    #[error("a mirror skipped the offsets {0:?}")]
    SkippedByMirror(Range<u64>),
    #[error(
        "the records {batch:?} are one batch, which is restored whole or not at all; offset {} includes it",
        batch.end
    )]
    InsideBatch { batch: Range<u64> },

    #[error("it begins at {}", format_timestamp(*time_ms))]
    BeginsAtTime { time_ms: u64 },
    #[error("it ends at {}; leave out the time to restore all of it", format_timestamp(*time_ms))]
    EndsAtTime { time_ms: u64 },
    #[error(
        "its last append time is {ahead_ms} ms after the backup was taken, so a clock was wrong; use --until-offset"
    )]
    WrongClock { ahead_ms: u64 },
    #[error("it lacks {count} records from between {} and {}", format_timestamp(*from_ms), format_timestamp(*to_ms))]
    RecordsInGap { count: u64, from_ms: u64, to_ms: u64 },
    #[error(
        "it lacks topic or group changes from between {} and {}; --until-offset restores the records without them",
        format_timestamp(*from_ms),
        format_timestamp(*to_ms)
    )]
    ChangesInGap { from_ms: u64, to_ms: u64 },

    #[error("it has no such deletion; take one more backup if the deletion is new")]
    UnknownDeletion,
    #[error("it lacks the deletion and {records} records from that time; --until-offset restores earlier ones")]
    DeletionInGap { records: u64 },
    #[error(
        "it lacks a topic that was created and deleted later, maybe with this name; --until-offset restores an \
         earlier topic"
    )]
    TopicInGap,
}
