//! Lets `produce --resume` verify that a file still begins with the bytes that earlier runs sent. This prefix is read
//! twice: first for its checksum, and then as input. Checksums of each block detect a change between the two reads.

use crc_fast::{CrcAlgorithm, Digest};
use std::collections::VecDeque;
use std::io::{self, Read, Seek};

/// The file is read in blocks of this size. Each block with new lines costs one write of the state.
pub const BLOCK_BYTES: usize = 1 << 20;
const CRC: CrcAlgorithm = CrcAlgorithm::Crc64Nvme;

/// A reader that fails if the prefix differs from what [`check`] read. Each read needs a buffer of [`BLOCK_BYTES`].
pub struct PrefixCheckedFile<F> {
    file: F,
    /// The size and the checksum of each checked block that was not read again yet.
    blocks: VecDeque<(usize, u64)>,
}

/// Returns the checksum of the first `bytes` of the file, and the file at its start.
///
/// # Errors
/// [`io::ErrorKind::UnexpectedEof`] if the file is shorter.
pub fn check<F: Read + Seek>(mut file: F, mut bytes: u64) -> io::Result<(Digest, PrefixCheckedFile<F>)> {
    let mut digest = Digest::new(CRC);
    let mut blocks = VecDeque::new();
    let mut buffer = vec![0; BLOCK_BYTES];
    while bytes > 0 {
        let block = &mut buffer[..bytes.min(BLOCK_BYTES as u64) as usize];
        file.read_exact(block)?;
        digest.update(block);
        blocks.push_back((block.len(), crc_fast::checksum(CRC, block)));
        bytes -= block.len() as u64;
    }
    file.rewind()?;
    Ok((digest, PrefixCheckedFile { file, blocks }))
}

impl<F: Read> Read for PrefixCheckedFile<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some((bytes, checksum)) = self.blocks.pop_front() else { return self.file.read(buffer) };
        match self.file.read_exact(&mut buffer[..bytes]) {
            Ok(()) if crc_fast::checksum(CRC, &buffer[..bytes]) == checksum => Ok(bytes),
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => Err(io::Error::other("the file has changed while the command ran")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_change_after_the_check_are_never_returned() {
        for (later, wanted) in [("ab\nc\n", Some(3)), ("ab\nother", Some(3)), ("aB\nc\n", None), ("ab", None)] {
            let (_, mut checked) = check(io::Cursor::new("ab\nc\n"), 3).unwrap();
            *checked.file.get_mut() = later;
            assert_eq!(checked.read(&mut vec![0; BLOCK_BYTES]).ok(), wanted, "{later:?}");
        }
    }
}
