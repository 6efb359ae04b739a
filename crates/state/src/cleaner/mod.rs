//! The rules for entries that store records again: relocation frees old segments, and compaction also drops overwritten
//! records. Extents say where such records are now. An erasure relocates to remove deleted records from the disks.

pub(crate) mod compaction;
pub(crate) mod erasure;
pub(crate) mod extents;
pub(crate) mod relocation;

pub use compaction::{CompactionState, CompactionSummary, PassEnd, WaitingTombstones};
pub use erasure::{Deletions, ErasureChange, Erasures, LogStart, RunningErasure};
pub use extents::{Extent, ExtentSpan, Extents, PartitionLocation};
pub use relocation::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, RELOCATION_TARGET_BYTES_MIN, Relocation};
