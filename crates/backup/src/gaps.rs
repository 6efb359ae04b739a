//! The records of the segments that the log removed before a backup had them. The live ones come later, in relocations.

use crate::offsets::{Offsets, next_offset};
use seedlog_log::{Checkpoint, Outcome, PartitionId};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Gaps {
    /// The offsets that no entry has had so far, each with whether it counts as missed.
    open: BTreeMap<PartitionId, Vec<(Offsets, bool)>>,
    missed_records: u64,
    /// The records that relocations have brought.
    pub filled_records: u64,
}

impl Gaps {
    /// The backup lacks the entries from `had` to `start`. Records from before the first backup do not count as missed.
    pub fn add(&mut self, had: &Checkpoint, start: &Checkpoint) {
        let is_missed = had.last.is_some();
        if is_missed {
            self.missed_records += start.state.appended_records.saturating_sub(had.state.appended_records);
        }
        for (id, offsets) in Offsets::of_each(&start.state, |now| next_offset(&had.state, now.id)..now.next_offset) {
            self.open.entry(id).or_default().push((offsets, is_missed));
        }
    }

    pub fn fill(&mut self, outcome: &Outcome) {
        let Outcome::Relocated { partition, offsets: filled } = outcome else { return };
        let Some(open) = self.open.get_mut(partition) else { return };
        for (gap, is_missed) in std::mem::take(open) {
            let (start, end) = (gap.range.start, gap.range.end);
            let records = end.min(filled.end).saturating_sub(start.max(filled.start));
            self.filled_records += records;
            self.missed_records = self.missed_records.saturating_sub(if is_missed { records } else { 0 });
            let rests =
                [start..end.min(filled.start), start.max(filled.end)..end].into_iter().filter(|it| !it.is_empty());
            open.extend(rests.map(|range| (Offsets { range, ..gap.clone() }, is_missed)));
        }
    }

    /// The number of missed records, and their offsets, which lack the topics that were deleted in a gap.
    pub fn missed(&self) -> (u64, Vec<Offsets>) {
        let missed = self.open.values().flatten().filter(|(_, is_missed)| *is_missed);
        (self.missed_records, missed.map(|(offsets, _)| offsets.clone()).collect())
    }
}
