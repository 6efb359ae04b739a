//! The processes that a test runs in the background, and their logs.

use std::fs::File;
use std::process::{Child, Command, Stdio};
use tempfile::NamedTempFile;

/// The stderr of a node. A test that fails prints it. If a test hangs, `ci/lib/steps.sh` prints the file, whose name
/// begins with the name of the test and ends in `.log`.
pub struct LogFile {
    name: String,
    file: NamedTempFile,
}

impl LogFile {
    pub fn new(name: &str) -> LogFile {
        // The harness gives the thread of a test the name of the test.
        let prefix = format!("{:.200}.{name}.", std::thread::current().name().unwrap_or("test"));
        let file = tempfile::Builder::new().prefix(&prefix).suffix(".log").append(true).tempfile().unwrap();
        LogFile { name: name.to_owned(), file }
    }

    /// A handle that appends to the log.
    pub fn writer(&self) -> File {
        self.file.as_file().try_clone().unwrap()
    }

    pub fn read(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.file.path()).unwrap()).into_owned()
    }
}

impl Drop for LogFile {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- the log of {}:\n{}", self.name, self.read());
        }
    }
}

/// A process that is killed at the end of its test.
pub struct Process {
    pub child: Child,
    pub log: LogFile,
}

impl Process {
    /// Starts the command and discards its stdout. `name` is the name of its log.
    pub fn start(name: &str, command: &mut Command) -> Process {
        let log = LogFile::new(name);
        Process { child: command.stdout(Stdio::null()).stderr(log.writer()).spawn().unwrap(), log }
    }

    /// Sends SIGKILL, unless the process has ended, and waits for its end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
