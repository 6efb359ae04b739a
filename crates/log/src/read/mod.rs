//! Reads the records of one or many partitions. Clients, relocation and compaction all read through this module.
//!
//! The batches of all partitions lie in one log, in the order in which they arrived. So that a read costs what it
//! returns, it proceeds in *rounds* of three steps:
//!
//! 1. `plan.rs` finds the next frames of each partition in the index, without reading a store.
//! 2. `load.rs` announces all of them to the disk at once, and then reads neighbours together.
//! 3. `cursor.rs` takes a frame only if it has the next offset of its partition, and fits the limits.
//!
//! A wrong index therefore cannot hide a record, and a read that ends early only returns less.

mod cursor;
pub(crate) mod load;
mod plan;

use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment::format::Frame;
use crate::stored_batch::StoredBatch;
use bytes::Bytes;
use cursor::{ByteBudget, Cursor, FrameFilter};
use plan::{FrameSource, Round};
use seedlog_state::cleaner::PartitionLocation;
use std::collections::VecDeque;
use std::ops::Range;

/// What to read from one partition.
#[derive(Debug, Clone)]
pub struct ReadRequest {
    pub location: PartitionLocation,
    /// The partition must have had these offsets.
    pub offsets: Range<u64>,
    /// The read ends with the batch that reaches this number of records.
    pub records_max: usize,
    /// The limit for the batches of this partition. The first one may exceed it.
    pub bytes_max: usize,
}

/// The limits that all partitions of a read share.
#[derive(Debug, Clone, Copy)]
pub struct ReadBounds {
    /// The limit for all batches. The first one may exceed it.
    pub bytes_max: usize,
    /// The entries from this index on are not read, because the disk may still lack them or have those of an older
    /// leader. `u64::MAX` if it has all the entries that the requests need.
    pub end_index: u64,
}

/// The result of a read for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchPage {
    /// The batches, each with at least one record. They share no memory with other batches.
    pub list: Vec<StoredBatch>,
    /// Where the next read continues. The offsets before it that `list` lacks are gaps or aborted transactions.
    pub next_offset: u64,
}

impl BatchPage {
    /// The result of a read that has not advanced from `offset`.
    pub fn empty_at(offset: u64) -> BatchPage {
        BatchPage { list: Vec::new(), next_offset: offset }
    }
}

impl Reader {
    /// Reads whole batches of each request, and returns the results in the same order. Steps over gaps and aborted
    /// transactions.
    ///
    /// The partitions take turns, and earlier ones come first. The read ends at its limits, or when `is_late` returns
    /// true after a round. A partition that has not had its turn gets an empty page that continues at its first offset.
    /// At least one partition advances or fails, unless all of them need entries from [`ReadBounds::end_index`] on.
    ///
    /// # Errors
    /// For each partition whose first batch cannot be read: [`ReadError::Trimmed`] or [`ReadError::Purged`] if its
    /// segment is gone. Other errors name the file and the position.
    pub fn read_partitions(
        &self,
        requests: &[ReadRequest],
        bounds: ReadBounds,
        is_late: &mut dyn FnMut() -> bool,
    ) -> Vec<Result<BatchPage, ReadError>> {
        let mut cursors: Vec<_> = requests.iter().map(|it| Cursor::new(it, FrameFilter::VisibleRecords)).collect();
        self.run_rounds(&mut cursors, bounds, is_late);
        cursors.into_iter().map(Cursor::into_page).collect()
    }

    /// The frames with the partition's `offsets`, including aborted and empty batches: at least one unless the range is
    /// empty, and about `bytes_max` bytes at most. Visits at most `rounds_max` segments or extents.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub(crate) fn record_frames(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        bytes_max: usize,
        rounds_max: usize,
    ) -> Result<Vec<Frame>, ReadError> {
        let request = ReadRequest { location: location.clone(), offsets, records_max: usize::MAX, bytes_max };
        let mut cursors = [Cursor::new(&request, FrameFilter::All)];
        let mut rounds = 0;
        let mut is_late = || {
            rounds += 1;
            rounds >= rounds_max
        };
        self.run_rounds(&mut cursors, ReadBounds { bytes_max, end_index: u64::MAX }, &mut is_late);

        let [cursor] = cursors;
        cursor.into_frames()
    }

    fn run_rounds(&self, cursors: &mut [Cursor<'_>], bounds: ReadBounds, is_late: &mut dyn FnMut() -> bool) {
        let mut budget = ByteBudget::new(bounds.bytes_max);
        let mut queue: VecDeque<usize> = (0..cursors.len()).filter(|at| cursors[*at].is_reading()).collect();
        let mut has_result = false;
        while !queue.is_empty() && !budget.is_full() {
            let mut round = Round::plan(self, cursors, &mut queue, &budget, bounds.end_index);
            if round.turns.is_empty() {
                return;
            }
            round.load();

            let mut has_failed = false;
            for turn in round.turns {
                let cursor = &mut cursors[turn.cursor];
                // Each failure may have scanned a whole segment, so the other failures are left to the next read.
                if (has_failed && turn.source.needs_lookup()) || budget.is_full() {
                    cursor.finish();
                } else if let Err(error) = self.take_turn(cursor, turn.source, &mut budget) {
                    cursor.fail(error);
                    has_failed = true;
                }

                has_result |= cursor.has_result();
                if cursor.is_reading() {
                    queue.push_back(turn.cursor);
                }
            }
            if has_result && is_late() {
                return;
            }
        }
    }

    /// Offers the frames of `source` to the cursor. Afterwards it has advanced or finished.
    fn take_turn(
        &self,
        cursor: &mut Cursor<'_>,
        source: FrameSource<'_>,
        budget: &mut ByteBudget,
    ) -> Result<(), ReadError> {
        let partition = cursor.location().partition;
        let offset = cursor.next_offset();
        match source {
            FrameSource::Extent { extents, bytes_max } => {
                let frames = self.read_relocated(partition, extents, cursor.wanted_offsets(), bytes_max)?;
                // A copy does not keep the rest of the extent in memory.
                let copies =
                    frames.iter().map(|it| Frame { header: it.header, payload: Bytes::copy_from_slice(&it.payload) });
                cursor.offer(copies, budget);
            }
            FrameSource::InPlace { frames, may_be_unwritten } => {
                cursor.offer(frames.into_iter().map_while(|planned| planned.loaded), budget);
                let has_missed = cursor.is_reading() && cursor.next_offset() == offset;
                if has_missed && may_be_unwritten {
                    cursor.finish();
                } else if has_missed {
                    // This lookup rebuilds a wrong index, or reports the damage.
                    cursor.offer([self.read_original_frame(partition, offset)?], budget);
                }
            }
        }
        Ok(())
    }
}

/// The page that a read of `request` takes from `frames`, of which the first has its first offset.
pub(crate) fn page_of(request: &ReadRequest, frames: impl Iterator<Item = Frame>) -> BatchPage {
    let mut cursor = Cursor::new(request, FrameFilter::VisibleRecords);
    cursor.offer(frames, &mut ByteBudget::new(request.bytes_max));
    cursor.into_page().expect("only a read of the disk fails")
}
