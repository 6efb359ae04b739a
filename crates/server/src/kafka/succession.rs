//! Makes the clients of a former leader move to its successor.
//!
//! A follower serves every request, so a client would stay until its next regular metadata refresh, and would hang if
//! the node's machine went silent. Instead, each connection that has used this node as the leader is told once: its
//! next Produce or Fetch fails with NOT_LEADER_OR_FOLLOWER. If no such request comes, the node closes the connection.

use super::brokers::is_coordinator;
use super::error::KafkaError;
use crate::service::Service;
use crate::stopping::Stopping;
use seedlog_api::ApiError;
use seedlog_runtime::{clock, select};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const CLOSE_AFTER: Duration = Duration::from_secs(5);
/// Some clients ask for the new metadata on the connection that has refused their write.
const OPEN_AFTER_REFUSAL: Duration = Duration::from_secs(2);

/// The state of one connection.
#[derive(Default)]
pub struct Succession {
    /// The client takes this node for the leader.
    relies_on_node: AtomicBool,
    refuses_writes: Stopping,
}

impl Succession {
    /// Notes a request that clients send only to the leader.
    pub fn note(&self, service: &Service) {
        if service.monitor().leads().is_some() {
            self.relies_on_node.store(true, Relaxed);
        }
    }

    /// As [`Succession::note`], for a request that can tell the client.
    ///
    /// # Errors
    /// Once after each loss of the leadership.
    pub fn check(&self, service: &Service) -> Result<(), KafkaError> {
        if self.is_outdated(service) {
            self.relies_on_node.store(false, Relaxed);
            return Err(moved());
        }
        self.note(service);
        Ok(())
    }

    /// As [`Succession::check`]. No write may overtake a refused one, so the connection refuses all later ones, and
    /// closes.
    pub fn check_write(&self, service: &Service) -> Result<(), KafkaError> {
        if self.refuses_writes.is_set() {
            return Err(moved());
        }
        self.check(service).inspect_err(|_| self.refuses_writes.set())
    }

    /// Notes a write without a response. The client would not repeat the writes that a closed connection loses.
    pub fn keep_open(&self) {
        self.relies_on_node.store(false, Relaxed);
    }

    /// Returns when the connection must close.
    pub async fn ended(&self, service: &Service) {
        select! {
            () = self.refuses_writes.wait() => clock::sleep(OPEN_AFTER_REFUSAL).await,
            () = self.left_untold(service) => {}
        }
    }

    async fn left_untold(&self, service: &Service) {
        loop {
            service.monitor().leadership_moved().await;
            clock::sleep(CLOSE_AFTER).await;
            if self.is_outdated(service) {
                return;
            }
        }
    }

    /// A refresh helps only if the client's metadata would name another node.
    fn is_outdated(&self, service: &Service) -> bool {
        self.relies_on_node.load(Relaxed) && service.monitor().leads().is_none() && !is_coordinator(service)
    }
}

fn moved() -> KafkaError {
    ApiError::NotReady { what: "another node has become the leader".into() }.into()
}
