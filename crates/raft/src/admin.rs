//! Commands and questions of an administrator, except trim (`trim.rs`).

use crate::error::{ProduceError, ReadError};
use crate::monitor::Monitor;
use crate::partition::Partition;
use crate::storage::applied::Applied;
use seedlog_log::{Command, Fence, LastBatch, Outcome, Retention};
use seedlog_runtime::blocking;

/// The state of the log, confirmed by the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Description {
    pub first_offset: u64,
    pub next_offset: u64,
    /// Append time of the last entry, milliseconds since 1970.
    pub last_time_ms: u64,
    pub fence: Fence,
    pub retention: Retention,
    /// How many producers the log remembers.
    pub producers: usize,
    /// The number of segments on this node.
    pub segments: usize,
    /// The size of all store files on this node, including space that is allocated in advance.
    pub bytes: u64,
}

/// What the log takes on this node's disk, and what is left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUse {
    pub segments: usize,
    /// The size of all store files, including space that is allocated in advance.
    pub bytes: u64,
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
        let (reader, space) = (self.node.log_store().reader().clone(), self.node.disk_space().clone());
        let (segments, bytes, free_bytes) =
            blocking(move || (reader.segments(), reader.bytes(), space.measure())).await;
        let (reserved_bytes, reserve_bytes) =
            (self.node.disk_space().reserved_bytes(), self.node.config().reserve_bytes);
        Ok(DiskUse { segments, bytes: bytes?, free_bytes, reserved_bytes, reserve_bytes })
    }

    /// Whether the disk has no space for the largest batch beside the reserve.
    pub fn is_disk_full(&self) -> bool {
        let config = self.node.config();
        self.disk_free_bytes()
            .is_some_and(|free| free.saturating_sub(config.reserve_bytes) < config.produce_bytes_max as u64)
    }

    /// The free space of the data directory's file system. `None` if the file system does not report it, or if the disk
    /// is stalled.
    pub fn disk_free_bytes(&self) -> Option<u64> {
        self.node.disk_space().recent()
    }
}

impl Partition {
    /// Sets the fence. The log refuses producers with an older token, and if `fence.required`, producers without a
    /// token.
    ///
    /// # Errors
    /// [`seedlog_log::Refusal::Fenced`] if the log already has a newer token.
    pub async fn fence(&self, fence: Fence) -> Result<Fence, ProduceError> {
        match self.node.submit_command(Command::Fence(fence)).await? {
            Outcome::Fenced(fence) => Ok(fence),
            other => unreachable!("a fence was proposed, and its entry was applied as {other:?}"),
        }
    }

    /// Sets the retention limits. The leader trims the records that exceed them.
    ///
    /// # Errors
    /// If the command was not committed.
    pub async fn set_retention(&self, retention: Retention) -> Result<Retention, ProduceError> {
        match self.node.submit_command(Command::SetRetention(retention)).await? {
            Outcome::RetentionSet(retention) => Ok(retention),
            other => unreachable!("a retention was proposed, and its entry was applied as {other:?}"),
        }
    }

    /// For how many milliseconds the leaders have counted the age of records, as far as this node has applied the log.
    pub fn counted_ms(&self) -> u64 {
        self.node.shared_state().lock().expect("no holder panics").state.ages.counted_ms()
    }

    /// The last batch of a producer, if the log remembers the producer. Includes all batches that were acknowledged
    /// before this call.
    ///
    /// # Errors
    /// As [`Partition::describe`].
    pub async fn producer(&self, id: &str) -> Result<Option<LastBatch>, ReadError> {
        self.node.linearize().await?;
        Ok(self.node.shared_state().lock().expect("no holder panics").state.producers.last(id.as_bytes()))
    }

    /// # Errors
    /// If there is no leader, or no majority answers the leader.
    pub async fn describe(&self) -> Result<Description, ReadError> {
        let Applied { first_offset, next_offset, time_ms, fence, retention, producers, .. } =
            self.node.linearize().await?;
        let DiskUse { segments, bytes, .. } = self.node.monitor().disk_use().await?;
        Ok(Description {
            first_offset,
            next_offset,
            last_time_ms: time_ms,
            fence,
            retention,
            producers,
            segments,
            bytes,
        })
    }
}
