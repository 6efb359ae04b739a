//! The leader aborts the transactions that exceed their timeout, and forgets idle transactional ids.
//!
//! A timeout is measured on the leader's monotonic clock, starting when the leader first sees the transaction. A new
//! leader restarts the timers, so a transaction can time out late, but never early.

use super::Transaction;
use futures_util::future::join_all;
use seedlog_raft::{Node, payload_bytes_max};
use seedlog_runtime::blocking;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::Command;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::transactions::{TransactionChange, Transactions};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many aborts are proposed concurrently, so that they can share a disk sync.
const CONCURRENT_ABORTS_MAX: Threshold = Threshold::new(256, "low_concurrency", 1);
/// The maximum number of producer ids in one `ForgetTransactionalIds` command. All later entries wait while a command is
/// applied.
const IDS_PER_COMMAND_MAX: Threshold = Threshold::new(128, "short_steps", 2);
const ENCODED_ID_BYTES_MAX: usize = 16;

/// What a leader remembers between its checks.
#[derive(Default)]
pub struct TransactionExpiry {
    term: u64,
    /// When this leader first saw each open transaction, by the index that began it.
    seen_at: BTreeMap<u64, Instant>,
    /// The sum of the time counts at the last search for idle ids.
    searched_at_ms: u64,
}

/// A transaction that has exceeded its timeout.
struct OverdueTransaction<'a> {
    name: &'a str,
    index: u64,
    timeout_ms: u32,
}

impl TransactionExpiry {
    /// Aborts overdue transactions and forgets idle ids. The leader of `term` calls this periodically, so anything that
    /// fails is retried by the next call.
    pub async fn check(&mut self, node: &Node, term: u64) {
        if self.term != term {
            *self = TransactionExpiry { term, ..TransactionExpiry::default() };
        }

        let transactions = node.monitor().state().transactions;
        for chunk in self.overdue(&transactions).chunks(CONCURRENT_ABORTS_MAX.get()) {
            let aborts = join_all(chunk.iter().map(|overdue| abort(node, overdue))).await;
            if !aborts.contains(&true) {
                break;
            }
        }
        self.forget_idle_ids(node).await;
    }

    fn overdue<'a>(&mut self, transactions: &'a Transactions) -> Vec<OverdueTransaction<'a>> {
        let now = clock::now();
        let earlier = std::mem::take(&mut self.seen_at);
        let mut overdue = Vec::new();
        for (name, transactional, open) in transactions.open() {
            let seen_at = earlier.get(&open.index).copied().unwrap_or(now);
            self.seen_at.insert(open.index, seen_at);

            let timeout_ms = transactional.timeout_ms;
            if now - seen_at >= Duration::from_millis(timeout_ms.into()) {
                overdue.push(OverdueTransaction { name, index: open.index, timeout_ms });
            }
        }
        overdue
    }

    async fn forget_idle_ids(&mut self, node: &Node) {
        let Checkpoint { last, state, .. } = node.monitor().checkpoint();
        if state.transactions.is_empty() {
            return;
        }
        let limits = node.config().limits;
        let counted_ms = state.ages.counted_ms();

        // Ids age only when a time count is applied, so search for idle ones only after a new count.
        let has_aged = std::mem::replace(&mut self.searched_at_ms, counted_ms) != counted_ms;
        // Both searches visit all ids, which would delay the other tasks of this thread.
        let producer_ids = blocking(move || {
            let idle_ids = if has_aged { limits.idle_transactional_ids(&state) } else { Vec::new() };
            if idle_ids.is_empty() { limits.evicted_transactional_ids(&state) } else { idle_ids }
        })
        .await;

        let seen_index = last.map_or(0, |last| last.index);
        for chunk in producer_ids.chunks(IDS_PER_COMMAND_MAX.get().min(payload_bytes_max() / ENCODED_ID_BYTES_MAX)) {
            let command = Command::ForgetTransactionalIds { producer_ids: chunk.to_vec(), seen_index };
            if node.submit_command(command).await.is_err() {
                return;
            }
        }
        if !producer_ids.is_empty() {
            tracing::info!(count = producer_ids.len(), "expired idle transactional ids");
        }
    }
}

/// Returns whether the transaction was aborted.
async fn abort(node: &Node, overdue: &OverdueTransaction<'_>) -> bool {
    let &OverdueTransaction { name, index, timeout_ms } = overdue;
    let is_aborted = Transaction { node, name }.change(TransactionChange::Expire { index }).await.is_ok();
    if is_aborted {
        tracing::info!(transactional_id = name, timeout_ms, "aborted a transaction that exceeded its timeout");
    }
    is_aborted
}
