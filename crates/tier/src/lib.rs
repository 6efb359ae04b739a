//! The bucket of tiered storage. This crate knows neither Raft nor clients: `seedlog-broker` decides what to upload,
//! evict and delete, and `seedlog_state::tier` has the rules and the formats.
//!
//! - `folder.rs`: the names of the files, and the requests for them.
//! - `walk.rs`: follows a partition's links to its objects.
//! - `objects.rs`: reads and searches evicted records, through the caches in `cache.rs`.
//! - `verify.rs`: checks that the bucket has all evicted records.

mod cache;
mod error;
mod folder;
mod objects;
mod verify;
mod walk;

pub use cache::{CachedFolder, LoadedObject};
pub use error::TierError;
pub use folder::Folder;
pub use objects::PartitionObjects;
pub use verify::{Verification, VerifyDepth, verify};
pub use walk::{Stretch, Walk};
