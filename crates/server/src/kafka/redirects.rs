//! Sends the consumers of a backlog to followers, so that they do not fill the link on which the leader replicates.
//!
//! The leader names a preferred read replica in its response to a fetch (KIP-392). It does so only for libraries that
//! return to the leader when the follower fails.

use super::brokers::Brokers;
use super::versions::Software;
use crate::service::Service;
use seedlog_raft::broker_id;
use seedlog_runtime::buggify;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::memory::Charge;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::BTreeMap;
use std::time::Duration;

/// The first version of Fetch with a preferred read replica.
pub const REDIRECT_FROM_VERSION: i16 = 11;
/// A consumer has a backlog if the partitions of its fetch are together so far behind.
const BACKLOG_BYTES_MIN: u64 = 8 << 20;
/// A partition of a connection gets at most one redirect in this time.
const REDIRECT_EVERY: Duration = Duration::from_secs(60);
/// A client that returns without a record may not reach the followers. It gets no further redirect for this time.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(900);
/// The memory of a partition in [`Redirects::sent`].
const REDIRECT_BYTES: usize = 64;

/// The redirects of one connection.
#[derive(Default)]
pub struct Redirects {
    sent: BTreeMap<PartitionId, Sent>,
    failed_at: Option<Instant>,
    charge: Charge,
}

struct Sent {
    at: Instant,
    offset: u64,
}

/// About the size of a partition's records from `offset` on.
pub fn bytes_behind(partition: &PartitionState, offset: u64) -> u64 {
    let records = partition.next_offset.saturating_sub(offset).min(partition.kept_records());
    (u128::from(partition.kept_bytes) * u128::from(records) / u128::from(partition.kept_records().max(1))) as u64
}

impl Redirects {
    /// The brokers that should serve a fetch that is `behind_bytes` behind. Empty if this node serves it.
    pub fn followers(&mut self, service: &Service, software: &Software, behind_bytes: u64) -> Vec<i32> {
        let is_due = behind_bytes >= BACKLOG_BYTES_MIN && software.returns_from_followers();
        if !is_due && !buggify!("early_redirect") {
            return Vec::new();
        }

        // The Java client ignores a replica that its metadata does not show as online.
        let listed = Brokers::for_caller(service, true).listed;
        let ready = service.monitor().ready_followers().into_iter().map(broker_id);
        let usable: Vec<i32> = ready.filter(|id| listed.iter().any(|broker| broker.id == *id)).collect();

        self.sent.retain(|_, sent| sent.at.elapsed() < PAUSE_AFTER_FAILURE);
        self.charge = service.caller().account.charge(self.sent.len() * REDIRECT_BYTES);
        usable
    }

    /// Notes the redirect of a fetch at `offset`. Returns false if this node must serve the partition instead.
    pub fn add(&mut self, partition: PartitionId, offset: u64) -> bool {
        let earlier = self.sent.get(&partition);
        if earlier.is_some_and(|sent| sent.offset == offset) {
            self.failed_at = Some(clock::now());
        }
        let has_failed = self.failed_at.is_some_and(|at| at.elapsed() < PAUSE_AFTER_FAILURE);
        if has_failed || earlier.is_some_and(|sent| sent.at.elapsed() < REDIRECT_EVERY) {
            return false;
        }

        self.sent.insert(partition, Sent { at: clock::now(), offset });
        self.charge.set(self.sent.len() * REDIRECT_BYTES);
        true
    }
}
