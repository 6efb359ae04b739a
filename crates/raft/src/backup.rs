//! Reads the committed entries for a backup.

use crate::error::ReadError;
use crate::node::Node;
use crate::peer::budget::{self, entries_bytes_max};
use seedlog_runtime::{select, spawn};
use seedlog_state::checkpoint::Pieces;
use seedlog_state::entry::Entry;
use std::ops::Range;

/// What a backup gets next.
pub enum BackupPart {
    /// The log no longer has the entry: it begins after this checkpoint.
    Start { next_index: u64, checkpoint: Pieces },
    /// At least one entry.
    Entries(Vec<Entry>),
}

impl Node {
    /// The index after the last entry that a backup gets, and whether the leader has confirmed that the entries before
    /// it include all records that were acknowledged before this call. Without a leader, the backup gets what this node
    /// has applied.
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

    /// Entries of `from..end` from its start on. `end` must come from [`Node::backup_end`], so that all of them are
    /// committed. With `is_compared`, the first entry has its exact append time, which tells two histories apart even
    /// if the entry is blank.
    ///
    /// # Errors
    /// If an entry is damaged and no peer has it, or the node stops.
    pub async fn backup_part(&self, from: u64, end: u64, is_compared: bool) -> Result<BackupPart, String> {
        let store = self.log_store();
        loop {
            let start = store.reader().first_checkpoint();
            if from < start.next_index() {
                return Ok(BackupPart::Start {
                    next_index: start.next_index(),
                    checkpoint: budget::pieces(start).await,
                });
            }

            // The read continues if its caller stops waiting, so a task holds the permit until the read ends.
            let permit = self.read_permit().await;
            let node = self.clone();
            let read = spawn(async move { (node.backup_entries(from..end, is_compared).await, permit) });
            let read = read.await.map_err(|ended| ended.to_string())?.0;
            match read {
                Ok(entries) if entries.first().is_some_and(|first| first.id.index == from) => {
                    return Ok(BackupPart::Entries(entries));
                }
                // A trim has removed the entry since the look at the start.
                Ok(_) => select! {
                    () = store.freed(from) => {}
                    reason = self.stopped() => return Err(reason.to_string()),
                },
                Err(_) if store.reader().first_index() > from => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn backup_entries(&self, range: Range<u64>, is_compared: bool) -> Result<Vec<Entry>, String> {
        let store = self.log_store();
        let mut entries = store.log_entries(range, entries_bytes_max()).await.map_err(|error| error.to_string())?;
        if let Some(first) = entries.first_mut().filter(|_| is_compared) {
            self.durable(Some(first.id)).await.map_err(|error| error.to_string())?;
            first.time_ms = store.append_time_ms(first.id.index).await?;
        }
        Ok(entries)
    }
}
