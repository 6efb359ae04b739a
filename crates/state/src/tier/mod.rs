//! What the state machine knows about tiered storage. docs/internals/tiering.md has the design.
//!
//! The leader uploads the records of a tiered partition to a bucket, as *objects*. Later it *evicts* them: they leave
//! the log as if they were trimmed, but clients can still read them. The index is in the objects (`links.rs`), so the
//! state has only a few links for each partition. `marks.rs` decides when trimmed objects may be deleted.

mod links;
mod marks;
#[cfg(test)]
mod tests;

pub use links::{HEAD_BYTES_MAX, Link, ObjectHead, ObjectInfo};
pub use marks::{Mark, MarkId, TrimPoints};

use crate::topics::{PartitionId, Topics};
use serde::{Deserialize, Serialize};

/// The part of the state that concerns the whole bucket.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Tier {
    /// `None` until tiering is enabled for the first time.
    pub folder: Option<FolderLocation>,
    /// The marks that this cluster knows, the oldest first.
    pub marks: Vec<Mark>,
}

/// Where the objects of a cluster are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderLocation {
    /// The setting `tier` of the nodes that may write to the folder.
    pub url: String,
    /// Random, so that unrelated clusters can share a bucket.
    pub id: [u8; 16],
}

/// The part of a partition that only the bucket has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Evicted {
    /// The offset after the last evicted record. 0 if there is none.
    pub end: u64,
    /// An estimate, like [`PartitionState::kept_bytes`](crate::topics::PartitionState::kept_bytes).
    pub bytes: u64,
}

/// A command of tiered storage. The parts whose conditions no longer hold have no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierChange {
    /// Sets the folder, unless there is one.
    Begin(FolderLocation),
    Add(Vec<Upload>),
    Evict(Vec<Eviction>),
    /// Forgets the objects of a partition that are not evicted, because one is lost. The leader uploads them again.
    Rewind {
        partition: PartitionId,
        newest: ObjectInfo,
    },
    /// Removes the records before each offset from a log that lacks them; see [`Topics::give_up`].
    GiveUp(Vec<(PartitionId, u64)>),
    /// Announces a mark before the leader stores it.
    Mark(MarkId),
    /// Forgets the marks before this one, which the leader has deleted.
    ForgetMarksBefore(MarkId),
    /// An operator says that no other cluster uses the folder, which is now at `url` and has these marks.
    Claim {
        url: String,
        marks: Vec<MarkId>,
    },
}

/// Consecutive objects of a partition that the leader has stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    pub partition: PartitionId,
    /// The partition's newest object when the records were read.
    pub previous: Option<ObjectInfo>,
    /// The [revision](crate::cleaner::CompactionState::revision) at which the records were read.
    pub revision: u64,
    pub objects: Link,
}

/// Consecutive objects of a partition that the leader has found in the bucket again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Eviction {
    pub partition: PartitionId,
    pub objects: Vec<Link>,
}

/// The checkpoint's section. The types of its section `Topics` are released, so their tiered fields are stored here.
#[derive(Serialize, Deserialize)]
pub(crate) struct TierSection {
    pub tier: Tier,
    pub partitions: Vec<(PartitionId, Evicted, Vec<Link>)>,
}

impl TierChange {
    /// Whether the change can make segments unnecessary.
    pub fn frees_space(&self) -> bool {
        matches!(self, TierChange::Evict(_) | TierChange::GiveUp(_))
    }
}

impl Tier {
    pub(crate) fn apply(&mut self, change: TierChange, topics: &mut Topics, index: u64) {
        match change {
            TierChange::Begin(folder) => _ = self.folder.get_or_insert(folder),
            TierChange::Add(uploads) => uploads.into_iter().for_each(|upload| topics.add_objects(upload)),
            TierChange::Evict(evictions) => evictions.into_iter().for_each(|eviction| topics.evict(eviction)),
            TierChange::Rewind { partition, newest } => topics.rewind(partition, newest),
            TierChange::GiveUp(ends) => ends.into_iter().for_each(|(id, offset)| topics.give_up(id, offset)),
            TierChange::Mark(id) => self.marks.push(Mark { id, index: Some(index) }),
            TierChange::ForgetMarksBefore(id) => {
                let count = self.marks.iter().position(|mark| mark.id == id).unwrap_or(0);
                self.marks.drain(..count);
            }
            TierChange::Claim { url, marks } => self.claim(url, marks),
        }
    }
}
