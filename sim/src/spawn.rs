//! Starts tasks on simulated machines.

use futures_util::future::BoxFuture;
use madsim::runtime::NodeHandle;
use madsim::task::JoinHandle;

pub trait SpawnBoxed {
    /// Like [`NodeHandle::spawn`], but boxes the future, so that the large body of `spawn` is not compiled again for
    /// each type of future.
    #[track_caller]
    fn spawn_boxed<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T>;
}

impl SpawnBoxed for NodeHandle {
    fn spawn_boxed<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        let task: BoxFuture<'static, T> = Box::pin(task);
        self.spawn(task)
    }
}
