//! The rules for entries that store records again: relocation frees old segments, and compaction also drops overwritten
//! records. Extents say where such records are now.

pub(crate) mod compaction;
pub(crate) mod extents;
pub(crate) mod relocation;

pub use compaction::{CompactionState, CompactionSummary, PassEnd, WaitingTombstones};
pub use extents::{Extent, ExtentSpan, Extents, PartitionLocation};
pub use relocation::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, RELOCATION_TARGET_BYTES_MIN, Relocation};
