//! Runs work that blocks a thread, such as disk operations.

/// Runs `f` on a thread that may block, and returns its result. A panic in `f` reaches the caller.
///
/// `f` runs to its end even if the caller stops waiting. In the simulation, time passes before and after `f`. If the
/// node crashes in between, the future stays pending until the node's tasks are dropped.
pub async fn blocking<R: Send + 'static>(f: impl FnOnce() -> R + Send + 'static) -> R {
    let result = run_boxed(Box::new(move || Box::new(f()))).await;
    *result.downcast().expect("the box contains the result of `f`")
}

/// Runs a long computation of a caller that cannot await. Meanwhile, another thread takes over the runtime's other tasks.
pub fn blocking_in_place<R>(f: impl FnOnce() -> R) -> R {
    #[cfg(not(madsim))]
    if tokio::runtime::Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == tokio::runtime::RuntimeFlavor::MultiThread)
    {
        return tokio::task::block_in_place(f);
    }
    f()
}

/// All callers share these types, so that the runtime's code for a blocking task is compiled only once.
type BoxedWork = Box<dyn FnOnce() -> BoxedResult + Send>;
type BoxedResult = Box<dyn std::any::Any + Send>;

#[cfg(not(madsim))]
async fn run_boxed(f: BoxedWork) -> BoxedResult {
    match tokio::task::spawn_blocking(f).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The tokio runtime is shutting down and dropped `f`, so no caller needs the result.
            Err(_) => std::future::pending().await,
        },
    }
}

#[cfg(madsim)]
async fn run_boxed(f: BoxedWork) -> BoxedResult {
    match tokio::spawn(crate::sim::blocking_step(f)).await {
        Ok(result) => result,
        // The node was killed, and its tasks are being dropped.
        Err(_) => std::future::pending().await,
    }
}

/// A thread that runs the blocking work of one owner. The threads of [`blocking`] serve all callers, so a step may have
/// to wait there until another one ends.
pub struct BlockingThread {
    #[cfg(not(madsim))]
    steps: std::sync::mpsc::Sender<Box<dyn FnOnce() + Send>>,
}

impl BlockingThread {
    /// The thread ends when the value is dropped.
    #[cfg(not(madsim))]
    pub fn start() -> BlockingThread {
        let (steps, queue) = std::sync::mpsc::channel::<Box<dyn FnOnce() + Send>>();
        drop(tokio::task::spawn_blocking(move || {
            for step in queue {
                step();
            }
        }));
        BlockingThread { steps }
    }

    #[cfg(madsim)]
    pub fn start() -> BlockingThread {
        BlockingThread {}
    }

    /// As [`blocking`], on this thread.
    #[cfg(not(madsim))]
    pub async fn run<R: Send + 'static>(&self, f: impl FnOnce() -> R + Send + 'static) -> R {
        let (sender, result) = tokio::sync::oneshot::channel();
        let step = move || {
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(f));
            // The caller may have stopped waiting.
            let _ = sender.send(result);
        };

        let sent = self.steps.send(Box::new(step));
        match result.await {
            Ok(Ok(result)) if sent.is_ok() => result,
            Ok(Err(panic)) => std::panic::resume_unwind(panic),
            // The tokio runtime is shutting down, so no caller needs the result.
            _ => std::future::pending().await,
        }
    }

    #[cfg(madsim)]
    pub async fn run<R: Send + 'static>(&self, f: impl FnOnce() -> R + Send + 'static) -> R {
        crate::sim::wait_for_disk().await;
        blocking(f).await
    }

    /// Runs two steps on `state`, the second only if the first succeeds. In production both are handed to the thread
    /// together, because a second handover would cost as much as a short disk write. In the simulation they are two
    /// calls of [`blocking`], and the node may crash in between.
    pub async fn run_two_steps<S, E>(
        &self,
        mut state: S,
        first: impl FnOnce(&mut S) -> Result<(), E> + Send + 'static,
        second: impl FnOnce(&mut S) -> Result<(), E> + Send + 'static,
    ) -> (S, Result<(), E>)
    where
        S: Send + 'static,
        E: Send + 'static,
    {
        #[cfg(not(madsim))]
        return self
            .run(move || {
                let result = first(&mut state).and_then(|()| second(&mut state));
                (state, result)
            })
            .await;
        #[cfg(madsim)]
        {
            let first = move || {
                let result = first(&mut state);
                (state, result)
            };
            let (mut state, result) = self.run(first).await;
            if result.is_err() {
                return (state, result);
            }
            let second = move || {
                let result = second(&mut state);
                (state, result)
            };
            self.run(second).await
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_second_step_follows_the_first_and_only_if_that_succeeded() {
        let step = |name, result| {
            move |done: &mut Vec<&str>| {
                done.push(name);
                result
            }
        };
        let thread = BlockingThread::start();
        let both = thread.run_two_steps(vec![], step("first", Ok(())), step("second", Err(2))).await;
        assert_eq!(both, (vec!["first", "second"], Err(2)));
        let one = thread.run_two_steps(vec![], step("first", Err(1)), step("second", Ok(()))).await;
        assert_eq!(one, (vec!["first"], Err(1)));
    }

    #[tokio::test]
    async fn the_result_comes_back_from_another_thread() {
        let here = std::thread::current().id();
        assert_ne!(blocking(|| std::thread::current().id()).await, here);
    }

    #[tokio::test]
    #[should_panic(expected = "the disk driver went wild")]
    async fn a_panic_comes_through() {
        blocking(|| panic!("the disk driver went wild")).await
    }

    #[tokio::test]
    #[should_panic(expected = "the disk driver went wild")]
    async fn a_panic_on_an_own_thread_comes_through() {
        BlockingThread::start().run(|| panic!("the disk driver went wild")).await
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_while_the_only_worker_computes_in_place() {
        let computing = crate::spawn(async {
            let (sender, receiver) = std::sync::mpsc::channel();
            drop(crate::spawn(async move { sender.send(()) }));
            blocking_in_place(|| receiver.recv_timeout(std::time::Duration::from_secs(60)))
        });
        assert_eq!(computing.await.unwrap(), Ok(()));
    }
}
