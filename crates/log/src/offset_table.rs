//! The offset table of a segment says where each partition stood when the segment began. It is a part of the segment's
//! `.state` file. The log keeps the last used tables in memory.

use crate::state::partition::{PartitionId, PartitionState};
use crate::state::topics::Topics;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Holds 19 tables of 10,000 partitions, which is enough for a binary search over 100,000 segments.
const CACHE_BYTES_MAX: usize = 6 << 20;

pub(crate) struct OffsetTable {
    /// Sorted by id.
    ends: Vec<(PartitionId, End)>,
    next_id: PartitionId,
}

/// All numbers only grow from segment to segment: they are 0 before the partition is created, and the largest possible
/// ones after it is deleted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End {
    pub next_offset: u64,
    pub appended_bytes: u64,
    pub timestamp_ms_max: u64,
}

impl OffsetTable {
    pub fn of(topics: &Topics) -> OffsetTable {
        let ends =
            topics.partitions().map(|&PartitionState { id, next_offset, appended_bytes, timestamp_ms_max, .. }| {
                (id, End { next_offset, appended_bytes, timestamp_ms_max })
            });
        OffsetTable { ends: ends.collect(), next_id: topics.next_id() }
    }

    pub fn end(&self, partition: PartitionId) -> End {
        let absent = if partition < self.next_id { u64::MAX } else { 0 };
        match self.ends.binary_search_by_key(&partition, |(id, _)| *id) {
            Ok(at) => self.ends[at].1,
            Err(_) => End { next_offset: absent, appended_bytes: absent, timestamp_ms_max: absent },
        }
    }

    /// With the table's place in the cache.
    fn bytes(&self) -> usize {
        256 + size_of_val(&self.ends[..])
    }
}

/// The first index of a segment, and the version of its files.
pub(crate) type Key = (u64, u64);

#[derive(Default)]
pub(crate) struct OffsetTables {
    /// Each table has the number of its last use.
    tables: BTreeMap<Key, (u64, Arc<OffsetTable>)>,
    uses: u64,
    bytes: usize,
}

impl OffsetTables {
    pub fn get(&mut self, key: Key) -> Option<Arc<OffsetTable>> {
        let (used, table) = self.tables.get_mut(&key)?;
        self.uses += 1;
        *used = self.uses;
        Some(table.clone())
    }

    pub fn insert(&mut self, key: Key, table: OffsetTable) -> Arc<OffsetTable> {
        self.remove(key);
        self.bytes += table.bytes();
        while self.bytes > CACHE_BYTES_MAX
            && let Some((&oldest, _)) = self.tables.iter().min_by_key(|(_, (used, _))| *used)
        {
            self.remove(oldest);
        }
        self.uses += 1;
        self.tables.entry(key).or_insert((self.uses, Arc::new(table))).1.clone()
    }

    fn remove(&mut self, key: Key) {
        self.bytes -= self.tables.remove(&key).map_or(0, |(_, table)| table.bytes());
    }
}
