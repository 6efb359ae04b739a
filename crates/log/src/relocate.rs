//! Plans and builds relocations.
//!
//! A segment can be purged only when it holds no live records. [`Reader::space`] measures how much of the log is dead
//! and lists the live records of the oldest segment. [`Reader::relocation`] copies them into a new entry. Sizes are
//! computed from byte positions ([`BytePosition`]), which count the frame bytes of one partition.
//!
//! The callers pass the topics after a committed and durable entry, and the index of this entry.

use crate::chunk::ChunkReader;
use crate::error::ReadError;
use crate::find::FrameLocation;
use crate::offset_table::row::{OffsetTable, PartitionEnd};
use crate::read::load::prefetch;
use crate::reader::Reader;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameHeader, padded};
use bytes::{BufMut as _, Bytes, BytesMut};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::{ExtentSpan, Extents, PartitionLocation, Relocation};
use seedlog_state::entry::Append;
use seedlog_state::topics::{BytePosition, PartitionId, PartitionState, Topics, bytes_between};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// A relocation starts with a sparse index of its frames. This is the minimum distance between two of its rows.
/// The rows of the largest relocation must fit into `RELOCATION_HEAD_BYTES_MAX`.
const ROW_INTERVAL_BYTES: Threshold = Threshold::new(32 << 10, "dense_relocation_index", 2 << 10);
/// An upper bound for the space that an extent takes in the log besides its records. These bytes count as live, because
/// no relocation frees them.
pub const EXTENT_OVERHEAD_BYTES: u64 = 384;
/// The size limit for a [`LiveRange`] that absorbs an existing extent. It must fit into a single relocation.
pub const MERGED_BYTES_MAX: u64 = 64 << 10;
/// [`Reader::batch_layout`] looks at this many batches.
const LAYOUT_BATCHES: usize = 64;

/// How [`Reader::bytes_before_offset`] finds the lengths of frames.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Precision {
    /// From their headers.
    Exact,
    /// From the index, which saves reads but also counts the headers of write batches.
    Estimated,
}

/// The live and the dead bytes of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpaceUsage {
    pub live_bytes: u64,
    /// Trimmed and relocated records, refused batches, and commands.
    pub dead_bytes: u64,
    /// The index after the oldest segment. `None` if this segment is still open.
    pub oldest_segment_end_index: Option<u64>,
    /// The live records of the oldest segment, in the order in which they must be relocated.
    pub live_ranges: Vec<LiveRange>,
}

/// Consecutive live records of a partition that must be relocated before the oldest segment can be purged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveRange {
    pub partition: PartitionId,
    pub offsets: Range<u64>,
    /// The approximate length of their frames.
    pub bytes: u64,
    /// Offsets that are in a later segment. They are copied only to form one extent with their neighbours.
    pub merged: Range<u64>,
}

impl LiveRange {
    /// Whether the relocation makes progress, by moving at least one record out of the oldest segment.
    pub fn is_reduced_by(&self, relocation: &Relocation) -> bool {
        !(self.merged.start <= relocation.from && relocation.to <= self.merged.end)
    }
}

/// The average size of a partition's batches, and how far apart they are in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchLayout {
    pub batch_bytes: u64,
    pub distance_bytes: u64,
}

/// Caches the approximate byte position of each partition's local start. The estimate in [`PartitionState::kept_bytes`]
/// is too coarse: with records of different sizes, relocation might never begin or never end.
#[derive(Debug, Default)]
pub struct TrimmedBytes(BTreeMap<PartitionId, TrimPoint>);

#[derive(Debug)]
struct TrimPoint {
    local_start: u64,
    revision: u64,
    bytes_before: BytePosition,
}

impl TrimPoint {
    fn is_current(&self, partition: &PartitionState) -> bool {
        self.local_start == partition.local_start() && self.revision == partition.compaction.revision
    }
}

impl TrimmedBytes {
    /// The approximate length of the partition's live frames, at the last call of [`Reader::space`].
    pub fn live_bytes(&self, partition: &PartitionState) -> u64 {
        self.0.get(&partition.id).map_or(0, |point| partition.bytes_after(point.bytes_before))
    }
}

/// Collects the live records of the oldest segment.
struct LiveRangeCollector<'a> {
    topics: &'a Topics,
    /// See [`SpaceUsage::oldest_segment_end_index`].
    oldest_segment_end_index: Option<u64>,
    /// A partition's last extent is merged with the next records if they have fewer bytes than this together.
    merged_bytes_max: u64,
    live_ranges: Vec<LiveRange>,
}

impl LiveRangeCollector<'_> {
    /// `end` is the partition's end after the oldest segment. `trimmed_bytes` is the position of its trim point.
    fn add(&mut self, partition: &PartitionState, end: PartitionEnd, trimmed_bytes: BytePosition) {
        // The records that are "in place" are still in the entries that appended them. They follow the last extent.
        let extents = self.topics.extents_of(partition.id);
        let spans = || extents.into_iter().flat_map(Extents::spans);
        let in_place_offsets =
            self.topics.first_unrelocated_offset(partition)..end.next_offset.min(partition.next_offset);
        let in_place_bytes = extents.map_or(0, |extents| extents.end_bytes)..end.appended_bytes.cast_signed();

        // A small last extent moves with the records in place, even if it is in a later segment.
        let is_in_oldest =
            |span: &ExtentSpan<'_>| self.oldest_segment_end_index.is_none_or(|end| span.extent.index() < end);
        let is_small_and_last = |span: &ExtentSpan<'_>| {
            let is_last = span.offsets.end == in_place_offsets.start && !in_place_offsets.is_empty();
            is_last && bytes_between(span.bytes.start..in_place_bytes.end) < self.merged_bytes_max
        };
        let merged_span = spans().find(|span| !is_in_oldest(span) && is_small_and_last(span));
        let merged = merged_span.map_or(0..0, |span| span.offsets);

        let moved_spans = spans().filter(|span| is_in_oldest(span) || span.offsets == merged);
        let moved = moved_spans.map(|span| (span.offsets, span.bytes)).chain([(in_place_offsets, in_place_bytes)]);
        for (offsets, positions) in moved {
            if offsets.is_empty() {
                continue;
            }

            let live_bytes = bytes_between(positions.start.max(trimmed_bytes)..positions.end);
            let bytes = live_bytes.saturating_add(EXTENT_OVERHEAD_BYTES);
            match self.live_ranges.last_mut() {
                Some(last) if last.partition == partition.id && last.offsets.end == offsets.start => {
                    last.offsets.end = offsets.end;
                    last.bytes = last.bytes.saturating_add(bytes);
                }
                _ => {
                    let offsets = offsets.start.max(partition.local_start())..offsets.end;
                    let merged = merged.clone();
                    self.live_ranges.push(LiveRange { partition: partition.id, offsets, bytes, merged });
                }
            }
        }
    }
}

impl Reader {
    /// The approximate length of the entries before the entry `index`. Reads no file.
    pub fn bytes_before(&self, index: u64) -> u64 {
        let table = self.segments.table();
        let Some(at) = table.find(index) else { return 0 };
        let active = &table.active;
        let closed = table.segments[..at].iter().map(|segment| segment.bytes).sum::<u64>();
        if !(active.first_index..active.next_index()).contains(&index) {
            return closed;
        }

        let row = (index - active.first_index) as u32;
        closed + active.index.get(row).position
    }

    /// Measures the live and dead bytes, and lists the live records of the oldest segment. The cache `trimmed` avoids
    /// disk reads for partitions that were not trimmed since the last call. `extents_max` is the limit on the total
    /// number of extents.
    ///
    /// # Errors
    /// If a segment with a trim point, or an offset table, cannot be read.
    pub fn space(
        &self,
        topics: &Arc<Topics>,
        index: u64,
        extents_max: usize,
        trimmed: &mut TrimmedBytes,
    ) -> Result<SpaceUsage, ReadError> {
        let with_records = topics.partitions().filter(|partition| partition.local_records() > 0);
        let (oldest_segment_end_index, ends_after_oldest, log_bytes) = self.segments.with_table(|table| {
            let second_segment = table.segments[..table.count_begun_by(index)].get(1);
            let mut ends = Vec::new();
            for partition in with_records.clone() {
                ends.push(match second_segment {
                    Some(_) => self.segments.end_before(table, 1, partition.id)?,
                    None => OffsetTable::of(topics).row(partition),
                });
            }
            Ok((second_segment.map(|second| second.first_index), ends, self.bytes_before(index)))
        })?;
        trimmed.0.retain(|id, known| topics.partition(*id).is_some_and(|now| known.is_current(now)));

        // As the number of extents nears its limit, merge a small last extent with the records that follow it.
        let merged_bytes_max = match topics.extent_count() {
            extents if extents >= extents_max => MERGED_BYTES_MAX,
            extents if extents > extents_max / 2 => MERGED_BYTES_MAX / 16,
            _ => 0,
        };
        let mut collector =
            LiveRangeCollector { topics, oldest_segment_end_index, merged_bytes_max, live_ranges: Vec::new() };

        let mut live_bytes = topics.extent_count() as u64 * EXTENT_OVERHEAD_BYTES;
        for (partition, end) in with_records.zip(ends_after_oldest) {
            let id = partition.id;
            let local_start = partition.local_start();
            let trimmed_bytes = match trimmed.0.get(&id) {
                Some(known) => known.bytes_before,
                None => self.bytes_before_offset(&topics.location(id), local_start, Precision::Estimated)?,
            };
            let revision = partition.compaction.revision;
            trimmed.0.insert(id, TrimPoint { local_start, revision, bytes_before: trimmed_bytes });

            live_bytes = live_bytes.saturating_add(partition.bytes_after(trimmed_bytes));
            collector.add(partition, end, trimmed_bytes);
        }

        Ok(SpaceUsage {
            live_bytes,
            dead_bytes: log_bytes.saturating_sub(live_bytes),
            oldest_segment_end_index,
            live_ranges: collector.live_ranges,
        })
    }

    /// The layout of the partition's last batches in the segment where `offset` was appended, according to the index. A
    /// few batches count as far apart.
    ///
    /// # Errors
    /// If the segment is gone, or cannot be opened.
    pub fn batch_layout(&self, partition: PartitionId, offset: u64) -> Result<BatchLayout, ReadError> {
        let segment = self.segments.with_table(|table| self.segment_of_record(table, partition, offset, None))?;
        let rows = segment.rows_of(partition);
        let last_rows = &rows[rows.len().saturating_sub(LAYOUT_BATCHES)..];
        let bytes: u64 = last_rows.iter().filter_map(|row| segment.frame_distance(*row)).sum();
        let position = |row: u32| segment.index.get(row).position;
        let distance_bytes = match *last_rows {
            [first, .., last] if last_rows.len() == LAYOUT_BATCHES => {
                position(last).saturating_sub(position(first)) / LAYOUT_BATCHES as u64
            }
            _ => u64::MAX,
        };
        Ok(BatchLayout { batch_bytes: bytes / last_rows.len().max(1) as u64, distance_bytes })
    }

    /// Reads the first of `offsets`, which the partition must have: one batch, and further ones up to `bytes_max` bytes
    /// of frames. Returns their relocation and its body. `earlier` is the relocation that ends where this one begins.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn relocation(
        &self,
        topics: &Topics,
        LiveRange { partition, offsets, .. }: LiveRange,
        earlier: Option<&Relocation>,
        bytes_max: usize,
    ) -> Result<(Relocation, Bytes), ReadError> {
        let adjacent = earlier.filter(|earlier| earlier.partition == partition && earlier.to == offsets.start);
        let bytes_before = match adjacent {
            Some(earlier) => earlier.bytes_before.saturating_add_unsigned(earlier.bytes),
            None => self.bytes_before_offset(&topics.location(partition), offsets.start, Precision::Exact)?,
        };

        let frames = self.record_frames(&topics.location(partition), offsets, bytes_max, usize::MAX)?;
        let mut bytes = 0;
        let mut fitting = 0;
        for frame in &frames {
            bytes += frame.header.frame_length();
            if bytes > bytes_max {
                break;
            }
            fitting += 1;
        }

        let (relocation, body) = encode_relocation(&frames[..fitting.max(1)], bytes_before);
        let revision = topics.partition(partition).map_or(0, |partition| partition.compaction.revision);
        Ok((Relocation { revision, ..relocation }, body))
    }

    /// The byte position, within its partition, of the frame that holds `offset`.
    pub(crate) fn bytes_before_offset(
        &self,
        location: &PartitionLocation,
        offset: u64,
        precision: Precision,
    ) -> Result<BytePosition, ReadError> {
        let partition = location.partition;
        if let Some(extents) = &location.extents {
            if let Some((extent, _)) = extents.find(offset) {
                return self.bytes_before_relocated(partition, extent, offset, precision);
            }
            if offset == extents.end_offset {
                return Ok(extents.end_bytes);
            }
        }
        if offset == 0 {
            return Ok(0);
        }

        let FrameLocation { segment, row, .. } = self.find_original_frame(partition, offset)?;
        let before_segment = self.segments.with_table(|table| {
            let purged = ReadError::Purged { index: segment.first_index, first_index: table.first_index() };
            let at = table.find(segment.first_index).ok_or(purged)?;
            self.segments.end_before(table, at, partition)
        })?;

        let mut earlier_rows = segment.rows_of(partition);
        earlier_rows.retain(|earlier| *earlier < row);
        let is_exact = precision == Precision::Exact;
        if is_exact {
            let positions = earlier_rows.iter().map(|row| segment.index.get(*row).position);
            prefetch(&segment, positions.map(|position| position..position + FRAME_HEADER_BYTES as u64));
        }

        let mut bytes = before_segment.appended_bytes;
        for row in earlier_rows {
            let header = if is_exact { ChunkReader::read_header(&segment, row)? } else { None };
            let frame_bytes = match header {
                Some(header) => header.frame_length() as u64,
                None => segment.frame_distance(row).unwrap_or(0),
            };
            bytes = bytes.saturating_add(frame_bytes);
        }
        Ok(bytes.cast_signed())
    }
}

/// Returns the relocation of consecutive frames of one partition, and its body. There must be a frame.
pub(crate) fn encode_relocation(frames: &[Frame], bytes_before: BytePosition) -> (Relocation, Bytes) {
    let first = frames[0].header.placement;
    let mut new =
        Relocation { partition: first.partition, from: first.first_offset, bytes_before, ..Default::default() };
    let mut body = BytesMut::with_capacity(frames.iter().map(|frame| frame.header.frame_length()).sum());

    for Frame { header, payload } in frames {
        if new.rows.last().is_none_or(|(_, position)| body.len() >= *position as usize + ROW_INTERVAL_BYTES.get()) {
            new.rows.push((header.placement.first_offset, body.len() as u64));
        }
        body.put_slice(&FrameHeader { batch: 0, ..*header }.encode(0, 0));
        body.put_slice(payload);
        body.put_bytes(0, padded(payload.len()) - payload.len());

        let timestamp_ms = Append::inspect(payload).map_or(0, |append| append.timestamp_ms_max);
        new.to = header.placement.next_offset();
        new.timestamp_ms_max = timestamp_ms.max(new.timestamp_ms_max);
    }
    (Relocation { bytes: body.len() as u64, ..new }, body.freeze())
}
