//! openraft's runtime, built on `seedlog_runtime`: timers use the node's clock, and the random election timeouts come
//! from the node's seed.

mod watch;

use crate::stop::StopSignal;
use futures_util::future::{BoxFuture, MapErr, TryFutureExt as _};
use openraft_rt::AsyncRuntime;
use openraft_rt_tokio::TokioRuntime;
use seedlog_runtime::clock;
use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;

#[derive(Debug)]
pub struct NodeRuntime;

tokio::task_local! {
    /// Stops the node for which openraft starts a task. Each task passes it on to those that it starts. openraft itself
    /// would not notice the panic of some tasks, such as its timer.
    pub static NODE_STOP: StopSignal;
}

/// A time on the node's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeInstant(clock::Instant);

impl NodeInstant {
    /// Whether this instant is at most `age_max` ago.
    pub fn is_within(self, age_max: Duration) -> bool {
        self.0.elapsed() <= age_max
    }
}

impl Add<Duration> for NodeInstant {
    type Output = NodeInstant;
    fn add(self, rhs: Duration) -> NodeInstant {
        NodeInstant(self.0 + rhs)
    }
}

impl AddAssign<Duration> for NodeInstant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Duration> for NodeInstant {
    type Output = NodeInstant;
    fn sub(self, rhs: Duration) -> NodeInstant {
        NodeInstant(self.0 - rhs)
    }
}

impl SubAssign<Duration> for NodeInstant {
    fn sub_assign(&mut self, rhs: Duration) {
        *self = *self - rhs;
    }
}

impl Sub<NodeInstant> for NodeInstant {
    type Output = Duration;
    fn sub(self, rhs: NodeInstant) -> Duration {
        self.0 - rhs.0
    }
}

impl openraft_rt::Instant for NodeInstant {
    fn now() -> NodeInstant {
        NodeInstant(clock::now())
    }

    fn checked_add(&self, duration: Duration) -> Option<NodeInstant> {
        self.0.checked_add(duration).map(NodeInstant)
    }

    fn checked_sub(&self, duration: Duration) -> Option<NodeInstant> {
        self.0.checked_sub(duration).map(NodeInstant)
    }
}

type Sleep = BoxFuture<'static, ()>;

#[derive(Debug, thiserror::Error)]
#[error("deadline has elapsed")]
pub struct DeadlineElapsed;

pub struct Timeout<F> {
    future: Pin<Box<F>>,
    deadline: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, DeadlineElapsed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(cx) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.deadline).poll(cx).map(|()| Err(DeadlineElapsed))
    }
}

/// The task panicked, or the runtime is shutting down.
#[derive(Debug, thiserror::Error)]
#[error("the task ended without a result")]
pub struct TaskLostError;

type TaskHandle<T> = MapErr<oneshot::Receiver<T>, fn(oneshot::error::RecvError) -> TaskLostError>;

impl AsyncRuntime for NodeRuntime {
    type JoinError = TaskLostError;
    type JoinHandle<T: Send + 'static> = TaskHandle<T>;
    type Sleep = Sleep;
    type Instant = NodeInstant;
    type TimeoutError = DeadlineElapsed;
    type Timeout<R, T: Future<Output = R> + Send> = Timeout<T>;
    type ThreadLocalRng = rand_chacha::ChaCha12Rng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = watch::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: Send + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> TaskHandle<T::Output>
    where
        T: Future + Send + 'static,
        T::Output: Send + 'static,
    {
        let (done, joined) = oneshot::channel();
        let task = async move {
            // The receiver may be gone. The task runs in any case.
            let _ = done.send(future.await);
        };
        let stop = NODE_STOP.try_with(StopSignal::clone).unwrap_or_default();
        stop.spawn_essential("raft", NODE_STOP.scope(stop.clone(), task));
        joined.map_err(|_| TaskLostError)
    }

    fn sleep(duration: Duration) -> Sleep {
        Box::pin(clock::sleep(duration))
    }

    fn sleep_until(deadline: NodeInstant) -> Sleep {
        Box::pin(clock::sleep_until(deadline.0))
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), deadline: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: NodeInstant, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), deadline: Self::sleep_until(deadline) }
    }

    fn is_panic(_lost: &TaskLostError) -> bool {
        true
    }

    fn thread_rng() -> rand_chacha::ChaCha12Rng {
        seedlog_runtime::rng("raft")
    }

    /// # Panics
    /// Always, because a node runs inside the runtime of its process or of the simulation.
    fn new(_threads: usize) -> NodeRuntime {
        panic!("a node does not start a runtime of its own")
    }

    /// # Panics
    /// Always, as [`NodeRuntime::new`].
    fn block_on<F, T>(&mut self, _future: F) -> T
    where
        F: Future<Output = T>,
    {
        panic!("a node does not block on a future")
    }

    async fn spawn_blocking<F, T>(work: F) -> Result<T, std::io::Error>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Ok(seedlog_runtime::blocking(work).await)
    }
}

#[cfg(test)]
mod tests {
    use super::NodeRuntime;
    use openraft_rt::testing::Suite;

    /// The tests of openraft's suite for the parts that this file implements. The channels have their own tests.
    #[tokio::test]
    async fn openrafts_suite() {
        type S = Suite<NodeRuntime>;
        S::test_spawn_join_handle().await;
        S::test_thread_rng().await;
        S::test_sleep().await;
        S::test_instant().await;
        S::test_instant_arithmetic().await;
        S::test_instant_sub_instant().await;
        S::test_instant_saturating_duration_since().await;
        S::test_instant_ord().await;
        S::test_sleep_until().await;
        S::test_timeout().await;
        S::test_timeout_at().await;
        S::test_mpsc_backpressure().await;
        S::test_watch_multiple_receivers().await;
    }

    #[tokio::test]
    async fn a_task_passes_the_stop_signal_of_its_node_on_to_those_that_it_starts() {
        use super::{AsyncRuntime as _, NODE_STOP, StopSignal};
        let stop = StopSignal::default();
        let parent = async { NodeRuntime::spawn(async { NODE_STOP.with(StopSignal::shutdown) }).await.unwrap() };
        NODE_STOP.sync_scope(stop.clone(), || NodeRuntime::spawn(parent)).await.unwrap();
        assert!(stop.reason().is_some());
    }
}
