//! Reads the input file or stdin in chunks, on a thread that may block.

// These rules are for the log's files. The input may be any file, also a pipe or a terminal.
#![allow(clippy::disallowed_types, clippy::disallowed_methods)]

use bytes::Bytes;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::path::Path;

const CHUNK_BYTES: usize = 256 << 10;

pub struct Input {
    reader: Box<dyn Read + Send>,
    /// The size of a regular file.
    pub bytes: Option<u64>,
    chunk_bytes: usize,
}

impl Input {
    /// Each read asks `reader` for `chunk_bytes`.
    pub fn new(reader: impl Read + Send + 'static, bytes: Option<u64>, chunk_bytes: usize) -> Input {
        Input { reader: Box::new(reader), bytes, chunk_bytes }
    }

    /// `-` is stdin.
    ///
    /// # Errors
    /// If the file cannot be opened, or is a directory.
    pub fn open(path: &Path) -> io::Result<Input> {
        if path.as_os_str() == "-" {
            // `io::stdin` takes a file that is not open for reading for an empty one.
            return Ok(Input::new(File::from(io::stdin().as_fd().try_clone_to_owned()?), None, CHUNK_BYTES));
        }
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        if metadata.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        Ok(Input::new(file, metadata.is_file().then_some(metadata.len()), CHUNK_BYTES))
    }

    /// Input that has ended.
    pub fn none() -> Input {
        Input::new(io::empty(), None, CHUNK_BYTES)
    }

    /// Reads the next chunk, as soon as there is any input. The chunk is empty at the end of the input.
    pub async fn next(mut self) -> (Input, io::Result<Bytes>) {
        seedlog_runtime::blocking(move || {
            let mut chunk = vec![0; self.chunk_bytes];
            let read = loop {
                match self.reader.read(&mut chunk) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    read => break read,
                }
            };
            let chunk = read.map(|bytes| {
                chunk.truncate(bytes);
                Bytes::from(chunk)
            });
            (self, chunk)
        })
        .await
    }
}
