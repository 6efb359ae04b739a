//! Reads entries by index, for Raft. `read/` reads records by offset, and `retention.rs` finds what can be deleted.

use crate::chunk::ChunkReader;
use crate::error::ReadError;
use crate::segment::format::Frame;
use crate::segments::Segments;
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use seedlog_state::entry::Entry;
use seedlog_state::topics::PartitionId;
use std::sync::Arc;

/// Reads all written entries, synced or not. The caller decides up to which entry it reads. All methods may read the
/// disk.
#[derive(Clone)]
pub struct Reader {
    pub(crate) segments: Arc<Segments>,
}

impl Reader {
    /// The entries of `from_index..to_index`: at least one if there is any, and about `bytes_max` bytes of payload at
    /// most. Empty if `from_index` is after the last entry.
    ///
    /// # Errors
    /// [`ReadError::Purged`] if `from_index` is before the first entry. Other errors name the file and the position.
    pub fn entries(&self, from_index: u64, to_index: u64, bytes_max: usize) -> Result<Vec<Entry>, ReadError> {
        let mut out = Vec::new();
        let mut bytes = 0;
        self.visit_frames(from_index, to_index, bytes_max, |frame| {
            bytes += frame.payload.len();
            out.push(frame.into_entry());
            bytes < bytes_max
        })?;
        Ok(out)
    }

    /// Size of all stores, including the zeros written ahead.
    ///
    /// # Errors
    /// If the length of a file cannot be read.
    pub fn bytes(&self) -> Result<u64, ReadError> {
        let table = self.segments.table();
        let closed = &table.segments[..table.segments.len() - 1];
        Ok(closed.iter().map(|segment| segment.bytes).sum::<u64>() + table.active.bytes()?)
    }

    /// The position of the last entry in the newest segment, according to the index. Reads no file.
    pub fn active_bytes(&self) -> u64 {
        let active = &self.segments.table().active;
        active.entry_count().checked_sub(1).map_or(0, |last| active.index.get(last).position)
    }

    /// The approximate size of the next checkpoint on the disk. Reads no file.
    pub fn checkpoint_bytes(&self) -> u64 {
        self.segments.checkpoint_size.bytes()
    }

    /// The approximate length of each store in bytes, the newest first. Reads no file.
    pub fn segment_sizes(&self) -> impl Iterator<Item = u64> {
        let table = self.segments.table();
        let closed = (0..table.segments.len() - 1).rev().map(move |at| table.segments[at].bytes);
        std::iter::once(self.active_bytes()).chain(closed)
    }

    pub fn segment_count(&self) -> usize {
        self.segments.table().segments.len()
    }

    /// Index of the first entry.
    pub fn first_index(&self) -> u64 {
        self.segments.table().first_index()
    }

    /// Index after the last entry written.
    pub fn next_index(&self) -> u64 {
        self.segments.table().next_index()
    }

    /// Offset of the partition's first record whose own entry the log still has. It can be lower than the trim point,
    /// and higher after a relocation.
    pub fn first_offset_kept(&self, partition: PartitionId) -> u64 {
        self.start().outline().state.topics.partition(partition).map_or(0, |before| before.next_offset)
    }

    /// The checkpoint before the first entry.
    pub fn start(&self) -> LazyCheckpoint {
        self.segments.table().first.clone()
    }

    /// [`Reader::start`], decoded. That is slow after a purge, if the state is large.
    pub fn first_checkpoint(&self) -> Checkpoint {
        self.start().decode()
    }

    /// Passes frames to `visit`, in order, until `visit` returns false or `to_index` or the end of the log is reached.
    fn visit_frames(
        &self,
        from_index: u64,
        to_index: u64,
        bytes_hint: usize,
        mut visit: impl FnMut(Frame) -> bool,
    ) -> Result<(), ReadError> {
        let mut index = from_index;
        while index < to_index {
            let Some(segment) = self.segments.find(|segment| segment.first_index <= index)? else {
                return Err(ReadError::Purged { index, first_index: self.first_index() });
            };
            let end = segment.next_index().min(to_index);
            if index >= end {
                return Ok(());
            }

            let mut chunk = ChunkReader::default();
            while index < end {
                let frame = chunk.read_frame(&self.segments, &segment, index, end, bytes_hint)?;
                if !visit(frame) {
                    return Ok(());
                }
                index += 1;
            }
        }
        Ok(())
    }
}
