//! Retention: the leader trims the partitions that exceed the size or age limit of their topic. It reads the log only for
//! the partitions that may need a trim.

use seedlog_log::{ReadError, Reader};
use seedlog_raft::{Node, payload_bytes_max};
use seedlog_runtime::blocking;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::cleaner::Location;
use seedlog_state::entry::EntryId;
use seedlog_state::settings::Retention;
use seedlog_state::topics::{PartitionId, PartitionState};
use seedlog_state::{Command, Outcome};
use std::collections::BTreeMap;
use std::error::Error;

/// The most partitions in one trim, and the most bytes that each of them takes there.
const TRIM_PARTITIONS_MAX: usize = 10_000;
const TRIM_PARTITION_BYTES: usize = 40;

/// Trims the partitions that exceed a limit.
pub(crate) async fn trim_partitions(
    node: &Node,
    trim_points: &mut TrimPoints,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let applied = node.applied().clone();
    if !trim_points.needs_search(&applied) {
        return Ok(());
    }

    node.durable(applied.last).await?;
    let reader = node.log_reader().clone();
    let mut searching = std::mem::take(trim_points);
    let search = move || {
        let found = searching.find(&reader, &applied);
        (found, searching)
    };
    let (found, searched) = blocking(search).await;
    *trim_points = searched;

    let partitions_max = TRIM_PARTITIONS_MAX.min(payload_bytes_max() / TRIM_PARTITION_BYTES);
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

/// The shortest age limit among the topics that have records.
pub(crate) fn shortest_age_limit_ms(node: &Node) -> Option<u64> {
    let topics = node.monitor().state().topics;
    let has_records = |id: &u32| topics.partition(*id).is_some_and(|partition| partition.kept_records() > 0);
    let limits = topics.iter().filter_map(|topic| {
        let age_ms_max = topic.settings.limits().age_ms_max;
        let applies = age_ms_max > 0 && topic.partitions.iter().any(has_records);
        applies.then_some(age_ms_max)
    });
    limits.min()
}

/// Remembers what earlier searches have found.
#[derive(Default)]
pub struct TrimPoints {
    /// No partition needed a trim after this entry.
    settled_at: Option<EntryId>,
    known: BTreeMap<PartitionId, Known>,
}

/// What is known of a partition, as long as it begins at `first_offset`.
#[derive(Default)]
struct Known {
    first_offset: u64,
    /// The entry that appended the first record has at least this index.
    first_index: u64,
    /// With these values, the size limit needed no trim.
    fitting: Option<SizeFacts>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct SizeFacts {
    appended_bytes: u64,
    relocated_bytes: u64,
    bytes_max: u64,
    /// The start of the newest segment. A size limit trims only up to such a start.
    boundary: Option<u64>,
}

#[derive(Default)]
pub struct Found {
    /// For [`seedlog_state::Command::ApplyRetention`].
    pub points: Vec<(PartitionId, u64, Retention)>,
    /// Damage in one partition does not stop the retention of the others.
    pub unreadable: Option<ReadError>,
}

/// A partition that has records and a limit.
struct Limited<'a> {
    partition: &'a PartitionState,
    location: Location,
    /// 0 without a size limit.
    bytes_max: u64,
    /// The entries before this index have reached the age limit. 0 without such a limit.
    aged_index: u64,
}

impl TrimPoints {
    pub fn needs_search(&self, applied: &Checkpoint) -> bool {
        self.settled_at != applied.last && applied.state.topics.iter().any(|topic| !topic.settings.limits().keeps_all())
    }

    /// Blocking. The entries up to `applied` must be on the disk.
    pub fn find(&mut self, reader: &Reader, applied: &Checkpoint) -> Found {
        let state = &applied.state;
        let index = applied.last.map_or(0, |last| last.index);
        self.known
            .retain(|id, known| state.topics.partition(*id).is_some_and(|it| it.first_offset == known.first_offset));
        self.settled_at = applied.last;

        let mut found = Found::default();
        for topic in state.topics.iter().filter(|topic| !topic.settings.limits().keeps_all()) {
            let retention = topic.settings.limits();
            let aged_index = if retention.age_ms_max == 0 { 0 } else { state.ages.older_than(retention.age_ms_max) };
            let partitions = topic.partitions.iter().filter_map(|id| state.topics.partition(*id));
            for partition in partitions.filter(|partition| partition.kept_records() > 0) {
                let &PartitionState { id, first_offset, .. } = partition;
                let location = state.topics.location(id);
                let limited = Limited { partition, location, bytes_max: retention.bytes_max, aged_index };
                let known = self.known.entry(id).or_insert(Known { first_offset, ..Known::default() });
                // The end of a transaction is an entry, so the search runs again after it.
                match limited.point(reader, index, known).map(|point| point.min(partition.stable_end())) {
                    Ok(point) if point <= first_offset => continue,
                    Ok(point) => found.points.push((id, point, retention)),
                    // A relocation has moved the records, and the next search finds them.
                    Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => {}
                    Err(error) => found.unreadable = Some(error),
                }
                self.settled_at = None;
            }
        }
        found
    }
}

impl Limited<'_> {
    /// The first offset that the limits keep, or an earlier one if they keep all. `index` is the last applied entry.
    fn point(&self, reader: &Reader, index: u64, known: &mut Known) -> Result<u64, ReadError> {
        let by_age = self.age_point(reader, known)?;
        let by_size = self.size_point(reader, index, known)?;
        Ok(by_age.max(by_size))
    }

    fn age_point(&self, reader: &Reader, known: &mut Known) -> Result<u64, ReadError> {
        if self.aged_index <= known.first_index {
            return Ok(0);
        }
        let point = reader.age_point(self.partition, &self.location, self.aged_index)?;
        if point <= known.first_offset {
            known.first_index = reader.index_of(&self.location, known.first_offset)?;
        }
        Ok(point)
    }

    fn size_point(&self, reader: &Reader, index: u64, known: &mut Known) -> Result<u64, ReadError> {
        let &PartitionState { appended_bytes, relocated_bytes, .. } = self.partition;
        let bytes_max = self.bytes_max;
        if bytes_max == 0 || appended_bytes <= bytes_max {
            return Ok(0);
        }

        let facts = SizeFacts { appended_bytes, relocated_bytes, bytes_max, boundary: reader.last_boundary(index) };
        if known.fitting == Some(facts) {
            return Ok(0);
        }
        let point = reader.size_point(self.partition, &self.location, index, bytes_max)?;
        known.fitting = (point <= known.first_offset).then_some(facts);
        Ok(point)
    }
}
