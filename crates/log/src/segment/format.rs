//! The bytes of a `.store` file. All integers are little endian. All structures start at a multiple of 8.
//!
//! ```text
//! store:  | store header 64 | batch | batch | .. | zeros written ahead |
//! batch:  | batch header 40 | frame | frame | .. |
//! frame:  | frame header 64 | payload | zeros up to a multiple of 8 |
//!
//! store header             batch header                    frame header
//!  0  magic        8        0  magic             u32        0  magic             u8
//!  8  first index  u64      4  length of frames  u32        1  kind              u8
//! 16  salt         u64      8  batch number      u64        2  zeros             2
//! 24  cluster id   u128    16  committed         u64        4  payload length    u32
//! 40  node id      u64     24  first index       u64        8  term              u64
//! 48  Raft group   u32     32  number of frames  u32       16  index             u64
//! 52  zeros        8       36  CRC               u32       24  first offset      u64
//! 60  CRC          u32                                     32  append time (ms)  u64
//!                                                          40  batch number      u64
//!                                                          48  record count      u32
//!                                                          52  CRC of payload    u32
//!                                                          56  partition id      u32
//!                                                          60  CRC of header     u32
//! ```
//!
//! - The checksums are CRC-32C. Those of batch and frame headers also cover the store's salt and the header's position.
//!   So bytes of a record, leftovers, and bytes that the disk wrote to a wrong place never pass for a header.
//! - The first offset counts in the partition. An entry that appended no records has the partition id 2^32 - 1.
//! - `committed` is 0 if no entry is committed. Otherwise it is 1 + min(committed index, last synced index).
//! - A batch can have fewer frames than its header says, after a truncation or a cut torn tail. The header of the next
//!   batch then stands where the next frame would start.

use crate::identity::{Identity, RAFT_GROUP};
use bytes::Bytes;
use seedlog_records::Batch;
use seedlog_state::entry::CheckedBytes;
pub use seedlog_state::entry::crc32c;
use seedlog_state::entry::{Append, Conditions, Entry, EntryId, EntryKind};
pub(crate) use seedlog_state::topics::NUMBER_MAX;
use seedlog_state::topics::Placement;

pub use seedlog_state::entry::{FRAME_HEADER_BYTES, padded};

pub const STORE_HEADER_BYTES: u64 = 64;
pub const BATCH_HEADER_BYTES: usize = 40;
/// Largest payload of an entry. The records of one call take 4 MiB by default.
pub const PAYLOAD_BYTES_MAX: usize = 16 << 20;

const STORE_MAGIC: [u8; 8] = *b"SEEDLOG1";
const BATCH_MAGIC: u32 = u32::from_le_bytes(*b"SLB1");
const FRAME_MAGIC: u8 = 0xf5;

/// The checksum of a batch or frame header. It also covers the store's salt and the header's position.
pub(crate) fn header_crc(header: &[u8], salt: u64, position: u64) -> u32 {
    // One buffer for all bytes: copying them is faster than three updates of a digest.
    let mut covered = [0u8; FRAME_HEADER_BYTES + 16];
    covered[..header.len()].copy_from_slice(header);
    covered[header.len()..header.len() + 8].copy_from_slice(&salt.to_le_bytes());
    covered[header.len() + 8..header.len() + 16].copy_from_slice(&position.to_le_bytes());
    crc32c(&covered[..header.len() + 16])
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreHeader {
    pub first_index: u64,
    pub salt: u64,
    /// The node that wrote the store. All zeros if [`crate::Config::owner`] was the default.
    pub owner: Identity,
}

impl StoreHeader {
    pub fn encode(self) -> [u8; STORE_HEADER_BYTES as usize] {
        let mut out = [0; STORE_HEADER_BYTES as usize];
        out[..8].copy_from_slice(&STORE_MAGIC);
        out[8..16].copy_from_slice(&self.first_index.to_le_bytes());
        out[16..24].copy_from_slice(&self.salt.to_le_bytes());
        out[24..48].copy_from_slice(&self.owner.encode());
        out[48..52].copy_from_slice(&RAFT_GROUP.to_le_bytes());
        let crc = crc32c(&out[..60]);
        out[60..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    pub fn decode(bytes: &[u8]) -> Option<StoreHeader> {
        let bytes = bytes.get(..STORE_HEADER_BYTES as usize)?;
        if bytes[..8] != STORE_MAGIC || crc32c(&bytes[..60]) != u32_at(bytes, 60) || u32_at(bytes, 48) != RAFT_GROUP {
            return None;
        }

        let first_index = u64_at(bytes, 8);
        let salt = u64_at(bytes, 16);
        Some(StoreHeader { first_index, salt, owner: Identity::decode(&bytes[24..48])? })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Length of all frames of the batch, in bytes.
    pub length: u32,
    /// Increases from batch to batch within a store.
    pub number: u64,
    /// min(committed index, last synced index).
    pub committed: Option<u64>,
    pub first_index: u64,
    pub count: u32,
}

impl BatchHeader {
    pub fn encode(self, salt: u64, position: u64) -> [u8; BATCH_HEADER_BYTES] {
        let mut out = [0; BATCH_HEADER_BYTES];
        out[..4].copy_from_slice(&BATCH_MAGIC.to_le_bytes());
        out[4..8].copy_from_slice(&self.length.to_le_bytes());
        out[8..16].copy_from_slice(&self.number.to_le_bytes());
        out[16..24].copy_from_slice(&self.committed.map_or(0, |index| index + 1).to_le_bytes());
        out[24..32].copy_from_slice(&self.first_index.to_le_bytes());
        out[32..36].copy_from_slice(&self.count.to_le_bytes());
        let crc = header_crc(&out[..36], salt, position);
        out[36..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    pub fn decode(bytes: &[u8], salt: u64, position: u64) -> Option<BatchHeader> {
        let bytes = bytes.get(..BATCH_HEADER_BYTES)?;
        if u32_at(bytes, 0) != BATCH_MAGIC || header_crc(&bytes[..36], salt, position) != u32_at(bytes, 36) {
            return None;
        }

        let header = BatchHeader {
            length: u32_at(bytes, 4),
            number: u64_at(bytes, 8),
            committed: u64_at(bytes, 16).checked_sub(1),
            first_index: u64_at(bytes, 24),
            count: u32_at(bytes, 32),
        };
        (header.number <= NUMBER_MAX).then_some(header)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    pub kind: EntryKind,
    pub payload_length: u32,
    pub id: EntryId,
    pub placement: Placement,
    pub time_ms: u64,
    pub batch: u64,
    pub payload_crc: u32,
}

impl FrameHeader {
    pub fn encode(self, salt: u64, position: u64) -> [u8; FRAME_HEADER_BYTES] {
        let mut out = [0; FRAME_HEADER_BYTES];
        out[0] = FRAME_MAGIC;
        out[1] = self.kind as u8;
        out[4..8].copy_from_slice(&self.payload_length.to_le_bytes());
        out[8..16].copy_from_slice(&self.id.term.to_le_bytes());
        out[16..24].copy_from_slice(&self.id.index.to_le_bytes());
        out[24..32].copy_from_slice(&self.placement.first_offset.to_le_bytes());
        out[32..40].copy_from_slice(&self.time_ms.to_le_bytes());
        out[40..48].copy_from_slice(&self.batch.to_le_bytes());
        out[48..52].copy_from_slice(&self.placement.count.to_le_bytes());
        out[52..56].copy_from_slice(&self.payload_crc.to_le_bytes());
        out[56..60].copy_from_slice(&self.placement.partition.to_le_bytes());
        let crc = header_crc(&out[..60], salt, position);
        out[60..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    pub fn decode(bytes: &[u8], salt: u64, position: u64) -> Option<FrameHeader> {
        let bytes = bytes.get(..FRAME_HEADER_BYTES)?;
        if bytes[0] != FRAME_MAGIC || header_crc(&bytes[..60], salt, position) != u32_at(bytes, 60) {
            return None;
        }

        let header = FrameHeader {
            kind: EntryKind::from_u8(bytes[1])?,
            payload_length: u32_at(bytes, 4),
            id: EntryId { term: u64_at(bytes, 8), index: u64_at(bytes, 16) },
            placement: Placement {
                partition: u32_at(bytes, 56),
                first_offset: u64_at(bytes, 24),
                count: u32_at(bytes, 48),
            },
            time_ms: u64_at(bytes, 32),
            batch: u64_at(bytes, 40),
            payload_crc: u32_at(bytes, 52),
        };
        (header.payload_length as usize <= PAYLOAD_BYTES_MAX).then_some(header)
    }

    /// Length of header, payload and padding.
    pub fn frame_length(&self) -> usize {
        FRAME_HEADER_BYTES + padded(self.payload_length as usize)
    }
}

/// A frame whose checksums match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub header: FrameHeader,
    pub payload: Bytes,
}

/// Why the bytes at a position are not a sound frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameFault {
    /// There are too few bytes. The frame needs at least this many.
    Short(usize),
    Header,
    Payload,
}

impl Frame {
    /// A frame that has `batch` at the end of the offsets of `header`.
    pub(crate) fn of_batch(header: FrameHeader, batch: Batch) -> Frame {
        let partition = header.placement.partition;
        let payload = Append { partition, conditions: Conditions::default(), gap: 0, batch }.encode();
        let header = FrameHeader { payload_length: payload.len() as u32, payload_crc: crc32c(&payload), ..header };
        Frame { header, payload }
    }

    /// Decodes the frame at the start of `bytes`. `position` is the position of these bytes in the file.
    pub fn decode(bytes: &Bytes, salt: u64, position: u64) -> Result<Frame, FrameFault> {
        if bytes.len() < FRAME_HEADER_BYTES {
            return Err(FrameFault::Short(FRAME_HEADER_BYTES));
        }
        let header = FrameHeader::decode(bytes, salt, position).ok_or(FrameFault::Header)?;
        // This includes the padding: a frame without its padding was not written completely.
        if bytes.len() < header.frame_length() {
            return Err(FrameFault::Short(header.frame_length()));
        }
        let end = FRAME_HEADER_BYTES + header.payload_length as usize;
        let payload = bytes.slice(FRAME_HEADER_BYTES..end);
        if crc32c(&payload) != header.payload_crc {
            return Err(FrameFault::Payload);
        }
        Ok(Frame { header, payload })
    }

    pub fn into_entry(self) -> Entry {
        let FrameHeader { id, kind, time_ms, payload_crc, .. } = self.header;
        Entry { id, kind, time_ms, payload: CheckedBytes::read(self.payload, payload_crc) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::ids::ClusterId;
    use seedlog_runtime::ids::NodeId;

    fn frame_at(position: u64, salt: u64) -> Vec<u8> {
        let payload = b"payload!x";
        let header = FrameHeader {
            kind: EntryKind::Records,
            payload_length: payload.len() as u32,
            id: EntryId { term: 3, index: 9 },
            placement: Placement { partition: 1, first_offset: 4, count: 2 },
            time_ms: 77,
            batch: 6,
            payload_crc: crc32c(payload),
        };
        let mut bytes = header.encode(salt, position).to_vec();
        bytes.extend_from_slice(payload);
        bytes.resize(padded(bytes.len()), 0);
        bytes
    }

    #[test]
    fn a_frame_reads_back_only_where_it_was_written() {
        let bytes = Bytes::from(frame_at(64, 1));
        assert_eq!(Frame::decode(&bytes, 1, 64).unwrap().header.id, EntryId { term: 3, index: 9 });
        assert_eq!(Frame::decode(&bytes, 1, 576), Err(FrameFault::Header));
        assert_eq!(Frame::decode(&bytes, 2, 64), Err(FrameFault::Header));
    }

    #[test]
    fn every_single_flipped_bit_is_noticed() {
        let good = frame_at(64, 1);
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            // No checksum covers the padding. It is not used.
            let unused = bit / 8 >= 64 + b"payload!x".len();
            let read = Frame::decode(&Bytes::from(bytes), 1, 64);
            assert_eq!(read.is_ok(), unused, "bit {bit}");
        }
    }

    /// Fuzzing found that a batch number or an offset of 2^64-1 with a valid checksum caused an overflow.
    #[test]
    fn headers_round_trip() {
        let batch = BatchHeader { length: 9, number: 8, committed: Some(0), first_index: 6, count: 5 };
        assert_eq!(BatchHeader::decode(&batch.encode(4, 40), 4, 40), Some(batch));
        let none = BatchHeader { committed: None, ..batch };
        assert_eq!(BatchHeader::decode(&none.encode(4, 40), 4, 40), Some(none));
        let forged = BatchHeader { number: u64::MAX, ..batch };
        assert_eq!(BatchHeader::decode(&forged.encode(4, 40), 4, 40), None);
        let owner = Identity { cluster_id: ClusterId(u128::MAX - 7), node_id: NodeId(8) };
        let store = StoreHeader { first_index: 5, salt: 6, owner };
        assert_eq!(StoreHeader::decode(&store.encode()), Some(store));
    }
}
