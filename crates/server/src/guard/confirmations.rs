//! Lets concurrent logins share one request to the leader.
//!
//! Before it checks a password, a node confirms with the leader that its list of users is up to date. Anyone can start
//! a login, so one request per login would let unauthenticated clients flood the leader.

use seedlog_broker::AccessStore;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;

#[derive(Default)]
pub struct LeaderConfirmations {
    /// The number of requests to the leader that have been started.
    started_count: AtomicU64,
    /// The outcome of the latest request. The lock is held during a request, so only one runs at a time.
    last: Mutex<ConfirmationOutcome>,
}

#[derive(Default)]
struct ConfirmationOutcome {
    /// The requests are numbered from 1.
    number: u64,
    has_succeeded: bool,
}

impl LeaderConfirmations {
    /// Returns whether this node has applied all changes that were acknowledged before this call.
    pub async fn confirm(&self, store: AccessStore<'_>) -> bool {
        // A request that started before this call may miss the newest change, so only a later one can be shared.
        let started_before_call = self.started_count.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if last.number <= started_before_call {
            let number = self.started_count.fetch_add(1, Ordering::SeqCst) + 1;
            let has_succeeded = store.confirmed().await.is_ok();
            *last = ConfirmationOutcome { number, has_succeeded };
        }
        last.has_succeeded
    }
}
