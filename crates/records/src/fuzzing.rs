//! Checks that hold for any input bytes. The fuzz target `records` and the tests call them.

use crate::batch::finalize;
use crate::{BadBatch, Batch, Builder, Compression, HEADER_BYTES, Record};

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
