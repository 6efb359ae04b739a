//! Redirects consumers that are far behind to followers, so that they do not saturate the network link that the leader
//! needs for replication.
//!
//! The leader names a preferred read replica in its response to a fetch (KIP-392). It does so only for libraries that
//! return to the leader when the follower fails.

use super::brokers::Brokers;
use super::versions::ClientSoftware;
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
/// A consumer is redirected if the partitions of its fetch have at least this many unread bytes in total.
const BACKLOG_BYTES_MIN: u64 = 8 << 20;
/// The minimum time between two redirects of the same partition on a connection.
const REDIRECT_INTERVAL_MIN: Duration = Duration::from_secs(60);
/// How long redirects are suspended after a client comes back at the same offset, which suggests that it cannot reach
/// the followers.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(900);
/// The memory of a partition in [`Redirects::sent`].
const REDIRECT_BYTES: usize = 64;

/// The redirects of one connection.
#[derive(Default)]
pub struct Redirects {
    sent: BTreeMap<PartitionId, SentRedirect>,
    failed_at: Option<Instant>,
    charge: Charge,
}

struct SentRedirect {
    at: Instant,
    offset: u64,
}

/// Estimates the size of the partition's records from `offset` on, using their average size.
pub fn bytes_behind(partition: &PartitionState, offset: u64) -> u64 {
    let records = partition.next_offset.saturating_sub(offset).min(partition.kept_records());
    (u128::from(partition.kept_bytes) * u128::from(records) / u128::from(partition.kept_records().max(1))) as u64
}

impl Redirects {
    /// The brokers that should serve a fetch that is `behind_bytes` behind. Empty if this node serves it.
    pub fn followers(&mut self, service: &Service, software: &ClientSoftware, behind_bytes: u64) -> Vec<i32> {
        let should_redirect = behind_bytes >= BACKLOG_BYTES_MIN && software.returns_from_followers();
        if !should_redirect && !buggify!("early_redirect") {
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
    pub fn try_redirect(&mut self, partition: PartitionId, offset: u64) -> bool {
        let earlier = self.sent.get(&partition);
        if earlier.is_some_and(|sent| sent.offset == offset) {
            self.failed_at = Some(clock::now());
        }
        let has_failed = self.failed_at.is_some_and(|at| at.elapsed() < PAUSE_AFTER_FAILURE);
        if has_failed || earlier.is_some_and(|sent| sent.at.elapsed() < REDIRECT_INTERVAL_MIN) {
            return false;
        }

        self.sent.insert(partition, SentRedirect { at: clock::now(), offset });
        self.charge.set(self.sent.len() * REDIRECT_BYTES);
        true
    }
}
