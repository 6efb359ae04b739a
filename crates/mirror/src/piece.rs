//! Converts the batches that a mirror has read from the source into pieces, one for each produce request to the
//! destination. A piece says how many offsets to skip before its batch, so that each record keeps its offset even if
//! the source has gaps. This module does no I/O.

use seedlog_api::v1::StoredBatch;
use seedlog_records::{BadBatch, Batch, Builder};
use std::collections::VecDeque;
use std::ops::Range;

/// The largest batch that a mirror reads, before and after decompression. It splits those that the destination refuses.
pub const BATCH_BYTES_MAX: usize = 100 << 20;

/// The most offsets that one request may skip.
const GAP_MAX: u32 = i32::MAX.cast_unsigned();

/// What one request appends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CopyPiece {
    /// The number of offsets before the batch whose records were removed by compaction, or aborted.
    pub gap: u32,
    /// The records, without a producer id. The batch is empty if the piece only skips offsets.
    pub batch: Batch,
}

impl CopyPiece {
    /// The number of offsets, with the gap.
    pub fn span(&self) -> u64 {
        u64::from(self.gap) + u64::from(self.batch.span())
    }

    /// Splits a piece of several records.
    pub fn split_in_half(&self) -> Result<[CopyPiece; 2], BadBatch> {
        let mut middle = 0;
        for record in self.batch.records(BATCH_BYTES_MAX)?.iter_from(0).take(self.batch.count() as usize / 2) {
            middle = record?.offset_delta + 1;
        }

        let first = CopyPiece { gap: self.gap, batch: slice_batch(&self.batch, 0..middle, None)? };
        let second = CopyPiece { gap: 0, batch: slice_batch(&self.batch, middle..self.batch.span(), None)? };
        Ok([first, second])
    }
}

/// The pieces that cover `offsets`. The `batches` must be in order and within these offsets.
pub(crate) fn pieces(batches: Vec<StoredBatch>, offsets: Range<u64>) -> Result<VecDeque<CopyPiece>, BadBatch> {
    let mut pieces = VecDeque::new();
    let mut push = |mut gap: u64, batch| {
        while gap > GAP_MAX.into() {
            pieces.push_back(CopyPiece { gap: GAP_MAX, batch: Batch::empty() });
            gap -= u64::from(GAP_MAX);
        }
        pieces.push_back(CopyPiece { gap: gap as u32, batch });
    };

    let mut next = offsets.start;
    for stored in batches {
        let gap = stored.first_offset + u64::from(stored.skip) - next;
        next = stored.first_offset + u64::from(Batch::span_of(&stored.batch)?);
        push(gap, batch_for_destination(stored)?);
    }
    if next < offsets.end {
        push(offsets.end - next, Batch::empty());
    }
    Ok(pieces)
}

/// The batch for the destination, which does not know the producers of the source. Its records have the timestamps
/// that the source shows.
fn batch_for_destination(stored: StoredBatch) -> Result<Batch, BadBatch> {
    let batch = Batch::parse(stored.batch)?;
    if stored.skip == 0 && !stored.shows_append_time {
        return Ok(batch.with_producer(None));
    }
    slice_batch(&batch, stored.skip..batch.span(), stored.shows_append_time.then_some(stored.append_time_ms))
}

/// The records with the offset deltas `kept` as a new batch with the same codec. Its deltas count from `kept.start`.
/// `timestamp_ms` replaces the timestamps of all records.
fn slice_batch(batch: &Batch, kept: Range<u32>, timestamp_ms: Option<i64>) -> Result<Batch, BadBatch> {
    let mut builder = Builder::with_capacity(0);
    let mut next_delta = kept.start;
    for record in batch.records(BATCH_BYTES_MAX)?.iter_from(kept.start) {
        let record = record?;
        if record.offset_delta >= kept.end {
            break;
        }
        builder.skip(record.offset_delta - next_delta);
        builder.push(timestamp_ms.unwrap_or(record.timestamp_ms), record.key, record.value, record.headers);
        next_delta = record.offset_delta + 1;
    }
    Ok(builder.finish(batch.compression()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_records::{Compression, ProducerSequence};

    /// A digit is a record with this timestamp, and `_` is a removed record.
    fn piece(gap: u32, records: &str) -> CopyPiece {
        let mut builder = Builder::with_capacity(0);
        for record in records.chars() {
            match record.to_digit(10) {
                Some(time) => builder.push(time.into(), Some(&[7; 200]), None, [("null", None)].into_iter()),
                None => builder.skip(1),
            }
        }
        CopyPiece { gap, batch: builder.finish(Compression::Zstd) }
    }

    fn stored(first_offset: u64, skip: u32, records: &str) -> StoredBatch {
        let batch = piece(0, records).batch.with_producer(Some(ProducerSequence { id: 1, epoch: 2, sequence: 3 }));
        StoredBatch { batch: batch.bytes().clone(), first_offset, skip, ..StoredBatch::default() }
    }

    #[test]
    fn a_copy_keeps_offsets_and_codec_and_loses_the_producer_and_the_skipped_records() {
        let copy = pieces(vec![stored(10, 2, "01_3_5"), stored(20, 0, "_1")], 12..25).unwrap();
        assert_eq!(copy, [piece(0, "_3_5"), piece(4, "_1"), piece(3, "")]);
        assert_eq!(copy[0].batch.compression(), Ok(Compression::Zstd));
    }

    #[test]
    fn a_copy_has_the_timestamps_that_the_source_shows() {
        let appended = StoredBatch { shows_append_time: true, append_time_ms: 9, ..stored(0, 0, "0_2") };
        assert_eq!(pieces(vec![appended], 0..3).unwrap(), [piece(0, "9_9")]);
    }

    #[test]
    fn a_long_gap_takes_several_requests() {
        let first = u64::from(GAP_MAX) + 5;
        assert_eq!(pieces(vec![stored(first, 0, "0")], 0..first + 1).unwrap(), [piece(GAP_MAX, ""), piece(5, "0")]);
    }

    #[test]
    fn halves_keep_the_offsets() {
        assert_eq!(piece(7, "_____5_7_9").split_in_half().unwrap(), [piece(7, "_____5"), piece(0, "_7_9")]);
    }
}
