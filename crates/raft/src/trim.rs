//! Deletes old records. The trim point is a committed command, so all nodes agree on it. Each node then removes the
//! whole segments before the trim point from its own disk.

use crate::error::TrimError;
use crate::partition::Partition;
use crate::storage::applied::{Applied, Progress};
use crate::storage::log_store::LogStore;
use crate::storage::state_machine::{CurrentSnapshot, Raft};
use crate::types;
use openraft::async_runtime::WatchReceiver as _;
use seedlog_log::{Command, EntryId, Outcome};
use seedlog_runtime::{select, watch};

impl Partition {
    /// Deletes the records before `first_offset`, and returns the new first offset of the log. It can be smaller than
    /// `first_offset`, because it never passes the end of the log. When this function returns, this node has freed the
    /// segments that contain only trimmed records.
    ///
    /// # Errors
    /// If the trim was not committed, or the node stopped before it freed the space.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, TrimError> {
        let outcome = self.node.submit_command(Command::Trim { first_offset }).await?;
        let Outcome::Trimmed { first_offset } = outcome else {
            unreachable!("a trim was proposed, and its entry was applied as {outcome:?}")
        };
        let mut freed = self.node.freed().subscribe();
        select! {
            // The channel closes only when the node stops.
            _ = freed.wait_for(|freed| *freed >= first_offset) => {}
            reason = self.node.stopped() => return Err(TrimError::Stopped(reason)),
        }
        Ok(first_offset)
    }
}

/// Removes the segments before each new trim point, until the node stops. `freed` receives the trim points that are
/// done.
pub async fn follow(
    raft: Raft,
    store: LogStore,
    snapshot: CurrentSnapshot,
    progress: Progress,
    freed: watch::Sender<u64>,
    segment_bytes_max: u64,
) {
    // The newest segment may take all the space of a small disk. Only a closed segment can go.
    let is_worth_closing = |applied: &Applied| {
        applied.first_offset == applied.next_offset
            && store.reader().active_bytes() >= (segment_bytes_max / 2).min(1 << 20)
    };
    let (mut done, mut checked_index) = (0, 0);
    loop {
        // A segment also becomes unnecessary without a trim: it closes, and has only trimmed records and refused
        // batches.
        let has_work = |applied: &Applied| {
            let can_purge = |last: EntryId| {
                last.index > checked_index
                    && (is_worth_closing(applied)
                        || store.reader().can_purge(checked_index, applied.first_offset, last.index))
            };
            applied.first_offset > done || applied.last.is_some_and(can_purge)
        };
        let applied = progress.wait_for(has_work).await;
        let index = applied.last.map_or(0, |last| last.index);
        // An applied entry can reach this disk later. The checkpoint for the purge must come from durable entries.
        let mut metrics = raft.metrics();
        let ended = async { while metrics.changed().await.is_ok() {} };
        select! {
            () = store.durable(index) => {}
            () = ended => return,
        }
        if is_worth_closing(&applied) {
            store.close_segment(index).await;
        }
        let chosen = store.checkpoint_for_trim(applied.first_offset, index).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot remove the trimmed segments; the next trim tries again");
            None
        });
        if let Some(checkpoint) = chosen
            && let Some(upto) = checkpoint.last
        {
            snapshot.advance(checkpoint);
            if free(&raft, &store, upto).await.is_none() {
                return;
            }
        }
        (done, checked_index) = (applied.first_offset, index);
        freed.send(done);
    }
}

/// Purges the log up to `upto`. Returns `None` if the node stopped.
async fn free(raft: &Raft, store: &LogStore, upto: EntryId) -> Option<()> {
    let mut metrics = raft.metrics();
    raft.trigger().snapshot().await.ok()?;
    while metrics.borrow_watched().snapshot < Some(types::log_id(upto)) {
        metrics.changed().await.ok()?;
    }
    raft.trigger().purge_log(upto.index).await.ok()?;
    while metrics.borrow_watched().purged < Some(types::log_id(upto)) {
        metrics.changed().await.ok()?;
    }
    store.freed(upto.index).await;
    Some(())
}
