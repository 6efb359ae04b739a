//! Writes lines to stderr on a dedicated thread. A node must keep running when nobody reads its log, or when the log
//! file is on a disk that hangs.

use crate::output::counted;
use seedlog_runtime::clock;
use serde_json::json;
use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a caller waits for the next line to be written. After that, no caller waits until stderr takes a line.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Lines are dropped while stderr has stopped and this many bytes wait for it.
const QUEUED_BYTES_MAX: usize = 64 << 10;

static IS_JSON: AtomicBool = AtomicBool::new(false);
/// The caller of [`write`] waits while more bytes are queued.
static BACKLOG_BYTES: AtomicUsize = AtomicUsize::new(0);
static QUEUE: Mutex<Queue> = Mutex::new(Queue { lines: VecDeque::new(), bytes: 0, dropped: 0, has_stopped: false });
static QUEUED: Condvar = Condvar::new();
static WRITTEN: Condvar = Condvar::new();
static HAS_THREAD: LazyLock<bool> =
    LazyLock::new(|| std::thread::Builder::new().name("stderr".to_owned()).spawn(write_queued).is_ok());

struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Of `lines`, and of the line that the thread writes now.
    bytes: usize,
    dropped: u64,
    has_stopped: bool,
}

/// From now on, [`write`] returns before its line is written, so that a service does not wait for the thread.
pub fn write_behind() {
    BACKLOG_BYTES.store(QUEUED_BYTES_MAX, Ordering::Relaxed);
}

/// From now on, [`print_message`] writes JSON.
pub fn print_in_json() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Tells the user something that no filter may hide. It is text, or an object with the fields of a log line.
pub fn print_message(level: &str, what: impl std::fmt::Display) {
    write(line(level, what).as_bytes());
    flush();
}

fn line(level: &str, what: impl std::fmt::Display) -> String {
    if !IS_JSON.load(Ordering::Relaxed) {
        return format!("{what}\n");
    }
    let now = crate::moment::shown(clock::wall_ms() as i64);
    format!("{}\n", json!({ "timestamp": now, "level": level, "message": what.to_string(), "target": "seedlog" }))
}

/// Writes a whole line, or drops it.
pub fn write(line: &[u8]) {
    if !*HAS_THREAD {
        return write_now(line);
    }
    let mut queue = queue();
    if queue.has_stopped && queue.bytes >= QUEUED_BYTES_MAX {
        queue.dropped += 1;
        return;
    }
    queue.push(line.to_vec());
    QUEUED.notify_one();
    wait(queue, BACKLOG_BYTES.load(Ordering::Relaxed));
}

/// Waits until all lines are written, or until stderr has stopped.
pub fn flush() {
    wait(queue(), 0);
}

fn queue() -> MutexGuard<'static, Queue> {
    // The panic hook logs, too.
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Queue {
    fn push(&mut self, line: Vec<u8>) {
        self.bytes += line.len();
        self.lines.push_back(line);
    }
}

fn wait(mut queue: MutexGuard<'_, Queue>, bytes_max: usize) {
    while queue.bytes > bytes_max && !queue.has_stopped {
        let waited;
        (queue, waited) = WRITTEN.wait_timeout(queue, PAUSE_MAX).unwrap_or_else(PoisonError::into_inner);
        queue.has_stopped |= waited.timed_out() && queue.bytes > 0;
    }
}

fn write_queued() {
    loop {
        let waited = QUEUED.wait_while(queue(), |queue| queue.lines.is_empty());
        let next = waited.unwrap_or_else(PoisonError::into_inner).lines.pop_front().unwrap_or_default();
        write_now(&next);
        let mut queue = queue();
        queue.bytes -= next.len();
        queue.has_stopped = false;
        let dropped = std::mem::take(&mut queue.dropped);
        if dropped > 0 {
            let missing = format!("stderr was blocked, so the log dropped {}", counted(dropped, "line"));
            queue.push(line("WARN", missing).into_bytes());
        }
        WRITTEN.notify_all();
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
