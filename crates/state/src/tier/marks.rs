//! Marks delay the deletion of objects, and reveal other clusters that use the same folder.
//!
//! A mark is a file in the bucket with the trim points of one moment. A restored or copied cluster continues in the
//! folder of its source, and may need objects that the source has trimmed. So a leader deletes only what a mark of its
//! own has shown as trimmed for the whole delay, and nothing while the bucket has a mark that its state does not know.

use super::Tier;
use crate::codec;
use crate::entry::crc32c;
use crate::retention::EntryAges;
use crate::topics::{PartitionId, Topics};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const VERSION: u8 = 1;

/// Random.
pub type MarkId = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "TierMark")]
pub struct Mark {
    pub id: MarkId,
    /// The index of the entry that announced it. `None` after a claim: the mark is known, but allows no deletion.
    pub index: Option<u64>,
}

impl Mark {
    pub fn has_age(&self, ages: &EntryAges, age_ms: u64) -> bool {
        self.index.is_some_and(|index| index < ages.aged_index(age_ms))
    }
}

/// The content of a mark. What it shows as deleted stays deleted, so even a deposed leader can act on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrimPoints {
    next_partition_id: PartitionId,
    first_offsets: BTreeMap<PartitionId, u64>,
}

impl TrimPoints {
    pub fn of(topics: &Topics) -> TrimPoints {
        let first_offsets = topics.partitions().map(|it| (it.id, it.first_offset)).collect();
        TrimPoints { next_partition_id: topics.next_id(), first_offsets }
    }

    /// Whether all records of the partition before `end_offset` were trimmed, or deleted with their topic.
    pub fn is_deleted(&self, partition: PartitionId, end_offset: u64) -> bool {
        match self.first_offsets.get(&partition) {
            Some(first_offset) => end_offset <= *first_offset,
            None => partition < self.next_partition_id,
        }
    }

    /// ```text
    /// | version u8 | id and trim points in postcard's encoding | CRC-32C of all that u32 |
    /// ```
    pub fn encode(&self, id: MarkId) -> Vec<u8> {
        let mut out = vec![VERSION];
        codec::append(&mut out, &(id, self));
        out.extend(crc32c(&out).to_le_bytes());
        out
    }

    /// `None` if the bytes are damaged, or belong to another mark.
    pub fn decode(bytes: &[u8], id: MarkId) -> Option<TrimPoints> {
        let (covered, _) = bytes.split_last_chunk().filter(|(covered, crc)| crc32c(covered).to_le_bytes() == **crc)?;
        let (found_id, points): (MarkId, TrimPoints) = codec::decode(covered.strip_prefix(&[VERSION])?)?;
        (found_id == id).then_some(points)
    }
}

impl Tier {
    /// The index after the newest announcement that has an age.
    pub(crate) fn marked_end(&self) -> u64 {
        self.marks.last().and_then(|mark| mark.index).map_or(0, |index| index.saturating_add(1))
    }

    /// The marks among `stored` that another cluster has written.
    pub fn unknown_marks(&self, stored: impl IntoIterator<Item = MarkId>) -> BTreeSet<MarkId> {
        let known: BTreeSet<MarkId> = self.marks.iter().map(|mark| mark.id).collect();
        stored.into_iter().filter(|id| !known.contains(id)).collect()
    }

    /// A claim may be mistaken. The other cluster then has the whole delay to store its next mark.
    pub(super) fn claim(&mut self, url: String, stored: Vec<MarkId>) {
        let Some(folder) = &mut self.folder else { return };
        folder.url = url;
        let ids = self.marks.iter().map(|mark| mark.id).chain(self.unknown_marks(stored));
        self.marks = ids.map(|id| Mark { id, index: None }).collect();
    }
}
