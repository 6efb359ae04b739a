//! The read position of a tail in one partition, and the rules for advancing it past records and gaps. A gap is a range
//! of offsets whose records were compacted away or aborted. This module does no I/O.
//!
//! A symbolic start (`Earliest`, `Latest` or a time) is resolved to an offset as early as possible, even before the
//! first record exists. Otherwise a later read would silently skip the records that were appended and trimmed in the
//! meantime.

use crate::error::Error;
use crate::fetch::Start;
use crate::tail::FetchedBatches;
use seedlog_api::ApiError;
use seedlog_api::v1::{Partition, Record};

#[derive(Debug, Clone, Copy)]
pub(super) struct TailPosition {
    /// The next record for the caller.
    next: Start,
    /// Where the next read starts. It is ahead of `next` while fetched records wait for the caller.
    read_from: Start,
    /// The timestamp of a [`Start::Time`]. Records are dropped until one reaches it, even after the start was resolved
    /// to an offset.
    start_time_ms: Option<i64>,
    /// The end of the partition in the last response.
    partition_end: u64,
    replacements_end: u64,
}

impl TailPosition {
    pub fn new(start: Start) -> TailPosition {
        TailPosition {
            next: start,
            read_from: start,
            start_time_ms: start.time_ms(),
            partition_end: 0,
            replacements_end: 0,
        }
    }

    /// The offset at which the caller continues, if it is known.
    pub fn offset(&self) -> Option<u64> {
        self.next.offset()
    }

    pub fn read_from(&self) -> Start {
        self.read_from
    }

    /// The offset that a reader must reach to see the newer records that made compaction remove the skipped ones. This
    /// is the end of the partition when the last gap was read, or 0 if there was no gap.
    pub fn replacements_end(&self) -> u64 {
        self.replacements_end
    }

    /// Notes that the last response has no record between the position and `offset`.
    pub fn note_gap_before(&mut self, offset: u64) {
        if self.offset().is_none_or(|next| next < offset) {
            self.replacements_end = self.replacements_end.max(self.partition_end);
        }
    }

    /// Continues at `offset`, and keeps the time of the start.
    pub fn move_to(&mut self, offset: u64) {
        self.next = Start::Offset(offset);
        self.read_from = self.next;
    }

    /// Moves to the end of `partition` if it has no record from the start on.
    pub fn note_description(&mut self, partition: &Partition) {
        let is_empty = partition.first_offset == partition.next_offset;
        let starts_at_end = match self.read_from {
            Start::Offset(_) => false,
            Start::Earliest => is_empty,
            Start::Latest => return self.move_to(partition.stable_end()),
            Start::Time(start_time_ms) => is_empty || partition.timestamp_ms_max < start_time_ms,
        };
        if starts_at_end {
            self.move_to(partition.next_offset);
        }
    }

    /// If `error` only means that there is no record to read yet, moves to the offset at which the read began and
    /// returns true.
    pub fn resolve_if_at_end(&mut self, error: &Error) -> bool {
        let &Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error else { return false };
        let was_at_end = (first..=next).contains(&asked);
        if was_at_end {
            self.move_to(asked);
        }
        was_at_end
    }

    /// Makes the next read start after `fetched`.
    pub fn note_fetched(&mut self, fetched: &FetchedBatches) {
        self.read_from = Start::Offset(fetched.next_offset);
        self.partition_end = fetched.end_offset;
    }

    /// Moves past a gap at the end of a response, and returns the new offset if there is such a gap. The caller must
    /// have got all fetched records.
    pub fn skip_gap(&mut self) -> Option<u64> {
        if self.next == self.read_from {
            return None;
        }
        self.note_gap_before(self.read_from.offset()?);
        self.next = self.read_from;
        self.offset()
    }

    /// Makes the next read repeat the fetched records that the caller has not got.
    pub fn rewind(&mut self) {
        self.read_from = self.next;
    }

    /// Moves past a fetched record. Returns false if it comes before the start, so that the tail must drop it.
    pub fn advance(&mut self, record: &Record) -> bool {
        self.note_gap_before(record.offset);
        self.next = Start::Offset(record.offset + 1);
        if self.start_time_ms <= record.timestamp_ms {
            self.start_time_ms = None;
        }
        self.start_time_ms.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn out_of_range(asked: u64) -> Error {
        Error::Server(ApiError::OffsetOutOfRange { asked, first: 3, next: 5, bookmark: None })
    }

    #[test]
    fn a_tail_that_waits_for_a_time_gets_an_offset_and_still_drops_older_records() {
        let mut position = TailPosition::new(Start::Time(100));
        assert!(position.resolve_if_at_end(&out_of_range(5)));
        assert_eq!(position.read_from(), Start::Offset(5));

        assert!(!position.advance(&Record { offset: 5, timestamp_ms: Some(99), ..Record::default() }));
        assert!(position.advance(&Record { offset: 6, timestamp_ms: Some(100), ..Record::default() }));
        assert_eq!(position.offset(), Some(7));
        assert!(position.advance(&Record { offset: 7, timestamp_ms: Some(1), ..Record::default() }), "after the start");
    }

    #[test]
    fn only_a_gap_makes_a_reader_continue_to_the_end_of_the_partition() {
        for (offsets, wanted) in [(&[3, 4, 5][..], 0), (&[4, 5], 9), (&[3, 5], 9), (&[3, 4], 9), (&[], 9)] {
            let mut position = TailPosition::new(Start::Offset(3));
            let fetched =
                FetchedBatches { batches: Vec::new(), next_offset: 6, end_offset: 9, clean_end: 0, tombstones_end: 0 };
            position.note_fetched(&fetched);
            for &offset in offsets {
                position.advance(&Record { offset, ..Record::default() });
            }
            position.skip_gap();
            assert_eq!(position.replacements_end(), wanted, "{offsets:?}");
        }
    }

    #[test]
    fn a_read_that_a_trim_has_overtaken_does_not_move_the_position() {
        let mut position = TailPosition::new(Start::Time(100));
        assert!(!position.resolve_if_at_end(&out_of_range(2)));
        assert_eq!(position.read_from(), Start::Time(100));
    }
}
