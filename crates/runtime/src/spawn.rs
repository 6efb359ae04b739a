//! Starts asynchronous tasks: detached with [`spawn`], or tied to an owner with [`Task`].

use crate::supervisor::report_panic;
use std::future::Future;
use std::panic::Location;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

pub use tokio::task::{JoinHandle, yield_now};

/// Starts a task. In the simulation it belongs to the current node and dies with it.
///
/// A panic is reported, and ends only this task. Start a task that the node needs through the
/// [`supervisor`](crate::supervisor).
#[track_caller]
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // Boxing keeps the runtime's large task code from being compiled again for each type of future.
    tokio::spawn(report_panic(Location::caller(), Box::pin(future)))
}

/// A future that continues while its owner does not poll it, and ends when its owner drops it.
pub struct Task<T>(JoinHandle<T>);

impl<T: Send + 'static> Task<T> {
    #[track_caller]
    pub fn spawn(future: impl Future<Output = T> + Send + 'static) -> Task<T> {
        Task(spawn(future))
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match ready!(Pin::new(&mut self.0).poll(context)) {
            Ok(output) => Poll::Ready(output),
            // The runtime stops, and drops the owner, too.
            Err(error) if error.is_cancelled() => Poll::Pending,
            Err(error) => panic!("{error}"),
        }
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
