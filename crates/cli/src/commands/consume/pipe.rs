//! Writes to stdout, and finds out how much of it the reader of a pipe has taken.

// The lints keep the log's files and the node's time behind `runtime`, and do not concern stdout.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::failure::Failure;
use crate::output::{self, StdoutState, check_write};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::time::Duration;

/// No event tells a writer that its pipe is empty, so it checks after pauses that grow within these bounds.
const PAUSE_MIN: Duration = Duration::from_micros(10);
const PAUSE_MAX: Duration = Duration::from_millis(10);

/// Blocks until the reader of stdout has taken all `bytes`, or is gone. Returns how many it has taken. Anything other
/// than a pipe takes all of them or none.
pub fn hand_over(bytes: &[u8]) -> Result<usize, Failure> {
    let mut stdout = CountedStdout { file: output::stdout()?, written: 0 };
    let state = check_write(stdout.write_all(bytes))?;
    let failed = |error| Failure::new(format!("cannot check what the reader of stdout has taken: {error}"));
    if !stdout.file.metadata().map_err(failed)?.file_type().is_fifo() {
        return Ok(if state == StdoutState::Open { bytes.len() } else { 0 });
    }

    let mut pause = PAUSE_MIN;
    loop {
        // In this order, because the reader may take more just before it ends.
        let is_reader_gone = is_reader_gone(&stdout.file);
        let unread = unread_bytes(&stdout.file).map_err(failed)?;
        if unread == 0 || is_reader_gone {
            // The pipe may also hold the bytes of another writer.
            return Ok(stdout.written.saturating_sub(unread));
        }
        std::thread::sleep(pause);
        pause = PAUSE_MAX.min(pause + pause / 4);
    }
}

/// Counts the bytes of a `write_all` that fails half way.
struct CountedStdout {
    file: File,
    written: usize,
}

impl Write for CountedStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes).inspect(|written| self.written += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_reader_gone(pipe: &File) -> bool {
    let mut polled = libc::pollfd { fd: pipe.as_raw_fd(), events: 0, revents: 0 };
    // SAFETY: the pointer is to one valid structure, as the second argument says.
    unsafe { libc::poll(&mut polled, 1, 0) > 0 }
}

/// A pipe keeps its bytes after its reader has ended.
fn unread_bytes(pipe: &File) -> io::Result<usize> {
    let mut unread: libc::c_int = 0;
    // SAFETY: this request writes one `c_int`.
    match unsafe { libc::ioctl(pipe.as_raw_fd(), libc::FIONREAD, &mut unread) } {
        0 => Ok(unread as usize),
        _ => Err(io::Error::last_os_error()),
    }
}
