//! A value with receivers that wait for its changes, like `tokio::sync::watch`. Here the receivers wake in the order in
//! which they began to wait. tokio spreads them over random lists, so a simulated run could not be repeated.

use std::fmt;
use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use tokio::sync::Notify;

pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let slot = VersionedValue { value, version: 0, closed: false };
    let shared =
        Arc::new(ChannelState { slot: RwLock::new(slot), changed: Notify::new(), senders: AtomicUsize::new(1) });
    (Sender { shared: shared.clone() }, Receiver { shared, seen: 0 })
}

struct ChannelState<T> {
    slot: RwLock<VersionedValue<T>>,
    changed: Notify,
    senders: AtomicUsize,
}

struct VersionedValue<T> {
    value: T,
    /// Counts the changes. A receiver remembers the last one that it has seen.
    version: u64,
    /// The last sender is gone, so the value no longer changes.
    closed: bool,
}

impl<T> ChannelState<T> {
    fn read(&self) -> RwLockReadGuard<'_, VersionedValue<T>> {
        #[cfg(madsim)]
        self.assert_not_borrowed();
        self.slot.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The simulation has one thread, so an older guard belongs to the code that borrows the value now.
    #[cfg(madsim)]
    fn assert_not_borrowed(&self) {
        let is_borrowed = matches!(self.slot.try_write(), Err(std::sync::TryLockError::WouldBlock));
        assert!(!is_borrowed, "this code borrows a watched value twice; if a sender came in between, both would hang");
    }

    fn write(&self, change: impl FnOnce(&mut VersionedValue<T>) -> bool) -> bool {
        let changed = change(&mut self.slot.write().unwrap_or_else(PoisonError::into_inner));
        if changed {
            self.changed.notify_waiters();
        }
        changed
    }
}

/// The value, locked for reading while this guard lives. Drop it soon. A thread that borrows the value again
/// before that may hang: the second guard waits for a sender, and the sender waits for the first guard.
pub struct Ref<'a, T> {
    slot: RwLockReadGuard<'a, VersionedValue<T>>,
}

impl<T> Deref for Ref<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.slot.value
    }
}

impl<T: fmt::Debug> fmt::Debug for Ref<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

/// All senders are gone, and the receiver has seen the last value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the watched value will not change any more")]
pub struct ChannelClosed;

pub struct Sender<T> {
    shared: Arc<ChannelState<T>>,
}

impl<T> Sender<T> {
    /// Replaces the value, even if there is no receiver.
    pub fn send(&self, value: T) {
        self.send_modify(|held| *held = value);
    }

    pub fn send_modify(&self, modify: impl FnOnce(&mut T)) {
        self.send_if_modified(|value| {
            modify(value);
            true
        });
    }

    /// Wakes the receivers only if `modify` returns true, which means that it changed the value. Returns the same.
    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        self.shared.write(|slot| {
            let modified = modify(&mut slot.value);
            slot.version += u64::from(modified);
            modified
        })
    }

    pub fn borrow(&self) -> Ref<'_, T> {
        Ref { slot: self.shared.read() }
    }

    pub fn has_receivers(&self) -> bool {
        Arc::strong_count(&self.shared) > self.shared.senders.load(Ordering::Relaxed)
    }

    /// A new receiver that has seen the current value.
    pub fn subscribe(&self) -> Receiver<T> {
        let seen = self.shared.read().version;
        Receiver { shared: self.shared.clone(), seen }
    }
}

impl<T: Default> Default for Sender<T> {
    fn default() -> Self {
        channel(T::default()).0
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.shared.senders.fetch_add(1, Ordering::Relaxed);
        Sender { shared: self.shared.clone() }
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.shared.senders.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.shared.write(|slot| {
                slot.closed = true;
                true
            });
        }
    }
}

pub struct Receiver<T> {
    shared: Arc<ChannelState<T>>,
    seen: u64,
}

impl<T> Receiver<T> {
    /// The current value. Does not mark a change as seen.
    pub fn borrow(&self) -> Ref<'_, T> {
        Ref { slot: self.shared.read() }
    }

    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        let slot = self.shared.read();
        self.seen = slot.version;
        Ref { slot }
    }

    /// Returns when there is a new value, and marks it as seen. Can be cancelled and called again.
    pub async fn changed(&mut self) -> Result<(), ChannelClosed> {
        loop {
            // It notices a change from now on, even before it is polled.
            let notified = self.shared.changed.notified();
            {
                let slot = self.shared.read();
                if slot.version != self.seen {
                    self.seen = slot.version;
                    return Ok(());
                }
                if slot.closed {
                    return Err(ChannelClosed);
                }
            }
            notified.await;
        }
    }

    /// Returns the first value for which `want` is true. This may be the current one.
    pub async fn wait_for(&mut self, mut want: impl FnMut(&T) -> bool) -> Result<Ref<'_, T>, ChannelClosed> {
        loop {
            let wanted = {
                let slot = self.shared.read();
                self.seen = slot.version;
                want(&slot.value)
            };
            if wanted {
                return Ok(self.borrow());
            }
            self.changed().await?;
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver { shared: self.shared.clone(), seen: self.seen }
    }
}

impl<T: fmt::Debug> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sender").field(&self.borrow()).finish()
    }
}

impl<T: fmt::Debug> fmt::Debug for Receiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Receiver").field(&self.borrow()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use futures_util::task::noop_waker_ref;
    use std::future::Future;
    use std::pin::pin;
    use std::sync::Mutex;
    use std::task::{Context, Poll, Wake, Waker};

    #[test]
    fn a_change_made_before_the_wait_is_seen() {
        let (sender, mut receiver) = channel(0);
        sender.send(1);
        assert_eq!(receiver.changed().now_or_never(), Some(Ok(())));
        assert_eq!(*receiver.borrow(), 1);
        assert_eq!(receiver.changed().now_or_never(), None);
    }

    #[tokio::test]
    async fn the_last_value_is_seen_before_the_end() {
        let (sender, mut receiver) = channel(0);
        let second = sender.clone();
        drop(sender);
        second.send(1);
        drop(second);
        assert_eq!(receiver.changed().await, Ok(()));
        assert_eq!(receiver.changed().await, Err(ChannelClosed));
        assert_eq!(receiver.wait_for(|value| *value == 1).await.map(|value| *value), Ok(1));
        assert_eq!(receiver.wait_for(|value| *value == 2).await.map(|value| *value), Err(ChannelClosed));
    }

    #[tokio::test]
    async fn an_unchanged_value_wakes_no_receiver() {
        let (sender, mut receiver) = channel(0);
        assert!(!sender.send_if_modified(|_| false));
        let mut changed = pin!(receiver.changed());
        assert_eq!(changed.as_mut().poll(&mut Context::from_waker(noop_waker_ref())), Poll::Pending);
        assert!(sender.send_if_modified(|value| {
            *value = 5;
            true
        }));
        assert_eq!(changed.await, Ok(()));
    }

    #[cfg(madsim)]
    #[test]
    #[should_panic = "borrows a watched value twice"]
    fn a_second_guard_is_found_without_a_sender_in_between() {
        let (_sender, receiver) = channel(0);
        let _both = (receiver.borrow(), receiver.borrow());
    }

    #[test]
    fn waiters_wake_in_the_order_in_which_they_came() {
        struct Bell {
            number: usize,
            rung: Arc<Mutex<Vec<usize>>>,
        }
        impl Wake for Bell {
            fn wake(self: Arc<Self>) {
                self.rung.lock().unwrap().push(self.number);
            }
        }
        const WAITERS: usize = 50;
        let (sender, receiver) = channel(());
        let rung = Arc::new(Mutex::new(Vec::new()));
        let mut receivers: Vec<_> = (0..WAITERS).map(|_| receiver.clone()).collect();
        let mut waits: Vec<_> = receivers.iter_mut().map(|receiver| Box::pin(receiver.changed())).collect();
        for (number, wait) in waits.iter_mut().enumerate() {
            let waker = Waker::from(Arc::new(Bell { number, rung: rung.clone() }));
            assert!(wait.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        }
        sender.send(());
        assert_eq!(*rung.lock().unwrap(), (0..WAITERS).collect::<Vec<_>>());
    }
}
