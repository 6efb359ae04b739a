//! Writes to stdout, and finds out how much of it the reader of a pipe has taken.

// The lints keep the log's files and the node's time behind `runtime`, and do not concern stdout.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::failure::Failure;
use crate::output::{self, StdoutState, check_write};
use seedlog_runtime::pipe::{PipeReader, reader_of};
use std::fs::File;
use std::io::{self, Write};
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
    let mut taken = 0;
    loop {
        // The pipe may also hold the bytes of another writer.
        let without = |unread: usize| stdout.written.saturating_sub(unread);
        match reader_of(&stdout.file).map_err(failed)? {
            PipeReader::Present { unread_bytes: 0 } => return Ok(stdout.written),
            PipeReader::Present { unread_bytes } => taken = without(unread_bytes),
            PipeReader::Gone { unread_bytes } => return Ok(unread_bytes.map_or(taken, without)),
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
