//! Writes lines to stderr without waiting for a reader that has stopped: a node must go on when nobody reads its log.

use crate::output::counted;
use seedlog_runtime::clock;
use serde_json::json;
use std::io::{self, StderrLock, Write as _};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// How long a line waits for the reader. After that, lines are dropped until the reader goes on.
const READER_PAUSES_MAX: Duration = Duration::from_secs(1);
/// A pipe with space takes this many bytes at once.
const PIPE_TAKES: usize = 4096;

static DROPPED: AtomicU64 = AtomicU64::new(0);
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// From now on, [`print_message`] writes JSON.
pub fn print_in_json() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Tells the user something that no filter may hide. It is text, or an object with the fields of a log line.
pub fn print_message(level: &str, what: impl std::fmt::Display) {
    // If stderr is closed, there is nobody to tell.
    let _ = write(line(level, what).as_bytes());
}

fn line(level: &str, what: impl std::fmt::Display) -> String {
    if !IS_JSON.load(Ordering::Relaxed) {
        return format!("{what}\n");
    }
    let now = crate::moment::shown(clock::wall_ms() as i64);
    format!("{}\n", json!({ "timestamp": now, "level": level, "message": what.to_string(), "target": "seedlog" }))
}

/// Writes whole lines, or drops them.
pub fn write(lines: &[u8]) -> io::Result<()> {
    let mut stderr = io::stderr().lock();
    let dropped = DROPPED.load(Ordering::Relaxed);
    let patience = if dropped == 0 { READER_PAUSES_MAX } else { Duration::ZERO };
    if !takes_more(patience) {
        DROPPED.fetch_add(1, Ordering::Relaxed);
        return Ok(());
    }
    if dropped > 0 {
        DROPPED.store(0, Ordering::Relaxed);
        let missing = format!("nobody read this log for a while, so it lacks {}", counted(dropped, "line"));
        write_parts(&mut stderr, line("WARN", missing).as_bytes())?;
    }
    write_parts(&mut stderr, lines)
}

/// The end of a long line is dropped if the reader stops in the middle.
fn write_parts(stderr: &mut StderrLock<'_>, bytes: &[u8]) -> io::Result<()> {
    let mut parts = bytes.chunks(PIPE_TAKES).take_while(|_| takes_more(READER_PAUSES_MAX));
    parts.try_for_each(|part| stderr.write_all(part))
}

/// Whether a write to stderr would return at once. Waits for `patience` until it would.
fn takes_more(patience: Duration) -> bool {
    let mut stderr = libc::pollfd { fd: libc::STDERR_FILENO, events: libc::POLLOUT, revents: 0 };
    // SAFETY: the pointer is to one valid structure, as the second argument says.
    let ready = unsafe { libc::poll(&mut stderr, 1, patience.as_millis() as libc::c_int) };
    // If there is an error, the write returns it.
    ready != 0
}
