//! The entry that stores live records again, so that their old segment can go.
//!
//! ```text
//! | `Command::Relocate` in postcard's encoding | frame | frame | .. |
//! ```
//! The frames are those of the original entries, with their ids, offsets and append times. Each has the bytes that it
//! would have at the start of a file with salt 0. So a reader can check one frame without the rest of the entry.

use crate::segment::format::{Frame, FrameHeader, padded};
use crate::state::batch::Append;
use crate::state::command::Command;
use crate::state::partition::PartitionId;
use bytes::{BufMut as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The most bytes of frames in a relocation, unless it has only one frame.
pub const RELOCATION_BYTES_MAX: usize = 4 << 20;
/// The most bytes before the frames.
pub const RELOCATION_HEAD_BYTES_MAX: usize = 2000;
/// The least distance of two rows.
const ROW_EVERY_BYTES: usize = 32 << 10;

/// The records `from..to` of the partition are in this entry from now on.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Relocation {
    /// Each node begins a new segment with this entry, so that the one before it can go.
    pub begins_segment: bool,
    pub partition: PartitionId,
    pub from: u64,
    pub to: u64,
    /// [`PartitionState::appended_bytes`](crate::PartitionState::appended_bytes) before the first frame was appended.
    pub bytes_before: u64,
    /// The length of the frames.
    pub bytes: u32,
    /// The largest timestamp of the records, in milliseconds since 1970.
    pub timestamp_ms_max: u64,
    /// The first offset and the position of some frames, in order, beginning with the first frame.
    pub rows: Vec<(u64, u32)>,
}

impl Relocation {
    /// Returns the relocation of consecutive frames of one partition, and its body. There must be a frame.
    pub(crate) fn of(frames: &[Frame], bytes_before: u64) -> (Relocation, Bytes) {
        let first = frames[0].header.placement;
        let mut new =
            Relocation { partition: first.partition, from: first.first_offset, bytes_before, ..Default::default() };
        let mut body = BytesMut::with_capacity(frames.iter().map(|frame| frame.header.frame_length()).sum());
        for Frame { header, payload } in frames {
            if new.rows.last().is_none_or(|(_, position)| body.len() >= *position as usize + ROW_EVERY_BYTES) {
                new.rows.push((header.placement.first_offset, body.len() as u32));
            }
            body.put_slice(&FrameHeader { batch: 0, ..*header }.encode(0, 0));
            body.put_slice(payload);
            body.put_bytes(0, padded(payload.len()) - payload.len());
            let timestamp_ms = Append::inspect(payload).map_or(0, |append| append.timestamp_ms_max);
            (new.to, new.timestamp_ms_max) = (header.placement.next_offset(), timestamp_ms.max(new.timestamp_ms_max));
        }
        (Relocation { bytes: body.len() as u32, ..new }, body.freeze())
    }

    /// The payload of the entry.
    pub fn payload(self, body: &[u8]) -> Bytes {
        [&Command::Relocate(self).encode()[..], body].concat().into()
    }
}
