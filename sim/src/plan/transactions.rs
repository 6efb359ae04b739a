//! Draws the transactions of a plan.

use super::{Config, Plan};
use rand::RngExt as _;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

/// The clients of `workload/kafka/transactions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Transactions {
    /// Members of a group that copy its inputs, and commit their offsets in the transaction.
    pub members: u32,
    /// Whether a client takes a new id for each transaction, and commits from a new connection.
    pub has_checkpointer: bool,
    /// Whether each output has a consumer.
    pub has_readers: bool,
    /// Whether an operator lists and aborts transactions.
    pub has_operator: bool,
    /// Whether this operator also trims the outputs.
    pub trims: bool,
    /// If not 0: the age limit of the output that is not compacted.
    pub retention_age_ms: u64,
    /// Of 1,000 requests, this many arrive only after their client has left the connection.
    pub late_per_mille: u32,
}

impl Default for Transactions {
    fn default() -> Transactions {
        Transactions {
            members: 2,
            has_checkpointer: true,
            has_readers: true,
            has_operator: true,
            trims: false,
            retention_age_ms: 0,
            late_per_mille: 0,
        }
    }
}

impl Transactions {
    /// The number of partitions of the inputs.
    pub const INPUTS: u32 = 4;
    /// The inputs, and two outputs with one partition each.
    pub const TOPICS: u32 = 3;
    pub const PARTITIONS: u32 = Transactions::INPUTS + 2;
}

/// A plan with a calm start has no fault for this long. A rebalance or a timeout then meets a sound cluster.
const CALM_MS: u64 = 8_000;

impl Plan {
    /// One of five seeds has transactions, and neither a focus nor the changelog. The variants take turns, so that any
    /// 25 seeds in a row have all of them.
    pub(super) fn sometimes_transactional(mut self) -> Plan {
        if self.seed % 5 != 2 {
            return self;
        }

        let mut rng = keyed(self.seed, &["plan".into(), "transactions".into()]);
        let mut transactions = Transactions { late_per_mille: rng.random_range(100..200), ..Transactions::default() };
        match self.seed / 5 % 5 {
            0 => {
                self.calm_for_transactions();
                // Nothing purges the middle of a transaction before a backup has it.
                self.workload.backup_ms_mean = 3_000;
                self.workload.trim_ms_mean = 0;
                self.workload.retention_ms_mean = 0;
            }
            1 => transactions.trims = true,
            2 => {
                self.calm_for_transactions();
                self.limits.ranges = rng.random_range(8..60);
            }
            3 => {
                transactions.retention_age_ms = rng.random_range(500..3_000);
                self.limits.transaction_bytes = rng.random_range(2_500..5_000);
            }
            _ => self.limits.ranges = rng.random_range(8..200),
        }

        // Only a pass can make room for new ranges.
        if self.limits.ranges > 0 {
            self.limits.extents = 0;
        }
        if self.limits.groups > 0 {
            transactions.members = 0;
        }
        // The members must keep their offsets.
        self.config.group_retention_ms = Config::default().group_retention_ms;
        // The responses of the last release cannot describe a gap.
        self.to_next_version = !self.previous_version.is_empty();
        for (point, per_mille) in [("eager_compaction", 1_000), ("small_compaction", 300)] {
            self.set_point(point, per_mille);
        }
        Plan { transactions: Some(transactions), ..self }
    }

    fn calm_for_transactions(&mut self) {
        self.postpone_faults(CALM_MS);
        if let Some(mirroring) = &mut self.mirror {
            mirroring.destination.postpone_faults(CALM_MS);
        }
        self.limits.groups = 0;
        // The other clients make room in the time of the run.
        self.workload.pause_ms_mean = self.workload.pause_ms_mean.max(200);
    }
}
