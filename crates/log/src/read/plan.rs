//! Plans one round of a read: which frames to load for each partition.
//!
//! The partitions get equal shares of a round. Those whose batches are interleaved then advance together, and the round
//! covers a dense stretch of the log.

use super::cursor::{ByteBudget, Cursor};
use super::load::{PlannedFrame, load_frames, prefetch};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::format::FRAME_HEADER_BYTES;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::Extents;
use std::collections::VecDeque;
use std::sync::Arc;

/// A round plans about this many frames. If all are scattered, a volume with 3,000 operations per second needs a third
/// of a second for them.
const ROUND_FRAMES_MAX: Threshold = Threshold::new(1024, "short_steps", 4);
/// A round keeps its segments open, even beyond the log's limit of open segments.
const ROUND_SEGMENTS_MAX: usize = 8;
/// A partition's share of a round is at least this large, because an extent is read in parts of this size.
const SHARE_BYTES_MIN: usize = 32 << 10;
/// The read of an extent counts as this many frames.
const FRAMES_PER_EXTENT: usize = 8;
/// The index overestimates a batch by up to this much, because of the headers between two batches.
const ESTIMATE_ERROR_BYTES: usize = 256;

/// The turns of the partitions in one round, in order.
pub(super) struct Round<'a> {
    pub turns: Vec<Turn<'a>>,
    /// The segments of all turns.
    segments: Vec<Arc<Segment>>,
    /// The relocation entries of all turns.
    extent_entries: Vec<PlannedFrame>,
    frame_count: usize,
    /// How many bytes the read can take besides the planned ones.
    room_bytes: usize,
    /// The next frame is the first of the read, and may exceed `room_bytes`.
    is_first: bool,
    frames_per_turn: usize,
    bytes_per_turn: usize,
    /// See [`ReadBounds::end_index`](super::ReadBounds::end_index).
    end_index: u64,
}

/// What one partition reads in a round: a part of one segment or of one extent.
pub(super) struct Turn<'a> {
    /// The position of the cursor in the read.
    pub cursor: usize,
    pub source: FrameSource<'a>,
}

pub(super) enum FrameSource<'a> {
    InPlace {
        frames: Vec<PlannedFrame>,
        /// The record may be in an entry that must not be read yet, so it is no error if `frames` lack it.
        may_be_unwritten: bool,
    },
    Extent {
        extents: &'a Extents,
        bytes_max: usize,
    },
}

impl FrameSource<'_> {
    /// Whether the index or the store has failed to yield the first frame.
    pub fn needs_lookup(&self) -> bool {
        match self {
            FrameSource::InPlace { frames, .. } => frames.first().is_none_or(|first| first.loaded.is_none()),
            FrameSource::Extent { .. } => false,
        }
    }
}

enum TurnPlan<'a> {
    Read(FrameSource<'a>),
    /// The cursor can take nothing more in this read.
    Finish,
    /// The next frame does not fit into the room of this round.
    NoRoom,
}

impl<'a> Round<'a> {
    /// Takes cursors from the front of `queue` until the round is full. The round has no turn if the read is complete.
    pub fn plan(
        reader: &Reader,
        cursors: &mut [Cursor<'a>],
        queue: &mut VecDeque<usize>,
        budget: &ByteBudget,
        end_index: u64,
    ) -> Round<'a> {
        let mut round = Round {
            turns: Vec::new(),
            segments: Vec::new(),
            extent_entries: Vec::new(),
            frame_count: 0,
            room_bytes: budget.bytes_left,
            is_first: budget.is_unused,
            frames_per_turn: ROUND_FRAMES_MAX.get().div_ceil(queue.len()),
            bytes_per_turn: (budget.bytes_left / queue.len()).max(SHARE_BYTES_MIN),
            end_index,
        };

        while !round.is_full()
            && let Some(&at) = queue.front()
        {
            let cursor = &mut cursors[at];
            let planned = match cursor.location().relocated(cursor.next_offset()) {
                Some(extents) => round.plan_extent(reader, cursor, extents),
                None => round.plan_in_place(reader, cursor),
            };
            match planned {
                Ok(TurnPlan::Read(source)) => {
                    round.turns.push(Turn { cursor: at, source });
                    round.is_first = false;
                }
                Ok(TurnPlan::Finish) => cursor.finish(),
                Ok(TurnPlan::NoRoom) => break,
                Err(error) => cursor.fail(error),
            }
            queue.pop_front();
        }
        round
    }

    fn is_full(&self) -> bool {
        self.frame_count >= ROUND_FRAMES_MAX.get()
            || self.segments.len() >= ROUND_SEGMENTS_MAX
            || (self.room_bytes == 0 && !self.is_first)
    }

    fn plan_in_place(&mut self, reader: &Reader, cursor: &mut Cursor<'a>) -> Result<TurnPlan<'a>, ReadError> {
        let partition = cursor.location().partition;
        let wanted = cursor.wanted_offsets();
        // The partitions of one reader are usually at about the same place in the log.
        let near_index = cursor.near_index.or(self.segments.last().map(|segment| segment.first_index));
        let segment =
            reader.segments.with_table(|table| reader.segment_of_record(table, partition, wanted.start, near_index))?;
        cursor.near_index = Some(segment.first_index);

        let bytes_max = cursor.wanted_bytes(self.room_bytes).min(self.bytes_per_turn);
        let rows = segment.rows_starting_at(partition, wanted.start, self.frames_per_turn);
        let segment_number = self.number_of(&segment);
        let mut frames = Vec::new();
        let mut bytes = 0;
        for row in rows.into_iter().take_while(|row| segment.first_index + u64::from(*row) < self.end_index) {
            let frame = PlannedFrame::new(&segment, segment_number, row);
            let batch_bytes = frame.length.map_or(0, |length| length.saturating_sub(FRAME_HEADER_BYTES));
            let bytes_min = (bytes + batch_bytes).saturating_sub(ESTIMATE_ERROR_BYTES);
            if frames.is_empty() {
                if !cursor.has_room_for(bytes_min) {
                    return Ok(TurnPlan::Finish);
                }
                if bytes_min > self.room_bytes && !self.is_first {
                    return Ok(TurnPlan::NoRoom);
                }
            } else if bytes_min > bytes_max || frame.first_offset >= wanted.end {
                break;
            }
            bytes += batch_bytes;
            frames.push(frame);
        }

        self.frame_count += frames.len();
        self.room_bytes = self.room_bytes.saturating_sub(bytes);
        Ok(TurnPlan::Read(FrameSource::InPlace { frames, may_be_unwritten: self.end_index <= segment.next_index() }))
    }

    /// The positions of the frames are in the relocation entry, so only its beginning can be loaded ahead.
    fn plan_extent(
        &mut self,
        reader: &Reader,
        cursor: &Cursor<'a>,
        extents: &'a Extents,
    ) -> Result<TurnPlan<'a>, ReadError> {
        let bytes_max = cursor.wanted_bytes(self.room_bytes).min(self.bytes_per_turn);
        let mut bytes = bytes_max;
        // Without an extent, the read reports that the offset is trimmed.
        if let Some((extent, _)) = extents.find(cursor.next_offset()) {
            if extent.index() >= self.end_index {
                return Ok(TurnPlan::Finish);
            }
            let segment = reader.segment_of_entry(extent.index())?;
            let row = (extent.index() - segment.first_index) as u32;
            let mut entry = PlannedFrame::new(&segment, self.number_of(&segment), row);
            bytes = entry.length.map_or(bytes, |length| length.min(bytes));
            entry.length = entry.length.map(|length| length.min(SHARE_BYTES_MIN));
            self.extent_entries.push(entry);
        }

        self.frame_count += FRAMES_PER_EXTENT;
        self.room_bytes = self.room_bytes.saturating_sub(bytes);
        Ok(TurnPlan::Read(FrameSource::Extent { extents, bytes_max }))
    }

    /// The position of the segment in [`Round::segments`], to which it is added if necessary.
    fn number_of(&mut self, segment: &Arc<Segment>) -> usize {
        self.segments.iter().position(|known| Arc::ptr_eq(known, segment)).unwrap_or_else(|| {
            self.segments.push(segment.clone());
            self.segments.len() - 1
        })
    }

    /// Loads the frames that are in place, and starts loading the extents.
    pub fn load(&mut self) {
        if self.turns.len() > 1 {
            for entry in &self.extent_entries {
                prefetch(&self.segments[entry.segment], [entry.range()]);
            }
        }

        let mut planned = Vec::with_capacity(self.frame_count);
        for turn in &mut self.turns {
            if let FrameSource::InPlace { frames, .. } = &mut turn.source {
                planned.extend(frames);
            }
        }
        load_frames(&self.segments, planned);
    }
}
