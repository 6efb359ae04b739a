//! Starts the threads that run a command.

use crate::failure::Failure;
use seedlog_runtime::memory::Budget;
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::Builder;

/// Longer than any process runs.
const THREADS_STAY: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

type Ended = Result<ExitCode, Failure>;

pub fn run(command: impl Future<Output = Ended>) -> Ended {
    run_on(Builder::new_multi_thread(), command)
}

/// Runs a node within its memory.
pub fn run_node(budget: Budget, node: impl Future<Output = Ended>) -> Ended {
    budget.install();
    let mut threads = Builder::new_multi_thread();
    if std::thread::available_parallelism().is_ok_and(|cores| cores.get() > budget.threads()) {
        threads.worker_threads(budget.threads());
    }
    // By default, the allocator has eight arenas for each core, and each keeps the most memory that it ever needed.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: the call only sets a number.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, (budget.threads() / 2).min(16) as libc::c_int);
    }
    run_on(threads, node)
}

fn run_on(mut threads: Builder, command: impl Future<Output = Ended>) -> Ended {
    // A thread that waits for work takes little memory. If idle threads ended, a limit on the number of threads could
    // keep a node from starting new ones, and its reads and votes would wait for ever.
    let runtime = threads.thread_keep_alive(THREADS_STAY).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    let ended = runtime.block_on(command);
    // A plain drop would wait for a thread that still reads from stdin.
    runtime.shutdown_background();
    ended
}
