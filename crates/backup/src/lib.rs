//! Backups of a log with all its topics: [`take`] copies the new entries from a running node, [`verify`] checks a
//! whole backup, and a [`RestorePlan`] writes it as the log of a new node.
//!
//! A backup consists of the committed entries of the Raft log, from which all other state is computed. It does not copy
//! segment files, because they differ between nodes and change in a repair.
//!
//! ```text
//! manifest                           the list of the chunks, and how many of them belong to finished backups
//! 00000000000000004711-9c0ffee5.chunk  the entries from index 4711 on, and the checkpoint before them
//! ```
//!
//! A file never changes, but a small backup adds its entries to the last chunk as a further file. The manifest is
//! replaced after each chunk, so an interrupted backup continues where it stopped. Readers see only the chunks of
//! finished backups.

mod chunk;
mod error;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod gaps;
mod manifest;
mod offsets;
mod restore;
mod revocations;
mod take;
mod target;
mod until;
mod verify;

pub use error::Error;
pub use gaps::missed_between;
pub use offsets::PartitionRange;
pub use restore::{RestorePlan, RestoreSummary, RestoredAccess, plan, plan_with};
pub use revocations::Revocations;
pub use take::{BackupSummary, take};
pub use target::Target;
#[cfg(feature = "s3")]
pub use target::s3::S3Bucket;
pub use until::RestorePoint;
pub use verify::{VerifiedBackup, VerifiedTopic, verify};
