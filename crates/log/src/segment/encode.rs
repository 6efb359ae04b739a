//! Encodes a batch of entries for the `.store` file.

use crate::error::WriteError;
use crate::probes::WrittenEntry;
use crate::segment::format::{
    BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, FrameHeader, PAYLOAD_BYTES_MAX, padded,
};
use crate::segment::index::Row;
use crate::state::checkpoint::Checkpoint;
use crate::state::entry::Entry;
use bytes::{BufMut as _, Bytes, BytesMut};
use seedlog_runtime::probe;

/// From this length on, a payload is a part of its own. A copy of a shorter one costs less than a further part.
const SHARED_FROM_BYTES: usize = 4 << 10;

/// A batch, ready to be written.
pub(crate) struct Encoded {
    /// The bytes of the batch, in their order.
    pub parts: Vec<Bytes>,
    /// The length of all parts together.
    pub length: usize,
    pub rows: Vec<Row>,
}

/// The position of the batch, and fields of its header.
pub(crate) struct Place {
    pub salt: u64,
    /// Position in the store, in bytes.
    pub position: u64,
    pub number: u64,
    pub committed: Option<u64>,
}

/// Also applies the entries to `fold`, which provides their offsets, record counts and append times.
///
/// # Errors
/// If an entry does not follow the previous one, is too large, or does not decode. `fold` then contains a part of the
/// batch.
pub(crate) fn batch(place: &Place, fold: &mut Checkpoint, entries: &[Entry]) -> Result<Encoded, WriteError> {
    let frame_bytes = |entry: &Entry| FRAME_HEADER_BYTES + padded(entry.payload.len());
    let is_shared = |entry: &&Entry| entry.payload.len() >= SHARED_FROM_BYTES;
    let frames: usize = entries.iter().map(frame_bytes).sum();
    let shared: usize = entries.iter().filter(is_shared).map(|entry| entry.payload.len()).sum();
    let header = BatchHeader {
        length: frames as u32,
        number: place.number,
        committed: place.committed,
        first_index: fold.next_index(),
        count: entries.len() as u32,
    };
    let mut bytes = BytesMut::with_capacity(BATCH_HEADER_BYTES + frames - shared);
    bytes.put_slice(&header.encode(place.salt, place.position));
    let (mut parts, mut rows) = (Vec::new(), Vec::with_capacity(entries.len()));
    let mut position = place.position + BATCH_HEADER_BYTES as u64;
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
        let header = FrameHeader {
            kind: entry.kind,
            payload_length: entry.payload.len() as u32,
            id: entry.id,
            placement: step.placement,
            time_ms: step.time_ms,
            batch: place.number,
            payload_crc: entry.payload.crc(),
        };
        let previous = fold.last;
        let outcome = fold.apply_step(entry, step);
        probe(|| WrittenEntry { previous, entry: entry.clone(), outcome, state: fold.state.clone() });
        rows.push(Row::new(position, header.placement));
        bytes.put_slice(&header.encode(place.salt, position));
        if is_shared(&entry) {
            parts.extend([bytes.split().freeze(), Bytes::clone(&entry.payload)]);
        } else {
            bytes.put_slice(&entry.payload);
        }
        bytes.put_bytes(0, padded(entry.payload.len()) - entry.payload.len());
        position += frame_bytes(entry) as u64;
    }
    parts.push(bytes.freeze());
    Ok(Encoded { parts, length: BATCH_HEADER_BYTES + frames, rows })
}
