//! Reports the disk usage of the log and the remaining free space. The *reserve* is the space that records must leave
//! free, so that a full node can still vote and delete records; see `storage/reserve.rs`.

use crate::error::ReadError;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::storage::reserve::WritePurpose;
use seedlog_api::raft_v1::NoSpace;
use seedlog_runtime::blocking;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;

/// What the log takes on this node's disk, and what is left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUse {
    pub segments: usize,
    /// The size of all store files, including space that is allocated in advance.
    pub bytes: u64,
    /// The free space of the file system, less the space set aside for two checkpoints.
    pub free_bytes: u64,
    /// Reserved for entries that are not written yet.
    pub reserved_bytes: u64,
    /// The size of the reserve: records are refused when less than this is free.
    pub reserve_bytes: u64,
}

impl Monitor {
    /// Measures the log and the free space on a blocking thread.
    ///
    /// # Errors
    /// If the length of a file cannot be read.
    pub async fn disk_use(&self) -> Result<DiskUse, ReadError> {
        let reader = self.node.log_reader().clone();
        let space = self.node.disk_space().clone();
        let guard = self.node.group.process.measuring.clone().lock_owned().await;
        let (segments, bytes, free_bytes, _) =
            blocking(move || (reader.segment_count(), reader.bytes(), space.measure(), guard)).await;
        let reserved_bytes = self.node.disk_space().reserved_bytes();
        let reserve_bytes = self.node.disk_space().reserve_bytes();
        Ok(DiskUse { segments, bytes: bytes?, free_bytes, reserved_bytes, reserve_bytes })
    }

    /// The free space in bytes below which this node refuses records.
    pub fn reserve_bytes(&self) -> u64 {
        self.node.disk_space().reserve_bytes()
    }

    /// The size of all segments of this node's log.
    pub fn log_bytes(&self) -> u64 {
        self.node.log_reader().segment_sizes().sum()
    }

    /// The bytes that relocation needs to move the oldest segment on a full disk.
    pub fn relocation_room_bytes(&self) -> u64 {
        self.node.disk_space().relocation_room_bytes()
    }

    /// The size in bytes at which the log begins a new segment. It grows with the checkpoints.
    pub fn segment_bytes(&self) -> u64 {
        self.node.config().log.segment_bytes(self.checkpoint_bytes())
    }

    /// The followers that have reported a full disk to this leader, by node id.
    pub fn full_followers(&self) -> BTreeMap<NodeId, NoSpace> {
        self.node.peers().contact().full_followers()
    }

    /// Whether the disk has no space for the largest batch beside the reserve.
    pub fn is_disk_full(&self) -> bool {
        let config = self.node.config();
        self.disk_free_bytes().is_some_and(|free| {
            free.saturating_sub(self.node.disk_space().reserve_bytes()) < config.produce_bytes_max as u64
        })
    }

    /// The free space of the data directory's file system. `None` if the file system does not report it, or if the disk
    /// is stalled.
    pub fn disk_free_bytes(&self) -> Option<u64> {
        self.node.disk_space().recent_free_bytes()
    }
}

/// How many more bytes the cluster can commit, given the disks of the leader and of the followers that it needs for a
/// majority.
pub struct QuorumDiskRoom {
    /// The room outside the reserve.
    pub room_bytes: u64,
    /// The room for entries that free space, which may use a part of the reserve.
    pub freeing_room_bytes: u64,
    /// Whether a disk is too full for further records.
    pub is_full: bool,
}

impl QuorumDiskRoom {
    /// Computes the room from the last measurement of `node`'s disk and the reports of its followers.
    pub fn of(node: &Node) -> QuorumDiskRoom {
        let monitor = node.monitor();
        let reserve_bytes = node.disk_space().reserve_bytes();
        let free_bytes = monitor.disk_free_bytes().unwrap_or(u64::MAX);
        let freeing_room_bytes = WritePurpose::Freeing.room_bytes(free_bytes, reserve_bytes);

        let Some(follower) = monitor.blocked_by_full_disks() else {
            let room_bytes = free_bytes.saturating_sub(reserve_bytes);
            return QuorumDiskRoom { room_bytes, freeing_room_bytes, is_full: monitor.is_disk_full() };
        };
        let follower_room_bytes = WritePurpose::Freeing.room_bytes(follower.free_bytes, follower.reserve_bytes);
        QuorumDiskRoom { room_bytes: 0, freeing_room_bytes: freeing_room_bytes.min(follower_room_bytes), is_full: true }
    }
}
