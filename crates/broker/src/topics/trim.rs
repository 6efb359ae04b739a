//! Deletes records from the start of a partition. A trim is a committed command, so all nodes agree on it. Each node
//! frees the disk space afterwards, when `seedlog-raft` purges the segments.

use crate::topics::partition::Partition;
use seedlog_raft::{ProposeError, StopReason};
use seedlog_runtime::select;
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, Outcome};

#[derive(Debug, Clone, thiserror::Error)]
pub enum TrimError {
    #[error(transparent)]
    Produce(#[from] ProposeError),
    /// The trim is committed, but the node stopped before freeing the disk space. It does so at its next start.
    #[error("{0}")]
    Stopped(StopReason),
}

impl Partition {
    /// Deletes the records before `first_offset`, and returns the new first offset. It can be smaller than
    /// `first_offset`, because it never passes the stable end. When this function returns, this node has
    /// removed the segments that no partition needs, except those that it keeps for a member that is catching up.
    ///
    /// # Errors
    /// If the trim was not committed, the topic was deleted, or the node stopped before it freed the space.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, TrimError> {
        let first_offset = self.commit_trim(first_offset).await?;
        self.wait_until(|partition| partition.first_offset >= first_offset).await;

        let deleted_end = self.node.applied().state.deleted_end;
        let mut freed = self.node.watch_freed();
        select! {
            reason = self.node.stopped() => Err(TrimError::Stopped(reason)),
            // The channel closes only when the node stops.
            _ = freed.wait_for(|freed| *freed >= deleted_end) => Ok(first_offset),
        }
    }

    /// Returns the new first offset.
    async fn commit_trim(&self, first_offset: u64) -> Result<u64, ProposeError> {
        // Skip a trim that would delete nothing, because trim entries may use up the reserve of a full disk.
        let (local_first, _) = self.range();
        if first_offset <= local_first
            && let Ok((confirmed_first, _)) = self.confirmed_range().await
        {
            return Ok(confirmed_first);
        }

        let command = Command::Trim(vec![(self.id, first_offset)]);
        match self.node.submit_command(command).await? {
            Outcome::Trimmed(points) if points.len() == 1 => points[0].ok_or(Refusal::UnknownTopic.into()),
            other => Err(ProposeError::unexpected(&other)),
        }
    }

    /// Advances the end of a mirrored partition to `offset`. If the end moves, all existing records are deleted.
    /// `source_clean_end` is stored only if the partition is empty afterwards.
    ///
    /// # Errors
    /// [`Refusal::ExpectedOffset`] if the partition ends later, and those of [`Partition::produce`].
    pub async fn continue_at(
        &self,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        source_clean_end: Option<u64>,
    ) -> Result<(), ProposeError> {
        let command = Command::ContinueAt {
            partition: self.id,
            offset,
            expected_offset,
            fencing_token,
            mirror_claim,
            source_clean_end,
        };
        self.node.submit_command(command).await.map(drop)
    }
}
