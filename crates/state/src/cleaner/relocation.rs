//! The entry that stores live records again, so that their old segment can be purged.
//!
//! ```text
//! | `Command::Relocate` in postcard's encoding | frame | frame | .. |
//! ```
//! The frames are those of the original entries, with their ids, offsets and append times. Each has the bytes that it
//! would have at the start of a file with salt 0. So a reader can check one frame without the rest of the entry.

use crate::cleaner::Compacted;
use crate::topics::{BytePosition, PartitionId};
use crate::{Command, codec};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The most bytes of frames in a relocation, unless it has only one frame.
pub const RELOCATION_BYTES_MAX: usize = 4 << 20;
/// The leader aims for at least this many bytes of frames in a relocation. Small entries delay the producers less, but
/// need more extents.
pub const RELOCATION_TARGET_BYTES_MIN: u64 = 256 << 10;
/// The most bytes before the frames.
pub const RELOCATION_HEAD_BYTES_MAX: usize = 2000;

/// The records `from..to` of the partition are in this entry from now on.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Relocation {
    /// Each node begins a new segment with this entry, so that the one before it can go.
    pub begins_segment: bool,
    pub partition: PartitionId,
    pub from: u64,
    pub to: u64,
    /// The position of `from` before this entry.
    pub bytes_before: BytePosition,
    /// The length of the frames.
    pub bytes: u64,
    /// The largest timestamp of the records, in milliseconds since 1970.
    pub timestamp_ms_max: u64,
    /// The first offset and the position of some frames, in order, beginning with the first frame.
    pub rows: Vec<(u64, u64)>,
    /// The [revision](crate::cleaner::CompactionState::revision) at which the records were read.
    pub revision: u64,
    /// Set if this entry is a part of a compaction pass.
    pub compacted: Option<Compacted>,
}

impl Relocation {
    /// The relocation at the start of a payload, and its length.
    pub fn decode_head(payload: &[u8]) -> Option<(Relocation, usize)> {
        match codec::decode_start(payload)? {
            (Command::Relocate(relocation), rest) => Some((relocation, payload.len() - rest.len())),
            _ => None,
        }
    }

    /// The payload of the entry.
    pub fn payload(self, body: &[u8]) -> Bytes {
        [&Command::Relocate(self).encode()[..], body].concat().into()
    }
}
