//! Builds the Tokio runtime on which a command runs. For a node, it also fits the thread count and the allocator to the
//! memory budget.

use crate::failure::{Exit, Failure};
use futures_util::future::LocalBoxFuture;
use seedlog_runtime::memory::{Budget, limit_allocator};
use std::time::Duration;
use tokio::runtime::Builder;

/// Longer than any process runs.
const THREAD_KEEP_ALIVE: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

pub fn run(command: impl Future<Output = Exit>) -> Exit {
    run_on(Builder::new_multi_thread(), Box::pin(command))
}

/// Runs a service on one thread, because the allocator retains each thread's peak memory.
pub fn run_on_one_thread(service: impl Future<Output = Exit>) -> Exit {
    run_on(Builder::new_current_thread(), Box::pin(service))
}

/// Runs a node within its memory budget.
pub fn run_node(budget: Budget, node: impl Future<Output = Exit>) -> Exit {
    budget.install();
    explain_bus_errors();
    let mut builder = Builder::new_multi_thread();
    if std::thread::available_parallelism().is_ok_and(|cores| cores.get() > budget.threads_max()) {
        builder.worker_threads(budget.threads_max());
    }
    limit_allocator(budget);
    run_on(builder, Box::pin(node))
}

/// The kernel reports a failed access to a mapped index with SIGBUS. The node cannot continue, but it says why it
/// stops.
fn explain_bus_errors() {
    const LINE: &str = "seedlog: the node cannot read or write a mapped file (SIGBUS): another program has truncated \
                        an .index file, or the disk is failing. The index is rebuilt at the next start\n";
    extern "C" fn stop(_: libc::c_int) {
        // SAFETY: a signal handler may make these calls, and the length is that of the line.
        unsafe {
            // SIGALRM ends the process if the write to stderr blocks.
            libc::alarm(1);
            libc::write(libc::STDERR_FILENO, LINE.as_ptr().cast(), LINE.len());
            libc::_exit(1);
        }
    }
    // SAFETY: `stop` has the signature of a signal handler.
    unsafe { libc::signal(libc::SIGBUS, stop as extern "C" fn(libc::c_int) as libc::sighandler_t) };
}

/// Takes a box, so that the runtime is compiled once, and not for each command.
fn run_on(mut builder: Builder, command: LocalBoxFuture<'_, Exit>) -> Exit {
    // A thread that waits for work takes little memory. If idle threads ended, a limit on the number of threads could
    // keep a node from starting new ones, and its reads and votes would wait forever.
    let runtime = builder.thread_keep_alive(THREAD_KEEP_ALIVE).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(format!("cannot start: {error}")))?;
    let ended = runtime.block_on(command);
    // A plain drop would wait for a thread that still reads from stdin.
    runtime.shutdown_background();
    ended
}
