//! Reads relocated records.
//!
//! A relocation entry consists of a sparse index (its rows) and the copied frames. It can be 4 MiB long, so a reader
//! uses the rows to fetch only the part that it needs. That bypasses the entry's checksum, but each frame has checksums
//! of its own. If the expected frame is not found, the reader reads and checks the whole entry.

use crate::chunk::{ChunkReader, has_record, missing_record_error};
use crate::error::ReadError;
use crate::reader::Reader;
use crate::relocate::Precision;
use crate::segment::files::Segment;
use crate::segment::format::{FRAME_HEADER_BYTES, Frame, FrameHeader};
use bytes::Bytes;
use seedlog_state::cleaner::{Extent, Extents, RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, Relocation};
use seedlog_state::topics::{BytePosition, PartitionId};
use std::ops::Range;
use std::sync::Arc;

/// Consecutive frames of an extent.
struct ExtentFrames {
    /// The position of the first frame, without the shift of the extent.
    bytes_before: BytePosition,
    frames: Vec<Frame>,
}

impl Reader {
    /// Reads frames from one extent, starting at `offsets.start`: at least one, and about `bytes_max` bytes.
    pub(crate) fn read_relocated(
        &self,
        partition: PartitionId,
        extents: &Extents,
        offsets: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<Frame>, ReadError> {
        let trimmed = || ReadError::Trimmed { offset: offsets.start, first_offset: extents.list[0].first_offset };
        let (extent, end) = extents.find(offsets.start).ok_or_else(trimmed)?;
        let offsets = offsets.start..offsets.end.min(end);
        let found = self.read_extent(partition, extent, offsets, Some(bytes_max))?;
        Ok(found.frames)
    }

    /// The byte position, within its partition, of the relocated frame that holds `offset`.
    ///
    /// The result is reliable only with [`Precision::Exact`], and if the whole entry is sound. Damage yields an
    /// estimate instead of an error, because it may lie in deleted records and must not block the relocation of the
    /// others.
    pub(crate) fn bytes_before_relocated(
        &self,
        partition: PartitionId,
        extent: Extent,
        offset: u64,
        precision: Precision,
    ) -> Result<BytePosition, ReadError> {
        if offset == extent.first_offset {
            return Ok(extent.bytes_before);
        }

        let possible = extent.bytes_before..=extent.bytes_before.saturating_add(RELOCATION_BYTES_MAX as i64);
        let is_exact = precision == Precision::Exact;
        let bytes_max = if is_exact { None } else { Some(0) };
        let found = self.read_extent(partition, extent, offset..offset + 1, bytes_max);
        match found.map(|found| found.bytes_before.saturating_add(extent.shift)) {
            Ok(position) if is_exact || possible.contains(&position) => Ok(position),
            Err(error) if error.damaged_index().is_none() => Err(error),
            Err(_) if is_exact => self.bytes_before_relocated(partition, extent, offset, Precision::Estimated),
            _ => Ok(extent.bytes_before),
        }
    }

    /// Opens the segment with the relocation entry `index`.
    pub(crate) fn segment_of_entry(&self, index: u64) -> Result<Arc<Segment>, ReadError> {
        let segment = self.segments.find(|segment| segment.first_index <= index)?;
        let purged = || ReadError::Purged { index, first_index: self.first_index() };
        segment.filter(|segment| index < segment.next_index()).ok_or_else(purged)
    }

    /// Reads the frames for `offsets` from an extent. If `bytes_max` is `None`, reads and checks the whole entry.
    fn read_extent(
        &self,
        partition: PartitionId,
        extent: Extent,
        offsets: Range<u64>,
        bytes_max: Option<usize>,
    ) -> Result<ExtentFrames, ReadError> {
        let index = extent.index();
        let segment = self.segment_of_entry(index)?;

        if let Some(bytes_max) = bytes_max
            && let Some((bytes_before, part)) = read_part(&segment, index, &offsets, bytes_max)?
            && let Some(found) = frames_of(part, bytes_before, partition, &offsets)
        {
            return Ok(found);
        }

        let payload =
            ChunkReader::default().read_frame(&self.segments, &segment, index, index + 1, usize::MAX)?.payload;
        let (relocation, head_bytes) =
            Relocation::decode_head(&payload).ok_or_else(|| missing_record_error(&segment))?;
        let body = payload.slice(head_bytes..);
        frames_of(body, relocation.bytes_before, partition, &offsets).ok_or_else(|| missing_record_error(&segment))
    }
}

/// Reads the part of the relocation entry `index` in which its rows place `offsets`, without checking it. Returns the
/// part's byte position in the partition and its bytes, or `None` if the start of the entry does not decode.
fn read_part(
    segment: &Segment,
    index: u64,
    offsets: &Range<u64>,
    bytes_max: usize,
) -> Result<Option<(BytePosition, Bytes)>, ReadError> {
    let row = (index - segment.first_index) as u32;
    let Some(header) = ChunkReader::read_header(segment, row)? else { return Ok(None) };
    let payload_at = segment.index.get(row).position + FRAME_HEADER_BYTES as u64;
    let first_bytes = ChunkReader::read_unchecked(segment, payload_at, RELOCATION_HEAD_BYTES_MAX)?;
    let Some((Relocation { rows, bytes_before, .. }, head_bytes)) = Relocation::decode_head(&first_bytes) else {
        return Ok(None);
    };

    let (earlier, later) = rows.split_at(rows.partition_point(|(offset, _)| *offset <= offsets.start));
    let start = earlier.last().map_or(0, |(_, position)| *position as usize);
    let is_far = |(offset, position): &&(u64, u64)| {
        *offset >= offsets.end || (*position as usize).saturating_sub(start) >= bytes_max
    };
    let body_bytes = (header.payload_length as usize).saturating_sub(head_bytes);
    let end = later.iter().find(is_far).map_or(body_bytes, |(_, position)| body_bytes.min(*position as usize));

    let part_at = payload_at + (head_bytes + start.min(end)) as u64;
    let part = ChunkReader::read_unchecked(segment, part_at, end.saturating_sub(start))?;
    Ok(Some((bytes_before.saturating_add(start as i64), part)))
}

/// Decodes the frames for `offsets` from `bytes`, stopping at a damaged frame. Returns `None` if no sound frame holds
/// the first offset.
fn frames_of(
    mut bytes: Bytes,
    mut bytes_before: BytePosition,
    partition: PartitionId,
    offsets: &Range<u64>,
) -> Option<ExtentFrames> {
    let mut frames = Vec::new();
    let mut offset = offsets.start;
    while !bytes.is_empty() && offset < offsets.end {
        let Some(header) = FrameHeader::decode(&bytes, 0, 0).filter(|it| it.frame_length() <= bytes.len()) else {
            break;
        };
        let whole = bytes.split_to(header.frame_length());
        if frames.is_empty() && header.placement.next_offset() <= offset {
            bytes_before = bytes_before.saturating_add(whole.len() as i64);
            continue;
        }

        let Ok(frame) = Frame::decode(&whole, 0, 0) else { break };
        if !has_record(&frame, partition, offset) {
            return None;
        }
        offset = frame.header.placement.next_offset();
        frames.push(frame);
    }
    (!frames.is_empty()).then_some(ExtentFrames { bytes_before, frames })
}
