//! Log compaction: reads a partition, and builds entries that store it again without its overwritten records. This is
//! the only part of the log that decodes records. See docs/internals/compaction.md for the design.

mod aborted;
mod cleanable;
pub(crate) mod key_map;
mod output;
mod pass;
mod tombstones;

pub use aborted::AbortedStretch;
pub use cleanable::CleanableRecords;
pub use output::CompactionEntry;
pub use pass::{CompactionPass, PassError, PassPlan};
pub use tombstones::TombstoneScan;
