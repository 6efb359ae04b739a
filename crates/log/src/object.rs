//! The records of an object in tiered storage: consecutive frames of one partition, encoded as in a relocation. They
//! follow the head, which [`seedlog_state::tier`] describes.

use crate::error::ReadError;
use crate::read::{BatchPage, ReadRequest, page_of};
use crate::reader::Reader;
use crate::relocate::{Precision, encode_relocation};
use crate::segment::format::Frame;
use crate::stored_batch::StoredBatch;
use bytes::Bytes;
use seedlog_records::Batch;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::tier::{Link, ObjectInfo};
use seedlog_state::topics::{BytePosition, PartitionId};
use std::ops::Range;

/// The frames of a new object, and the link to it.
pub struct ObjectBody {
    pub link: Link,
    pub frames: Bytes,
}

/// Where the records that wait for their upload begin.
#[derive(Debug, Clone, Copy)]
pub struct UploadStart {
    pub offset: u64,
    /// An estimate.
    pub position: BytePosition,
    /// Of the entry that appended the first record.
    pub index: u64,
}

impl Reader {
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn upload_start(&self, location: &PartitionLocation, offset: u64) -> Result<UploadStart, ReadError> {
        let position = self.bytes_before_offset(location, offset, Precision::Estimated)?;
        Ok(UploadStart { offset, position, index: self.index_of(location, offset)? })
    }

    /// Reads the first of `offsets`, which must be stable, for an object with about `bytes_max` bytes of batches.
    /// `uploaded_bytes` is that of its predecessor. Returns `None` if the first frame ends after `offsets`.
    ///
    /// # Errors
    /// The same as for [`Reader::read_partitions`].
    pub fn object_body(
        &self,
        location: &PartitionLocation,
        offsets: Range<u64>,
        bytes_max: usize,
        uploaded_bytes: u64,
        random: [u8; 8],
    ) -> Result<Option<ObjectBody>, ReadError> {
        let mut frames = self.record_frames(location, offsets.clone(), bytes_max, usize::MAX)?;
        // A frame can begin with a gap before the stable end, and have a batch of an open transaction.
        frames.retain(|frame| frame.header.placement.next_offset() <= offsets.end);
        let Some(last) = frames.last().map(|frame| frame.header) else { return Ok(None) };

        // An eviction drops the ranges that hide aborted batches.
        for frame in &mut frames {
            let stored = StoredBatch::from_frame(frame);
            if location.is_aborted(&stored.batch, stored.first_offset) {
                *frame = Frame::of_batch(frame.header, Batch::empty());
            }
        }

        let (encoded, frames) = encode_relocation(&frames, 0);
        let info = ObjectInfo {
            first_offset: encoded.from,
            end_offset: encoded.to,
            random,
            frame_bytes: frames.len() as u32,
            uploaded_bytes: uploaded_bytes.saturating_add(encoded.bytes),
            last_index: last.id.index,
            last_time_ms: last.time_ms,
        };
        Ok(Some(ObjectBody { link: Link { last: info, level: 0, timestamp_ms_max: encoded.timestamp_ms_max }, frames }))
    }
}

/// The checked frames of an object.
pub struct ObjectRecords {
    frames: Vec<Frame>,
}

impl ObjectRecords {
    /// `None` unless `bytes` are sound frames of the partition that cover exactly the offsets of `info`.
    pub fn decode(mut bytes: Bytes, partition: PartitionId, info: &ObjectInfo) -> Option<ObjectRecords> {
        let mut frames = Vec::new();
        let mut offset = info.first_offset;
        while !bytes.is_empty() {
            let frame = Frame::decode(&bytes, 0, 0).ok()?;
            let placement = frame.header.placement;
            let is_next = placement.first_offset == offset && placement.holds(partition, offset);
            if !is_next || StoredBatch::decode(&frame)?.first_offset < offset {
                return None;
            }
            offset = placement.next_offset();
            bytes = bytes.slice(frame.header.frame_length()..);
            frames.push(frame);
        }
        (offset == info.end_offset).then_some(ObjectRecords { frames })
    }

    /// Reads as [`Reader::read_partitions`] does, up to the end of the object.
    pub fn read(&self, request: &ReadRequest) -> BatchPage {
        let start = self.frames.partition_point(|it| it.header.placement.next_offset() <= request.offsets.start);
        // A copy does not keep the whole object in memory.
        let copy = |frame: &Frame| Frame { header: frame.header, payload: Bytes::copy_from_slice(&frame.payload) };
        page_of(request, self.frames[start..].iter().map(copy))
    }

    /// The offset of the first frame that was appended at or after `time_ms`.
    pub fn first_appended_since(&self, time_ms: u64) -> Option<u64> {
        let frame = self.frames.iter().find(|frame| frame.header.time_ms >= time_ms)?;
        Some(frame.header.placement.first_offset)
    }
}
