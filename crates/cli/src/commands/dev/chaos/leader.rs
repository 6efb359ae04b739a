//! Faults of the leader. The supervisor of the nodes carries them out, one at a time, so that a majority always runs.

use super::FaultOutcome;
use super::kinds::FaultKind;
use seedlog_runtime::clock::{self, Instant};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc, oneshot};

pub const KILLED_FOR: Duration = Duration::from_secs(2);
/// Long enough for the other nodes to elect a leader.
pub const PAUSED_FOR: Duration = Duration::from_secs(3);
/// After a recovery, the seed causes no fault of the leader for this long, so that applications make progress.
const QUIET_FOR: Duration = Duration::from_secs(5);

pub struct LeaderFaults {
    /// When the seed may cause the next fault. It is locked from the start of a fault until the recovery.
    quiet_until: Arc<Mutex<Instant>>,
    sender: mpsc::UnboundedSender<LeaderFault>,
    receiver: Mutex<mpsc::UnboundedReceiver<LeaderFault>>,
}

/// An order for the supervisor, which drops it when the node has recovered.
pub struct LeaderFault {
    pub kind: FaultKind,
    begun: Option<oneshot::Sender<String>>,
    quiet_until: OwnedMutexGuard<Instant>,
}

impl LeaderFault {
    /// Reports what has happened to which node.
    pub fn report(&mut self, what: String) {
        if let Some(begun) = self.begun.take() {
            let _ = begun.send(what);
        }
    }
}

impl Drop for LeaderFault {
    fn drop(&mut self) {
        *self.quiet_until = clock::now() + QUIET_FOR;
    }
}

impl LeaderFaults {
    pub fn new() -> LeaderFaults {
        let (sender, receiver) = mpsc::unbounded_channel();
        LeaderFaults { quiet_until: Arc::new(Mutex::new(clock::now())), sender, receiver: Mutex::new(receiver) }
    }

    /// For the supervisor: waits for the next order.
    pub async fn next(&self) -> LeaderFault {
        self.receiver.lock().await.recv().await.expect("this value has a sender")
    }

    /// Begins a fault. Returns `None` if the previous one is not long enough ago.
    pub async fn begin_if_quiet(&self, kind: FaultKind) -> Option<FaultOutcome> {
        let quiet_until = self.quiet_until.clone().try_lock_owned().ok().filter(|until| clock::now() >= **until)?;
        Some(self.order(kind, quiet_until).await)
    }

    /// Begins a fault as soon as the cluster has recovered from the previous one.
    pub async fn begin(&self, kind: FaultKind) -> FaultOutcome {
        self.order(kind, self.quiet_until.clone().lock_owned().await).await
    }

    async fn order(&self, kind: FaultKind, quiet_until: OwnedMutexGuard<Instant>) -> FaultOutcome {
        let (begun, report) = oneshot::channel();
        let _ = self.sender.send(LeaderFault { kind, begun: Some(begun), quiet_until });
        match report.await {
            Ok(what) => FaultOutcome::Injected { what },
            Err(_) => FaultOutcome::Failed { why: "the cluster has no leader, or a node is down".to_owned() },
        }
    }

    pub async fn wait_until_recovered(&self) {
        drop(self.quiet_until.lock().await);
    }
}
