//! Splits a checkpoint into pieces that fit into messages, and joins them again. Snapshots, repairs and backups use
//! this.
//!
//! ```text
//! piece: | position u64 | length of the checkpoint u64 | CRC-32C of the checkpoint u32 | bytes |   little endian
//! ```

use crate::FeatureLevel;
use crate::checkpoint::Checkpoint;
use crate::entry::CheckedBytes;
use bytes::{Buf as _, BufMut as _, Bytes};

const HEADER_BYTES: usize = 20;

/// An encoded checkpoint on the sending side. Cheap to clone.
#[derive(Clone)]
pub struct CheckpointPieces {
    whole: CheckedBytes,
    piece_bytes: usize,
}

impl CheckpointPieces {
    /// Prepares an encoded checkpoint for sending in pieces of `piece_bytes`, which must be at least 1.
    pub fn new(encoded: Bytes, piece_bytes: usize) -> CheckpointPieces {
        CheckpointPieces { whole: encoded.into(), piece_bytes }
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = CheckedBytes> {
        (0..self.whole.len()).step_by(self.piece_bytes).map(|position| self.at(position))
    }

    /// The piece that begins at this byte. It is empty beyond the end.
    pub fn at(&self, position: usize) -> CheckedBytes {
        let rest = self.whole.get(position..).unwrap_or_default();
        let mut piece = Vec::new();
        piece.put_u64_le(position as u64);
        piece.put_u64_le(self.whole.len() as u64);
        piece.put_u32_le(self.whole.crc());
        piece.put_slice(&rest[..rest.len().min(self.piece_bytes)]);
        Bytes::from(piece).into()
    }

    pub fn is_last(&self, position: usize) -> bool {
        position.saturating_add(self.piece_bytes) >= self.whole.len()
    }

    /// The feature level of a checkpoint, if this is its first piece.
    pub fn level(piece: &[u8]) -> Option<FeatureLevel> {
        Checkpoint::level(piece.get(HEADER_BYTES..).filter(|_| piece.starts_with(&[0; 8]))?)
    }
}

/// Why a piece is refused. The sender must begin again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadPiece {
    #[error("a piece of a checkpoint has {found} bytes, expected more than {HEADER_BYTES}")]
    Short { found: usize },
    #[error("a piece of a checkpoint begins at byte {found}, expected {expected}")]
    Position { found: u64, expected: u64 },
    #[error("the pieces of a checkpoint do not match its checksum")]
    Checksum,
}

/// The pieces of a checkpoint that have arrived.
#[derive(Default)]
pub struct ReceivedPieces {
    bytes: Vec<u8>,
    /// The checksum of the whole checkpoint, which also tells the pieces of different checkpoints apart.
    crc: u32,
}

impl ReceivedPieces {
    /// The position of the next piece.
    pub fn position(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Returns the encoded checkpoint after its last piece. A repeated piece changes nothing, and the first piece of
    /// another checkpoint replaces an unfinished one.
    ///
    /// # Errors
    /// If a piece is missing, damaged, or from another checkpoint.
    pub fn add(&mut self, mut piece: &[u8]) -> Result<Option<Bytes>, BadPiece> {
        if piece.len() <= HEADER_BYTES {
            return Err(BadPiece::Short { found: piece.len() });
        }
        let position = piece.get_u64_le();
        let length = piece.get_u64_le();
        let crc = piece.get_u32_le();
        if position == 0 && crc != self.crc {
            *self = ReceivedPieces { bytes: Vec::new(), crc };
        }
        if crc != self.crc {
            return Err(BadPiece::Checksum);
        }
        if position > self.position() {
            return Err(BadPiece::Position { found: position, expected: self.position() });
        }

        let known_bytes = (self.position() - position) as usize;
        self.bytes.extend_from_slice(piece.get(known_bytes..).unwrap_or_default());
        if self.position() < length {
            return Ok(None);
        }
        let whole = CheckedBytes::received(std::mem::take(&mut self.bytes).into(), crc);
        Ok(Some(whole.ok_or(BadPiece::Checksum)?.into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(byte: u8) -> Checkpoint {
        Checkpoint { membership: vec![byte; 200].into(), ..Checkpoint::default() }
    }

    fn joined<'a>(pieces: impl IntoIterator<Item = &'a CheckedBytes>) -> Result<Option<Bytes>, BadPiece> {
        let mut received = ReceivedPieces::default();
        pieces.into_iter().try_fold(None, |_, piece| received.add(piece))
    }

    #[test]
    fn only_all_pieces_of_one_checkpoint_in_their_order_give_a_checkpoint() {
        let [own, other] =
            [1, 2].map(|byte| CheckpointPieces::new(checkpoint(byte).encode(), 50).iter().collect::<Vec<_>>());
        assert_eq!(joined(&own), Ok(Some(checkpoint(1).encode())));
        assert_eq!(joined(other[..2].iter().chain(&own)), joined(&own));
        assert_eq!(joined(other[..2].iter().chain(&own[2..])), Err(BadPiece::Checksum));
        assert_eq!(joined(own[..2].iter().chain(&own[..1]).chain(&own[2..])), joined(&own));
        for missing in 0..own.len() {
            assert!(!matches!(joined(own[..missing].iter().chain(&own[missing + 1..])), Ok(Some(_))), "{missing}");
        }
    }
}
