//! Simulates blocking work. A *step* is one call of `blocking`: its closure runs instantly, with a random delay before
//! and after it. The simulation can lengthen these delays, stall the disk, or crash the node around a chosen step.

use super::sleep::sleep_world;
use super::world::{halt, with_node, with_rng};
use madsim::plugin;
use madsim::task::NodeId;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::future::pending;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long a blocking step waits before it runs and before it returns. Each time is drawn anew.
#[derive(Debug, Clone, PartialEq)]
pub struct BlockingTimes {
    pub before: RangeInclusive<Duration>,
    pub after: RangeInclusive<Duration>,
}

impl Default for BlockingTimes {
    /// The times of a healthy disk.
    fn default() -> Self {
        let short = Duration::from_micros(20)..=Duration::from_millis(1);
        BlockingTimes { before: short.clone(), after: short }
    }
}

/// Whether a planned crash happens before or after a blocking step or a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashTiming {
    /// The step was requested and has not run.
    Before,
    /// The step has run, and its caller does not know yet.
    After,
}

#[derive(Default)]
pub struct BlockingState {
    times: BlockingTimes,
    /// Draws the times. Created at the first step.
    rng: Option<ChaCha12Rng>,
    /// The number of steps so far.
    steps: u64,
    crash: Option<PlannedCrash>,
    /// See [`set_stalled_disk`].
    is_stalled: bool,
}

struct PlannedCrash {
    step: u64,
    moment: CrashTiming,
    on_crash: Box<dyn FnOnce()>,
}

pub fn set_blocking(node: NodeId, times: BlockingTimes) {
    with_node(node, |node| node.blocking.times = times);
}

/// Begins or ends a stall of the node's disk. Meanwhile, no step of a [`BlockingThread`](crate::BlockingThread) begins.
/// Other steps continue, because a disk that finishes no sync still serves reads from memory.
pub fn set_stalled_disk(node: NodeId, is_stalled: bool) {
    with_node(node, |node| node.blocking.is_stalled = is_stalled);
}

/// Returns when the disk of this node is not stalled.
pub async fn wait_for_disk() {
    const POLL_EVERY: Duration = Duration::from_millis(10);
    let node = plugin::node();
    while with_node(node, |node| node.blocking.is_stalled) {
        sleep_world(POLL_EVERY).await;
    }
}

/// How many blocking steps the node has begun.
pub fn blocking_steps(node: NodeId) -> u64 {
    with_node(node, |node| node.blocking.steps)
}

/// Crashes the node at `moment` of its blocking step number `step`, counted from 1 as in [`blocking_steps`]. `on_crash`
/// tells the simulation, which kills the node. A later call replaces an earlier one. A crash *inside* a step is up to
/// the disk, with [`halt`].
pub fn crash_at_step(node: NodeId, step: u64, moment: CrashTiming, on_crash: impl FnOnce() + 'static) {
    with_node(node, |node| node.blocking.crash = Some(PlannedCrash { step, moment, on_crash: Box::new(on_crash) }));
}

/// Runs `f` as the next blocking step of the current node.
pub async fn blocking_step<R>(f: impl FnOnce() -> R) -> R {
    let node = plugin::node();
    let (step, before, after) = with_node(node, |state| {
        let blocking = &mut state.blocking;
        blocking.steps += 1;
        (blocking.steps, blocking.times.before.clone(), blocking.times.after.clone())
    });
    sleep_world(draw_duration(node, before)).await;
    crash_if_planned(node, step, CrashTiming::Before);
    park_if_halted(node).await;
    let result = f();
    park_if_halted(node).await;
    crash_if_planned(node, step, CrashTiming::After);
    park_if_halted(node).await;
    sleep_world(draw_duration(node, after)).await;
    park_if_halted(node).await;
    result
}

fn draw_duration(node: NodeId, times: RangeInclusive<Duration>) -> Duration {
    let nanos = times.start().as_nanos() as u64..=times.end().as_nanos() as u64;
    Duration::from_nanos(with_rng(node, "blocking", |state| &mut state.blocking.rng, |rng| rng.random_range(nanos)))
}

fn crash_if_planned(node: NodeId, step: u64, moment: CrashTiming) {
    let due = |crash: &mut PlannedCrash| crash.step == step && crash.moment == moment;
    let crash = with_node(node, |state| state.blocking.crash.take_if(due));
    if let Some(crash) = crash {
        halt(node);
        (crash.on_crash)();
    }
}

/// Never returns if the node has crashed. Killing the node then drops this future.
pub async fn park_if_halted(node: NodeId) {
    if with_node(node, |state| state.halted) {
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::{set_seed, unhalt};
    use crate::{blocking, clock};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn a_step_takes_the_time_that_was_set_and_the_same_time_again_under_the_same_seed() {
        let times = BlockingTimes {
            before: Duration::from_micros(100)..=Duration::from_micros(200),
            after: Duration::from_millis(3)..=Duration::from_millis(4),
        };
        let mut runs = Vec::new();
        for _ in 0..2 {
            set_seed(7);
            set_blocking(plugin::node(), times.clone());
            let mut draws = Vec::new();
            let start = clock::now();
            for _ in 0..3 {
                draws.push((
                    draw_duration(plugin::node(), times.before.clone()),
                    draw_duration(plugin::node(), times.after.clone()),
                ));
            }
            blocking(|| ()).await;
            assert!(start.elapsed() >= Duration::from_micros(3100) && start.elapsed() < Duration::from_micros(4300));
            runs.push(draws);
        }
        assert_eq!(runs[0], runs[1]);
        assert_ne!(runs[0][0], runs[0][1]);
    }

    #[tokio::test]
    async fn a_stalled_disk_holds_back_only_the_threads_that_write() {
        let node = plugin::node();
        let thread = crate::BlockingThread::start();
        set_stalled_disk(node, true);
        assert!(clock::timeout(SECOND, blocking(|| ())).await.is_ok());
        let mut write = Box::pin(thread.run(|| 7));
        assert!(clock::timeout(SECOND, &mut write).await.is_err());
        set_stalled_disk(node, false);
        assert_eq!(write.await, 7);
    }

    #[tokio::test]
    async fn a_step_runs_although_its_caller_stopped_waiting() {
        let done = Arc::new(AtomicU32::new(0));
        let work = done.clone();
        let step = blocking(move || work.fetch_add(1, Ordering::Relaxed));
        assert!(clock::timeout(Duration::from_nanos(1), step).await.is_err());
        clock::sleep(SECOND).await;
        assert_eq!(done.load(Ordering::Relaxed), 1);
    }

    /// How many of three steps run, and how many return, if the node crashes at `crash`.
    async fn run(crash: Option<(u64, CrashTiming)>) -> (u32, u32) {
        let node = madsim::runtime::Handle::current().create_node().build();
        let happened = Arc::new(AtomicU32::new(0));
        let returned = Arc::new(AtomicU32::new(0));
        let down = Arc::new(AtomicU32::new(0));
        if let Some((step, moment)) = crash {
            let down = down.clone();
            crash_at_step(node.id(), step, moment, move || {
                down.fetch_add(1, Ordering::Relaxed);
            });
        }
        let happens = happened.clone();
        let returns = returned.clone();
        node.spawn(async move {
            for _ in 0..3 {
                let happens = happens.clone();
                blocking(move || happens.fetch_add(1, Ordering::Relaxed)).await;
                returns.fetch_add(1, Ordering::Relaxed);
            }
        });
        clock::sleep(SECOND).await;
        assert_eq!(down.load(Ordering::Relaxed), u32::from(crash.is_some()));
        (happened.load(Ordering::Relaxed), returned.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn a_node_can_crash_before_or_after_a_step_without_a_response() {
        assert_eq!(run(None).await, (3, 3));
        assert_eq!(run(Some((2, CrashTiming::Before))).await, (1, 1));
        assert_eq!(run(Some((2, CrashTiming::After))).await, (2, 1));
    }

    #[tokio::test]
    async fn a_node_that_goes_down_inside_a_step_never_responds_until_it_is_restarted() {
        let node = plugin::node();
        let lost = clock::timeout(SECOND, blocking(move || halt(node))).await;
        assert!(lost.is_err());
        assert!(clock::timeout(SECOND, blocking(|| ())).await.is_err());
        unhalt(node);
        assert!(clock::timeout(SECOND, blocking(|| ())).await.is_ok());
    }
}
