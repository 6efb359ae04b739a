//! The entry that stores live records again, so that their old segment can be purged.
//!
//! ```text
//! | `Command::Relocate` in postcard's encoding | frame | frame | .. |
//! ```
//! The frames are copies of the original entries, with their ids, offsets and append times. Each is encoded as if it
//! stood at the start of a file with checksum salt 0, so a reader can verify one frame without reading the whole entry.

use crate::cleaner::CompactionSummary;
use crate::topics::{BytePosition, PartitionId};
use crate::{Command, codec};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The maximum total size of the frames in a relocation. A single frame may exceed it.
pub const RELOCATION_BYTES_MAX: usize = 4 << 20;
/// The leader aims for at least this many bytes of frames in a relocation. Small entries delay the producers less, but
/// need more extents.
pub const RELOCATION_TARGET_BYTES_MIN: u64 = 256 << 10;
/// The maximum size of the encoded command that precedes the frames.
pub const RELOCATION_HEAD_BYTES_MAX: usize = 2000;

/// The command that moves the records `from..to` of a partition into this entry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Relocation {
    /// Makes each node start a new segment with this entry, so that the previous segment can be purged.
    pub begins_segment: bool,
    pub partition: PartitionId,
    pub from: u64,
    pub to: u64,
    /// The byte position of `from` in the partition, before this entry is applied.
    pub bytes_before: BytePosition,
    /// The length of the frames.
    pub bytes: u64,
    /// The largest timestamp of the records, in milliseconds since 1970.
    pub timestamp_ms_max: u64,
    /// A sparse index of the frames: pairs of first offset and position, in order, starting with the first frame.
    pub rows: Vec<(u64, u64)>,
    /// The [revision](crate::cleaner::CompactionState::revision) at which the records were read.
    pub revision: u64,
    /// Set if this entry is a part of a compaction pass.
    pub compacted: Option<CompactionSummary>,
}

impl Relocation {
    /// The relocation at the start of a payload, and its length.
    pub fn decode_head(payload: &[u8]) -> Option<(Relocation, usize)> {
        match codec::decode_start(payload)? {
            (Command::Relocate(relocation), rest) => Some((relocation, payload.len() - rest.len())),
            _ => None,
        }
    }

    /// Builds the entry's payload from this command and the frames in `body`.
    pub fn payload(self, body: &[u8]) -> Bytes {
        [&Command::Relocate(self).encode()[..], body].concat().into()
    }
}
