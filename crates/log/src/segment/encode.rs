//! Encodes a batch of entries for the `.store` file.

use crate::error::WriteError;
use crate::segment::format::{
    BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, FrameHeader, PAYLOAD_BYTES_MAX, padded,
};
use crate::segment::index::Row;
use crate::state::checkpoint::Checkpoint;
use crate::state::entry::Entry;

/// The position of the batch, and fields of its header.
pub(crate) struct Place {
    pub salt: u64,
    /// Position in the store, in bytes.
    pub position: u64,
    pub number: u64,
    pub committed: Option<u64>,
}

/// The bytes of the batch and its index rows. Applies the entries to `fold`, which provides their offsets, record
/// counts and append times.
///
/// # Errors
/// If an entry does not follow the previous one, is too large, or does not decode. `fold` then contains a part of the
/// batch.
pub(crate) fn batch(
    place: &Place,
    fold: &mut Checkpoint,
    entries: &[Entry],
) -> Result<(Vec<u8>, Vec<Row>), WriteError> {
    let first_index = fold.next_index();
    let mut rows = Vec::with_capacity(entries.len());
    let frames = entries.iter().map(|entry| FRAME_HEADER_BYTES + padded(entry.payload.len()));
    let mut bytes = Vec::with_capacity(BATCH_HEADER_BYTES + frames.sum::<usize>());
    bytes.resize(BATCH_HEADER_BYTES, 0);
    for entry in entries {
        let follows = entry.id.index == fold.next_index() && fold.last.is_none_or(|l| l.term <= entry.id.term);
        if !follows {
            return Err(WriteError::Gap { last: fold.last, found: entry.id });
        }
        if entry.payload.len() > PAYLOAD_BYTES_MAX {
            let bytes = entry.payload.len();
            return Err(WriteError::TooLarge { id: entry.id, bytes, max: PAYLOAD_BYTES_MAX });
        }
        let step = fold.state.decide(entry).map_err(|error| WriteError::Payload { id: entry.id, error })?;
        let position = place.position + bytes.len() as u64;
        let header = FrameHeader {
            kind: entry.kind,
            payload_length: entry.payload.len() as u32,
            id: entry.id,
            placement: step.placement,
            time_ms: step.time_ms,
            batch: place.number,
            payload_crc: entry.payload.crc(),
        };
        fold.apply_step(entry, step);
        rows.push(Row::new(position, header.placement));
        bytes.extend_from_slice(&header.encode(place.salt, position));
        bytes.extend_from_slice(&entry.payload);
        bytes.resize(padded(bytes.len()), 0);
    }
    let header = BatchHeader {
        length: (bytes.len() - BATCH_HEADER_BYTES) as u32,
        number: place.number,
        committed: place.committed,
        first_index,
        count: entries.len() as u32,
    };
    bytes[..BATCH_HEADER_BYTES].copy_from_slice(&header.encode(place.salt, place.position));
    Ok((bytes, rows))
}
