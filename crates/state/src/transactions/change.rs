//! The commands that change a transactional id, and their outcome.

use super::terms::{ProducerEpoch, TransactionEnding, Turns};
use crate::groups::TransactionOffsets;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionChange {
    /// Aborts an open transaction, and begins a new epoch.
    Init {
        /// The producer id and epoch given in the request, if any (KIP-360). A caller without them fences any earlier
        /// producer.
        named: Option<ProducerEpoch>,
        /// A random producer id, for a new transactional id or one that has used all its epochs.
        new_id: u64,
        timeout_ms: u32,
        /// The last entry that the caller's connection has seen. The command is refused if another `Init` came later.
        seen_index: u64,
    },
    /// Opens a transaction unless one is open.
    Begin { producer: ProducerEpoch },
    /// Stores offsets that become committed with the transaction.
    Offsets { producer: ProducerEpoch, turn: u64, offsets: TransactionOffsets },
    /// Commits or aborts the open transaction. See [`Turns`] for the meaning of `turn`.
    End { producer: ProducerEpoch, turn: u64, ending: TransactionEnding },
    /// Aborts the transaction that the entry `index` began, if it is still open, and begins a new epoch.
    Expire { index: u64 },
}

/// The outcome of a [`TransactionChange`]: the values that the producer's next request must carry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionProgress {
    pub producer: ProducerEpoch,
    pub turns: Turns,
    /// The index of the entry with the change.
    pub index: u64,
}

impl TransactionChange {
    /// Whether the change ends the open transaction of its id, unless it is refused.
    pub fn may_end(&self) -> bool {
        matches!(
            self,
            TransactionChange::Init { .. } | TransactionChange::End { .. } | TransactionChange::Expire { .. }
        )
    }
}
