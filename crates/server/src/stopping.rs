//! A one-time signal that tells tasks to stop. At shutdown, it ends streams and makes the listeners stop accepting.

use seedlog_runtime::watch;

/// A flag that tasks can wait for. All clones share it, and it cannot be reset.
#[derive(Clone)]
pub struct StopSignal {
    sender: watch::Sender<bool>,
}

impl Default for StopSignal {
    fn default() -> StopSignal {
        StopSignal { sender: watch::channel(false).0 }
    }
}

impl StopSignal {
    pub fn set(&self) {
        self.sender.send_if_modified(|set| !std::mem::replace(set, true));
    }

    pub fn is_set(&self) -> bool {
        *self.sender.borrow()
    }

    /// Returns when the signal is set, or at once if it is set already.
    pub async fn wait(&self) {
        // `wait_for` fails only when all senders are dropped, and `self` holds a sender.
        let _ = self.sender.subscribe().wait_for(|set| *set).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_and_late_waiters_both_see_it() {
        let stopping = StopSignal::default();
        let early = stopping.clone();
        let mut waiting = Box::pin(async move { early.wait().await });
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        stopping.set();
        assert!(waiting.as_mut().poll(&mut context).is_ready());
        let late = stopping.clone();
        assert!(std::pin::pin!(late.wait()).poll(&mut context).is_ready());
    }
}
