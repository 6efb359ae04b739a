//! Why a mirror cannot copy.

use crate::error::Error;
use seedlog_api::ApiError;
use std::fmt;
use std::ops::Range;

/// One of the two clusters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Source,
    Destination,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Side::Source => "source",
            Side::Destination => "destination",
        })
    }
}

/// Why a mirror cannot start or continue to copy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MirrorError {
    #[error("the {side}: {error}")]
    Call { side: Side, error: Error },
    #[error("source and destination are the same cluster, {cluster_id}")]
    SameCluster { cluster_id: String },
    #[error("the {side} is now another cluster: it was {was} and is {is}")]
    ClusterChanged { side: Side, was: String, is: String },
    #[error("the {side} has no cluster id")]
    NoClusterId { side: Side },
    #[error(
        "the source has deleted the offsets {trimmed:?} of {topic:?}, partition {partition}, before they were copied"
    )]
    Trimmed { topic: String, partition: u32, trimmed: Range<u64> },
    #[error(
        "the copy of {topic:?}, partition {partition}, ends at offset {position}, but the source has expired tombstones \
         up to offset {tombstones_end}: the copy may have keys that were deleted, so the topic must be copied again"
    )]
    MissedDeletions { topic: String, partition: u32, position: u64, tombstones_end: u64 },
    #[error(
        "the topic {topic:?} is compacted only at the destination, which would remove records that the source keeps"
    )]
    OnlyCopyCompacted { topic: String },
    #[error(
        "the next offset of {topic:?}, partition {partition}, is {position} at the destination and only {source_end} \
         at the source: the source was restored, or has lost records"
    )]
    SourceIsShorter { topic: String, partition: u32, position: u64, source_end: u64 },
    #[error(
        "source and destination have different records at offset {offset} of {topic:?}, partition {partition}: the \
         source was restored, or is not the origin of the copy"
    )]
    Diverged { topic: String, partition: u32, offset: u64 },
    #[error("the source has deleted the topic {topic:?} before all its records were copied")]
    Unfinished { topic: String },
    #[error(
        "the next offset of {topic:?}, partition {partition}, was {before} at the source and is {now} now: the source \
         was restored, or has lost records"
    )]
    SourceWentBack { topic: String, partition: u32, before: u64, now: u64 },
    /// The source has lost changes that it had at a read of this mirror. Only a new mirror reads from it again.
    #[error("the source was rolled back to an earlier copy of its data, and may have lost records that were copied")]
    SourceRolledBack,
    #[error("the source has deleted the topic {topic:?} and created it again; the destination has the earlier one")]
    TopicReplaced { topic: String, mirror_of: String },
    #[error(
        "the destination's topic {topic:?} is a copy of {mirror_of}, and nothing shows that this source continues it"
    )]
    OtherSource { topic: String, mirror_of: String },
    #[error("the destination has a topic {topic:?} of its own, which other programs can write")]
    Writable { topic: String },
    #[error("the source's topic {topic:?} is a copy of the destination's, and the mirror would copy it back")]
    MirroredBack { topic: String },
    #[error(
        "the topic {topic:?} has {at_destination} partitions at the destination and only {at_source} at the source"
    )]
    MorePartitions { topic: String, at_source: usize, at_destination: usize },
    #[error("the destination's topic {topic:?} has fenced this mirror: {error}")]
    Fenced { topic: String, error: Error },
    #[error("the destination refuses the record at offset {offset} of {topic:?}, partition {partition}: {error}")]
    Refused { topic: String, partition: u32, offset: u64, error: Error },
    /// Another mirror uses the topic, a late request has arrived, or records or topics were deleted.
    #[error("a topic has changed since the mirror last asked for it: {error}")]
    OutOfStep { error: Error },
}

impl MirrorError {
    /// Returns a function that converts the error of a call to the cluster `side`.
    pub(super) fn from_call(side: Side) -> impl Fn(Error) -> MirrorError {
        use ApiError::*;
        move |error| match error {
            Error::Server(
                ExpectedOffset { .. } | OffsetOutOfRange { .. } | TopicDeleted { .. } | TopicExists { .. },
            ) => MirrorError::OutOfStep { error },
            Error::Server(OtherHistory { .. }) if side == Side::Source => MirrorError::SourceRolledBack,
            // The next round finds out whether the mirror has lost the topic, and to whom.
            Error::Server(StaleClaim { .. } | Fenced { .. }) => MirrorError::OutOfStep { error },
            Error::Server(NotMirrored { name }) => MirrorError::Writable { topic: name },
            error => MirrorError::Call { side, error },
        }
    }

    /// Whether the error concerns a whole cluster or the mirror itself, wherever it has occurred.
    pub(super) fn stops_the_mirror(&self) -> bool {
        matches!(self, MirrorError::ClusterChanged { .. } | MirrorError::SourceRolledBack | MirrorError::Fenced { .. })
    }

    /// Whether the next attempt may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            MirrorError::Call { error, .. } => error.is_transient(),
            MirrorError::OutOfStep { .. } => true,
            _ => false,
        }
    }
}
