//! Buffered reads of frames from a `.store` file.
//!
//! The segment's index gives the position of each frame. One disk read fetches a chunk of the file that can hold
//! several frames, and the returned frames share the chunk's memory.

use crate::error::{Damage, ReadError};
use crate::segment::files::Segment;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameFault, FrameHeader, STORE_HEADER_BYTES};
use crate::segments::Segments;
use bytes::{Bytes, BytesMut};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::entry::Append;
use seedlog_state::topics::PartitionId;
use std::sync::Arc;

/// Reads frames, and buffers the most recent chunk: `bytes`, which starts at `position` in the store.
#[derive(Default)]
pub(crate) struct ChunkReader {
    position: u64,
    bytes: Bytes,
}

/// What an index row leads to.
enum RowTarget {
    Frame(Frame),
    BadBytes { what: &'static str },
}

impl ChunkReader {
    pub const BYTES_MIN: usize = 4 << 10;
    const BYTES_MAX: Threshold = Threshold::new(1 << 20, "small_file_blocks", Self::BYTES_MIN);
    /// A longer read first asks for the length of the file.
    const TRUSTED_BYTES_MAX: usize = 1 << 20;

    /// The header of the frame in `row`. `None` if the row leads to no sound header of its entry.
    pub fn read_header(segment: &Segment, row: u32) -> Result<Option<FrameHeader>, ReadError> {
        let mut chunk = ChunkReader::default();
        let position = segment.index.get(row).position;
        chunk.read(segment, position, FRAME_HEADER_BYTES)?;
        let header = FrameHeader::decode(&chunk.bytes, segment.salt, position);
        Ok(header.filter(|header| header.id.index == segment.first_index + u64::from(row)))
    }

    /// Up to `length` bytes of a store. No checksum is compared.
    pub fn read_unchecked(segment: &Segment, position: u64, length: usize) -> Result<Bytes, ReadError> {
        let mut chunk = ChunkReader::default();
        chunk.read(segment, position, length)?;
        Ok(chunk.bytes)
    }

    /// Reads the frame of the entry `index`. Reads ahead by about `bytes_hint` bytes, up to the entry `end_index`.
    pub fn read_frame(
        &mut self,
        segments: &Segments,
        segment: &Segment,
        index: u64,
        end_index: u64,
        bytes_hint: usize,
    ) -> Result<Frame, ReadError> {
        let row = (index - segment.first_index) as u32;
        let fault = match self.try_read_frame(segment, row, index, end_index, bytes_hint)? {
            RowTarget::Frame(frame) => return Ok(frame),
            RowTarget::BadBytes { what } => what,
        };

        // Either the index row or the store is wrong. Rebuild the rows from the store and try again.
        segments.correct_rows(segment)?;
        self.bytes = Bytes::new();
        match self.try_read_frame(segment, row, index, end_index, bytes_hint)? {
            RowTarget::Frame(frame) => Ok(frame),
            RowTarget::BadBytes { .. } => Err(ReadError::Damaged(Damage {
                file: segment.store_path.clone(),
                position: segment.index.get(row).position,
                what: fault,
                first_index: index,
                next_index: None,
            })),
        }
    }

    /// How many bytes to read for the frame in `row` at `position`, including read-ahead up to the entry `end_index`.
    fn read_length(segment: &Segment, row: u32, position: u64, end_index: u64, bytes_hint: usize) -> usize {
        // A batch keeps its whole chunk in memory, so the chunk ends where the wanted entries end.
        let end_row = (end_index - segment.first_index) as u32;
        let end_position = if end_row < segment.entry_count() {
            segment.index.get(end_row).position
        } else {
            segment.index.get(end_row - 1).position + Self::BYTES_MIN as u64
        };
        let ahead = end_position.saturating_sub(position) as usize;
        let mut length = ahead.min(bytes_hint.clamp(Self::BYTES_MIN, Self::BYTES_MAX.get()));

        // A larger frame would otherwise be read twice. The row may be wrong, so the limit still applies.
        if let Some(frame_bytes) = segment.frame_distance(row) {
            length = length.max(frame_bytes.min(Self::BYTES_MAX.get() as u64) as usize);
        }
        length
    }

    fn try_read_frame(
        &mut self,
        segment: &Segment,
        row: u32,
        index: u64,
        end_index: u64,
        bytes_hint: usize,
    ) -> Result<RowTarget, ReadError> {
        let position = segment.index.get(row).position;
        let mut wanted = Self::read_length(segment, row, position, end_index, bytes_hint);
        let bad_bytes = |what| Ok(RowTarget::BadBytes { what });

        loop {
            let held = position.checked_sub(self.position).filter(|at| *at < self.bytes.len() as u64);
            let decoded = match held {
                Some(at) => Frame::decode(&self.bytes.slice(at as usize..), segment.salt, position),
                None => Err(FrameFault::Short(FRAME_HEADER_BYTES)),
            };
            match decoded {
                Ok(frame) if frame.header.id.index == index => return Ok(RowTarget::Frame(frame)),
                Ok(_) => return bad_bytes("an index row leads to another entry"),
                Err(FrameFault::Header) => return bad_bytes("a frame header fails its checksum"),
                Err(FrameFault::Payload) => return bad_bytes("a payload fails its checksum"),
                Err(FrameFault::Short(needed)) => {
                    if held == Some(0) && self.bytes.len() >= wanted && wanted >= needed {
                        return bad_bytes("the file ends inside a frame");
                    }
                    wanted = wanted.max(needed);
                    self.read(segment, position, wanted)?;
                    if self.bytes.len() < needed {
                        return bad_bytes("the file ends inside a frame");
                    }
                }
            }
        }
    }

    fn read(&mut self, segment: &Segment, position: u64, mut length: usize) -> Result<(), ReadError> {
        // A wrong index row can ask for far more than the file has, and the frame would keep the whole buffer.
        if length > Self::TRUSTED_BYTES_MAX {
            length = length.min(segment.bytes()?.saturating_sub(position) as usize);
        }
        let mut buffer = BytesMut::with_capacity(length);
        while buffer.len() < length {
            let filled = buffer.len();
            let position = position.saturating_add(filled as u64);
            match segment.file.read_into(&mut buffer, length - filled, position) {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) => {
                    return Err(ReadError::Io { path: segment.store_path.clone(), position, error: Arc::new(error) });
                }
            }
        }

        self.position = position;
        self.bytes = buffer.freeze();
        Ok(())
    }
}

pub(crate) fn has_record(frame: &Frame, partition: PartitionId, offset: u64) -> bool {
    frame.header.placement.holds(partition, offset) && Append::decode(&frame.payload).is_ok()
}

pub(crate) fn missing_record_error(segment: &Segment) -> ReadError {
    ReadError::Damaged(Damage {
        file: segment.store_path.clone(),
        position: STORE_HEADER_BYTES,
        what: "a record is missing from its segment",
        first_index: segment.first_index,
        next_index: None,
    })
}
