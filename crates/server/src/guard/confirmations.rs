//! Anyone can start a login, so all logins that wait share one request to the leader.

use seedlog_broker::AccessStore;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Mutex;

#[derive(Default)]
pub struct Confirmations {
    /// How many requests have begun.
    begun: AtomicU64,
    last: Mutex<Finished>,
}

#[derive(Default)]
struct Finished {
    /// The requests are numbered from 1.
    number: u64,
    has_succeeded: bool,
}

impl Confirmations {
    /// Returns whether this node has applied all changes that were acknowledged before this call.
    pub async fn confirm(&self, store: AccessStore<'_>) -> bool {
        // A request that has already begun may miss the newest change.
        let too_early = self.begun.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if last.number <= too_early {
            let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
            let has_succeeded = store.confirmed().await.is_ok();
            *last = Finished { number, has_succeeded };
        }
        last.has_succeeded
    }
}
