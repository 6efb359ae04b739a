//! [`ServerMetrics`]: the leader, the vote and the membership as openraft reports them.

use crate::types::TypeConfig;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use seedlog_runtime::watch;
use std::ops::Deref;

/// openraft's own channel also has the time of the leader's last request, so each entry would wake all its receivers on
/// a follower. Only the [`ChangeRelay`] waits there.
#[derive(Clone)]
pub(crate) struct ServerMetrics {
    current: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    changes: watch::Receiver<()>,
}

pub(crate) struct ChangeRelay {
    current: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    relayed: Option<RaftServerMetrics<TypeConfig>>,
    changes: watch::Sender<()>,
}

/// openraft has ended.
pub(crate) struct RaftEnded;

impl ServerMetrics {
    pub fn new(current: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>) -> (ServerMetrics, ChangeRelay) {
        let (sender, changes) = watch::channel(());
        (ServerMetrics { current: current.clone(), changes }, ChangeRelay { current, relayed: None, changes: sender })
    }

    pub fn borrow_watched(&self) -> impl Deref<Target = RaftServerMetrics<TypeConfig>> {
        self.current.borrow_watched()
    }

    /// May also return for a change that the caller has already seen.
    pub async fn changed(&mut self) -> Result<(), RaftEnded> {
        self.changes.changed().await.map_err(|_| RaftEnded)
    }
}

impl ChangeRelay {
    /// Waits for the next change, passes it on, and returns the new metrics.
    pub async fn relay_next(&mut self) -> Result<RaftServerMetrics<TypeConfig>, RaftEnded> {
        loop {
            let now = RaftServerMetrics { last_leader_contact: None, ..self.current.borrow_watched().clone() };
            if self.relayed.as_ref() != Some(&now) {
                self.relayed = Some(now.clone());
                self.changes.send(());
                return Ok(now);
            }
            self.current.changed().await.map_err(|_| RaftEnded)?;
        }
    }
}
