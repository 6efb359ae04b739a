//! Loads the planned frames of a round with few waits for the disk and few system calls.
//!
//! All frames are first announced to the operating system, which loads scattered ones concurrently and dense stretches
//! sequentially. The reads that follow copy them from its cache.

use crate::chunk::ChunkReader;
use crate::segment::files::Segment;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameFault, PAYLOAD_BYTES_MAX};
use crate::segment::index::IndexRow;
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

/// The disk loads a gap of up to this size with the frames around it. That is cheaper than another operation on a
/// volume with 3,000 operations and 125 MB per second, such as the baseline of Amazon's gp3.
const PREFETCH_GAP_BYTES_MAX: u64 = 32 << 10;
/// One system call reads across a gap of up to this size, since copying it is cheaper than another call.
const READ_GAP_BYTES_MAX: u64 = 2 << 10;
/// One system call reads at most this many frames, so that they stay in the processor's cache.
const READ_FRAMES_MAX: usize = 64;
/// A frame of this size is read into memory of its own. Smaller ones are copied out of a shared buffer.
const LARGE_FRAME_BYTES: usize = 8 << 10;
/// A round loads about this many bytes of frames that are longer than planned, such as the last one of a segment. The
/// others are read one at a time, within the limits of the read.
const UNPLANNED_BYTES_MAX: usize = 1 << 20;

/// A frame where the index expects it.
pub(super) struct PlannedFrame {
    /// The position of its segment in the round.
    pub segment: usize,
    entry_index: u64,
    position: u64,
    pub first_offset: u64,
    /// An upper bound, unless the index is wrong. `None` for the last frame of a segment.
    pub length: Option<usize>,
    /// Set by [`load_frames`] if it finds a sound frame of this entry.
    pub loaded: Option<Frame>,
}

impl PlannedFrame {
    pub fn new(segment: &Segment, segment_number: usize, row: u32) -> PlannedFrame {
        let IndexRow { position, first_offset, .. } = segment.index.get(row);
        let length_max = (FRAME_HEADER_BYTES + PAYLOAD_BYTES_MAX) as u64;
        PlannedFrame {
            segment: segment_number,
            entry_index: segment.first_index + u64::from(row),
            position,
            first_offset,
            length: segment.frame_distance(row).map(|distance| distance.min(length_max) as usize),
            loaded: None,
        }
    }

    /// The bytes of the store to read first.
    pub fn range(&self) -> Range<u64> {
        self.position..self.position + self.length.unwrap_or(ChunkReader::BYTES_MIN) as u64
    }

    fn is_large(&self) -> bool {
        self.length.is_some_and(|length| length >= LARGE_FRAME_BYTES)
    }

    /// Whether one system call should read this frame and `next`, which follows it in the same segment.
    fn is_neighbour_of(&self, next: &PlannedFrame) -> bool {
        !self.is_large() && !next.is_large() && next.position <= self.range().end + READ_GAP_BYTES_MAX
    }

    /// Decodes the frame from `bytes`, which begin at its position. A longer frame is read again, and added to
    /// `unplanned_bytes`.
    fn decode(&self, segment: &Segment, bytes: &Bytes, unplanned_bytes: &mut usize) -> Option<Frame> {
        let frame = match Frame::decode(bytes, segment.salt, self.position) {
            Ok(frame) if self.is_large() => frame,
            // The copy does not keep the neighbours in memory while a slow client receives it.
            Ok(Frame { header, payload }) => Frame { header, payload: Bytes::copy_from_slice(&payload) },
            Err(FrameFault::Short(length)) if *unplanned_bytes < UNPLANNED_BYTES_MAX => {
                *unplanned_bytes += length;
                let whole = ChunkReader::read_unchecked(segment, self.position, length).ok()?;
                Frame::decode(&whole, segment.salt, self.position).ok()?
            }
            Err(FrameFault::Short(_) | FrameFault::Header | FrameFault::Payload) => return None,
        };
        (frame.header.id.index == self.entry_index).then_some(frame)
    }
}

/// Reads and checks the frames. A frame that cannot be read is left unloaded, so that its failure concerns only its own
/// partition.
pub(super) fn load_frames(segments: &[Arc<Segment>], mut frames: Vec<&mut PlannedFrame>) {
    frames.sort_unstable_by_key(|frame| (frame.segment, frame.position));
    if frames.len() > 1 {
        for in_segment in frames.chunk_by(|one, next| one.segment == next.segment) {
            prefetch(&segments[in_segment[0].segment], in_segment.iter().map(|frame| frame.range()));
        }
    }

    let mut unplanned_bytes = 0;
    for neighbours in frames.chunk_by_mut(|one, next| one.segment == next.segment && one.is_neighbour_of(next)) {
        for group in neighbours.chunks_mut(READ_FRAMES_MAX) {
            load_together(&segments[group[0].segment], group, &mut unplanned_bytes);
        }
    }
}

fn load_together(segment: &Segment, frames: &mut [&mut PlannedFrame], unplanned_bytes: &mut usize) {
    let start = frames[0].position;
    let end = frames[frames.len() - 1].range().end;
    let Ok(chunk) = ChunkReader::read_unchecked(segment, start, (end - start) as usize) else { return };
    for frame in frames {
        let position_in_chunk = chunk.len().min((frame.position - start) as usize);
        frame.loaded = frame.decode(segment, &chunk.slice(position_in_chunk..), unplanned_bytes);
    }
}

/// Starts loading these ranges of the store, which are sorted.
pub(crate) fn prefetch(segment: &Segment, ranges: impl IntoIterator<Item = Range<u64>>) {
    let mut ranges = ranges.into_iter().peekable();
    while let Some(mut stretch) = ranges.next() {
        while let Some(next) = ranges.next_if(|next| next.start <= stretch.end + PREFETCH_GAP_BYTES_MAX) {
            stretch.end = stretch.end.max(next.end);
        }
        segment.file.prefetch(stretch);
    }
}
