//! Runs commands that are written as one line, with spaces between the arguments.

use crate::node::{seedlog, text};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A user with an empty working directory.
pub struct User {
    /// The value of `SEEDLOG_ADDR`.
    pub addr: String,
    dir: TempDir,
}

impl User {
    pub fn of(addr: &str) -> User {
        User { addr: addr.to_owned(), dir: tempfile::tempdir().unwrap() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn write(&self, name: &str, content: &str) {
        std::fs::write(self.path(name), content).unwrap();
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    pub fn command(&self, line: &str) -> Command {
        let mut command = seedlog(&[]);
        command.args(line.split(' ')).env("SEEDLOG_ADDR", &self.addr).current_dir(&self.dir);
        command
    }

    /// The command must succeed. Returns its stdout.
    #[track_caller]
    pub fn must(&self, line: &str) -> String {
        let output = self.command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        text(&output.stdout)
    }

    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.must(&format!("{line} --output json"))).unwrap()
    }

    /// The command must end with this exit code, and say `wanted` on stderr.
    #[track_caller]
    pub fn fails(&self, line: &str, code: i32, wanted: &str) {
        let output = self.command(line).output().unwrap();
        assert!(output.status.code() == Some(code) && text(&output.stderr).contains(wanted), "{line}: {output:?}");
    }
}
