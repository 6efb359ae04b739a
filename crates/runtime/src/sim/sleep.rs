//! Exact sleeping in the simulation.

use futures_util::task::AtomicWaker;
use madsim::time::{Sleep, TimeHandle};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// Sleeps for exactly `duration` of the world's time. madsim's own sleep takes at least 1 ms.
pub fn sleep_world(duration: Duration) -> WorldSleep {
    let world = TimeHandle::current();
    // A deadline may be "never", but the timers of the world need a finite one.
    let duration = duration.min(Duration::from_secs(1 << 32));
    let mut sleep = world.sleep(duration);
    Pin::new(&mut sleep).reset(world.now_instant() + duration);
    WorldSleep { sleep, alarm: None }
}

/// madsim's `Sleep` adds a timer at each poll and never removes one. Such a timer keeps the memory of its task, and
/// wakes it for nothing. This type adds one timer, which does neither once the sleep is dropped.
pub struct WorldSleep {
    sleep: Sleep,
    /// `None` before the first poll.
    alarm: Option<Arc<Alarm>>,
}

/// What the timer wakes: the task that waits for the sleep, if there still is one.
#[derive(Default)]
struct Alarm(AtomicWaker);

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.0.wake();
    }
}

impl Future for WorldSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.sleep.is_elapsed() {
            return Poll::Ready(());
        }
        let WorldSleep { sleep, alarm } = &mut *self;
        let alarm = alarm.get_or_insert_with(|| {
            let alarm = Arc::<Alarm>::default();
            // Adds the timer. The sleep has not elapsed, so the result is `Pending`.
            let _ = Pin::new(sleep).poll(&mut Context::from_waker(&Waker::from(alarm.clone())));
            alarm
        });
        alarm.0.register(cx.waker());
        Poll::Pending
    }
}

impl Drop for WorldSleep {
    fn drop(&mut self) {
        if let Some(alarm) = &self.alarm {
            alarm.0.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    #[tokio::test]
    async fn a_dropped_sleep_does_not_wake_its_task() {
        let mut dropped = sleep_world(Duration::from_secs(1));
        assert!(poll_fn(|cx| Poll::Ready(Pin::new(&mut dropped).poll(cx))).await.is_pending());
        drop(dropped);
        let mut kept = sleep_world(Duration::from_secs(2));
        let mut polls = 0;
        poll_fn(|cx| {
            polls += 1;
            Pin::new(&mut kept).poll(cx)
        })
        .await;
        assert_eq!(polls, 2);
    }
}
