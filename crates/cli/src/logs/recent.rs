//! Keeps the newest log lines of the process in memory, so that `seedlog debug bundle` can collect them.

use super::stderr;
use seedlog_runtime::Mutex;
use std::collections::VecDeque;
use std::io::{self, Write};

/// Enough for a few thousand lines, and small beside the memory of a node.
const BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub struct RecentLines(Mutex<LineBuffer>);

#[derive(Debug, Default)]
struct LineBuffer {
    lines: VecDeque<String>,
    bytes: usize,
}

impl RecentLines {
    fn push(&self, line: &[u8]) {
        let line = without_colours(&String::from_utf8_lossy(line));
        let mut buffer = self.0.lock();
        buffer.bytes += line.len();
        buffer.lines.push_back(line);
        while buffer.bytes > BYTES_MAX {
            let Some(oldest) = buffer.lines.pop_front() else { break };
            buffer.bytes -= oldest.len();
        }
    }

    pub fn lines(&self) -> Vec<String> {
        self.0.lock().lines.iter().cloned().collect()
    }
}

/// Removes the ANSI colour sequences, which have the form `ESC [ numbers m`.
fn without_colours(line: &str) -> String {
    let mut parts = line.trim_end().split("\x1b[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |plain, part| plain + part.split_once('m').map_or("", |(_, rest)| rest))
}

/// Writes each line to stderr, and keeps it.
impl Write for &RecentLines {
    /// `line` is a whole line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        stderr::write(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_lines_are_kept_without_colours_and_with_limited_memory() {
        let recent = RecentLines::default();
        recent.push(b"\x1b[2m2026\x1b[0m \x1b[32m INFO\x1b[0m begins\n");
        assert_eq!(recent.lines(), ["2026  INFO begins"]);
        for number in 0..1000 {
            recent.push(format!("{number:1000}\n").as_bytes());
        }
        let lines = recent.lines();
        assert_eq!(lines.len(), BYTES_MAX / 1000);
        assert!(lines.last().unwrap().ends_with(" 999"));
        recent.push(&[b'x'; BYTES_MAX + 1]);
        assert_eq!(recent.0.lock().bytes, 0);
    }
}
