//! The settings of a log, and the segment sizes that follow from them.

use crate::identity::Identity;

/// Each segment stores a checkpoint. A segment should be this many times larger, so that checkpoints cost little.
pub const CHECKPOINTS_PER_SEGMENT: u64 = 8;

/// Settings of a log. All sizes can change from start to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The writer opens a new segment before a segment exceeds this size. A single batch that is larger gets a segment
    /// of its own. At most 4 GiB.
    pub segment_bytes_max: u64,
    /// A segment contains at most this many entries. Each entry takes 16 bytes in the index.
    pub index_rows_max: u32,
    /// With a large state, a segment may exceed the two limits above until it is [`CHECKPOINTS_PER_SEGMENT`] times the
    /// size of a checkpoint, but only up to this size. At most 4 GiB. 0 disables this growth.
    pub grown_segment_bytes_max: u64,
    /// The writer does not wait for a checkpoint of this size or more. Its caller must then finish
    /// [`Writer::take_deferred`](crate::Writer::take_deferred) on another thread.
    pub deferred_checkpoint_bytes_min: u64,
    /// Number of zeros that the writer writes ahead of small batches, so that a sync need not also save a new file
    /// length. 0 turns this off.
    pub prewrite_bytes: u64,
    /// Recovery scans the newest segments up to this size. It always scans the last two segments, and everything from
    /// the last entry that is known to be committed. Older segments are checked when they are read. A scan takes more
    /// than a second of processor time per GiB, even if the files are in the page cache.
    pub start_check_bytes_max: u64,
    /// The node's memory. Recovery and repair hold up to two whole stores, so recovery refuses a store that takes more
    /// than two fifths of it.
    pub memory_bytes: u64,
    /// The maximum number of closed segments that stay open. Each one takes a file descriptor and a memory map. Their
    /// indexes take at most a sixteenth of `memory_bytes`.
    pub open_segments_max: usize,
    /// Whether to create the log if the directory has none. False if there was a log before: it is lost then, and a new
    /// log would lack entries that the node has acknowledged.
    pub create: bool,
    /// Part of the checksums of new segments. Producers must not be able to guess it, so that no record can look like a
    /// batch. Each start can use another value.
    pub salt: u64,
    /// The node that owns the log. Each store names its owner, and recovery refuses stores of another node. The default
    /// accepts the stores of every node.
    pub owner: Identity,
}

impl Config {
    /// The size of a full segment while a checkpoint has `checkpoint_bytes`.
    pub fn segment_bytes(&self, checkpoint_bytes: u64) -> u64 {
        self.segment_bytes_max.max(self.grown_bytes(checkpoint_bytes))
    }

    pub(crate) fn grown_bytes(&self, checkpoint_bytes: u64) -> u64 {
        (CHECKPOINTS_PER_SEGMENT * checkpoint_bytes).min(self.grown_segment_bytes_max)
    }

    /// The minimum number of bytes that closing a segment early must free to be worthwhile. Doing so costs two
    /// checkpoints: one for the next segment, and one for the purge.
    pub fn worth_freeing_bytes(&self, checkpoint_bytes: u64) -> u64 {
        (self.segment_bytes_max / 2).min(1 << 20).max(2 * checkpoint_bytes)
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            segment_bytes_max: 64 << 20,
            index_rows_max: 1 << 16,
            grown_segment_bytes_max: 0,
            deferred_checkpoint_bytes_min: u64::MAX,
            prewrite_bytes: 256 << 10,
            start_check_bytes_max: 128 << 20,
            memory_bytes: u64::MAX,
            open_segments_max: 1024,
            create: true,
            salt: 0,
            owner: Identity::default(),
        }
    }
}
