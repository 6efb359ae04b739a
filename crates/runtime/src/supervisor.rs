//! Logs and counts the panics of all tasks, and decides what follows.
//!
//! | started with | after a panic |
//! |---|---|
//! | [`spawn`](crate::spawn()) | the task ends. For the work of one connection or request |
//! | [`spawn_restarting`] | the task starts again. For a loop that keeps nothing that it cannot compute again |
//! | [`spawn_essential`] | the node stops |
//!
//! Prefer a restart for the work of a leader: what makes one leader panic would stop each of its successors, too.
//!
//! The simulation catches no panic, so each one fails its run.

use crate::spawn::{JoinHandle, spawn};
use crate::{Mutex, clock};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, Location};
use std::sync::Arc;
use std::time::Duration;

/// Keeps a task that panics each time from using up the CPU and flooding the log.
pub const RESTART_PAUSE: Duration = Duration::from_secs(5);

static PANIC_COUNTS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());

type PanicPayload = Box<dyn Any + Send>;
/// The state of a task that [`spawn_restarting_with`] has started.
pub type KeptState<S> = tokio::sync::OwnedMutexGuard<S>;

/// How often each task of this process has panicked. A task without a name appears under the line that started it.
pub fn panic_counts() -> BTreeMap<String, u64> {
    PANIC_COUNTS.lock().clone()
}

/// Runs the result of `start` in the background. After a panic, waits for [`RESTART_PAUSE`] and calls `start` again.
pub fn spawn_restarting<F>(name: &'static str, mut start: impl FnMut() -> F + Send + 'static) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    spawn_restarting_boxed(name, Box::new(move || Box::pin(start())))
}

/// As [`spawn_restarting`], for a task that keeps `state` across its restarts, such as the receiver of a channel.
pub fn spawn_restarting_with<S: Send + 'static, F>(
    name: &'static str,
    state: S,
    start: fn(KeptState<S>) -> F,
) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    let state = Arc::new(tokio::sync::Mutex::new(state));
    spawn_restarting(name, move || start(state.clone().try_lock_owned().expect("the previous run has ended")))
}

fn spawn_restarting_boxed(
    name: &'static str,
    mut start: Box<dyn FnMut() -> BoxFuture<'static, ()> + Send>,
) -> JoinHandle<()> {
    spawn(async move {
        while catch_panic(name, start()).await.is_err() {
            clock::sleep(RESTART_PAUSE).await;
            tracing::info!("restarting the task `{name}`");
        }
    })
}

/// Runs `task` in the background. If it panics, calls `stop_node` with the reason.
pub fn spawn_essential(
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
    stop_node: impl FnOnce(String) + Send + 'static,
) -> JoinHandle<()> {
    let task: BoxFuture<'static, ()> = Box::pin(task);
    spawn(async move {
        if catch_panic(name, task).await.is_err() {
            stop_node(format!("the task `{name}` has panicked"));
        }
    })
}

/// Reports a panic of `task`, and passes it on. For the tasks of a `JoinSet`, which [`spawn`] does not start.
#[track_caller]
pub fn supervised<T>(task: impl Future<Output = T> + Send + 'static) -> impl Future<Output = T> {
    report_panic(Location::caller(), Box::pin(task))
}

pub(crate) async fn report_panic<T>(started_at: &'static Location<'static>, task: BoxFuture<'static, T>) -> T {
    catch_panic(started_at, task).await.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// As [`spawn_restarting`], on the current thread.
#[cfg(not(madsim))]
pub(crate) fn run_restarting(name: &'static str, work: impl Fn()) {
    while let Err(panic) = std::panic::catch_unwind(AssertUnwindSafe(&work)) {
        report(name, &panic);
        std::thread::sleep(RESTART_PAUSE);
    }
}

async fn catch_panic<T>(name: impl Display, task: BoxFuture<'static, T>) -> Result<T, PanicPayload> {
    if cfg!(madsim) {
        return Ok(task.await);
    }
    // Data that a panic may have left half updated is either dropped with the task, or behind a poisoned lock.
    AssertUnwindSafe(task).catch_unwind().await.inspect_err(|panic| report(name, panic))
}

fn report(name: impl Display, panic: &PanicPayload) {
    let text = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    tracing::error!(panic = text, "the task `{name}` has panicked");
    *PANIC_COUNTS.lock().entry(name.to_string()).or_default() += 1;
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_restarting_task_runs_again_after_a_panic_and_not_after_its_end() {
        async fn fail_once(mut runs: KeptState<u32>) {
            *runs += 1;
            assert_eq!(*runs, 2);
        }
        let task = spawn_restarting_with("flaky", 0, fail_once);
        task.await.unwrap();
        assert_eq!(panic_counts()["flaky"], 1);
    }

    #[tokio::test]
    async fn an_essential_task_stops_the_node_only_by_a_panic() {
        for (panics, expected) in [(false, None), (true, Some("the task `vital` has panicked"))] {
            let (stop, stopped) = oneshot::channel();
            spawn_essential("vital", async move { assert!(!panics) }, |reason| stop.send(reason).unwrap());
            assert_eq!(stopped.await.ok().as_deref(), expected);
        }
        assert_eq!(panic_counts()["vital"], 1);
    }

    #[tokio::test]
    async fn any_other_panic_reaches_the_handle_and_counts_under_the_line_that_started_the_task() {
        let (task, line) = (spawn(async { panic!("a bug") }), line!());
        assert!(task.await.unwrap_err().is_panic());
        let place = format!("{}:{line}:", file!());
        assert!(panic_counts().keys().any(|name| name.starts_with(&place)), "{:?}", panic_counts());
    }
}

#[cfg(all(test, madsim))]
#[test]
#[should_panic = "a bug"]
fn a_panic_fails_a_simulated_run() {
    madsim::runtime::Runtime::new().block_on(async {
        spawn_essential("vital", async { panic!("a bug") }, drop).await.unwrap();
    });
}
