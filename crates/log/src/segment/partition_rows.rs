//! Finds the index rows of one partition without visiting those of the others.
//!
//! The row numbers are kept in sorted runs, one for each set bit of their count: 13 rows form runs of 8, 4 and 1. A
//! lookup is a binary search in each run, and new rows sort only the runs that contain them. This is the logarithmic
//! method of Bentley and Saxe, "Decomposable searching problems I" (1980).
//!
//! The runs are derived from the index when a read first needs them, and are never stored. They are a hint like the
//! index itself.

use crate::segment::index::Index;
use seedlog_state::topics::PartitionId;
use std::ops::Range;

/// The memory for each row.
pub(crate) const SORTED_ROW_BYTES: usize = size_of::<u32>();

#[derive(Default)]
pub(crate) struct PartitionRows {
    /// Each run has the row numbers of its own range, sorted by partition and then by number.
    sorted: Vec<u32>,
}

impl PartitionRows {
    /// Covers exactly the first `row_count` rows of `index` from now on.
    pub fn update(&mut self, index: &Index, row_count: u32) {
        if (row_count as usize) < self.sorted.len() {
            self.sorted.clear();
        }
        let old_count = self.sorted.len();
        self.sorted.extend(old_count as u32..row_count);
        for run in runs(row_count).filter(|run| run.end > old_count) {
            self.sorted[run].sort_by_cached_key(|row| (index.partition(*row), *row));
        }
    }

    /// All rows of the partition, in order.
    pub fn all(&self, index: &Index, partition: PartitionId) -> Vec<u32> {
        self.in_each_run(index, partition).flatten().copied().collect()
    }

    /// At most `count_max` rows of the partition, in order. The first is the last one that begins at or before
    /// `offset`. Empty if there is no such row.
    pub fn starting_at(&self, index: &Index, partition: PartitionId, offset: u64, count_max: usize) -> Vec<u32> {
        // Most reads are near the end, so the search begins with the newest run.
        let mut newest_first = Vec::new();
        for rows in self.in_each_run(index, partition).rev() {
            let begun = rows.partition_point(|row| index.get(*row).first_offset <= offset);
            newest_first.push(&rows[begun.saturating_sub(1)..]);
            if begun > 0 {
                return newest_first.into_iter().rev().flatten().copied().take(count_max).collect();
            }
        }
        Vec::new()
    }

    fn in_each_run(&self, index: &Index, partition: PartitionId) -> impl DoubleEndedIterator<Item = &[u32]> {
        runs(self.sorted.len() as u32).map(move |run| {
            let rows = &self.sorted[run];
            let rest = &rows[rows.partition_point(|row| index.partition(*row) < partition)..];
            &rest[..rest.partition_point(|row| index.partition(*row) == partition)]
        })
    }
}

/// The runs of `row_count` rows, the oldest first.
fn runs(row_count: u32) -> impl DoubleEndedIterator<Item = Range<usize>> {
    let set_bits = (0..u32::BITS).rev().filter(move |bit| row_count & (1 << bit) != 0);
    set_bits.map(move |bit| {
        let end = (row_count >> bit << bit) as usize;
        end - (1 << bit)..end
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::segment::index::IndexRow;
    use proptest::prelude::*;
    use seedlog_runtime::disk::SimDisk;
    use std::path::Path;

    proptest! {
        #[test]
        fn a_lookup_equals_a_scan_of_all_rows_while_the_segment_grows_and_shrinks(
            partitions in prop::collection::vec(0..4u32, 70),
            row_counts in prop::collection::vec(0..=70u32, 1..8),
            offset in 0..80u64,
        ) {
            let index = Index::open(&SimDisk::new(1), Path::new("/index"), 70).unwrap();
            for (row, partition) in (0..).zip(partitions) {
                index.put(row, IndexRow { position: 0, partition, first_offset: row.into() });
            }

            let mut rows = PartitionRows::default();
            for row_count in row_counts {
                rows.update(&index, row_count);
                let own: Vec<u32> = (0..row_count).filter(|row| index.partition(*row) == 2).collect();
                prop_assert_eq!(&rows.all(&index, 2), &own);

                let first = own.iter().rposition(|row| u64::from(*row) <= offset).unwrap_or(own.len());
                let expected: Vec<u32> = own[first..].iter().copied().take(5).collect();
                prop_assert_eq!(rows.starting_at(&index, 2, offset, 5), expected);
            }
        }
    }
}
