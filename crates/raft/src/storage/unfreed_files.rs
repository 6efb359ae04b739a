//! Returns the space of removed files to the file system in small steps.
//!
//! Freeing a whole segment at once can delay all syncs on the file system by more than 100 ms, especially with the
//! mount option `discard`. See docs/internals/performance.md.

use seedlog_runtime::disk::File;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two steps. It is longer than a sync, so that no sync waits for more than one step.
pub const STEP_PAUSE: Duration = Duration::from_millis(10);
const STEP_BYTES_MIN: u64 = 1 << 20;
/// A step frees at least one in this many of the waiting bytes, so that the steps keep up with any rate of removals.
const STEPS_PER_BACKLOG: u64 = 256;
/// Further files are freed at once, because each takes a file descriptor.
const FILES_MAX: usize = 64;

/// Removed files that still hold their space, the oldest first. Changing or dropping this value blocks.
#[derive(Default)]
pub struct UnfreedFiles {
    files: VecDeque<UnfreedFile>,
}

struct UnfreedFile {
    file: Arc<dyn File>,
    bytes: u64,
}

impl UnfreedFiles {
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Frees a small file at once, and keeps a large one for [`UnfreedFiles::free_step`].
    pub fn add(&mut self, file: Arc<dyn File>) {
        let bytes = file.len().unwrap_or(0);
        if bytes > STEP_BYTES_MIN && self.files.len() < FILES_MAX {
            self.files.push_back(UnfreedFile { file, bytes });
        }
    }

    /// Frees a part of the oldest file, or the rest of it.
    pub fn free_step(&mut self) {
        let backlog_bytes: u64 = self.files.iter().map(|unfreed| unfreed.bytes).sum();
        let step_bytes = STEP_BYTES_MIN.max(backlog_bytes / STEPS_PER_BACKLOG);

        let Some(oldest) = self.files.front_mut() else { return };
        oldest.bytes = oldest.bytes.saturating_sub(step_bytes);
        // Closing the file also frees it. The writer notices a failing disk.
        if oldest.bytes == 0 || oldest.file.set_len(oldest.bytes).is_err() {
            self.free_oldest();
        }
    }

    pub fn free_oldest(&mut self) {
        self.files.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::{Disk, OpenMode, RealDisk};

    const MIB: u64 = 1 << 20;

    fn sparse_file(bytes: u64) -> Arc<dyn File> {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk.open(&dir.path().join("file"), OpenMode::CreateNew).unwrap();
        file.set_len(bytes).unwrap();
        file
    }

    #[test]
    fn a_file_shrinks_step_by_step_and_is_then_closed() {
        let file = sparse_file(2 * MIB + 5);
        let mut unfreed = UnfreedFiles::default();
        unfreed.add(file.clone());

        for expected_bytes in [MIB + 5, 5] {
            unfreed.free_step();
            assert_eq!(file.len().unwrap(), expected_bytes);
        }
        unfreed.free_step();
        assert!(unfreed.is_empty());
        assert_eq!(Arc::strong_count(&file), 1);
    }

    #[test]
    fn a_large_backlog_takes_larger_steps_and_few_descriptors() {
        let files: Vec<_> = (0..FILES_MAX + 3).map(|_| sparse_file(64 * MIB)).collect();
        let mut unfreed = UnfreedFiles::default();
        for file in &files {
            unfreed.add(file.clone());
        }
        assert_eq!(files.iter().filter(|file| Arc::strong_count(file) > 1).count(), FILES_MAX);

        unfreed.free_step();
        assert_eq!(files[0].len().unwrap(), 48 * MIB);
    }
}
