//! The replicated state of a share group (KIP-932), which the code calls a *queue*. Needs level 7.
//!
//! A queue has its members, and for each partition a start offset in [`Group::offsets`] and a [`Window`]. Locks exist
//! only in the leader's memory. An offset commit from outside the group resets the partitions that it names.

mod change;
mod settings;
mod window;

pub use change::{Mark, QueueChange, Verdict};
pub use settings::{OffsetReset, QueueKey, QueueSettings, SettingsChange, SettingsTable};
pub use window::{RecordState, WINDOW_RECORDS_MAX, Window};

use super::{Group, Groups, Members};
use crate::codec;
use crate::topics::{PartitionId, PartitionState, Topics};
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

pub const QUEUE_MEMBERS_MAX: usize = 1000;
/// Upper bounds for the fixed overhead in a checkpoint.
const QUEUE_BYTES: usize = 64;
const MEMBER_BYTES: usize = 16;
const NAME_BYTES: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Queue {
    /// Grows whenever the partitions of a member may have changed. All members have this epoch.
    pub epoch: u32,
    pub version: QueueVersion,
    #[serde(with = "codec::map")]
    pub members: OrdMap<Arc<str>, Arc<QueueMember>>,
    /// The topics that the group has begun to read. Their further partitions start at their first record.
    topics: Arc<BTreeSet<String>>,
    /// The bytes of each [`Window`] that has any.
    #[serde(with = "codec::map")]
    windows: OrdMap<PartitionId, Vec<u8>>,
    /// Reserved for the windows, so that no settlement exceeds a limit.
    window_bytes: usize,
    pub counts: QueueCounts,
}

/// Changes when the group is created or reset, which voids all locks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct QueueVersion {
    created_index: u64,
    resets: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct QueueMember {
    pub client_id: String,
    pub client_host: String,
    pub rack_id: Option<String>,
    pub topics: BTreeSet<String>,
}

/// Numbers of records since the group was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct QueueCounts {
    /// Each failed delivery after which the record became available again.
    pub redelivered: u64,
    pub given_up: u64,
    /// Deleted from the topic before they were finished. Only a settlement counts them; see [`Group::trimmed_jobs`].
    trimmed: u64,
}

impl QueueMember {
    fn bytes(&self, id: &str) -> usize {
        let texts = id.len() + self.client_id.len() + self.client_host.len();
        MEMBER_BYTES + texts + self.rack_id.as_ref().map_or(0, String::len) + names_bytes(&self.topics)
    }
}

fn names_bytes(names: &BTreeSet<String>) -> usize {
    names.iter().map(|name| NAME_BYTES + name.len()).sum()
}

impl Queue {
    /// An upper bound for the size in a checkpoint.
    pub fn bytes(&self) -> usize {
        let members: usize = self.members.iter().map(|(id, member)| member.bytes(id)).sum();
        (QUEUE_BYTES + members + names_bytes(&self.topics)).saturating_add(self.window_bytes)
    }

    /// The partitions in which a record has been delivered after the start offset.
    pub fn begun_partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.windows.keys().copied()
    }

    /// The number of records that wait for their dead letter.
    pub fn letters_due(&self) -> usize {
        self.windows.values().flatten().filter(|byte| RecordState::of(**byte).is_letter_due()).count()
    }

    /// Forgets the progress in a partition whose start offset is set anew or removed.
    pub(super) fn reset(&mut self, partition: PartitionId, removed_topic: Option<&str>) {
        self.version.resets = self.version.resets.wrapping_add(1);
        self.windows.remove(&partition);
        if let Some(name) = removed_topic.filter(|name| self.topics.contains(*name)) {
            Arc::make_mut(&mut self.topics).remove(name);
        }
    }

    pub(super) fn remove_partition(&mut self, partition: PartitionId) {
        self.windows.remove(&partition);
        self.epoch = next_epoch(self.epoch);
    }
}

/// Kafka's epochs are positive numbers of 31 bits.
fn next_epoch(epoch: u32) -> u32 {
    epoch % i32::MAX.cast_unsigned() + 1
}

impl Groups {
    /// The group `name` and its queue, if it is a share group.
    pub fn queue(&self, name: &str) -> Option<(&Group, &Queue)> {
        let group = self.get(name)?;
        Some((group, group.members.queue()?))
    }
}

impl Group {
    /// The progress of a share group in a partition, after its trims. `None` if the group has no start offset there.
    pub fn window(&self, partition: &PartitionState) -> Option<Window> {
        let mut window = self.stored_window(partition.id)?;
        window.advance(partition.first_offset);
        Some(window)
    }

    /// The records that were deleted before a share group had finished them, also since its last settlement.
    pub fn trimmed_jobs(&self, topics: &Topics) -> u64 {
        let settled = self.members.queue().map_or(0, |queue| queue.counts.trimmed);
        let since_settlement = |id| Some(self.stored_window(id)?.advance(topics.partition(id)?.first_offset));
        self.offsets.keys().copied().filter_map(since_settlement).fold(settled, u64::saturating_add)
    }

    fn stored_window(&self, partition: PartitionId) -> Option<Window> {
        let bytes = self.members.queue()?.windows.get(&partition).cloned().unwrap_or_default();
        Some(Window::new(self.offsets.get(&partition)?.offset.try_into().unwrap_or(0), bytes))
    }

    pub(super) fn queue_mut(&mut self) -> Option<&mut Queue> {
        if let Members::Share(queue) = &mut self.members { Some(Arc::make_mut(queue)) } else { None }
    }
}
