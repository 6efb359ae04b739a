//! The records of the segments that the log removed before a backup had them. The live ones come later, in relocations.

use crate::offsets::{Offsets, next_offset};
use seedlog_state::Outcome;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;

/// Offsets that no entry has contained so far.
struct Gap {
    offsets: Offsets,
    /// False for records from before the first backup.
    is_missed: bool,
}

#[derive(Default)]
pub struct Gaps {
    open: BTreeMap<PartitionId, Vec<Gap>>,
    missed_records: u64,
    /// The records that relocations have brought, including those that compaction has left out.
    pub filled_records: u64,
}

impl Gaps {
    /// The backup lacks the entries from `had` to `start`. Records from before the first backup do not count as missed.
    pub fn add(&mut self, had: &Checkpoint, start: &Checkpoint) {
        let is_missed = had.last.is_some();
        if is_missed {
            self.missed_records += start.state.appended_records.saturating_sub(had.state.appended_records);
        }

        let skipped = Offsets::of_each(&start.state, |now| next_offset(&had.state, now.id)..now.next_offset);
        for (id, offsets) in skipped {
            self.open.entry(id).or_default().push(Gap { offsets, is_missed });
        }
    }

    pub fn fill(&mut self, outcome: &Outcome) {
        let Outcome::Relocated { partition, offsets: filled, .. } = outcome else { return };
        let Some(open) = self.open.get_mut(partition) else { return };

        for Gap { offsets, is_missed } in std::mem::take(open) {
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
                    open.push(Gap { offsets: Offsets { range, ..offsets.clone() }, is_missed });
                }
            }
        }
    }

    /// The number of missed records, and their offsets. The offsets omit topics that were deleted in a gap.
    pub fn missed(&self) -> (u64, Vec<Offsets>) {
        let missed = self.open.values().flatten().filter(|gap| gap.is_missed);
        (self.missed_records, missed.map(|gap| gap.offsets.clone()).collect())
    }
}
