//! Reads the input file or stdin in chunks, on a thread that may block.

// Only the log's files must be accessed through the runtime's disk. The input may be any file, a pipe or a terminal.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use bytes::Bytes;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::path::Path;

const CHUNK_BYTES: usize = 256 << 10;

pub struct InputReader {
    reader: Box<dyn Read + Send>,
    /// The size of a regular file.
    pub bytes: Option<u64>,
    chunk_bytes: usize,
}

impl InputReader {
    /// Each read asks `reader` for `chunk_bytes`.
    pub fn new(reader: impl Read + Send + 'static, bytes: Option<u64>, chunk_bytes: usize) -> InputReader {
        InputReader { reader: Box::new(reader), bytes, chunk_bytes }
    }

    /// Opens the file at `path`, or stdin if the path is `-`.
    ///
    /// # Errors
    /// If the file cannot be opened, or is a directory.
    pub fn open(path: &Path) -> io::Result<InputReader> {
        let is_stdin = path.as_os_str() == "-";
        // Use the descriptor directly: `io::stdin` would report empty input if it is not open for reading.
        let file = if is_stdin { File::from(io::stdin().as_fd().try_clone_to_owned()?) } else { File::open(path)? };
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }

        let bytes = metadata.is_file().then_some(metadata.len());
        let reader = TruncationCheckedFile { file, bytes: bytes.unwrap_or(0) };
        // Stdin may not be positioned at the start of its file.
        let input_bytes = if is_stdin { None } else { bytes };
        Ok(InputReader::new(reader, input_bytes, CHUNK_BYTES))
    }

    /// Returns an empty input.
    pub fn none() -> InputReader {
        InputReader::new(io::empty(), None, CHUNK_BYTES)
    }

    /// Reads the next chunk, as soon as there is any input. `None` is the end. Dropping the future ends the input.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let mut reader = std::mem::replace(&mut self.reader, Box::new(io::empty()));
        let chunk_bytes = self.chunk_bytes;
        let (reader, mut chunk, read) = seedlog_runtime::blocking(move || {
            let mut chunk = vec![0; chunk_bytes];
            loop {
                match reader.read(&mut chunk) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    read => return (reader, chunk, read),
                }
            }
        })
        .await;
        self.reader = reader;
        chunk.truncate(read?);
        Ok((!chunk.is_empty()).then(|| chunk.into()))
    }
}

/// The name of the format, if an input that begins with these bytes cannot be split into lines.
pub fn unsupported_format(start: &[u8]) -> Option<&'static str> {
    let archives: [(&[u8], _); 5] = [
        (b"\x1f\x8b", "gzip"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"\xfd7zXZ", "xz"),
        (b"BZh91AY&SY", "bzip2"),
        (b"PK\x03\x04", "ZIP or Excel"),
    ];
    match encoding_rs::Encoding::for_bom(start) {
        Some((encoding, _)) => (encoding != encoding_rs::UTF_8).then(|| encoding.name()),
        None => archives.iter().find(|(magic, _)| start.starts_with(magic)).map(|(_, name)| *name),
    }
}

/// Fails at the end of a file that has become shorter than `bytes`, as after log rotation.
struct TruncationCheckedFile {
    file: File,
    bytes: u64,
}

impl Read for TruncationCheckedFile {
    fn read(&mut self, chunk: &mut [u8]) -> io::Result<usize> {
        match self.file.read(chunk)? {
            0 if self.file.metadata()?.len() < self.bytes => Err(io::Error::other(format!(
                "the file had {} bytes, and another program has truncated it",
                self.bytes
            ))),
            read => Ok(read),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_that_is_cut_during_the_read_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(2 * CHUNK_BYTES as u64).unwrap();
        let mut input = InputReader::open(file.path()).unwrap();
        input.next().await.unwrap().unwrap();
        file.as_file().set_len(0).unwrap();
        assert!(input.next().await.unwrap_err().to_string().contains("has truncated it"));
    }
}
