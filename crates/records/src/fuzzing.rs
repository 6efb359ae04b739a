//! Checks that hold for any input bytes. The fuzz target `records` and the tests call them.

use crate::batch::sealed;
use crate::{BadBatch, Batch, Builder, Compression, HEADER_BYTES};

const BYTES_MAX: usize = 1 << 20;

/// Gives the input its right length and checksum. If the check accepts it, its records must survive each codec.
pub fn records(input: &[u8]) {
    let bytes = if input.len() < HEADER_BYTES { input.to_vec().into() } else { sealed(input.to_vec()) };
    let Ok((stored, plain)) = Batch::parse(bytes).and_then(|batch| recode(batch, Compression::None)) else { return };
    assert_eq!(stored.count(), plain.count());
    let (again, compressed) = recode(stored.clone(), Compression::ALL[input.len() % 5]).expect("it was accepted");
    assert_eq!(again, stored);
    assert_eq!(recode(compressed.clone(), Compression::None), Ok((compressed, plain)));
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
