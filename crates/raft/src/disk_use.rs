//! How much of the disk the log takes.

use crate::error::ReadError;
use crate::monitor::Monitor;
use seedlog_runtime::blocking;

/// What the log takes on this node's disk, and what is left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUse {
    pub segments: usize,
    /// The size of all store files, including space that is allocated in advance.
    pub bytes: u64,
    /// Without the space for two checkpoints.
    pub free_bytes: u64,
    /// Reserved for entries that are not written yet.
    pub reserved_bytes: u64,
    /// Clients get no more records written when less than this is free.
    pub reserve_bytes: u64,
}

impl Monitor {
    /// # Errors
    /// If the length of a file cannot be read.
    pub async fn disk_use(&self) -> Result<DiskUse, ReadError> {
        let reader = self.node.log_store().reader().clone();
        let space = self.node.disk_space().clone();
        let turn = self.node.group.process.measuring.clone().lock_owned().await;
        let (segments, bytes, free_bytes, _) =
            blocking(move || (reader.segments(), reader.bytes(), space.measure(), turn)).await;
        let reserved_bytes = self.node.disk_space().reserved_bytes();
        let reserve_bytes = self.node.disk_space().reserve_bytes();
        Ok(DiskUse { segments, bytes: bytes?, free_bytes, reserved_bytes, reserve_bytes })
    }

    /// The free space in bytes below which this node refuses records.
    pub fn reserve_bytes(&self) -> u64 {
        self.node.disk_space().reserve_bytes()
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
        self.node.disk_space().recent()
    }
}
