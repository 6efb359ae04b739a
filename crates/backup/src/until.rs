//! Point-in-time restore: finds the entry of a backup at which the restored log ends.
//!
//! A backup has a gap wherever the cluster purged entries before they were copied. If the requested point may lie in a
//! gap, the search fails unless it can show that nothing relevant happened there.

use crate::chunk::Chunk;
use crate::error::{Error, WhyNotCovered};
use crate::manifest::ChunkInfo;
use crate::offsets::next_offset;
use crate::target::Target;
use seedlog_runtime::clock::format_timestamp;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use seedlog_state::topics::{PartitionId, TopicInfo, Topics};
use seedlog_state::{Command, Outcome};
use std::fmt;
use std::sync::Arc;

/// Where the restored log ends. All topics are restored as they were at this moment. A batch is restored completely or
/// not at all.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestorePoint {
    /// The log ends with the record before this offset. Later commands, such as a trim, are left out.
    Offset {
        /// The newest topic of this name in the backup, even if it was deleted.
        topic: String,
        /// Required if the topic has several partitions.
        partition: Option<u32>,
        offset: u64,
    },
    /// The log has only what happened before this time, in milliseconds since 1970.
    Time(u64),
    /// The log ends just before the last deletion of a topic with this name. An error if the backup may lack it. If a
    /// gap of the backup lies between the topic's last record and its deletion, the log may end before this gap.
    Deletion(String),
}

/// The chunk with which a restored log ends, without the entries after the restore point.
pub(crate) struct LastChunk {
    /// Its position in the manifest.
    pub position: usize,
    pub chunk: Chunk,
}

impl RestorePoint {
    pub(crate) async fn find(&self, target: &Target, chunks: &[ChunkInfo]) -> Result<LastChunk, Error> {
        match self {
            RestorePoint::Offset { topic, partition, offset } => {
                self.find_offset(target, chunks, topic, *partition, *offset).await
            }
            RestorePoint::Time(time_ms) => self.find_time(target, chunks, *time_ms).await,
            RestorePoint::Deletion(name) => self.find_deletion(target, chunks, name).await,
        }
    }

    /// Searches backwards: first for the newest topic of this name, and then for the chunk that has the offset.
    async fn find_offset(
        &self,
        target: &Target,
        chunks: &[ChunkInfo],
        name: &str,
        partition: Option<u32>,
        offset: u64,
    ) -> Result<LastChunk, Error> {
        let mut partition_id = None;
        // The partition's offset at the start of the following chunk.
        let mut following_offset = 0;
        for (position, info) in chunks.iter().enumerate().rev() {
            let mut chunk = info.read(target).await?;
            if partition_id.is_none()
                && let Some(topic) = newest_topic(&chunk, name)
            {
                partition_id = Some(resolve_partition(&topic, partition, offset).map_err(|why| self.not_covered(why))?);
            }

            let Some(id) = partition_id else { continue };
            let start_offset = next_offset(&chunk.before.state, id);
            if start_offset < offset {
                cut_at_offset(&mut chunk, id, offset, following_offset).map_err(|why| self.not_covered(why))?;
                return Ok(LastChunk { position, chunk });
            }
            following_offset = start_offset;
        }
        Err(self.not_covered(match partition_id {
            Some(_) => WhyNotCovered::BeginsAtOffset(following_offset),
            None => WhyNotCovered::UnknownTopic,
        }))
    }

    async fn find_time(&self, target: &Target, chunks: &[ChunkInfo], time_ms: u64) -> Result<LastChunk, Error> {
        let Some(position) = chunks.iter().rposition(|chunk| chunk.before.time_ms < time_ms) else {
            let start_ms = chunks.first().map_or(0, |first| first.before.time_ms);
            return Err(self.not_covered(WhyNotCovered::BeginsAtTime { time_ms: start_ms }));
        };

        // If the chunk ends before the time, a gap after it must hide neither records nor other changes.
        let info = &chunks[position];
        let following = chunks.get(position + 1);
        let from_ms = info.after.time_ms;
        if let Some(following) = following
            && from_ms < time_ms
            && following.before.records > info.after.records
        {
            let count = following.before.records - info.after.records;
            let to_ms = following.before.time_ms;
            return Err(self.not_covered(WhyNotCovered::RecordsInGap { count, from_ms, to_ms }));
        }

        // Unlike the check of the records, this one lets `from_ms + 1` pass, the first time that includes the whole
        // chunk. Such a restore can lack only the changes that were made in the chunk's last millisecond.
        let mut chunk = info.read_until(target, |chunk| chunk.after.state.time_ms >= time_ms).await?;
        if let Some(following) = following
            && info.has_gap_until(following)
            && from_ms + 1 < time_ms
            && hides_a_change(&chunk.after, &following.read(target).await?.before)
        {
            return Err(self.not_covered(WhyNotCovered::ChangesInGap { from_ms, to_ms: following.before.time_ms }));
        }

        chunk.end_before(|checkpoint| checkpoint.state.time_ms >= time_ms);
        remove_trailing_time_counts(&mut chunk);
        Ok(LastChunk { position, chunk })
    }

    /// Finds the last deletion of the topic `name`. A restore to a time is no substitute, because the topic's last
    /// records may have the same append time as the deletion.
    async fn find_deletion(&self, target: &Target, chunks: &[ChunkInfo], name: &str) -> Result<LastChunk, Error> {
        // The topics at the start of the following chunk. After a gap, they can differ from those at this one's end.
        let mut following_topics: Option<Arc<Topics>> = None;
        for (position, info) in chunks.iter().enumerate().rev() {
            let mut chunk = info.read(target).await?;
            if let Some(following_topics) = &following_topics {
                let topics = &chunk.after.state.topics;
                let id = topics.find(name);
                if id.is_some() && following_topics.find(name) != id {
                    // The deletion lies in the gap after this chunk.
                    return match chunks[position + 1].before.records - info.after.records {
                        0 => Ok(LastChunk { position, chunk }),
                        records => Err(self.not_covered(WhyNotCovered::DeletionInGap { records })),
                    };
                }
                if id.is_none() && hides_a_deletion(topics, following_topics) {
                    return Err(self.not_covered(WhyNotCovered::TopicInGap));
                }
            }

            if let Some(deletion) = last_deletion(&chunk, name) {
                chunk.end_before(|checkpoint| checkpoint.last == Some(deletion));
                return Ok(LastChunk { position, chunk });
            }
            following_topics = Some(chunk.before.state.topics.clone());
        }
        Err(self.not_covered(WhyNotCovered::UnknownDeletion))
    }

    pub(crate) fn not_covered(&self, why: WhyNotCovered) -> Error {
        Error::NotCovered { until: self.to_string(), why: why.to_string() }
    }
}

impl fmt::Display for RestorePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RestorePoint::Offset { topic, partition: None, offset } => write!(f, "before offset {offset} of {topic:?}"),
            RestorePoint::Offset { topic, partition: Some(partition), offset } => {
                write!(f, "before offset {offset} in partition {partition} of {topic:?}")
            }
            RestorePoint::Deletion(name) => write!(f, "before the deletion of {name:?}"),
            RestorePoint::Time(time_ms) => write!(f, "before {}", format_timestamp(*time_ms)),
        }
    }
}

/// Time counts have no append time of their own. So those at the end may date from after the restore point, and would
/// make the restored records appear older.
fn remove_trailing_time_counts(chunk: &mut Chunk) {
    let is_time_count = |entry: &&Entry| {
        entry.kind == EntryKind::Command && matches!(Command::decode(&entry.payload), Ok(Command::CountTime { .. }))
    };
    let first_trailing = chunk.entries.iter().rev().take_while(is_time_count).last().map(|entry| entry.id);
    if let Some(id) = first_trailing {
        chunk.end_before(|checkpoint| checkpoint.last == Some(id));
    }
}

/// The last entry of the chunk that deletes a topic of this name.
fn last_deletion(chunk: &Chunk, name: &str) -> Option<EntryId> {
    let deletions = chunk.outcomes().filter(|(entry, outcome)| {
        matches!(outcome, Outcome::Topic(topic) if topic.name == name)
            && matches!(Command::decode(&entry.payload), Ok(Command::DeleteTopic { .. }))
    });
    deletions.last().map(|(entry, _)| entry.id)
}

/// Whether partitions were created and deleted again in the gap between two chunks.
fn hides_a_deletion(before: &Topics, after: &Topics) -> bool {
    (before.next_id()..after.next_id()).any(|id| after.partition(id).is_none())
}

/// Whether topics, their settings or committed offsets differ after the gap between two chunks. Trims do not count,
/// because they cause the gaps.
fn hides_a_change(before: &Checkpoint, after: &Checkpoint) -> bool {
    let offsets_before = before.state.groups.iter().map(|(name, group)| (name, &group.offsets));
    let offsets_after = after.state.groups.iter().map(|(name, group)| (name, &group.offsets));
    offsets_before.ne(offsets_after) || before.state.topics.iter().ne(after.state.topics.iter())
}

/// The last topic of this name in the chunk, as it was at the end of the chunk or at its deletion.
fn newest_topic(chunk: &Chunk, name: &str) -> Option<TopicInfo> {
    let topics = &chunk.after.state.topics;
    if let Some(id) = topics.find(name) {
        return topics.info(id);
    }

    let deleted = chunk.outcomes().filter_map(|(_, outcome)| match outcome {
        Outcome::Topic(topic) if topic.name == name => Some(*topic),
        _ => None,
    });
    deleted.last()
}

/// The id of the partition, if the partition has reached `offset`.
fn resolve_partition(topic: &TopicInfo, number: Option<u32>, offset: u64) -> Result<PartitionId, WhyNotCovered> {
    let count = topic.partitions.len();
    if number.is_none() && count > 1 {
        return Err(WhyNotCovered::PartitionRequired { count });
    }
    match topic.partitions.get(number.unwrap_or(0) as usize) {
        None => Err(WhyNotCovered::UnknownPartition { last: count - 1 }),
        Some(partition) if offset > partition.next_offset => Err(WhyNotCovered::EndsAtOffset(partition.next_offset)),
        Some(_) if offset == 0 => Err(WhyNotCovered::EmptyPartition),
        Some(partition) => Ok(partition.id),
    }
}

/// Ends the chunk with the record before `offset`. The following chunk begins at `following_offset`.
fn cut_at_offset(chunk: &mut Chunk, id: PartitionId, offset: u64, following_offset: u64) -> Result<(), WhyNotCovered> {
    // The offsets that the last remaining entry adds to the partition.
    let mut batch = 0..next_offset(&chunk.before.state, id);
    // `end_before` passes the checkpoint after each entry, and removes the first entry that yields true and the rest.
    // The entry that reaches `offset` must stay, so the test looks at `batch`, which is still that of the entry before.
    chunk.end_before(|checkpoint| {
        let is_past = batch.end >= offset;
        if !is_past {
            batch = batch.end..next_offset(&checkpoint.state, id);
        }
        is_past
    });
    if batch.end < offset {
        Err(WhyNotCovered::OffsetsInGap(batch.end..following_offset))
    } else if chunk.after.state.topics.partition(id).is_some_and(|partition| partition.first_offset == batch.end) {
        // An append leaves its records in the partition. Only the jump of a mirror (`ContinueAt`) moves the end and
        // leaves the partition empty.
        Err(WhyNotCovered::SkippedByMirror(batch))
    } else if batch.end > offset {
        Err(WhyNotCovered::InsideBatch { batch })
    } else {
        Ok(())
    }
}
