//! Selects the committed records in a Kafka broker's response to a fetch with `read_committed`.
//!
//! The broker returns the batches of aborted transactions too, with a list of where these transactions begin. Each ends
//! at the next abort marker of its producer. Source: KIP-98, section "Consumer".

use crate::broker_batch::BrokerBatch;
use crate::{BadBatch, Batch};
use bytes::Bytes;
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: i64,
    /// It may precede the offset of the fetch.
    pub first_offset: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedBatch {
    /// The offset from which the records' deltas count.
    pub first_offset: u64,
    pub batch: Batch,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CommittedRead {
    /// In order, and without producer ids. The first may begin before the offset of the fetch.
    pub batches: Vec<PlacedBatch>,
    /// Where the next fetch starts. No committed record before it is missing from `batches`.
    pub next_offset: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read the batch at offset {offset}: {why}")]
pub struct UnreadableBatch {
    pub offset: u64,
    pub why: BadBatch,
}

/// Decodes the `bytes` of one partition, which a broker has returned for a fetch from `offset`. The result ends before
/// the first batch that is incomplete or invalid. `bytes_max` limits the decompressed size of each batch.
///
/// # Errors
/// If the batch at `offset` is invalid.
pub fn read_committed(
    bytes: Bytes,
    offset: u64,
    aborted: &[AbortedTransaction],
    bytes_max: usize,
) -> Result<CommittedRead, UnreadableBatch> {
    let mut upcoming = aborted.to_vec();
    upcoming.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
    let read = CommittedRead { batches: Vec::new(), next_offset: offset };
    let mut reader = CommittedReader { rest: bytes, offset, upcoming, aborting: BTreeSet::new(), bytes_max, read };

    match reader.read_all() {
        Err(why) if reader.read.next_offset == offset => Err(UnreadableBatch { offset, why }),
        _ => Ok(reader.read),
    }
}

struct CommittedReader {
    rest: Bytes,
    /// The offset of the fetch.
    offset: u64,
    /// The aborted transactions that have not begun yet, the earliest one last.
    upcoming: Vec<AbortedTransaction>,
    /// The producers whose current transaction is aborted.
    aborting: BTreeSet<i64>,
    bytes_max: usize,
    read: CommittedRead,
}

impl CommittedReader {
    fn read_all(&mut self) -> Result<(), BadBatch> {
        let mut previous_end = 0;
        while let Some(stored) = BrokerBatch::take(&mut self.rest)? {
            let offsets = stored.offsets.clone();
            if offsets.start < previous_end {
                return Err(BadBatch::Offsets { first: offsets.start as i64, last: offsets.end as i64 - 1 });
            }
            previous_end = offsets.end;

            if self.is_committed_data(&stored)?
                && let Some(batch) = stored.normalize(self.bytes_max)?
                && offsets.start + u64::from(batch.span()) > self.offset
            {
                self.read.batches.push(PlacedBatch { first_offset: offsets.start, batch });
            }
            self.read.next_offset = self.offset.max(offsets.end);
        }
        Ok(())
    }

    fn is_committed_data(&mut self, stored: &BrokerBatch) -> Result<bool, BadBatch> {
        let end = stored.offsets.end.cast_signed();
        while let Some(begun) = self.upcoming.pop_if(|transaction| transaction.first_offset < end) {
            self.aborting.insert(begun.producer_id);
        }

        let Some(producer_id) = stored.transactional_producer_id() else { return Ok(!stored.is_marker()) };
        if stored.is_abort_marker(self.bytes_max)? {
            self.aborting.remove(&producer_id);
        }
        Ok(!stored.is_marker() && !self.aborting.contains(&producer_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{self, APPEND_TIME, CONTROL, TRANSACTIONAL, finalize, set_field};
    use crate::broker_batch::DELETE_HORIZON;
    use crate::{Builder, Compression, fuzzing};
    use base64::prelude::{BASE64_STANDARD, Engine as _};

    /// A batch of the producer 7. A digit is a record with this timestamp, and `_` is a removed record.
    fn stored(offset: i64, records: &str, flags: u8) -> Vec<u8> {
        let mut builder = Builder::with_capacity(0);
        for record in records.chars() {
            match record.to_digit(10) {
                Some(time) => {
                    builder.push(time.into(), Some(&[0, 0, 0, time as u8]), Some(&[7; 99]), std::iter::empty())
                }
                None => builder.skip(1),
            }
        }
        let mut bytes = builder.finish(Compression::ALL[offset as usize % 5]).bytes().to_vec();
        set_field(&mut bytes, 0, &offset.to_be_bytes());
        set_field(&mut bytes, batch::PRODUCER_ID, &7_i64.to_be_bytes());
        bytes[batch::ATTRIBUTES + 1] |= flags;
        finalize(bytes).to_vec()
    }

    fn abort(offset: i64) -> Vec<u8> {
        stored(offset, "0", TRANSACTIONAL | CONTROL)
    }

    fn commit(offset: i64) -> Vec<u8> {
        stored(offset, "1", TRANSACTIONAL | CONTROL)
    }

    /// Returns `offset:timestamp` for each record, and the next offset.
    fn read(batches: &[Vec<u8>], offset: u64, aborted_from: &[i64]) -> Result<String, UnreadableBatch> {
        let transaction = |&first_offset: &i64| AbortedTransaction { producer_id: 7, first_offset };
        let aborted: Vec<_> = aborted_from.iter().map(transaction).collect();
        let read = read_committed(batches.concat().into(), offset, &aborted, 1 << 20)?;
        let mut text = String::new();
        for PlacedBatch { first_offset, batch } in read.batches {
            let checked = batch.check_with_gaps(1 << 20, |record| {
                text += &format!("{}:{} ", first_offset + u64::from(record.offset_delta), record.timestamp_ms);
                Ok::<_, BadBatch>(())
            });
            assert_eq!(checked.unwrap().producer(), None);
        }
        Ok(format!("{text}next {}", read.next_offset))
    }

    #[test]
    fn an_aborted_transaction_ends_at_its_marker() {
        let data = |offset, records| stored(offset, records, TRANSACTIONAL);
        let log = [data(0, "12"), stored(2, "3", 0), abort(3), data(4, "4"), commit(5), data(6, "5"), abort(7)];
        assert_eq!(read(&log, 0, &[6, 0]).unwrap(), "2:3 4:4 next 8");
        assert_eq!(read(&log[2..], 3, &[0, 6]).unwrap(), "4:4 next 8");
    }

    #[test]
    fn a_compacted_batch_ends_with_its_last_record_and_keeps_its_span() {
        let log = [stored(0, "_1__", 0), stored(4, "___", 0), stored(8, "2_3_", DELETE_HORIZON)];
        assert_eq!(read(&log, 0, &[]).unwrap(), "1:1 8:2 10:3 next 12");
        assert_eq!(read(&log[..2], 2, &[]).unwrap(), "next 7");
    }

    #[test]
    fn records_get_the_append_time() {
        assert_eq!(read(&[stored(3, "192", APPEND_TIME)], 3, &[]).unwrap(), "3:9 4:9 5:9 next 6");
    }

    #[test]
    fn a_read_ends_before_an_incomplete_or_invalid_batch() {
        let changed = |at: usize, byte| {
            let mut bytes = stored(5, "2", 0);
            bytes[at] = byte;
            bytes
        };
        let truncated = stored(5, "2", 0)[..70].to_vec();
        assert_eq!(read(&[stored(4, "1", 0), truncated.clone()], 4, &[]).unwrap(), "4:1 next 5");
        assert_eq!(read(&[truncated], 5, &[]).unwrap(), "next 5");

        for (invalid, why) in [(changed(batch::MAGIC, 1), "message format 1"), (changed(99, 1), "checksum")] {
            assert_eq!(read(&[stored(4, "1", 0), invalid.clone()], 4, &[]).unwrap(), "4:1 next 5");
            let error = read(&[invalid], 5, &[]).unwrap_err().to_string();
            assert!(error.contains("at offset 5") && error.contains(why), "{error}");
        }
    }

    #[test]
    fn the_samples_hold() {
        let transactions = [stored(0, "12", TRANSACTIONAL), abort(2), stored(3, "3", TRANSACTIONAL), commit(4)];
        let compacted = [stored(0, "_1_", 0), stored(3, "_", 0), stored(6, "2_3", APPEND_TIME | DELETE_HORIZON)];
        for batches in [transactions.concat(), compacted.concat()] {
            let input = [vec![1, 0], batches].concat();
            println!("sample broker_batches {}", BASE64_STANDARD.encode(&input));
            fuzzing::broker_batches(&input);
        }
    }

    #[test]
    fn the_kept_inputs_still_pass() {
        for line in include_str!("../../fuzz/corpus/broker_batches.base64").lines() {
            fuzzing::broker_batches(&BASE64_STANDARD.decode(line).unwrap());
        }
    }
}
