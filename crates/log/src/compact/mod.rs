//! Log compaction by key: reads a partition, and builds the entries that store it again without its overwritten records.
//! This is the only part of the log that looks at records. docs/internals/compaction.md has the design.

mod aborted;
mod cleanable;
pub(crate) mod key_map;
mod output;
mod pass;

pub use aborted::AbortedStretch;
pub use cleanable::Cleanable;
pub use output::CompactionEntry;
pub use pass::{Pass, PassError, PassPlan};
