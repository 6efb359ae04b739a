//! Derives the limits of the state from a node's memory.

use seedlog_runtime::memory::Budget;
use seedlog_state::limits::StateLimits;

/// The limits of a node with this memory. docs/guides/sizing.md has them in a table.
pub fn state_limits(budget: Budget) -> StateLimits {
    StateLimits {
        topics: budget.per_gib(1000),
        partitions: budget.per_gib(10_000),
        producer_bytes: budget.for_state() / 64,
        // 15 minutes, plus one time count (about a minute), which may have begun before the producer's last batch.
        producer_idle_ms: 15 * 60_000 + 61_000,
        // The share of a single application is a little over 2,000.
        groups: budget.per_gib(2700),
        group_bytes: budget.for_state() / 128,
        extents: budget.per_gib(25_000),
        compaction_keys: seedlog_log::key_map_capacity(budget.for_state() / 16),
        transaction_bytes: budget.for_state() / 64,
        // Kafka's default for transactional.id.expiration.ms.
        transactional_id_idle_ms: 7 * 24 * 3_600_000,
        ranges: budget.per_gib(250_000),
    }
}
