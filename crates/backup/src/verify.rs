//! Verifies a backup by replaying all of its chunks, and lists the topics and offsets that it contains.

use crate::chunk::Chunk;
use crate::error::Error;
use crate::gaps::GapTracker;
use crate::manifest::{ChunkInfo, Manifest};
use crate::target::Target;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Append;
use seedlog_state::topics::{PartitionId, TopicId, TopicInfo};
use seedlog_state::{Outcome, State};
use std::collections::BTreeMap;
use std::ops::Range;

/// The contents of an intact backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedBackup {
    pub cluster_id: String,
    /// When the backup was taken, in milliseconds since 1970.
    pub taken_ms: u64,
    /// All topics, including deleted ones, sorted by name. Among topics with the same name, the oldest comes first.
    pub topics: Vec<VerifiedTopic>,
    /// The number of records that were appended and deleted between two backups.
    pub missed_records: u64,
    /// The number of records that a restore takes from tiered storage.
    pub evicted_records: u64,
    pub chunks: usize,
    pub bytes: u64,
}

/// What a backup has of one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedTopic {
    pub name: String,
    pub id: TopicId,
    pub is_deleted: bool,
    /// When the topic was deleted, in milliseconds since 1970. Also `None` if the backup lacks that entry.
    pub deleted_ms: Option<u64>,
    /// For each partition, the offsets of the records, with those that were trimmed later or removed by compaction.
    pub partitions: Vec<Vec<Range<u64>>>,
}

/// Reads the last finished backup and checks every byte.
///
/// # Errors
/// The first damage, with the name of the file.
pub async fn verify(target: &mut Target) -> Result<VerifiedBackup, Error> {
    let (Manifest { cluster_id, chunks, .. }, finished) = Manifest::read_finished(target).await?;

    let mut contents = BackupContents::default();
    let mut end = Checkpoint::default();
    for info in &chunks {
        let chunk = info.read(target).await?;
        if chunk.before.next_index() <= end.next_index() && chunk.before != end {
            let what = "it does not follow the chunk before it".to_owned();
            return Err(Error::Damaged { file: target.full_name(&info.file), what });
        }
        if chunk.before != end {
            contents.gaps.add(&end, &chunk.before);
        }
        contents.add(&chunk);
        end = chunk.after;
    }

    let bytes = chunks.iter().map(ChunkInfo::total_bytes).sum();
    let (missed_records, _) = contents.gaps.missed();
    Ok(VerifiedBackup {
        cluster_id,
        taken_ms: finished.time_ms,
        topics: contents.topics(&end.state),
        missed_records,
        evicted_records: end.state.topics.kept_records() - end.state.topics.local_records(),
        chunks: chunks.len(),
        bytes,
    })
}

/// The topics, offset ranges and gaps of the chunks read so far.
#[derive(Default)]
struct BackupContents {
    /// Each topic as it was last seen, and the time of its deletion.
    topics: BTreeMap<TopicId, (TopicInfo, Option<u64>)>,
    records: BTreeMap<PartitionId, Vec<Range<u64>>>,
    gaps: GapTracker,
}

impl BackupContents {
    fn add(&mut self, chunk: &Chunk) {
        for (entry, outcome) in chunk.outcomes() {
            self.gaps.fill(&outcome);
            match outcome {
                Outcome::Appended { first_offset, count } => {
                    let partition =
                        Append::inspect(&entry.payload).expect("the state machine has decoded it").partition;
                    self.add_range(partition, first_offset..first_offset + u64::from(count));
                }
                Outcome::Relocated { partition, offsets, .. } => self.add_range(partition, offsets),
                // If the topic is gone after this chunk, its last change was its deletion.
                Outcome::Topic(topic) => {
                    self.topics.insert(topic.id, (*topic, Some(entry.time_ms)));
                }
                _ => {}
            }
        }

        for topic in chunk.after.state.topics.infos() {
            self.topics.insert(topic.id, (topic, None));
        }
    }

    /// Adds `new` to the sorted ranges of the partition, and merges it with those that it touches.
    fn add_range(&mut self, partition: PartitionId, new: Range<u64>) {
        let ranges = self.records.entry(partition).or_default();
        let first = ranges.partition_point(|range| range.end < new.start);
        let end = ranges.partition_point(|range| range.start <= new.end);

        let mut merged = new;
        for touched in &ranges[first..end] {
            merged.start = merged.start.min(touched.start);
            merged.end = merged.end.max(touched.end);
        }
        ranges.splice(first..end, [merged]);
    }

    fn topics(self, end: &State) -> Vec<VerifiedTopic> {
        let BackupContents { topics, mut records, .. } = self;
        let verified = topics.into_values().map(|(topic, deleted_ms)| VerifiedTopic {
            id: topic.id,
            is_deleted: end.topics.find(&topic.name) != Some(topic.id),
            deleted_ms,
            partitions: topic.partitions.iter().map(|it| records.remove(&it.id).unwrap_or_default()).collect(),
            name: topic.name,
        });
        let mut verified: Vec<VerifiedTopic> = verified.collect();
        verified.sort_by(|one, other| one.name.cmp(&other.name));
        verified
    }
}
