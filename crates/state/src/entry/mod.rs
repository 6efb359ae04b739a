//! [`Entry`]: an entry of the Raft log, which consists of an id, a kind, a time and a payload. `append.rs` defines the
//! payload of records, and [`crate::Command`] that of commands.

pub(crate) mod append;
pub(crate) mod checked_bytes;
pub(crate) mod payload;

pub use append::{Append, AppendHeader, Conditions};
pub use checked_bytes::{CheckedBytes, crc32c};
pub use payload::{DecodedPayload, UnreadablePayload};

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// The first byte of the payload of a relocation.
pub(crate) const RELOCATE_TAG: u8 = 10;
/// The first byte of the payload of [`crate::Command::Erasure`].
pub(crate) const ERASURE_TAG: u8 = 20;

/// Raft's log id. Two entries with the same id are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, Display)]
#[display("{term}.{index}")]
pub struct EntryId {
    pub term: u64,
    /// The first entry has index 0. It is a membership entry of openraft.
    pub index: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum EntryKind {
    /// The records of one produce call. The payload is a [`crate::entry::Append`].
    Records = 1,
    /// The entry that a new leader appends first. It has no payload.
    Blank = 2,
    /// A Raft membership. This crate does not interpret the payload.
    Membership = 3,
    /// The payload is a [`crate::Command`].
    Command = 4,
}

impl EntryKind {
    pub fn from_u8(byte: u8) -> Option<EntryKind> {
        [EntryKind::Records, EntryKind::Blank, EntryKind::Membership, EntryKind::Command]
            .into_iter()
            .find(|k| *k as u8 == byte)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub id: EntryId,
    pub kind: EntryKind,
    /// Milliseconds since 1970. In a new entry, the leader's time when it proposed the entry. In an entry read from the
    /// log, the append time, which never decreases. The state machine gives the same result for both.
    pub time_ms: u64,
    pub payload: CheckedBytes,
}

impl Entry {
    /// Whether this is a relocation with [`begins_segment`](crate::cleaner::Relocation::begins_segment) set, or the
    /// beginning of an erasure. The second byte of the payload tells, so no decoding is needed.
    pub fn begins_segment(&self) -> bool {
        self.kind == EntryKind::Command && matches!(self.payload[..], [RELOCATE_TAG, 1, ..] | [ERASURE_TAG, 0])
    }
}

/// The payload of an entry does not decode.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a payload of {length} bytes is not a valid {what}")]
pub struct BadPayload {
    pub what: &'static str,
    pub length: usize,
}

/// The size of the frame header with which the log stores an entry. Partition sizes in the state include it.
pub const FRAME_HEADER_BYTES: usize = 64;

/// The length of a payload in its frame: the next multiple of 8.
pub fn padded(length: usize) -> usize {
    length.next_multiple_of(8)
}
