//! Reads the committed entries for a backup. The caller fixes the end of the backup with [`Node::backup_end`], and then
//! calls [`Node::backup_part`] repeatedly until it has reached that index.

use crate::error::ReadError;
use crate::node::Node;
use crate::peer::budget::{self, entries_bytes_max};
use seedlog_runtime::{buggify, clock, select, spawn};
use seedlog_state::checkpoint::CheckpointPieces;
use seedlog_state::entry::Entry;
use std::ops::Range;
use std::time::Duration;

/// The result of one read for a backup.
pub enum BackupPart {
    /// The requested entry has been purged. The log now begins at `next_index`, after this checkpoint.
    Start { next_index: u64, checkpoint: CheckpointPieces },
    /// At least one entry.
    Entries(Vec<Entry>),
}

impl Node {
    /// Returns the index at which a backup ends (exclusive), and whether the leader has confirmed it. A confirmed end
    /// covers all records acknowledged before this call. If no leader responds, the backup ends after the last entry
    /// that this node has applied.
    ///
    /// # Errors
    /// If the node stops, or if the cluster has removed it.
    pub async fn backup_end(&self) -> Result<(u64, bool), ReadError> {
        let (applied, is_confirmed) = match self.linearize().await {
            Ok(applied) => (applied, true),
            Err(error @ ReadError::Stopped(_)) => return Err(error),
            Err(error) if self.monitor().is_removed() => return Err(error),
            Err(_) => (self.progress().now(), false),
        };
        Ok((applied.last.map_or(0, |last| last.index + 1), is_confirmed))
    }

    /// Reads the first entries of `from..end`, as many as fit into one message. `end` must come from
    /// [`Node::backup_end`], so that all of them are committed.
    ///
    /// With `needs_exact_time`, the append time of the first entry is read from the disk. The caller can then use it to
    /// tell two histories apart, even if the entry is blank.
    ///
    /// # Errors
    /// If an entry is damaged and no peer has it, or the node stops.
    pub async fn backup_part(&self, from: u64, end: u64, needs_exact_time: bool) -> Result<BackupPart, String> {
        let store = self.log_store();
        loop {
            let start = store.reader().start();
            if from < start.next_index() {
                return Ok(BackupPart::Start {
                    next_index: start.next_index(),
                    checkpoint: budget::encode_checkpoint(start).await,
                });
            }

            if buggify!("late_read") {
                clock::sleep(Duration::from_millis(300)).await;
            }

            // The read continues if its caller stops waiting, so a task holds the permit until the read ends.
            let permit = self.read_permit().await;
            let node = self.clone();
            let read = spawn(async move { (node.backup_entries(from..end, needs_exact_time).await, permit) });
            let read = read.await.map_err(|ended| ended.to_string())?.0;
            match read {
                Ok(entries) if entries.first().is_some_and(|first| first.id.index == from) => {
                    return Ok(BackupPart::Entries(entries));
                }
                // The entry was purged after the check above. Wait for the new start of the log, and try again.
                Ok(_) => select! {
                    () = store.wait_until_freed(from) => {}
                    reason = self.stopped() => return Err(reason.to_string()),
                },
                Err(_) if store.reader().first_index() > from => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn backup_entries(&self, range: Range<u64>, needs_exact_time: bool) -> Result<Vec<Entry>, String> {
        let store = self.log_store();
        let mut entries = store.log_entries(range, entries_bytes_max()).await.map_err(|error| error.to_string())?;
        if let Some(first) = entries.first_mut().filter(|_| needs_exact_time) {
            self.wait_until_durable(Some(first.id)).await.map_err(|error| error.to_string())?;
            first.time_ms = store.append_time_ms(first.id.index).await.map_err(|error| error.to_string())?;
        }
        Ok(entries)
    }
}
