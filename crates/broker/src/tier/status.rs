//! [`TierStatus`]: what a node knows about its access to the bucket, and a leader about its duties.

use super::TierFailure;
use seedlog_tier::TierError;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TierDuty {
    Read,
    Upload,
    /// Evicts and trims whole objects.
    Expiry,
    Deletion,
}

#[derive(Debug, Clone, Default)]
pub struct TierStatus {
    /// The result of the last probe. `None` before the first one.
    pub access: Option<Result<(), TierError>>,
    /// The duties whose last attempt has failed.
    pub failures: BTreeMap<TierDuty, TierFailure>,
    /// On the leader: the size of the records whose upload is due.
    pub backlog_bytes: u64,
}

impl TierStatus {
    pub(super) fn note_probe(&mut self, access: Result<(), TierError>) {
        match (&self.access, &access) {
            (None | Some(Ok(())), Err(error)) => tracing::warn!(%error, "cannot use tiered storage; trying again"),
            (Some(Err(_)), Ok(())) => tracing::info!("tiered storage can be used again"),
            _ => {}
        }
        self.access = Some(access);
        // A reader that still fails reports it again.
        self.failures.remove(&TierDuty::Read);
    }

    pub(super) fn report(&mut self, duty: TierDuty, failure: Option<TierFailure>) {
        let Some(error) = failure else { return drop(self.failures.remove(&duty)) };
        if !self.failures.contains_key(&duty) {
            tracing::warn!(?duty, %error, "a duty of tiered storage has failed");
        }
        self.failures.insert(duty, error);
    }

    /// Call this while another node has the duty.
    pub(super) fn forget(&mut self, duty: TierDuty) {
        self.failures.remove(&duty);
        self.backlog_bytes = 0;
    }
}
