//! A sliding window over a `.store` file, which lets a scan read the file without holding all of it in memory.

use crate::error::ReadError;
use crate::segment::format::{BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, Frame, FrameFault};
use bytes::{Bytes, BytesMut};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

const READ_BYTES: Threshold = Threshold::new(1 << 20, "small_file_blocks", 1000);

/// A failed read.
#[derive(Debug)]
pub(crate) struct FailedRead {
    pub position: u64,
    pub error: io::Error,
}

impl FailedRead {
    pub fn at(self, path: &Path) -> ReadError {
        ReadError::Io { path: path.to_owned(), position: self.position, error: Arc::new(self.error) }
    }
}

/// The buffered part of a store: `bytes`, which starts at `position`. After a failed read, the store appears to end, so
/// the caller must check [`ScanWindow::finish`] for the error.
pub(crate) struct ScanWindow<'a> {
    /// `None` if `bytes` is the whole store.
    file: Option<&'a dyn File>,
    end: u64,
    position: u64,
    bytes: Bytes,
    failed: Option<FailedRead>,
}

impl<'a> ScanWindow<'a> {
    pub fn whole(bytes: &Bytes) -> ScanWindow<'a> {
        ScanWindow { file: None, end: bytes.len() as u64, position: 0, bytes: bytes.clone(), failed: None }
    }

    pub fn of(file: &'a dyn File) -> Result<ScanWindow<'a>, FailedRead> {
        let end = file.len().map_err(|error| FailedRead { position: 0, error })?;
        Ok(ScanWindow { file: Some(file), end, position: 0, bytes: Bytes::new(), failed: None })
    }

    /// The length of the store.
    pub fn end(&self) -> u64 {
        self.end
    }

    pub fn finish(self) -> Result<(), FailedRead> {
        self.failed.map_or(Ok(()), Err)
    }

    pub fn batch_header(&mut self, salt: u64, position: u64) -> Option<BatchHeader> {
        BatchHeader::decode(&self.at(position, BATCH_HEADER_BYTES), salt, position)
    }

    pub fn frame(&mut self, salt: u64, position: u64) -> Result<Frame, FrameFault> {
        match Frame::decode(&self.at(position, FRAME_HEADER_BYTES), salt, position) {
            Err(FrameFault::Short(needed)) => Frame::decode(&self.at(position, needed), salt, position),
            frame => frame,
        }
    }

    /// Whether the store has only zeros from `position` on.
    pub fn only_zeros(&mut self, mut position: u64) -> bool {
        loop {
            let bytes = self.at(position, 1);
            if bytes.is_empty() {
                return true;
            }
            if bytes.iter().any(|byte| *byte != 0) {
                return false;
            }
            position += bytes.len() as u64;
        }
    }

    /// The bytes from `position` on: at least `needed`, unless the store ends earlier.
    fn at(&mut self, position: u64, needed: usize) -> Bytes {
        if position >= self.end || self.failed.is_some() {
            return Bytes::new();
        }

        let rest = (self.end - position) as usize;
        let needed_end = position + needed.min(rest) as u64;
        let held_end = self.position + self.bytes.len() as u64;
        let is_held = self.position <= position && needed_end <= held_end;
        if !is_held && let Some(file) = self.file {
            let mut bytes = BytesMut::zeroed(needed.max(READ_BYTES.get()).min(rest));
            if let Err(error) = file.read_exact_at(&mut bytes, position) {
                self.failed = Some(FailedRead { position, error });
            }
            self.position = position;
            self.bytes = bytes.freeze();
        }
        self.bytes.slice((position - self.position) as usize..)
    }
}
