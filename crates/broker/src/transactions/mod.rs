//! [`Transaction`]: the commands of one transactional id. Any node proposes them, and the state machine decides.

pub(crate) mod expiry;

use crate::topics::random_producer_id;
use seedlog_raft::{Node, ProposeError};
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, TransactionProgress};
use seedlog_state::{Command, Outcome};

/// A handle to a transactional id, which need not exist.
pub struct Transaction<'a> {
    pub(crate) node: &'a Node,
    pub(crate) name: &'a str,
}

impl Transaction<'_> {
    /// Whether the transactional id has this producer id in the applied state of this node.
    pub fn has_producer(&self, producer_id: u64) -> bool {
        self.node.applied().state.transactions.get(self.name).is_some_and(|it| it.producer.id == producer_id)
    }

    /// Commits a [`TransactionChange::Init`] with these fields.
    ///
    /// # Errors
    /// As [`Transaction::change`].
    pub async fn init(
        &self,
        named: Option<ProducerEpoch>,
        timeout_ms: u32,
        seen_index: u64,
    ) -> Result<TransactionProgress, ProposeError> {
        self.change(TransactionChange::Init { named, new_id: random_producer_id(), timeout_ms, seen_index }).await
    }

    /// Returns when the change is committed, and the leader has applied it to all partitions and groups.
    ///
    /// # Errors
    /// [`Refusal::Transaction`](seedlog_state::refusal::Refusal::Transaction), those of
    /// [`Group::commit`](crate::Group::commit) for offsets, and those of
    /// [`Partition::produce`](crate::Partition::produce).
    pub async fn change(&self, change: TransactionChange) -> Result<TransactionProgress, ProposeError> {
        match self.node.submit_command(Command::Transaction { name: self.name.to_owned(), change }).await? {
            Outcome::Transaction(progress) => Ok(progress),
            other => Err(ProposeError::unexpected(&other)),
        }
    }
}
