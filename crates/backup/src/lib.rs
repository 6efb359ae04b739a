//! Backups of a log with all its topics: [`take`] copies the new entries from a running node, [`verify`] checks a
//! whole backup, and a [`Plan`] writes it as the log of a new node.
//!
//! A backup has the committed entries of the Raft log, because all other state is computed from them. Segment files
//! would not do: they differ between the nodes, and after a repair.
//!
//! ```text
//! manifest                           the list of the chunks, and how many of them belong to finished backups
//! 00000000000000004711-9c0ffee5.chunk  the entries from index 4711 on, and the checkpoint before them
//! ```
//!
//! A chunk never changes. The manifest is replaced after each chunk, so an interrupted backup continues where it
//! stopped. Readers see only the chunks of finished backups.

mod chunk;
mod error;
mod gaps;
mod manifest;
mod offsets;
mod restore;
mod take;
mod target;
mod until;
mod verify;

pub use error::Error;
pub use offsets::Offsets;
pub use restore::{Plan, Restored, plan};
pub use take::{Taken, take};
pub use target::Target;
pub use until::Until;
pub use verify::{Verified, VerifiedTopic, verify};
