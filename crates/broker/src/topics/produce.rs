//! Writes records. One produce call is one Raft entry.

use crate::topics::partition::Partition;
use seedlog_raft::{AppliedEntry, EntryDraft, PendingProposal, ProposeError};
use seedlog_state::Outcome;
use seedlog_state::entry::{Append, Conditions, EntryKind};
use seedlog_state::history::Bookmark;
use seedlog_trace::Call;
use std::sync::Arc;

/// The position of records that are committed: a majority of the voters has synced them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducedBatch {
    /// The first offset of the batch. If a mirror left a gap before the batch, `first_offset` and `count` include it.
    pub first_offset: u64,
    pub count: u32,
    pub term: u64,
    /// The log already had these records: an earlier call had the same producer and sequence.
    pub repeated: bool,
    /// The leader's bookmark after these records.
    pub bookmark: Option<Bookmark>,
}

/// A proposed batch. Dropping this value does not withdraw the batch.
pub struct PendingBatch(PendingProposal);

impl Partition {
    /// Appends all records of the batch or none, and returns when they are committed and applied. A node that is not
    /// the leader forwards the batch to the leader, and waits for one if none is known. The batch goes to this
    /// partition, whichever one it names.
    ///
    /// # Errors
    /// Every error except [`ProposeError::Unknown`] guarantees that nothing was appended.
    pub async fn produce(&self, batch: impl Into<Append>) -> Result<ProducedBatch, ProposeError> {
        self.produce_for(None, batch).await
    }

    /// As [`Partition::produce`], for a call that may be traced.
    ///
    /// # Errors
    /// As [`Partition::produce`].
    pub async fn produce_for(
        &self,
        call: Option<&Arc<Call>>,
        batch: impl Into<Append>,
    ) -> Result<ProducedBatch, ProposeError> {
        let draft = self.encode(batch.into())?;
        produce_result(self.node.commit_entry(call, &draft).await?)
    }

    /// Proposes the batch and returns without waiting for the outcome. If one task proposes two batches in turn, the
    /// log has them in this order. Unlike [`Partition::produce`], this function does not try again.
    ///
    /// # Errors
    /// As [`Partition::produce`].
    pub async fn propose(&self, batch: impl Into<Append>) -> Result<PendingBatch, ProposeError> {
        self.propose_for(None, batch).await
    }

    /// As [`Partition::propose`], for a call that may be traced.
    ///
    /// # Errors
    /// As [`Partition::produce`].
    pub async fn propose_for(
        &self,
        call: Option<&Arc<Call>>,
        batch: impl Into<Append>,
    ) -> Result<PendingBatch, ProposeError> {
        let draft = self.encode(batch.into())?;
        self.node.propose(call, &draft).await.map(PendingBatch)
    }

    fn encode(&self, batch: Append) -> Result<EntryDraft, ProposeError> {
        if batch.batch.count() == 0 && batch.gap == 0 {
            return Err(ProposeError::Empty);
        }
        let max = self.node.config().produce_bytes_max;
        // This check comes before the encoding, so that the limit also bounds the memory for the copy.
        let bytes = batch.batch.bytes().len();
        if bytes > max {
            return Err(ProposeError::TooLarge { bytes, max });
        }

        let Append { mut conditions, gap, batch, .. } = batch;
        if conditions.any_start {
            conditions.principal = self.node.principal();
        }
        // The batch of an idempotent producer may be a retry, which is not refused.
        let will_be_refused = self.can_never_hold(&conditions) && batch.producer().is_none();
        // Propose a doomed batch without its records, to save space. The refusal must still come from the state
        // machine, because this node's state may be stale.
        let batch = if will_be_refused { std::iter::empty::<&[u8]>().collect() } else { batch };

        let payload = Append { partition: self.id, conditions, gap, batch }.encode();
        Ok(EntryDraft::decode(EntryKind::Records, payload.into())?)
    }

    /// Whether the conditions are certain to fail. Even a stale state can tell, because the next offset and the fencing
    /// token only grow, and a deleted partition never returns.
    fn can_never_hold(&self, conditions: &Conditions) -> bool {
        if *conditions == Conditions::default() {
            return false;
        }

        let applied = self.node.applied();
        let Some((partition, settings)) = applied.state.topics.with_settings(self.id) else { return true };
        let is_past = conditions.expected_offset.is_some_and(|expected| expected < partition.next_offset);
        let is_fenced = conditions.fencing_token.is_some_and(|token| token < settings.fence.token);
        is_past || is_fenced
    }
}

impl PendingBatch {
    /// Returns when the batch is committed and applied.
    ///
    /// # Errors
    /// As [`Partition::produce`].
    pub async fn outcome(self) -> Result<ProducedBatch, ProposeError> {
        produce_result(self.0.applied().await?)
    }
}

fn produce_result(AppliedEntry { term, outcome, bookmark }: AppliedEntry) -> Result<ProducedBatch, ProposeError> {
    match outcome {
        Outcome::Appended { first_offset, count } => {
            Ok(ProducedBatch { first_offset, count, term, bookmark, repeated: false })
        }
        Outcome::Repeated { first_offset, count } => {
            Ok(ProducedBatch { first_offset, count, term, bookmark, repeated: true })
        }
        Outcome::Refused(refusal) => Err(refusal.into()),
        other => Err(ProposeError::unexpected(&other)),
    }
}
