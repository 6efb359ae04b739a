//! Retention: the leader trims the partitions that exceed the size or age limit of their topic.
//!
//! Finding a partition's *trim point*, the first offset to keep, requires reading the log. [`TrimPointFinder`] caches
//! earlier results, so that it reads only for partitions that may need a trim. It knows nothing about evicted records,
//! so it trims them only together with a local one; `tier/expiry.rs` does the rest.

use seedlog_log::{ReadError, Reader};
use seedlog_raft::{Node, payload_bytes_max};
use seedlog_runtime::blocking;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::entry::EntryId;
use seedlog_state::settings::Retention;
use seedlog_state::topics::{PartitionId, PartitionState};
use seedlog_state::{Command, Outcome};
use std::collections::BTreeMap;
use std::error::Error;

/// The maximum number of partitions in one trim command.
const TRIM_PARTITIONS_MAX: Threshold = Threshold::new(10_000, "short_steps", 2);
/// An upper bound for the encoded size of one partition in that command.
const TRIM_PARTITION_BYTES: usize = 40;

/// Trims the partitions that exceed a limit.
pub(crate) async fn trim_partitions(
    node: &Node,
    finder: &mut TrimPointFinder,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let applied = node.applied().clone();
    if !finder.needs_search(&applied) {
        return Ok(());
    }

    node.wait_until_durable(applied.last).await?;
    let reader = node.log_reader().clone();
    let mut searching = std::mem::take(finder);
    let search = move || {
        let found = searching.find(&reader, &applied);
        (found, searching)
    };
    let (found, searched) = blocking(search).await;
    *finder = searched;

    let partitions_max = TRIM_PARTITIONS_MAX.get().min(payload_bytes_max() / TRIM_PARTITION_BYTES);
    for points in found.points.chunks(partitions_max) {
        let outcome = node.submit_command(Command::ApplyRetention(points.to_vec())).await?;
        if let Outcome::Trimmed(trimmed) = outcome
            && !trimmed.is_empty()
        {
            tracing::info!(partitions = trimmed.len(), "trimmed by retention");
        }
    }
    found.unreadable.map_or(Ok(()), |error| Err(error.into()))
}

/// The shortest age limit, local or not, among the topics that have records.
pub(crate) fn shortest_age_limit_ms(node: &Node) -> Option<u64> {
    let topics = node.monitor().state().topics;
    let has_records = |id: &u32| topics.partition(*id).is_some_and(|partition| partition.kept_records() > 0);
    let limits = topics.iter().filter_map(|topic| {
        let limits = [topic.settings.effective_retention(), topic.settings.local_retention()];
        let age_ms_max = limits.into_iter().map(|limits| limits.age_ms_max).filter(|ms| *ms > 0).min()?;
        topic.partitions.iter().any(has_records).then_some(age_ms_max)
    });
    limits.min()
}

/// Searches for trim points, and remembers enough to skip searches that would find nothing.
#[derive(Default)]
pub struct TrimPointFinder {
    /// The last applied entry at the previous search, if that search found nothing to trim.
    settled_at: Option<EntryId>,
    cache: BTreeMap<PartitionId, PartitionCache>,
}

/// The results of earlier searches in one partition. They are valid until its local start changes.
#[derive(Default)]
struct PartitionCache {
    local_start: u64,
    /// A lower bound for the index of the entry that appended the first record.
    first_index: u64,
    /// The input of the last size check, if that check found nothing to trim.
    passed_size_check: Option<SizeCheckInput>,
}

/// The values on which the result of a size check depends.
#[derive(Clone, Copy, PartialEq, Eq)]
struct SizeCheckInput {
    appended_bytes: u64,
    relocated_bytes: u64,
    bytes_max: u64,
    /// The start of the newest segment. A size limit trims only up to such a start.
    boundary: Option<u64>,
}

/// The result of a search.
#[derive(Default)]
pub struct TrimPoints {
    /// Each partition to trim, with its new first offset and the limits from which that offset was computed.
    pub points: Vec<(PartitionId, u64, Retention)>,
    /// The last read error. It is reported at the end, so that one damaged partition does not block the others.
    pub unreadable: Option<ReadError>,
}

/// A non-empty partition with its retention limits.
struct PartitionRetention<'a> {
    partition: &'a PartitionState,
    location: PartitionLocation,
    /// 0 without a size limit.
    bytes_max: u64,
    /// The entries before this index have reached the age limit. 0 without such a limit.
    aged_index: u64,
}

impl TrimPointFinder {
    pub fn needs_search(&self, applied: &Checkpoint) -> bool {
        self.settled_at != applied.last
            && applied.state.topics.iter().any(|topic| !topic.settings.effective_retention().keeps_all())
    }

    /// Finds the trim points of all partitions. Blocks on disk reads, and requires the entries up to `applied` to be on
    /// disk.
    pub fn find(&mut self, reader: &Reader, applied: &Checkpoint) -> TrimPoints {
        let state = &applied.state;
        let index = applied.last.map_or(0, |last| last.index);
        self.cache
            .retain(|id, cache| state.topics.partition(*id).is_some_and(|it| it.local_start() == cache.local_start));
        self.settled_at = applied.last;

        let mut found = TrimPoints::default();
        for topic in state.topics.iter().filter(|topic| !topic.settings.effective_retention().keeps_all()) {
            let retention = topic.settings.effective_retention();
            let aged_index = if retention.age_ms_max == 0 { 0 } else { state.ages.aged_index(retention.age_ms_max) };
            let partitions = topic.partitions.iter().filter_map(|id| state.topics.partition(*id));
            for partition in partitions.filter(|partition| partition.local_records() > 0) {
                let id = partition.id;
                let local_start = partition.local_start();
                let location = state.topics.location(id);
                let partition_retention =
                    PartitionRetention { partition, location, bytes_max: retention.bytes_max, aged_index };
                let cache = self.cache.entry(id).or_insert(PartitionCache { local_start, ..PartitionCache::default() });
                match partition_retention.trim_point(reader, index, cache) {
                    Ok(point) if point <= local_start => continue,
                    Ok(point) => found.points.push((id, point, retention)),
                    // A relocation has moved the records, and the next search finds them.
                    Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => {}
                    Err(error) => found.unreadable = Some(error),
                }
                // Search again even without a new entry, because the trim may fail, or the read has failed.
                self.settled_at = None;
            }
        }
        found
    }
}

impl PartitionRetention<'_> {
    /// Returns the first offset to keep. If nothing needs trimming, the result is at or before the partition's local
    /// start. `index` is the index of the last applied entry.
    fn trim_point(&self, reader: &Reader, index: u64, cache: &mut PartitionCache) -> Result<u64, ReadError> {
        let by_age = self.age_point(reader, cache)?;
        let by_size = self.size_point(reader, index, cache)?;
        // A trim stops at an open transaction. Its end is a new entry, which triggers another search.
        Ok(by_age.max(by_size).min(self.partition.stable_end()))
    }

    fn age_point(&self, reader: &Reader, cache: &mut PartitionCache) -> Result<u64, ReadError> {
        if self.aged_index <= cache.first_index {
            return Ok(0);
        }
        let point = reader.trim_point_by_age(self.partition, &self.location, self.aged_index)?;
        if point <= cache.local_start {
            cache.first_index = reader.index_of(&self.location, cache.local_start)?;
        }
        Ok(point)
    }

    fn size_point(&self, reader: &Reader, index: u64, cache: &mut PartitionCache) -> Result<u64, ReadError> {
        let &PartitionState { appended_bytes, relocated_bytes, .. } = self.partition;
        let bytes_max = self.bytes_max;
        if bytes_max == 0 || appended_bytes <= bytes_max {
            return Ok(0);
        }

        let input =
            SizeCheckInput { appended_bytes, relocated_bytes, bytes_max, boundary: reader.last_boundary(index) };
        if cache.passed_size_check == Some(input) {
            return Ok(0);
        }
        let point = reader.trim_point_by_size(self.partition, &self.location, index, bytes_max)?;
        cache.passed_size_check = (point <= cache.local_start).then_some(input);
        Ok(point)
    }
}
