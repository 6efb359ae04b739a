//! Tells the clients of a former leader that the leader has changed, so that they move to the new one.
//!
//! A follower serves every request, so a client would stay until its next regular metadata refresh, and would hang if
//! the node's machine went silent. Instead, each connection that has used this node as the leader is told once: its
//! next Produce or Fetch fails with NOT_LEADER_OR_FOLLOWER. If no such request comes, the node closes the connection.

use super::brokers::is_coordinator;
use super::error::KafkaError;
use crate::service::Service;
use crate::stopping::StopSignal;
use seedlog_api::ApiError;
use seedlog_runtime::{clock, select};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long after a leader change the node closes a connection whose client it could not notify.
const CLOSE_AFTER: Duration = Duration::from_secs(5);
/// How long a connection stays open after a refused write. Some clients ask for the new metadata on the connection that
/// has refused their write.
const OPEN_AFTER_REFUSAL: Duration = Duration::from_secs(2);

/// Tracks whether the client of one connection must be told about a leader change.
#[derive(Default)]
pub struct LeaderChangeNotice {
    /// Whether the client believes that this node is the leader.
    client_assumes_leader: AtomicBool,
    /// Set once a write has been refused because of a leader change.
    refuses_writes: StopSignal,
}

impl LeaderChangeNotice {
    /// Records a request that clients send only to the leader.
    pub fn record_leader_request(&self, service: &Service) {
        if service.monitor().leads().is_some() {
            self.client_assumes_leader.store(true, Relaxed);
        }
    }

    /// Like [`LeaderChangeNotice::record_leader_request`], for a request whose response can carry the notice.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, once each time this node loses the leadership.
    pub fn check(&self, service: &Service) -> Result<(), KafkaError> {
        if self.is_client_outdated(service) {
            self.client_assumes_leader.store(false, Relaxed);
            return Err(leader_changed_error());
        }
        self.record_leader_request(service);
        Ok(())
    }

    /// Like [`LeaderChangeNotice::check`], for a write. A later write must not overtake a refused one, so after one
    /// refusal the connection refuses all writes and then closes.
    pub fn check_write(&self, service: &Service) -> Result<(), KafkaError> {
        if self.refuses_writes.is_set() {
            return Err(leader_changed_error());
        }
        self.check(service).inspect_err(|_| self.refuses_writes.set())
    }

    /// Cancels the notice for a producer with acks=0, which would not resend the writes that are lost when its
    /// connection closes.
    pub fn keep_open(&self) {
        self.client_assumes_leader.store(false, Relaxed);
    }

    /// Returns when the connection must close.
    pub async fn wait_until_must_close(&self, service: &Service) {
        select! {
            () = self.refuses_writes.wait() => clock::sleep(OPEN_AFTER_REFUSAL).await,
            () = self.wait_until_overdue(service) => {}
        }
    }

    /// Returns when the client still has not been notified [`CLOSE_AFTER`] after a leader change.
    async fn wait_until_overdue(&self, service: &Service) {
        loop {
            service.monitor().leadership_moved().await;
            clock::sleep(CLOSE_AFTER).await;
            if self.is_client_outdated(service) {
                return;
            }
        }
    }

    /// Whether the client wrongly treats this node as the leader, and fresh metadata would name another node.
    fn is_client_outdated(&self, service: &Service) -> bool {
        self.client_assumes_leader.load(Relaxed) && service.monitor().leads().is_none() && !is_coordinator(service)
    }
}

fn leader_changed_error() -> KafkaError {
    ApiError::NotReady { what: "another node has become the leader".into() }.into()
}
