//! The signal that stops a node. Any task can raise it, for a shutdown or a failure, and the background tasks end when
//! they see it. Only the first reason is kept, because later errors are usually its consequences.

use seedlog_runtime::{JoinHandle, select, supervisor, watch};
use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    /// A caller shut the node down.
    #[error("the node was shut down")]
    Shutdown,
    /// The node failed. The text names the operation, the file and the error.
    #[error("the node has failed: {0}")]
    Failed(String),
}

#[derive(Clone, Default)]
pub struct StopSignal {
    reason: watch::Sender<Option<StopReason>>,
}

impl StopSignal {
    /// Runs `task` in the background, and stops the node if it panics.
    pub fn spawn_essential(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> JoinHandle<()> {
        let stop = self.clone();
        supervisor::spawn_essential(name, task, move |reason| stop.fail(reason))
    }

    /// Runs `task`, and drops it when the node stops.
    pub(crate) async fn run_until_stopped(self, task: impl Future<Output = ()>) {
        select! {
            _ = self.stopped() => {}
            () = task => {}
        }
    }

    pub fn fail(&self, reason: impl fmt::Display) {
        if self.set(StopReason::Failed(reason.to_string())) {
            tracing::error!(%reason, "the node is stopping");
        }
    }

    pub fn shutdown(&self) {
        self.set(StopReason::Shutdown);
    }

    /// Records `reason` unless the node has already stopped. Returns whether it was recorded.
    fn set(&self, reason: StopReason) -> bool {
        self.reason.send_if_modified(|current| {
            let first = current.is_none();
            current.get_or_insert(reason);
            first
        })
    }

    pub fn reason(&self) -> Option<StopReason> {
        self.reason.borrow().clone()
    }

    /// Returns when the node has stopped.
    pub async fn stopped(&self) -> StopReason {
        let mut reason = self.reason.subscribe();
        let stopped = reason.wait_for(Option::is_some).await.map(|reason| reason.clone());
        stopped.ok().flatten().expect("self keeps the channel open")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_reason_stays() {
        let stop = StopSignal::default();
        assert_eq!(stop.reason(), None);
        stop.fail("sync a: gone");
        stop.shutdown();
        assert_eq!(stop.stopped().await, StopReason::Failed("sync a: gone".into()));
    }
}
