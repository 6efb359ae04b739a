//! Encodes a write batch for the `.store` file, in the layout that `format.rs` describes.

use crate::error::WriteError;
use crate::probes::WrittenEntry;
use crate::segment::format::{
    BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, FrameHeader, PAYLOAD_BYTES_MAX, padded,
};
use crate::segment::index::IndexRow;
use bytes::{BufMut as _, Bytes, BytesMut};
use seedlog_runtime::probe;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Entry;

/// Payloads of at least this size become separate parts of the vectored write. Shorter ones are cheaper to copy.
const SHARED_PAYLOAD_BYTES_MIN: usize = 4 << 10;

/// A batch, ready to be written.
pub(crate) struct EncodedBatch {
    /// The bytes of the batch, in their order.
    pub parts: Vec<Bytes>,
    /// The length of all parts together.
    pub length: usize,
    pub rows: Vec<IndexRow>,
}

/// The position of the batch, and fields of its header.
pub(crate) struct BatchContext {
    pub salt: u64,
    /// Position in the store, in bytes.
    pub position: u64,
    pub number: u64,
    pub committed: Option<u64>,
}

/// Encodes `entries` as one write batch. Also applies them to `checkpoint`, because each frame header stores the
/// offset, record count and append time that the state machine assigns.
///
/// # Errors
/// If an entry does not follow the previous one, is too large, or does not decode. `checkpoint` then contains a part of
/// the batch.
pub(crate) fn batch(
    context: &BatchContext,
    checkpoint: &mut Checkpoint,
    entries: &[Entry],
) -> Result<EncodedBatch, WriteError> {
    let frame_bytes = |entry: &Entry| FRAME_HEADER_BYTES + padded(entry.payload.len());
    let is_shared = |entry: &&Entry| entry.payload.len() >= SHARED_PAYLOAD_BYTES_MIN;
    let frames: usize = entries.iter().map(frame_bytes).sum();
    let shared: usize = entries.iter().filter(is_shared).map(|entry| entry.payload.len()).sum();
    let header = BatchHeader {
        length: frames as u32,
        number: context.number,
        committed: context.committed,
        first_index: checkpoint.next_index(),
        count: entries.len() as u32,
    };

    let mut bytes = BytesMut::with_capacity(BATCH_HEADER_BYTES + frames - shared);
    bytes.put_slice(&header.encode(context.salt, context.position));
    let mut parts = Vec::new();
    let mut rows = Vec::with_capacity(entries.len());
    let mut position = context.position + BATCH_HEADER_BYTES as u64;

    for entry in entries {
        check_entry(checkpoint, entry)?;

        let step = checkpoint.state.decide(entry).map_err(|error| WriteError::Payload { id: entry.id, error })?;
        let header = FrameHeader {
            kind: entry.kind,
            payload_length: entry.payload.len() as u32,
            id: entry.id,
            placement: step.placement,
            time_ms: step.time_ms,
            batch: context.number,
            payload_crc: entry.payload.crc(),
        };

        let previous = checkpoint.last;
        let outcome = checkpoint.apply_decision(entry, step);
        probe(|| WrittenEntry { previous, entry: entry.clone(), outcome, state: checkpoint.state.clone() });

        rows.push(IndexRow::new(position, header.placement));
        bytes.put_slice(&header.encode(context.salt, position));
        if is_shared(&entry) {
            parts.extend([bytes.split().freeze(), Bytes::clone(&entry.payload)]);
        } else {
            bytes.put_slice(&entry.payload);
        }
        bytes.put_bytes(0, padded(entry.payload.len()) - entry.payload.len());
        position += frame_bytes(entry) as u64;
    }
    parts.push(bytes.freeze());

    let length = BATCH_HEADER_BYTES + frames;
    let encoded: usize = parts.iter().map(Bytes::len).sum();
    assert!(encoded == length, "batch {} has {encoded} bytes, but its header announces {length}", context.number);
    Ok(EncodedBatch { parts, length, rows })
}

/// Checks that `entry` can follow `before`, and that it fits into a frame.
fn check_entry(before: &Checkpoint, entry: &Entry) -> Result<(), WriteError> {
    let term_decreases = before.last.is_some_and(|last| entry.id.term < last.term);
    if entry.id.index != before.next_index() || term_decreases {
        return Err(WriteError::Gap { last: before.last, found: entry.id });
    }

    let bytes = entry.payload.len();
    if bytes > PAYLOAD_BYTES_MAX {
        return Err(WriteError::TooLarge { id: entry.id, bytes, max: PAYLOAD_BYTES_MAX });
    }
    Ok(())
}
