//! Checks that hold for any input bytes. The fuzz targets `records` and `broker_batches` and the tests call them.

use crate::batch::{self, finalize, get_field};
use crate::{AbortedTransaction, BadBatch, Batch, Builder, Compression, HEADER_BYTES, Record, read_committed};

const BYTES_MAX: usize = 1 << 20;

/// Treats the input as a batch, after correcting its length and checksum. If the batch is valid, its records must
/// survive recompression and compaction.
pub fn records(input: &[u8]) {
    let bytes = if input.len() < HEADER_BYTES { input.to_vec().into() } else { finalize(input.to_vec()) };
    let Ok(batch) = Batch::parse(bytes) else { return };
    // The first byte belongs to the base offset, which a log ignores.
    compact(batch.clone(), input[0]);

    let Ok((stored, plain)) = recode(batch, Compression::None) else { return };
    assert_eq!(stored.count(), plain.count());
    let (again, compressed) = recode(stored.clone(), Compression::ALL[input.len() % 5]).expect("it was accepted");
    assert_eq!(again, stored);
    assert_eq!(recode(compressed.clone(), Compression::None), Ok((compressed, plain)));
}

/// Treats the input as a broker's response, after correcting the checksums. The first byte is the offset of the fetch,
/// and the second is where an aborted transaction of the producer 7 begins. The result must be in order.
pub fn broker_batches(input: &[u8]) {
    let [offset, aborted_from, batches @ ..] = input else { return };
    let offset = u64::from(*offset);
    let aborted = [AbortedTransaction { producer_id: 7, first_offset: (*aborted_from).into() }];
    let Ok(read) = read_committed(with_checksums(batches).into(), offset, &aborted, BYTES_MAX) else { return };

    let mut end = 0;
    for placed in read.batches {
        let batch = Batch::parse(placed.batch.bytes().clone()).expect("the header is consistent");
        assert!(batch.count() > 0 && batch.producer().is_none() && !batch.is_transactional());
        assert!(batch.compression().is_ok() && placed.first_offset >= end);
        end = placed.first_offset + u64::from(batch.span());
        assert!(end > offset);
    }
    assert!(read.next_offset >= end.max(offset));
}

fn with_checksums(mut batches: &[u8]) -> Vec<u8> {
    let mut corrected = Vec::new();
    while batches.len() >= HEADER_BYTES {
        let length = batch::LEADER_EPOCH + u32::from_be_bytes(get_field(batches, batch::LENGTH)) as usize;
        let Some(batch) = batches.split_off(..length.max(HEADER_BYTES)) else { break };
        corrected.extend(finalize(batch.to_vec()));
    }
    corrected.extend(batches);
    corrected
}

/// Removes the records whose offset delta, modulo 8, selects a set bit of `removed`. The other records must not change,
/// and the result must pass the check that a mirror's destination applies.
fn compact(batch: Batch, removed: u8) {
    let check = |batch: Batch| batch.check_with_gaps(BYTES_MAX, |_| Ok::<_, BadBatch>(()));
    let Ok(stored) = check(batch) else { return };
    let keep = |record: &Record<'_>| removed & (1 << (record.offset_delta % 8)) == 0;
    let compacted = stored.filter(BYTES_MAX, keep).expect("it was accepted");
    assert_eq!(rebuilt(&compacted, |_| true), rebuilt(&stored, keep));
    if compacted != Batch::empty() {
        assert_eq!(compacted.producer(), stored.producer());
        assert_eq!(Batch::parse(compacted.bytes().clone()).and_then(check), Ok(compacted));
    }
}

/// A new batch with some records of a valid one, at their offsets.
fn rebuilt(batch: &Batch, keep: impl Fn(&Record<'_>) -> bool) -> Batch {
    let records = batch.records(BYTES_MAX).expect("the batch is valid");
    let mut builder = Builder::with_capacity(0);
    let mut next_delta = 0;
    for record in records.iter_from(0).map(|record| record.expect("the batch is valid")).filter(keep) {
        builder.skip(record.offset_delta.checked_sub(next_delta).expect("the offsets ascend"));
        builder.push(record.timestamp_ms, record.key, record.value, record.headers);
        next_delta = record.offset_delta + 1;
    }
    builder.finish(Compression::None)
}

/// The batch as a log stores it, and a new batch of its records.
pub(crate) fn recode(batch: Batch, codec: Compression) -> Result<(Batch, Batch), BadBatch> {
    let mut builder = Builder::with_capacity(0);
    let stored = batch.check(BYTES_MAX, |record| {
        builder.push(record.timestamp_ms, record.key, record.value, record.headers.clone());
        Ok::<_, BadBatch>(())
    })?;
    Ok((stored, builder.finish(codec)))
}
