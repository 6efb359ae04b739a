//! Point-in-time restore: finds the entry of a backup at which the restored log ends.
//!
//! A backup has a gap wherever the cluster purged entries before they were copied. If the requested point may lie in a
//! gap, the search fails unless it can show that nothing relevant happened there.

use crate::chunk::Chunk;
use crate::error::Error;
use crate::manifest::ChunkInfo;
use crate::offsets::next_offset;
use crate::target::Target;
use seedlog_runtime::clock::format_timestamp;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryKind};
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

impl RestorePoint {
    /// The number of the last chunk to restore, and this chunk without its later entries.
    pub(crate) async fn find(&self, target: &Target, chunks: &[ChunkInfo]) -> Result<(usize, Chunk), Error> {
        match self {
            RestorePoint::Offset { topic, partition, offset } => {
                self.find_offset(target, chunks, topic, *partition, *offset).await
            }
            RestorePoint::Time(time_ms) => self.find_time(target, chunks, *time_ms).await,
            RestorePoint::Deletion(name) => self.find_deletion(target, chunks, name).await,
        }
    }

    async fn find_offset(
        &self,
        target: &Target,
        chunks: &[ChunkInfo],
        name: &str,
        number: Option<u32>,
        offset: u64,
    ) -> Result<(usize, Chunk), Error> {
        // The id of the partition, and its next offset before the chunk that was read last.
        let mut found = None;
        let mut later = 0;
        for (at, info) in chunks.iter().enumerate().rev() {
            let mut chunk = info.read(target).await?;
            if found.is_none()
                && let Some(topic) = newest_topic(&chunk, name)
            {
                found = Some(resolve_partition(&topic, number, offset).map_err(|why| self.not_covered(why))?);
            }

            let Some(id) = found else { continue };
            let start = next_offset(&chunk.before.state, id);
            if start < offset {
                cut_at_offset(&mut chunk, id, offset, later).map_err(|why| self.not_covered(why))?;
                return Ok((at, chunk));
            }
            later = start;
        }
        Err(self.not_covered(match found {
            Some(_) => format!("it begins at offset {later}"),
            None => "it has no such topic; `seedlog backup verify` lists the topics".to_owned(),
        }))
    }

    async fn find_time(&self, target: &Target, chunks: &[ChunkInfo], time_ms: u64) -> Result<(usize, Chunk), Error> {
        let Some(at) = chunks.iter().rposition(|chunk| chunk.before.time_ms < time_ms) else {
            let start_ms = chunks.first().map_or(0, |first| first.before.time_ms);
            return Err(self.not_covered(format!("it begins at {}", format_timestamp(start_ms))));
        };

        let end = chunks[at].after;
        if let Some(later) = chunks.get(at + 1).map(|later| later.before)
            && end.time_ms < time_ms
            && later.records > end.records
        {
            let lacking = later.records - end.records;
            let from = format_timestamp(end.time_ms);
            let to = format_timestamp(later.time_ms);
            return Err(self.not_covered(format!("it lacks {lacking} records from between {from} and {to}")));
        }

        let mut chunk = chunks[at].read(target).await?;
        if let Some(later) = chunks.get(at + 1).filter(|later| later.before.index > end.index)
            && end.time_ms + 1 < time_ms
            && hides_a_change(&chunk.after, &later.read(target).await?.before)
        {
            let from = format_timestamp(end.time_ms);
            let to = format_timestamp(later.before.time_ms);
            return Err(self.not_covered(format!(
                "it lacks topic or group changes from between {from} and {to}; --until-offset restores the \
                 records without them"
            )));
        }

        chunk.end_before(|checkpoint| checkpoint.state.time_ms >= time_ms);
        // Drop trailing time counts. They have no append time of their own, so they may date from after the restore
        // point, and would make the restored records appear older.
        let is_count = |entry: &&Entry| {
            entry.kind == EntryKind::Command && matches!(Command::decode(&entry.payload), Ok(Command::CountTime { .. }))
        };
        let trailing_counts = chunk.entries.iter().rev().take_while(is_count);
        if let Some(first) = trailing_counts.last().map(|entry| entry.id) {
            chunk.end_before(|checkpoint| checkpoint.last == Some(first));
        }
        Ok((at, chunk))
    }

    /// Finds the last deletion of the topic `name`. A restore to a time is no substitute, because the topic's last
    /// records may have the same append time as the deletion.
    async fn find_deletion(&self, target: &Target, chunks: &[ChunkInfo], name: &str) -> Result<(usize, Chunk), Error> {
        // The topics at the start of the chunk that was read last.
        let mut later: Option<Arc<Topics>> = None;
        for (at, info) in chunks.iter().enumerate().rev() {
            let mut chunk = info.read(target).await?;
            let id = chunk.after.state.topics.find(name);
            if id.is_some() && later.as_ref().is_some_and(|later| later.find(name) != id) {
                // The deletion lies in the gap after this chunk.
                return match chunks[at + 1].before.records - info.after.records {
                    0 => Ok((at, chunk)),
                    lacking => Err(self.not_covered(format!(
                        "it lacks the deletion and {lacking} records from that time; --until-offset restores earlier ones"
                    ))),
                };
            }

            if id.is_none() && later.is_some_and(|later| hides_a_deletion(&chunk.after.state.topics, &later)) {
                let why = "it lacks a topic that was created and deleted later, maybe with this name; --until-offset \
                           restores an earlier topic";
                return Err(self.not_covered(why.to_owned()));
            }

            later = Some(chunk.before.state.topics.clone());
            let deletions = chunk.outcomes().filter(|(entry, outcome)| {
                matches!(outcome, Outcome::Topic(topic) if topic.name == name)
                    && matches!(Command::decode(&entry.payload), Ok(Command::DeleteTopic { .. }))
            });
            if let Some(deletion) = deletions.last().map(|(entry, _)| entry.id) {
                chunk.end_before(|checkpoint| checkpoint.last == Some(deletion));
                return Ok((at, chunk));
            }
        }
        Err(self.not_covered("it has no such deletion; take one more backup if the deletion is new".to_owned()))
    }

    pub(crate) fn not_covered(&self, why: String) -> Error {
        Error::NotCovered { until: self.to_string(), why }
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
fn resolve_partition(topic: &TopicInfo, number: Option<u32>, offset: u64) -> Result<PartitionId, String> {
    let count = topic.partitions.len();
    if number.is_none() && count > 1 {
        return Err(format!("the topic has {count} partitions: name one of them with --partition"));
    }
    match topic.partitions.get(number.unwrap_or(0) as usize) {
        None => Err(format!("the last partition of the topic is {}", count - 1)),
        Some(partition) if offset > partition.next_offset => {
            Err(format!("it ends at offset {}", partition.next_offset))
        }
        Some(_) if offset == 0 => Err("that partition would have no records".to_owned()),
        Some(partition) => Ok(partition.id),
    }
}

/// Ends the chunk with the record before `offset`. `later` is the offset with which the next chunk begins.
fn cut_at_offset(chunk: &mut Chunk, id: PartitionId, offset: u64, later: u64) -> Result<(), String> {
    // The offsets of the last entry that stays.
    let mut last = 0..next_offset(&chunk.before.state, id);
    chunk.end_before(|checkpoint| {
        let is_past = last.end >= offset;
        if !is_past {
            last = last.end..next_offset(&checkpoint.state, id);
        }
        is_past
    });
    if last.end < offset {
        Err(format!("it lacks the records {}..{later}", last.end))
    } else if chunk.after.state.topics.partition(id).is_some_and(|partition| partition.first_offset == last.end) {
        Err(format!("a mirror skipped the offsets {last:?}"))
    } else if last.end > offset {
        Err(format!(
            "the records {last:?} are one batch, which is restored whole or not at all; offset {} includes it",
            last.end
        ))
    } else {
        Ok(())
    }
}
