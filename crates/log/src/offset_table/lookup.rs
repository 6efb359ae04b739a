//! Looks up where a partition ended before a given segment. The answer comes from the offset table in the segment's
//! `.state` file, whose directory and blocks are cached separately.

use super::cache::Cache;
use super::format::{Block, TableDirectory};
use super::row::{OffsetTable, PartitionEnd};
use seedlog_runtime::Mutex;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::File;
use seedlog_state::topics::PartitionId;
use std::cell::LazyCell;
use std::sync::{Arc, MutexGuard};

/// The approximate memory of a partition in a computed table.
const COMPUTED_ROW_BYTES: usize = 128;
const CACHE_BYTES_MAX: Threshold<u64> = Threshold::new(64 << 20, "small_caches", 4 << 10);

/// Identifies one version of a segment's files, so that cached data is not used after they are replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentKey {
    pub first_index: u64,
    /// Changes when the files are replaced.
    pub version: u64,
}

pub(crate) struct OffsetTables(Mutex<Caches>);

struct Caches {
    /// The table of the last segment that the writer began. Its file may not exist yet.
    newest: Option<(SegmentKey, OffsetTable)>,
    /// Tables that were computed from a checkpoint, because their files are damaged.
    computed: Cache<SegmentKey, OffsetTable>,
    directories: Cache<SegmentKey, Arc<TableDirectory>>,
    blocks: Cache<(SegmentKey, usize), Arc<Block>>,
}

impl OffsetTables {
    /// The caches take about 1/64 of `memory_bytes`, and at most 64 MiB, plus a quarter for computed tables.
    pub fn new(memory_bytes: u64) -> OffsetTables {
        let bytes = (memory_bytes / 64).min(CACHE_BYTES_MAX.get()) as usize;
        OffsetTables(Mutex::new(Caches {
            newest: None,
            computed: Cache::new(bytes / 4),
            directories: Cache::new(bytes / 4),
            blocks: Cache::new(bytes * 3 / 4),
        }))
    }

    pub fn set_newest(&self, key: SegmentKey, table: OffsetTable) {
        self.caches().newest = Some((key, table));
    }

    pub fn insert_computed(&self, key: SegmentKey, table: OffsetTable) {
        let bytes = table.topics.partitions().len() * COMPUTED_ROW_BYTES;
        self.caches().computed.insert(key, table, bytes);
    }

    /// Returns the end of the partition before the segment `key`. On a cache miss, calls `open` to get the segment's
    /// `.state` file, and returns `None` if that is missing or damaged.
    pub fn end(
        &self,
        key: SegmentKey,
        partition: PartitionId,
        open: impl FnOnce() -> Option<Arc<dyn File>>,
    ) -> Option<PartitionEnd> {
        let mut caches = self.caches();
        if let Some((_, newest)) = caches.newest.as_ref().filter(|(newest, _)| *newest == key) {
            return Some(newest.end(partition));
        }
        if let Some(computed) = caches.computed.get(key) {
            return Some(computed.end(partition));
        }
        let directory = caches.directories.get(key);
        let block = directory.as_ref().and_then(|directory| caches.blocks.get((key, directory.block_of(partition))));
        // Other lookups must not wait for the disk.
        drop(caches);

        let file = LazyCell::new(open);
        let directory = directory.or_else(|| {
            let read = TableDirectory::read(file.as_deref()?).filter(|read| read.first_index == key.first_index)?;
            let bytes = read.bytes();
            Some(self.caches().directories.insert(key, read.into(), bytes))
        })?;
        let block = block.or_else(|| {
            let number = directory.block_of(partition);
            let read = directory.read_block(file.as_deref()?, number)?;
            let bytes = read.bytes();
            Some(self.caches().blocks.insert((key, number), read.into(), bytes))
        })?;
        Some(directory.end(&block, partition))
    }

    fn caches(&self) -> MutexGuard<'_, Caches> {
        self.0.lock()
    }
}
