//! Tracks which records a backup has missed.
//!
//! If the cluster purges a segment before a backup has copied it, the backup has a gap. Records of that segment that
//! were still live reappear in later relocation entries, which fill the gap. The remaining records are missed.

use crate::error::Error;
use crate::manifest::Manifest;
use crate::offsets::{PartitionRange, next_offset};
use crate::target::Target;
use seedlog_state::Outcome;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::ops::Range;

/// A range of offsets whose records have not appeared in the backup so far.
struct Gap {
    offsets: PartitionRange,
    /// Whether the records count as missed. Records that were purged before the first backup do not.
    is_missed: bool,
}

#[derive(Default)]
pub struct GapTracker {
    unfilled: BTreeMap<PartitionId, Vec<Gap>>,
    missed_records: u64,
    /// The number of offsets that relocations have filled, including those whose records compaction has removed.
    pub filled_records: u64,
}

impl GapTracker {
    /// Records that the backup lacks the entries between the checkpoints `gap_start` and `gap_end`.
    pub fn add(&mut self, gap_start: &Checkpoint, gap_end: &Checkpoint) {
        let is_missed = gap_start.last.is_some();
        if is_missed {
            self.missed_records += gap_end.state.appended_records.saturating_sub(gap_start.state.appended_records);
        }

        let skipped =
            PartitionRange::per_partition(&gap_end.state, |now| next_offset(&gap_start.state, now.id)..now.next_offset);
        for (id, offsets) in skipped {
            self.unfilled.entry(id).or_default().push(Gap { offsets, is_missed });
        }
    }

    /// If `outcome` is that of a relocation, removes the relocated offsets from the gaps.
    pub fn fill(&mut self, outcome: &Outcome) {
        if let Outcome::Relocated { partition, offsets, .. } = outcome {
            self.fill_offsets(*partition, offsets);
        }
    }

    fn fill_offsets(&mut self, partition: PartitionId, filled: &Range<u64>) {
        let Some(unfilled) = self.unfilled.get_mut(&partition) else { return };

        for Gap { offsets, is_missed } in std::mem::take(unfilled) {
            let gap = &offsets.range;
            let overlap = gap.start.max(filled.start)..gap.end.min(filled.end);
            let records = overlap.end.saturating_sub(overlap.start);
            self.filled_records += records;
            if is_missed {
                self.missed_records = self.missed_records.saturating_sub(records);
            }

            let before = gap.start..gap.end.min(filled.start);
            let after = gap.start.max(filled.end)..gap.end;
            for range in [before, after] {
                if !range.is_empty() {
                    unfilled.push(Gap { offsets: PartitionRange { range, ..offsets.clone() }, is_missed });
                }
            }
        }
    }

    /// The number of missed records, and their offsets. The offsets omit topics that were deleted in a gap.
    pub fn missed(&self) -> (u64, Vec<PartitionRange>) {
        let missed = self.unfilled.values().flatten().filter(|gap| gap.is_missed);
        (self.missed_records, missed.map(|gap| gap.offsets.clone()).collect())
    }
}

/// Finds the gaps that an interrupted backup left, so that this run can report them.
pub async fn unreported_gaps(target: &Target, manifest: &Manifest) -> Result<GapTracker, Error> {
    let last_finished = manifest.finished.map_or(0, |finished| finished.chunks.saturating_sub(1));
    let chunks = &manifest.chunks[last_finished..];
    let before_first_gap = chunks.windows(2).position(|pair| pair[0].has_gap_until(&pair[1]));
    let Some(before_first_gap) = before_first_gap else { return Ok(GapTracker::default()) };

    let mut gaps = GapTracker::default();
    let mut previous_end: Option<Checkpoint> = None;
    for info in &chunks[before_first_gap..] {
        let chunk = info.read(target).await?;
        if let Some(previous_end) = previous_end
            && previous_end != chunk.before
        {
            gaps.add(&previous_end, &chunk.before);
        }
        for (_, outcome) in chunk.outcomes() {
            gaps.fill(&outcome);
        }
        previous_end = Some(chunk.after);
    }

    // These records are not new in this run.
    gaps.filled_records = 0;
    Ok(gaps)
}

/// The records that were appended after the last backup in `previous`, and deleted before the first one in `next`, as
/// in [`GapTracker::missed`]. None are missed if `previous` has no finished backup of the same cluster.
///
/// # Errors
/// If a file cannot be read, or `next` has no finished backup.
pub async fn missed_between(previous: &mut Target, next: &mut Target) -> Result<(u64, Vec<PartitionRange>), Error> {
    let (later, _) = Manifest::read_finished(next).await?;
    let earlier = Manifest::read(previous).await?.filter(|earlier| earlier.cluster_id == later.cluster_id);
    let last_earlier = earlier.and_then(|it| it.chunks[..it.finished?.chunks].last().cloned());

    let mut gaps = GapTracker::default();
    if let (Some(last_earlier), Some(first), Some(last)) = (last_earlier, later.chunks.first(), later.chunks.last())
        && last_earlier.after.records < first.before.records
    {
        gaps.add(&last_earlier.read(previous).await?.after, &first.read(next).await?.before);
        // A finished backup has all records that were local at its end.
        for partition in last.read(next).await?.after.state.topics.partitions() {
            gaps.fill_offsets(partition.id, &(partition.local_start()..partition.next_offset));
        }
    }
    Ok(gaps.missed())
}
