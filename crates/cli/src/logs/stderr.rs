//! Writes lines to stderr on a dedicated thread. A node must keep running when nobody reads its log, or when the log
//! file is on a disk that hangs.

use crate::args::moment;
use crate::output::counted;
use crate::printable;
use seedlog_runtime::clock;
use serde_json::json;
use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// If no line is written for this long while a caller waits, stderr counts as stalled. Callers then stop waiting until
/// a write completes.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// While stderr is stalled, new lines are dropped once this many bytes are queued.
const QUEUED_BYTES_MAX: usize = 64 << 10;

static IS_JSON: AtomicBool = AtomicBool::new(false);
/// [`write`] blocks while more than this many bytes are queued. The initial 0 makes writes synchronous.
static BLOCK_ABOVE_BYTES: AtomicUsize = AtomicUsize::new(0);
static QUEUE: Mutex<LineQueue> =
    Mutex::new(LineQueue { lines: VecDeque::new(), bytes: 0, dropped: 0, is_stalled: false });
static LINE_QUEUED: Condvar = Condvar::new();
static LINE_WRITTEN: Condvar = Condvar::new();
static HAS_THREAD: LazyLock<bool> =
    LazyLock::new(|| std::thread::Builder::new().name("stderr".to_owned()).spawn(write_queued).is_ok());

struct LineQueue {
    lines: VecDeque<Vec<u8>>,
    /// The total size of `lines` and of the line that is being written.
    bytes: usize,
    dropped: u64,
    is_stalled: bool,
}

/// From now on, [`write`] returns before its line is written, so that a service does not wait for the thread.
pub fn enable_write_behind() {
    BLOCK_ABOVE_BYTES.store(QUEUED_BYTES_MAX, Ordering::Relaxed);
}

/// From now on, [`print_message`] writes JSON.
pub fn enable_json() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Prints a message regardless of the log filter: as plain text, or as a JSON log line if the log is in JSON.
pub fn print_message(level: &str, what: impl std::fmt::Display) {
    write(format_line(level, what).as_bytes());
    flush();
}

fn format_line(level: &str, what: impl std::fmt::Display) -> String {
    let what = printable::shortened(what);
    if !IS_JSON.load(Ordering::Relaxed) {
        return printable::lines(what) + "\n";
    }
    let now = moment::format_timestamp(clock::wall_ms() as i64);
    format!("{}\n", json!({ "timestamp": now, "level": level, "message": what, "target": "seedlog" }))
}

/// Writes a whole line, or drops it.
pub fn write(line: &[u8]) {
    if !*HAS_THREAD {
        return write_now(line);
    }
    let mut queue = lock_queue();
    if queue.is_stalled && queue.bytes >= QUEUED_BYTES_MAX {
        queue.dropped += 1;
        return;
    }
    queue.push(line.to_vec());
    LINE_QUEUED.notify_one();
    wait_for_backlog(queue, BLOCK_ABOVE_BYTES.load(Ordering::Relaxed));
}

/// Waits until all lines are written, or until stderr stalls.
pub fn flush() {
    wait_for_backlog(lock_queue(), 0);
}

fn lock_queue() -> MutexGuard<'static, LineQueue> {
    // Ignore poisoning, because the panic hook must still be able to log.
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl LineQueue {
    fn push(&mut self, line: Vec<u8>) {
        self.bytes += line.len();
        self.lines.push_back(line);
    }
}

fn wait_for_backlog(mut queue: MutexGuard<'_, LineQueue>, bytes_max: usize) {
    while queue.bytes > bytes_max && !queue.is_stalled {
        let waited;
        (queue, waited) = LINE_WRITTEN.wait_timeout(queue, STALL_TIMEOUT).unwrap_or_else(PoisonError::into_inner);
        queue.is_stalled |= waited.timed_out() && queue.bytes > 0;
    }
}

fn write_queued() {
    loop {
        let waited = LINE_QUEUED.wait_while(lock_queue(), |queue| queue.lines.is_empty());
        let next = waited.unwrap_or_else(PoisonError::into_inner).lines.pop_front().unwrap_or_default();
        write_now(&next);
        let mut queue = lock_queue();
        queue.bytes -= next.len();
        queue.is_stalled = false;
        let dropped = std::mem::take(&mut queue.dropped);
        if dropped > 0 {
            let missing = format!("stderr was blocked, so the log dropped {}", counted(dropped, "line"));
            queue.push(format_line("WARN", missing).into_bytes());
        }
        LINE_WRITTEN.notify_all();
    }
}

fn write_now(mut bytes: &[u8]) {
    while !bytes.is_empty() {
        match io::stderr().write(bytes) {
            Ok(written @ 1..) => bytes = &bytes[written..],
            // Another process may have made the pipe non-blocking.
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                let mut stderr = libc::pollfd { fd: libc::STDERR_FILENO, events: libc::POLLOUT, revents: 0 };
                // SAFETY: the pointer is to one valid structure, as the second argument says.
                unsafe { libc::poll(&mut stderr, 1, -1) };
            }
            // If stderr is closed, there is nobody to tell.
            Ok(0) | Err(_) => return,
        }
    }
}
