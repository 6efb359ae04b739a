//! [`CheckedBytes`]: an entry payload with its end-to-end checksum.

use bytes::Bytes;
use std::ops::Deref;

pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

/// Bytes and their CRC-32C. The checksum is computed once, where the bytes enter the cluster. It goes with them to the
/// other nodes and into the files, so bytes that change on the way are noticed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CheckedBytes {
    bytes: Bytes,
    crc: u32,
}

impl CheckedBytes {
    /// Bytes from another node. Returns `None` if they do not match their checksum.
    pub fn received(bytes: Bytes, crc: u32) -> Option<CheckedBytes> {
        (crc32c(&bytes) == crc).then_some(CheckedBytes { bytes, crc })
    }

    /// Wraps bytes that were read from disk. The caller must already have verified them against `crc`.
    pub fn read(bytes: Bytes, crc: u32) -> CheckedBytes {
        CheckedBytes { bytes, crc }
    }

    pub fn crc(&self) -> u32 {
        self.crc
    }

    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }
}

/// Computes the checksum.
impl From<Bytes> for CheckedBytes {
    fn from(bytes: Bytes) -> CheckedBytes {
        let crc = crc32c(&bytes);
        CheckedBytes { bytes, crc }
    }
}

impl Deref for CheckedBytes {
    type Target = Bytes;

    fn deref(&self) -> &Bytes {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_do_not_match_their_checksum_are_refused() {
        let bytes = Bytes::from_static(b"payload");
        let accepted = CheckedBytes::from(bytes.clone());
        assert_eq!(CheckedBytes::received(bytes.clone(), accepted.crc()), Some(accepted.clone()));
        assert_eq!(CheckedBytes::received(bytes, 0), None);
        assert_eq!(CheckedBytes::received(Bytes::from_static(b"paylobd"), accepted.crc()), None);
    }
}
