//! Runs seeds and plans in child processes, several at a time. Each run needs a new process to be deterministic,
//! because libraries keep global counters.

use crate::run::{Report, panic_check_name};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use tempfile::NamedTempFile;

/// A child process that gave no report: it panicked or was killed.
#[derive(Debug)]
pub struct CrashedRun {
    pub seed: u64,
    pub status: String,
    pub stderr: String,
}

impl CrashedRun {
    /// Where the child panicked, or its exit status. Two children with the same cause failed in the same way.
    pub fn cause(&self) -> String {
        let at = |line: &str| line.split_once("panicked at ").map(|(_, place)| place.trim_end_matches(':').to_owned());
        match self.stderr.lines().find_map(at) {
            Some(place) => panic_check_name(&place),
            None => format!("no report: {}", self.status),
        }
    }

    /// A few lines of stderr: the message of the first panic and what follows it, or else the last ones.
    pub fn error_lines(&self) -> Vec<&str> {
        const LINES_MAX: usize = 12;
        let lines: Vec<&str> = self.stderr.lines().collect();
        let panic = lines.iter().position(|line| line.contains("panicked at "));
        let first = panic.map_or(lines.len().saturating_sub(LINES_MAX), |panic| panic + 1);
        lines.into_iter().skip(first).take(LINES_MAX).collect()
    }
}

/// The name of the check that failed first, or the cause of a missing report; `None` if the run passed.
pub fn failed_check(result: &Result<Report, CrashedRun>) -> Option<String> {
    match result {
        Ok(report) => report.violations.first().map(|first| first.check.clone()),
        Err(broken) => Some(broken.cause()),
    }
}

/// Runs one plan from a file in its own process.
///
/// # Errors
/// If the child process cannot be started.
pub fn run_plan(program: &Path, plan: &Path) -> io::Result<Result<Report, CrashedRun>> {
    let mut child = ChildRun::start(program, 0, &["--plan".into(), plan.into()])?;
    let output = io::read_to_string(child.stdout())?;
    child.finish(&output)
}

/// Runs several plans, `jobs` at a time, and passes the results to `on_result` in order, until it returns false.
///
/// # Errors
/// If a child process cannot be started.
pub fn run_plans(
    program: &Path,
    plans: &[PathBuf],
    jobs: usize,
    on_result: impl FnMut(Result<Report, CrashedRun>) -> bool,
) -> io::Result<()> {
    run_all(program, plans.iter().map(|plan| (0, vec!["--plan".into(), plan.into()])), jobs, on_result)
}

/// Runs `program run --seed N --output json`, with the arguments `extra`, for each seed, `jobs` at a time. Passes the
/// results to `on_result` in the order of the seeds, until `on_result` returns false.
///
/// # Errors
/// If a child process cannot be started.
pub fn run_each(
    program: &Path,
    extra: &[String],
    seeds: impl Iterator<Item = u64>,
    jobs: usize,
    on_result: impl FnMut(Result<Report, CrashedRun>) -> bool,
) -> io::Result<()> {
    let arguments = |seed: u64| {
        let own = ["--seed".to_owned(), seed.to_string()];
        (seed, own.iter().chain(extra).map(OsString::from).collect())
    };
    run_all(program, seeds.map(arguments), jobs, on_result)
}

fn run_all(
    program: &Path,
    runs: impl Iterator<Item = (u64, Vec<OsString>)>,
    jobs: usize,
    mut on_result: impl FnMut(Result<Report, CrashedRun>) -> bool,
) -> io::Result<()> {
    let (sender, outputs) = mpsc::channel();
    let mut runs = runs.enumerate().fuse();
    let mut running = BTreeMap::new();
    // A short run may finish before a longer one that began earlier.
    let mut finished = BTreeMap::new();
    let mut next_position = 0;
    loop {
        while running.len() < jobs.max(1) {
            let Some((position, (seed, arguments))) = runs.next() else { break };
            let mut child = ChildRun::start(program, seed, &arguments)?;
            let stdout = child.stdout();
            let sender = sender.clone();
            std::thread::spawn(move || drop(sender.send((position, io::read_to_string(stdout)))));
            running.insert(position, child);
        }
        if running.is_empty() {
            return Ok(());
        }

        let (position, output) = outputs.recv().expect("this function has a sender");
        let child = running.remove(&position).expect("each child has one output");
        finished.insert(position, child.finish(&output?)?);
        while let Some(result) = finished.remove(&next_position) {
            next_position += 1;
            if !on_result(result) {
                return Ok(());
            }
        }
    }
}

/// The path of the running program.
pub fn this_program() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// A child process, which is killed when this is dropped.
struct ChildRun {
    seed: u64,
    process: Child,
    stderr: NamedTempFile,
}

impl ChildRun {
    fn start(program: &Path, seed: u64, arguments: &[OsString]) -> io::Result<ChildRun> {
        let stderr = NamedTempFile::new()?;
        let process = Command::new(program)
            .args(["run", "--output", "json"])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(stderr.reopen()?)
            .spawn()?;
        Ok(ChildRun { seed, process, stderr })
    }

    fn stdout(&mut self) -> ChildStdout {
        self.process.stdout.take().expect("the pipe is taken once")
    }

    /// The report is the last line of `output`, because a custom workload may print others.
    fn finish(mut self, output: &str) -> io::Result<Result<Report, CrashedRun>> {
        let status = self.process.wait()?.to_string();
        if let Ok(report) = serde_json::from_str(output.lines().last().unwrap_or_default()) {
            return Ok(Ok(report));
        }
        let stderr = String::from_utf8_lossy(&std::fs::read(self.stderr.path())?).into_owned();
        Ok(Err(CrashedRun { seed: self.seed, status, stderr }))
    }
}

impl Drop for ChildRun {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::CrashedRun;

    #[test]
    fn two_that_died_at_the_same_place_died_of_the_same() {
        let died =
            |stderr: &str| CrashedRun { seed: 1, status: "exit status: 101".into(), stderr: stderr.into() }.cause();
        let one = died("noise\nthread 'main' (17) panicked at crates/log/src/read.rs:7:9:\nindex 3 is out of bounds");
        let other = died("thread 'main' (18) panicked at crates/log/src/read.rs:7:9:\nindex 4 is out of bounds");
        assert_eq!(one, "panic at crates/log/src/read.rs:7:9");
        assert_eq!(one, other);
        assert_ne!(one, died("thread 'main' (18) panicked at crates/log/src/read.rs:8:9:\n"));
        assert_eq!(died("panicked at cargo/registry/src/index-1/foca-1.0/lib.rs:1:2:"), "panic at foca-1.0/lib.rs:1:2");
        assert_eq!(died("killed"), "no report: exit status: 101");
    }
}
